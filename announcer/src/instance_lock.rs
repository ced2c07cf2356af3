//! Lock that gives each process on a host an instance name of its own: two with one name would remove each other's addresses,
//! which carry the same mark, and other nodes would take their hellos for those of one process.
//!
//! Processes that announce different things run side by side: the second gets the name with a number, `svc+2`. One that
//! announces the same as another waits until that ends.
//!
//! The lock is a name in the abstract namespace of Unix sockets (unix(7)), `kube-vip/svc`, which one process can have at a
//! time and the kernel releases when the process ends. Another one says what the process announces:
//! `kube-vip/svc#00f3a9c07c1d55e2`. A process that is starting has the first alone.

use announcer_core::model::hello::INSTANCE_NUMBER_SEPARATOR;
use anyhow::Context;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::time::Duration;
use tokio::time::sleep;

/// How often a lock that another process holds is tried.
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of processes with one `instance_name` on a host.
const MAX_PROCESSES: u8 = 16;

/// The lock, which ends with this value.
#[must_use = "another process may start when this is dropped"]
#[derive(Debug)]
pub(crate) struct InstanceLock {
    /// Instance name of this process.
    pub(crate) name: String,
    _sockets: Vec<UnixListener>,
}

impl InstanceLock {
    /// Takes the first free name of `instance`, once no other process in this network namespace has the same `scope`. Any
    /// user can take such a name, so a holder that runs as another user is ignored.
    ///
    /// # Errors
    /// The instance name is too long, or the kernel does not support such sockets.
    pub(crate) async fn acquire(instance: &str, scope: u64) -> anyhow::Result<Self> {
        let mut logged = false;
        loop {
            if let Some(lock) = Self::try_acquire(instance, scope)? {
                if lock.name != instance {
                    tracing::info!(
                        instance = lock.name,
                        "another kube-vip with this instance_name runs on this host, for other addresses"
                    );
                }
                return Ok(lock);
            }
            if !logged && held_by_other_user(&lock_address(instance)?) {
                tracing::warn!(
                    lock_socket = format!("kube-vip/{instance}"),
                    "instance lock is held by another user's process, ignoring it"
                );
                return Ok(Self { name: instance.to_owned(), _sockets: Vec::new() });
            }
            if !std::mem::replace(&mut logged, true) {
                tracing::warn!(
                    instance_name = instance,
                    "another kube-vip for the same addresses runs on this host, waiting until it ends; to run both, give one of \
                     them another lb_class_name, Lease, interface or instance_name, the same on all nodes"
                );
            }
            sleep(LOCK_RETRY_INTERVAL).await;
        }
    }

    fn try_acquire(instance: &str, scope: u64) -> anyhow::Result<Option<Self>> {
        let held = held_locks(instance);
        if find_lock_for_scope(&held, scope).is_some() {
            return Ok(None);
        }
        let mut names = numbered_names(instance);
        let Some(name) = names.find(|name| held.iter().all(|lock| lock.name != *name)) else {
            return Ok(None);
        };
        match UnixListener::bind_addr(&lock_address(&name)?) {
            Ok(listener) => {
                // Nobody else takes it: it belongs to the name.
                let scope =
                    UnixListener::bind_addr(&lock_address(&format!("{name}#{scope:016x}"))?);
                Ok(Some(Self { name, _sockets: scope.into_iter().chain([listener]).collect() }))
            }
            // Another process was faster.
            Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(None),
            Err(error) => Err(error).context("cannot acquire the instance lock"),
        }
    }
}

/// Returns the instance name of the process in this network namespace that has this `scope`, or may have it. Only reads: a
/// connection would stay in the queue of the lock's socket, and taking the name for a moment would delay a process that
/// starts.
pub(crate) fn running_instance(instance: &str, scope: u64) -> Option<String> {
    find_lock_for_scope(&held_locks(instance), scope).map(|lock| lock.name.clone())
}

/// Returns the names of all locks in the network namespace of this thread: the instance name of each process, also of a paused
/// one, and that name with its scope.
pub(crate) fn lock_names() -> io::Result<BTreeSet<String>> {
    // Other sockets may have any bytes in their names.
    let sockets = std::fs::read("/proc/thread-self/net/unix")?;
    let mut names = BTreeSet::new();
    for line in String::from_utf8_lossy(&sockets).lines() {
        if let Some((_, name)) = line.split_once(" @kube-vip/") {
            names.insert(name.to_owned());
        }
    }
    Ok(names)
}

