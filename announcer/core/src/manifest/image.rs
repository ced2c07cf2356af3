//! Container image references (github.com/distribution/reference):
//!
//! ```text
//!  [registry[:port]/]path[/path ...][:tag][@algorithm:digest]
//! ```

/// Maximum length of a name without tag and digest.
const MAX_NAME_LEN: usize = 255;
/// Maximum length of a tag.
const MAX_TAG_LEN: usize = 128;

/// Returns the reference `text`, with `tag` added if it has neither tag nor digest: runtimes would use `latest`.
///
/// # Errors
/// `text` is not a valid image reference.
pub fn image_reference(text: &str, tag: &str) -> Result<String, String> {
    let (without_digest, digest) =
        text.split_once('@').map_or((text, None), |(name, end)| (name, Some(end)));
    // A colon before the last slash separates the port of the registry.
    let (name, existing_tag) = match without_digest.rsplit_once(':') {
        Some((name, tag)) if !tag.contains('/') => (name, Some(tag)),
        _ => (without_digest, None),
    };
    if !is_image_name(name) || !existing_tag.is_none_or(is_tag) || !digest.is_none_or(is_digest) {
        return Err(format!(
            "invalid image name {text:?}, use for example registry.example.com/kube-vip:{tag}"
        ));
    }
    let complete = existing_tag.is_some() || digest.is_some();
    Ok(if complete { text.to_owned() } else { format!("{text}:{tag}") })
}

fn is_image_name(text: &str) -> bool {
    let path = match text.split_once('/') {
        Some((first, path)) if is_registry(first) => path,
        _ => text,
    };
    text.len() <= MAX_NAME_LEN && path.split('/').all(is_path_component)
}

/// Returns `true` if the first component must be a registry, because it cannot be part of a path.
fn is_registry(text: &str) -> bool {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (text, None),
    };
    let digits = |port: &str| !port.is_empty() && port.bytes().all(|byte| byte.is_ascii_digit());
    let label = |label: &str| {
        let plain = |octet: u8| octet.is_ascii_alphanumeric() || octet == b'-';
        !label.is_empty()
            && label.bytes().all(plain)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let ipv6 = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let is_ipv6 = ipv6.is_some_and(|address| address.parse::<std::net::Ipv6Addr>().is_ok());
    let is_distinct = port.is_some() || is_ipv6 || host.contains('.') || host == "localhost";
    is_distinct && port.is_none_or(digits) && (is_ipv6 || host.split('.').all(label))
}

/// Accepts lower-case letters and digits, separated by a dot, one or two underscores, or hyphens.
fn is_path_component(text: &str) -> bool {
    let plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let separators = text.split(plain).filter(|separators| !separators.is_empty());
    let mut separators = separators.map(|separator| {
        matches!(separator, "." | "_" | "__") || separator.bytes().all(|byte| byte == b'-')
    });
    text.starts_with(plain) && text.ends_with(plain) && separators.all(|fits| fits)
}

fn is_tag(text: &str) -> bool {
    let is_word = |octet: u8| octet.is_ascii_alphanumeric() || octet == b'_';
    (1..=MAX_TAG_LEN).contains(&text.len())
        && text.bytes().next().is_some_and(is_word)
        && text.bytes().all(|octet| is_word(octet) || matches!(octet, b'.' | b'-'))
}

fn is_digest(text: &str) -> bool {
    text.split_once(':').is_some_and(|(algorithm, hex)| {
        algorithm.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && algorithm.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+._-".contains(&byte))
            && hex.len() >= 32
            && hex.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_without_a_tag_gets_one() {
        for text in [
            "kube-vip",
            "registry.example/kube-vip",
            "localhost:5000/kube-vip",
            "[2001:db8::1]:5000/a/b",
            "Registry.example/a__b/c.d/e---f",
        ] {
            assert_eq!(image_reference(text, "v1"), Ok(format!("{text}:v1")));
        }
    }

    #[test]
    fn image_with_tag_or_digest_is_unchanged() {
        let digest = format!("@sha256:{}", "0a".repeat(32));
        for text in ["kube-vip:latest", "localhost:5000/kube-vip:v1.0-rc_1"] {
            assert_eq!(image_reference(text, "v1").as_deref(), Ok(text));
            let text = text.to_owned() + &digest;
            assert_eq!(image_reference(&text, "v1"), Ok(text.clone()));
        }
        let text = "kube-vip".to_owned() + &digest;
        assert_eq!(image_reference(&text, "v1"), Ok(text.clone()));
    }

    #[test]
    fn invalid_reference_is_rejected() {
        let long = "x".repeat(256);
        for text in [
            "",
            "kube vip",
            "Kube-Vip",
            "https://registry.example/kube-vip",
            "registry.example/",
            "registry.example/kube-vip:",
            "/kube-vip",
            "a//b",
            "a_-b",
            "a-",
            "kube-vip:v1:v2",
            "kube-vip:-v1",
            "kube-vip@sha256:12",
            "kube-vip@",
            "--inCluster",
            &long,
        ] {
            assert!(image_reference(text, "v1").is_err(), "{text}");
        }
    }
}
