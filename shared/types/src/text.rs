//! Makes text that users wrote safe to show: in logs, Events and tables.

use std::borrow::Cow;

/// Stands for the part that was cut out.
const ELLIPSIS: &str = " [...] ";

/// Returns `text` on one line and with at most `max_len` bytes. Control characters, which forge lines or command a terminal,
/// are escaped. The cut is in the middle, because messages begin with the problem and end with the remedy.
#[must_use]
pub fn printable(text: &str, max_len: usize) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    if text.contains(is_control) {
        let mut escaped = String::with_capacity(text.len());
        for letter in text.chars() {
            if is_control(letter) {
                escaped.extend(letter.escape_default());
            } else {
                escaped.push(letter);
            }
        }
        text = Cow::Owned(escaped);
    }
    if text.len() <= max_len {
        return text;
    }
    let half = max_len.saturating_sub(ELLIPSIS.len()) / 2;
    let head = text.get(..text.floor_char_boundary(half)).unwrap_or_default();
    let tail = text.get(text.ceil_char_boundary(text.len() - half)..).unwrap_or_default();
    Cow::Owned([head, ELLIPSIS, tail].concat())
}

/// Names what copying from a web page has left in `part` of the file `text`, and its line. It is hard
/// to see, and a parser blames a later line, or takes it for a part of a word.
///
/// `part` is a key or name that a parser has returned, or all of `text` if the parser has refused that.
#[must_use]
pub fn copy_and_paste_fault(text: &str, part: &str) -> Option<String> {
    /// What to call it, and whether a line has it.
    type Fault = (&'static str, fn(&str) -> bool);
    let faults: [Fault; 3] = [
        ("is a Markdown code fence", |line| line.starts_with("```")),
        ("has a no-break space", |line| line.contains('\u{a0}')),
        ("has a typographic quote", |line| {
            line.contains(['\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}'])
        }),
    ];
    for (fault, is_in) in faults {
        let has_fault = |line: &str| line.split('#').next().is_some_and(is_in);
        let Some(faulty) = part.lines().find(|line| has_fault(line)) else { continue };
        // A parser may have joined several lines into one name.
        let index = text.lines().position(|line| has_fault(line) && line.contains(faulty));
        let index = index.or_else(|| text.lines().position(has_fault))?;
        return Some(format!("line {} {fault}", index + 1));
    }
    None
}

/// Returns the `error` with which a parser has refused `text`, and its [`copy_and_paste_fault`]. That may be harmless, so both are told.
#[must_use]
pub fn with_copy_and_paste_fault(error: String, text: &str) -> String {
    match copy_and_paste_fault(text, text) {
        Some(fault) => format!("{error}; {fault}"),
        None => error,
    }
}

/// Includes the characters of Unicode that break a line or turn the direction of text around.
fn is_control(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns `text` without the user and password of each URL in it.
#[must_use]
pub fn without_url_passwords(text: &str) -> String {
    let mut parts = text.split("://");
    let mut hidden = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // A mistyped URL may have a slash in its password.
        let url_len = part.find(char::is_whitespace).unwrap_or(part.len());
        let user_len = part.get(..url_len).and_then(|url| url.rfind('@')).filter(|at| {
            let user = part.get(..*at).unwrap_or_default();
            let (before_path, _) = user.split_once('/').unwrap_or((user, ""));
            let is_port = |text: &str| text.parse::<u16>().is_ok();
            before_path == user
                || before_path.rsplit_once(':').is_some_and(|(_, port)| !is_port(port))
        });
        hidden.push_str("://");
        hidden.push_str(user_len.and_then(|at| part.get(at + 1..)).unwrap_or(part));
    }
    hidden
}

/// Longest list in a message.
const MAX_LISTED: usize = 5;

/// Joins the first `items`, and says how many are left out.
pub fn short_list<T: std::fmt::Display>(items: impl IntoIterator<Item = T>) -> String {
    let mut items = items.into_iter();
    let first: Vec<_> = items.by_ref().take(MAX_LISTED).map(|item| item.to_string()).collect();
    match items.count() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn control_characters_are_escaped() {
        let forged = "eth0\nERROR \u{1b}]0;title\u{7} \u{202e}\u{e4}";
        assert_eq!(printable(forged, 100), "eth0\\nERROR \\u{1b}]0;title\\u{7} \\u{202e}\u{e4}");
    }

    #[test]
    fn long_text_keeps_its_beginning_and_its_end() {
        let text = format!("invalid {}: remove it", "x".repeat(1_000));
        assert_eq!(printable(&text, 31), "invalid xxxx [...] x: remove it");
    }

    #[test]
    fn leftovers_of_a_web_page_are_named_outside_comments() {
        let text =
            "# \u{a0}\nnote: \u{201c}a\u{201d}\n\u{a0}port: 1\n```\n\u{201c}vip\u{201d}: 2\n";
        for (part, expected) in [
            (text, Some("line 4 is a Markdown code fence")),
            ("\u{a0}port", Some("line 3 has a no-break space")),
            ("\u{201c}vip\u{201d}", Some("line 5 has a typographic quote")),
            ("note", None),
        ] {
            assert_eq!(copy_and_paste_fault(text, part).as_deref(), expected, "{part}");
        }
    }

    #[test]
    fn urls_lose_their_user_and_password() {
        for (text, expected) in [
            ("https://admin:s3cret@host:6443/livez", "https://host:6443/livez"),
            ("\"ftp://a:b/c@host\" is no URL, ask a@b", "\"ftp://host\" is no URL, ask a@b"),
            ("http://token@one http://u:p@ss@two/", "http://one http://two/"),
            ("https://host:8443/by/a@b", "https://host:8443/by/a@b"),
            ("no URL", "no URL"),
        ] {
            assert_eq!(without_url_passwords(text), expected);
        }
    }

    proptest! {
        #[test]
        fn any_text_is_one_line_within_the_limit(text in any::<Vec<char>>(), max_len in 7..200_usize) {
            let text: String = text.into_iter().collect();
            let shown = printable(&text, max_len);
            prop_assert!(shown.len() <= max_len && !shown.contains(is_control));
        }
    }
}
