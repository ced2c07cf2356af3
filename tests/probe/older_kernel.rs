//! Runs a program on what it has to take for an older kernel (seccomp_unotify(2)). A second process looks at each of its netlink requests
//! before the kernel does, and spoils the parts that the older kernel would not know; the errors are the real kernel's.
//!
//! | word | what is missing |
//! | --- | --- |
//! | `ignore-outgoing` | the socket option `PACKET_IGNORE_OUTGOING` |
//! | `address-protocol` | `IFA_PROTO` |
//! | `netfilter` | netlink sockets for netfilter |
//! | `egress-hook`, `set-deletion`, `table-owner` | these parts of nftables |
//! | `counter`, `ct`, `dup`, `fib`, `reject` | these expressions of nftables |
//! | a path | every transaction of nftables waits while this file exists |

#![allow(unsafe_code, reason = "no crate in use wraps notifications of seccomp")]

use announcer_core::wire::netlink::{AttributeIter, RawMessage, RawMessages};
use anyhow::{Result, ensure};
use nix::libc;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Message types of nftables, with their subsystem.
const NEW_TABLE: u16 = 0x0a00;
const NEW_CHAIN: u16 = 0x0a03;
const NEW_RULE: u16 = 0x0a06;
const NETDEV: u8 = 5;

/// Becomes `command`. `missing` are the words above, separated by commas.
pub(crate) fn run(missing: &str, command: &[&str]) -> Result<()> {
    let missing: Vec<&str> = missing.split(',').collect();
    let [program, arguments @ ..] = command else { anyhow::bail!("no program") };
    let listener = install_filter(&missing)?;
    // SAFETY: this process has one thread.
    match unsafe { libc::fork() } {
        -1 => Err(io::Error::last_os_error().into()),
        0 => supervise(listener, &missing),
        _ => Err(Command::new(program).args(arguments).exec().into()),
    }
}

/// Returns the descriptor on which requests are reported.
fn install_filter(missing: &[&str]) -> Result<libc::c_int> {
    let refuse = |errno: i32| libc::SECCOMP_RET_ERRNO | errno.cast_unsigned();
    // Calls by their number and two arguments. Netlink is sent to an address of 12 bytes, or to none and without flags.
    let mut calls = vec![
        (libc::SYS_sendto, [(5, 12), (5, 12)], libc::SECCOMP_RET_USER_NOTIF),
        (libc::SYS_sendto, [(5, 0), (3, 0)], libc::SECCOMP_RET_USER_NOTIF),
    ];
    if missing.contains(&"ignore-outgoing") {
        let option = [(1, libc::SOL_PACKET), (2, libc::PACKET_IGNORE_OUTGOING)];
        calls.push((libc::SYS_setsockopt, option, refuse(libc::ENOPROTOOPT)));
    }
    if missing.contains(&"netfilter") {
        let kind = [(0, libc::AF_NETLINK), (2, libc::NETLINK_NETFILTER)];
        calls.push((libc::SYS_socket, kind, refuse(libc::EPROTONOSUPPORT)));
    }
    let step = |code, jf, k| libc::sock_filter { code, jt: 0, jf, k };
    let (load, unless, answer) = (0x20, 0x15, 0x06);
    let mut filter = Vec::new();
    for (number, arguments, action) in calls {
        filter.extend([step(load, 0, 0), step(unless, 5, u32::try_from(number)?)]);
        for ((index, value), rest) in arguments.into_iter().zip([3, 1]) {
            filter
                .extend([step(load, 0, 16 + 8 * index), step(unless, rest, value.cast_unsigned())]);
        }
        filter.push(step(answer, 0, action));
    }
    filter.push(step(answer, 0, libc::SECCOMP_RET_ALLOW));
    let program =
        libc::sock_fprog { len: u16::try_from(filter.len())?, filter: filter.as_mut_ptr() };
    let (mode, flags) = (libc::SECCOMP_SET_MODE_FILTER, libc::SECCOMP_FILTER_FLAG_NEW_LISTENER);
    // SAFETY: `program` points at as many instructions as it says.
    let listener = unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) };
    ensure!(listener >= 0, "seccomp: {}", io::Error::last_os_error());
    Ok(listener.try_into()?)
}

