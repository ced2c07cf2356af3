//! The width of the terminal.

#![allow(unsafe_code, reason = "no dependency of this package wraps TIOCGWINSZ")]

use std::ffi::{c_int, c_ulong};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

/// The request for the size of a terminal, from asm-generic/ioctls.h.
const TIOCGWINSZ: c_ulong = 0x5413;
/// Whether the request has that number here. Some other systems and CPUs number theirs differently.
const HAS_GENERIC_IOCTLS: bool = cfg!(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64", target_arch = "arm")
));

unsafe extern "C" {
    fn ioctl(descriptor: c_int, request: c_ulong, ...) -> c_int;
}

/// Returns the number of columns: that of the variable `COLUMNS`, else that of the terminal, if there is one.
pub(super) fn columns() -> Option<usize> {
    if let Ok(text) = std::env::var("COLUMNS")
        && let Ok(columns) = text.parse::<usize>()
        && columns > 0
    {
        return Some(columns);
    }
    let stdout = std::io::stdout();
    let stderr = std::io::stderr();
    // With `--help | less` only standard error is still the terminal.
    columns_of(stdout.as_fd()).or_else(|| columns_of(stderr.as_fd()))
}

fn columns_of(descriptor: BorrowedFd<'_>) -> Option<usize> {
    if !HAS_GENERIC_IOCTLS {
        return None;
    }
    let mut size = [0_u16; 4];
    // SAFETY: the descriptor is open, and the kernel writes one `struct winsize`, which is four 16-bit numbers.
    let result = unsafe { ioctl(descriptor.as_raw_fd(), TIOCGWINSZ, size.as_mut_ptr()) };
    let [_rows, columns, ..] = size;
    // A serial console reports no size.
    if result != 0 || columns == 0 {
        return None;
    }
    Some(usize::from(columns))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::process::Command;

    #[test]
    fn only_a_terminal_with_a_size_has_columns() {
        let no_terminal = File::open("/dev/null").unwrap();
        assert_eq!(columns_of(no_terminal.as_fd()), None);
        let terminal = File::open("/dev/ptmx").unwrap();
        assert_eq!(columns_of(terminal.as_fd()), None);

        let mut resize = Command::new("stty");
        resize.args(["rows", "20", "cols", "57"]).stdin(terminal.try_clone().unwrap());
        assert!(resize.status().unwrap().success());
        assert_eq!(columns_of(terminal.as_fd()), Some(57));
    }
}
