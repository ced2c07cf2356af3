//! Parsers of values that the options of several features take.

use std::path::{Component, Path, PathBuf};
use types::address::is_dns_label;
use types::settings::whole_number;

/// Parses a port other than 0.
pub fn parse_port(text: &str) -> Result<u16, String> {
    match whole_number(text).parse::<u16>() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(format!("{text:?} is not a port from 1 to 65535")),
    }
}

/// Parses a number other than 0.
pub fn parse_positive(text: &str) -> Result<u32, String> {
    let number = whole_number(text).parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("{text:?} is not a positive number"))
}

/// Parses the name of a namespace.
pub fn parse_namespace(text: &str) -> Result<String, String> {
    let message = || format!("{text:?} is not a valid namespace name");
    is_dns_label(text).then(|| text.to_owned()).ok_or_else(message)
}

/// Parses the path of a secret file, whose directory a manifest can mount.
pub fn parse_secret_path(text: &str) -> Result<PathBuf, String> {
    let message = || {
        // The value is not shown: it may be the secret itself.
        "the value is not an absolute path to a file below a directory, without \"..\" and colons; put the secret into a file"
            .to_owned()
    };
    mountable_parent_dir(text).map(|_| PathBuf::from(text)).ok_or_else(message)
}

/// Returns the directory of the file at `path` if a pod can mount it: the API server accepts absolute paths without
/// `..` and colons, and nothing can be mounted at the root.
pub fn mountable_parent_dir(path: &str) -> Option<&Path> {
    let is_normal = |part| matches!(part, Component::RootDir | Component::Normal(_));
    let is_absolute = path.starts_with('/') && Path::new(path).components().all(is_normal);
    let directory = Path::new(path).parent().filter(|_| is_absolute && !path.contains(':'))?;
    directory.parent().map(|_| directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absolute_directories_can_be_mounted() {
        assert_eq!(mountable_parent_dir("/etc/kube-vip/key"), Some(Path::new("/etc/kube-vip")));
        for path in ["key", "etc/key", "/key", "/", "/etc/../key", "/etc/..", "../key", "/a:b/key"]
        {
            assert_eq!(mountable_parent_dir(path), None, "{path}");
        }
    }
}
