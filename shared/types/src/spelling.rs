//! Suggestions for misspelt words.

/// Longer words get no suggestion: the cost of a comparison grows with the length, and no name is that long.
const MAX_NAME_LEN: usize = 100;
/// A shorter word says too little to count as the beginning of a name.
const MIN_PREFIX_LEN: usize = 3;

/// Returns the most similar word of `known`, with an edit distance of at most two, or half the length of short words.
/// Of equally similar words the first one is returned.
pub fn most_similar<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let near = known.into_iter().filter_map(|candidate| {
        let edit_distance = edit_distance(word, candidate);
        let allowed = (candidate.chars().count() / 2).min(2);
        (edit_distance <= allowed).then_some((edit_distance, candidate))
    });
    near.min_by_key(|(edit_distance, _)| *edit_distance).map(|(_, candidate)| candidate)
}

/// Returns what is wrong with `key`, which is none of the `known` keys of a file, and names the one that was probably meant.
/// Letter case, hyphens and underscores do not count.
pub fn unknown_key_message<'a>(key: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<_> = known.into_iter().map(|name| (plain(name), name)).collect();
    let similar = (key.len() <= MAX_NAME_LEN)
        .then(|| most_similar(&plain(key), known.iter().map(|(plain, _)| plain.as_str())))
        .flatten();
    match known.iter().find(|(plain, _)| Some(plain.as_str()) == similar) {
        Some((_, meant)) => format!("there is no such key (did you mean {meant}?)"),
        None => "there is no such key".to_owned(),
    }
}

/// Returns the flag or command that was probably meant by `typed`: the one with the most similar name, else the only one
/// whose name begins like that. `known` has each name with what it stands for.
#[must_use]
pub fn intended<T: Copy + PartialEq>(typed: &str, known: &[(&str, T)]) -> Option<T> {
    let typed = plain(typed);
    if typed.is_empty() || typed.len() > MAX_NAME_LEN {
        return None;
    }
    // Among hundreds of names, almost any short word is two edits away from one.
    let allowed = (typed.len() / 3).min(2);
    let distances = known.iter().map(|(name, item)| (edit_distance(&typed, &plain(name)), *item));
    let (distance, closest) = distances.min_by_key(|(distance, _)| *distance)?;
    if distance <= allowed {
        return Some(closest);
    }
    if typed.len() < MIN_PREFIX_LEN {
        return None;
    }
    let mut completions = known.iter().filter(|(name, _)| plain(name).starts_with(&typed));
    let (_, first) = completions.next()?;
    if completions.any(|(_, other)| other != first) {
        return None;
    }
    Some(*first)
}

/// Returns ` (did you mean NAME?)` for the end of a message about `typed`; nothing if none of `names` is similar.
#[must_use]
pub fn did_you_mean(typed: &str, names: &[&str]) -> String {
    let known: Vec<(&str, &str)> = names.iter().map(|name| (*name, *name)).collect();
    match intended(typed, &known) {
        Some(name) => format!(" (did you mean {name}?)"),
        None => String::new(),
    }
}

/// Returns `name` in lower case, without hyphens and underscores.
#[must_use]
pub fn plain(name: &str) -> String {
    name.replace(['-', '_'], "").to_lowercase()
}

/// Returns the edit distance of two words (optimal string alignment): the number of letters to insert, delete,
/// replace or swap with the next one.
pub(crate) fn edit_distance(one: &str, other: &str) -> usize {
    let other: Vec<char> = other.chars().collect();
    let mut before_last: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=other.len()).collect();
    let mut previous = None;
    for (row, letter) in one.chars().enumerate() {
        let mut current = vec![row.saturating_add(1)];
        for (column, candidate) in other.iter().enumerate() {
            let at = |line: &[usize], place: usize| line.get(place).copied().unwrap_or(usize::MAX);
            let next = column.saturating_add(1);
            let replaced = at(&last, column).saturating_add(usize::from(letter != *candidate));
            let left_out = at(&last, next).min(at(&current, column)).saturating_add(1);
            let earlier = column.checked_sub(1);
            let exchanged = earlier
                .filter(|earlier| {
                    other.get(*earlier) == Some(&letter) && previous == Some(*candidate)
                })
                .map_or(usize::MAX, |earlier| at(&before_last, earlier).saturating_add(1));
            current.push(replaced.min(left_out).min(exchanged));
        }
        before_last = std::mem::replace(&mut last, current);
        previous = Some(letter);
    }
    last.last().copied().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edit_distance_counts_each_kind_of_typo() {
        for (one, other, expected) in [
            ("", "", 0),
            ("cidr", "cidr", 0),
            ("cird", "cidr", 1),
            ("cidrs", "cidr", 1),
            ("idr", "cidr", 1),
            ("cadr", "cidr", 1),
            ("rgane", "range", 2),
            ("", "cidr", 4),
            ("pool", "cidr", 4),
        ] {
            assert_eq!(edit_distance(one, other), expected, "{one} {other}");
            assert_eq!(edit_distance(other, one), expected, "{other} {one}");
        }
    }

    #[test]
    fn intended_name_is_similar_or_the_only_completion() {
        let known = [("manager", 1), ("manifest", 2), ("role", 3), ("dry-run", 4)];
        for (typed, expected) in [
            ("manger", Some(1)),
            ("mani", Some(2)),
            ("DRY_RUN", Some(4)),
            ("man", None),
            ("nope", None),
            ("d", None),
            ("--", None),
        ] {
            assert_eq!(intended(typed, &known), expected, "{typed}");
        }
    }

    #[test]
    fn suggestion_is_the_closest_word_within_a_limit() {
        assert_eq!(most_similar("cird", ["cidr", "range"]), Some("cidr"));
        assert_eq!(most_similar("ranges", ["cidr", "range"]), Some("range"));
        assert_eq!(most_similar("pool", ["cidr", "range"]), None);
        assert_eq!(most_similar("qa", ["db", "lab"]), None);
        assert_eq!(most_similar("a", ["b"]), None, "all words of one letter are similar");
    }
}