fn supervise(listener: libc::c_int, missing: &[&str]) -> Result<()> {
    // SAFETY: takes a number.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) };
    let stall = missing.iter().find(|word| word.starts_with('/')).map(Path::new);
    std::thread::scope(|scope| {
        loop {
            // SAFETY: all zeros is a valid value, and the one that the kernel expects.
            let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
            // SAFETY: the request fills a value of this type. It fails if a signal has interrupted the call.
            if unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) } != 0
            {
                continue;
            }
            let is_transaction = spoil(&call, missing).unwrap_or(false);
            match stall.filter(|path| is_transaction && path.exists()) {
                Some(file) => drop(scope.spawn(move || resume_without(file, listener, call.id))),
                None => resume(listener, call.id),
            }
        }
    })
}

fn resume_without(file: &Path, listener: libc::c_int, id: u64) {
    while file.exists() {
        std::thread::sleep(Duration::from_millis(10));
    }
    resume(listener, id);
}

fn resume(listener: libc::c_int, id: u64) {
    // SECCOMP_USER_NOTIF_FLAG_CONTINUE.
    let mut answer = libc::seccomp_notif_resp { id, val: 0, error: 0, flags: 1 };
    // SAFETY: the request reads a value of this type.
    unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_SEND, &raw mut answer) };
}

/// Changes the datagram of `call` in the memory of its process. Returns whether it is a transaction of nftables.
fn spoil(call: &libc::seccomp_notif, missing: &[&str]) -> Result<bool> {
    let [_, address, length, ..] = call.data.args;
    let memory = File::options().read(true).write(true).open(format!("/proc/{}/mem", call.pid))?;
    let mut datagram = vec![0; usize::try_from(length)?];
    memory.read_exact_at(&mut datagram, address)?;
    let messages: Vec<_> = RawMessages::new(&datagram).flatten().collect();
    for (feature, place, bytes) in messages.iter().flat_map(changes) {
        if missing.contains(&feature) {
            memory
                .write_all_at(bytes, address + u64::try_from(place - datagram.as_ptr().addr())?)?;
        }
    }
    Ok(messages.len() > 1
        && messages.iter().any(|message| message.message_type >> 8 == NEW_TABLE >> 8))
}

fn attribute<'a>(attributes: &'a [u8], path: &[u16]) -> Option<&'a [u8]> {
    path.iter().try_fold(attributes, |outer, wanted| {
        AttributeIter::new(outer).flatten().find(|(kind, _)| kind == wanted).map(|(_, value)| value)
    })
}

/// Returns the features that `message` uses, each with a place in it and the bytes that no kernel knows there.
fn changes(message: &RawMessage<'_>) -> Vec<(&'static str, usize, &'static [u8])> {
    const UNKNOWN: &[u8] = &[0, 0, 0, 0x40];
    let place = |value: &[u8]| value.as_ptr().addr();
    let number = |attributes, path, wanted: u32| {
        attribute(attributes, path).filter(|value| **value == wanted.to_be_bytes()).map(place)
    };
    let attributes = message.body.get(4..).unwrap_or_default();
    let change = match message.message_type {
        // The type of the attribute stands before its value.
        libc::RTM_NEWADDR => attribute(message.body.get(8..).unwrap_or_default(), &[11])
            .map(|value| ("address-protocol", place(value) - 2, &[0x3f, 0x3f][..])),
        NEW_TABLE => number(attributes, &[2], 2).map(|value| ("table-owner", value, UNKNOWN)),
        NEW_CHAIN if message.body.first() == Some(&NETDEV) => {
            number(attributes, &[4, 1], 1).map(|value| ("egress-hook", value, UNKNOWN))
        }
        NEW_RULE => {
            let expressions = AttributeIter::new(attribute(attributes, &[4]).unwrap_or_default());
            let changes = expressions.flatten().filter_map(|(_, expression)| {
                match attribute(expression, &[1])? {
                    b"dynset\0" => match attribute(expression, &[2, 7, 1]) {
                        Some(name) => Some(("counter", place(name), &b"x"[..])),
                        None => Some(("set-deletion", number(expression, &[2, 3], 2)?, UNKNOWN)),
                    },
                    name @ b"ct\0" => Some(("ct", place(name), &b"x"[..])),
                    name @ b"reject\0" => Some(("reject", place(name), &b"x"[..])),
                    name @ b"dup\0" => Some(("dup", place(name), &b"x"[..])),
                    name @ b"fib\0" => Some(("fib", place(name), &b"x"[..])),
                    _ => None,
                }
            });
            return changes.collect();
        }
        _ => None,
    };
    change.into_iter().collect()
}