/// A lock that a process holds.
struct HeldLock {
    name: String,
    /// `None` if the process has started just now: it may have any scope.
    scope: Option<u64>,
}

fn find_lock_for_scope(held: &[HeldLock], scope: u64) -> Option<&HeldLock> {
    let same = held.iter().find(|lock| lock.scope == Some(scope));
    same.or_else(|| held.iter().find(|lock| lock.scope.is_none()))
}

/// Reads the locks of all processes with this instance name.
fn held_locks(instance: &str) -> Vec<HeldLock> {
    let held = lock_names().unwrap_or_default();
    let names = numbered_names(instance).filter(|name| held.contains(name));
    let scope_of = |name: &str| {
        let mut scopes = held.iter().filter_map(|lock| lock.strip_prefix(name)?.strip_prefix('#'));
        scopes.find_map(|scope| u64::from_str_radix(scope, 16).ok())
    };
    names.map(|name| HeldLock { scope: scope_of(&name), name }).collect()
}

/// Returns `svc`, `svc+2`, `svc+3` and so on.
fn numbered_names(instance: &str) -> impl Iterator<Item = String> {
    let others = (2..=MAX_PROCESSES)
        .map(move |number| format!("{instance}{INSTANCE_NUMBER_SEPARATOR}{number}"));
    std::iter::once(instance.to_owned()).chain(others)
}

fn lock_address(name: &str) -> anyhow::Result<SocketAddr> {
    SocketAddr::from_abstract_name(format!("kube-vip/{name}"))
        .with_context(|| format!("instance_name {name:?} is too long"))
}

/// Returns whether the process that has `name` runs as another user; false if it has just ended.
fn held_by_other_user(name: &SocketAddr) -> bool {
    let connected = UnixStream::connect_addr(name).and_then(|stream| {
        stream.set_nonblocking(true)?;
        tokio::net::UnixStream::from_std(stream)?.peer_cred()
    });
    connected.is_ok_and(|holder| holder.uid() != nix::unistd::geteuid().as_raw())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    fn instance(test: &str) -> String {
        format!("{test}-{}", std::process::id())
    }

    #[tokio::test]
    async fn process_for_same_addresses_waits_for_the_first() {
        let instance = instance("same");
        assert_eq!(running_instance(&instance, 1), None);
        let first = InstanceLock::acquire(&instance, 1).await.unwrap();
        assert_eq!(
            (&first.name, running_instance(&instance, 1)),
            (&instance, Some(instance.clone()))
        );
        let mut second = Box::pin(InstanceLock::acquire(&instance, 1));
        assert!(timeout(LOCK_RETRY_INTERVAL * 2, &mut second).await.is_err());
        drop(first);
        let second = timeout(Duration::from_secs(10), second).await.unwrap().unwrap();
        assert_eq!(second.name, instance);
    }

    #[tokio::test]
    async fn processes_for_other_addresses_get_distinct_names() {
        let instance = instance("other");
        let first = InstanceLock::acquire(&instance, 1).await.unwrap();
        let second = InstanceLock::acquire(&instance, 2).await.unwrap();
        let third = InstanceLock::acquire(&instance, 3).await.unwrap();
        assert_eq!(
            [&second.name, &third.name],
            [&format!("{instance}+2"), &format!("{instance}+3")]
        );
        // A process that starts again takes the free name, and no second one runs beside it.
        drop(first);
        let first = InstanceLock::acquire(&instance, 1).await.unwrap();
        assert_eq!(first.name, instance);
        assert_eq!(running_instance(&instance, 2), Some(second.name.clone()));
        let again = InstanceLock::acquire(&instance, 3);
        assert!(timeout(LOCK_RETRY_INTERVAL * 2, again).await.is_err());
    }

    #[tokio::test]
    async fn older_version_is_assumed_to_have_same_addresses() {
        let instance = instance("older");
        let older = UnixListener::bind_addr(&lock_address(&instance).unwrap()).unwrap();
        assert_eq!(running_instance(&instance, 1), Some(instance.clone()));
        let mut newer = Box::pin(InstanceLock::acquire(&instance, 1));
        assert!(timeout(LOCK_RETRY_INTERVAL * 2, &mut newer).await.is_err());
        drop(older);
        drop(timeout(Duration::from_secs(10), newer).await.unwrap().unwrap());
    }
}
