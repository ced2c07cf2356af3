//! The Name Service Switch (NSS) of glibc, limited to the sources that are linked into the program.
//!
//! For any other source in /etc/nsswitch.conf a static program loads the host's module, and the host's libc with it. That crashes
//! unless the host has the glibc that the program was built with. `files` and `dns` are part of glibc since 2.34.

#![allow(unsafe_code, reason = "no crate wraps __nss_configure_lookup")]

use std::ffi::CStr;
use std::fs::File;
use std::io::Read;
use std::sync::LazyLock;

const CONFIG_PATH: &str = "/etc/nsswitch.conf";
/// Limit of the bytes that are read of that file.
const MAX_CONFIG_SIZE: u64 = 64 << 10;
/// Sources of host names where the file names none.
const DEFAULT_SOURCES: &CStr = c"files dns";
/// The databases beside `hosts`. The standard library looks for the home folder in `passwd`.
const OTHER_DATABASES: [&CStr; 13] = [
    c"aliases",
    c"ethers",
    c"group",
    c"gshadow",
    c"initgroups",
    c"netgroup",
    c"networks",
    c"passwd",
    c"protocols",
    c"publickey",
    c"rpc",
    c"services",
    c"shadow",
];

static HOST_SOURCES: LazyLock<HostSources> = LazyLock::new(|| HostSources::parse(&read_config()));

/// Where this host looks for host names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HostSources {
    /// In these sources, which are linked into the program.
    BuiltIn(&'static CStr),
    /// In modules too, or by rules such as `[NOTFOUND=return]`.
    Other,
}

impl HostSources {
    fn parse(config: &str) -> Self {
        let lines = config.lines().filter_map(|line| line.split('#').next()?.split_once(':'));
        // As in glibc, the last line for a database counts.
        let hosts = lines.rev().find(|(database, _)| database.trim() == "hosts");
        let (_, sources) = hosts.unwrap_or_default();
        match sources.split_whitespace().collect::<Vec<_>>().as_slice() {
            [] | ["files", "dns"] => Self::BuiltIn(DEFAULT_SOURCES),
            ["dns", "files"] => Self::BuiltIn(c"dns files"),
            ["files"] => Self::BuiltIn(c"files"),
            ["dns"] => Self::BuiltIn(c"dns"),
            _ => Self::Other,
        }
    }
}

fn read_config() -> String {
    let mut bytes = Vec::new();
    // Without the file, as in the images, the defaults apply.
    let _ =
        File::open(CONFIG_PATH).and_then(|file| file.take(MAX_CONFIG_SIZE).read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns whether a lookup in this process finds what the other programs of the host find.
pub(super) fn has_only_built_in_sources() -> bool {
    *HOST_SOURCES != HostSources::Other
}

/// Keeps glibc from loading NSS modules into this process, whichever code looks something up. Call it first in `main`.
pub fn disable_nss_modules() {
    let sources = match *HOST_SOURCES {
        HostSources::BuiltIn(sources) => sources,
        HostSources::Other => DEFAULT_SOURCES,
    };
    set_sources(c"hosts", sources);
    for database in OTHER_DATABASES {
        set_sources(database, c"files");
    }
}

#[cfg(target_env = "gnu")]
fn set_sources(database: &'static CStr, sources: &'static CStr) {
    use std::ffi::{c_char, c_int};
    unsafe extern "C" {
        /// Declared in nss.h. It also stops glibc from reading /etc/nsswitch.conf again.
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }
    // It fails for a database that this glibc does not have, and so never looks into.
    // SAFETY: both strings end with a zero and are never freed.
    unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
}

/// Other C libraries have no modules.
#[cfg(not(target_env = "gnu"))]
fn set_sources(_database: &'static CStr, _sources: &'static CStr) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_sources_keep_their_order() {
        for (config, sources) in [
            ("", c"files dns"),
            ("passwd: sss\n#hosts: resolve\n", c"files dns"),
            (" hosts :\tdns  files # mdns\r\n", c"dns files"),
            ("hosts: resolve\nhosts:files\n", c"files"),
        ] {
            assert_eq!(HostSources::parse(config), HostSources::BuiltIn(sources), "{config}");
        }
    }

    #[test]
    fn modules_and_rules_are_left_to_the_host() {
        for sources in ["files dns myhostname", "resolve", "dns [!UNAVAIL=return] files", "[\0"] {
            assert_eq!(HostSources::parse(&format!("hosts: {sources}\n")), HostSources::Other);
        }
    }
}
