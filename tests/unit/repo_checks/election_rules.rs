//! The code of the election cites every rule of its page and no other, and the page has the value of each of its timers.

use super::{files, read};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use tests::local::root;

const PAGE: &str = "docs/development/election.md";

/// Returns the code of the election, without its tests.
fn code() -> Result<String> {
    let folder = root().join("announcer/election/src/election");
    let mut code = read(&folder.with_extension("rs"))?;
    for file in files(&folder, "rs")? {
        if file.parent() == Some(&folder) && !file.ends_with("tests.rs") {
            code.extend(read(&file)?.split("#[cfg(test)]\nmod tests {").next());
        }
    }
    Ok(code)
}

/// Returns the numbers of the rules that `text` names, as in `E12`.
fn cited(text: &str) -> impl Iterator<Item = u32> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words.filter_map(|word| word.strip_prefix('E')?.parse().ok())
}

/// Returns how the table's row begins for a line of code that defines a duration.
fn row_of_timer(line: &str) -> Option<String> {
    let (name, value) = line.split_once("const ")?.1.split_once(": Duration = Duration::from_")?;
    let (unit, number) = value.strip_suffix(");")?.split_once('(')?;
    let unit = unit.replace("millis", "ms").replace("secs", "s");
    Some(format!("| `{name}` | {} {unit} |", number.replace('_', "")))
}

#[test]
fn rules_are_all_cited_and_citations_all_exist() -> Result<()> {
    let (page, code) = (read(&root().join(PAGE))?, code()?);
    let numbers = page.lines().filter_map(|line| line.strip_prefix("- **E")?.split_once("**"));
    let rules: Vec<u32> = numbers.filter_map(|(number, _)| number.parse().ok()).collect();
    ensure!(rules.len() > 20, "{rules:?}: the check cannot read {PAGE}");
    let comments = code.lines().filter_map(|line| line.split_once("//"));
    let in_code: BTreeSet<_> = comments.flat_map(|(_, comment)| cited(comment)).collect();
    assert_eq!(Vec::from_iter(in_code), rules, "cited by the code, and listed in {PAGE}");
    assert_eq!(cited(&page).find(|number| !rules.contains(number)), None, "cited in {PAGE}");
    Ok(())
}

#[test]
fn timers_are_all_listed_with_their_values() -> Result<()> {
    let page = read(&root().join(PAGE))?;
    let mut rows: Vec<_> = code()?.lines().filter_map(row_of_timer).collect();
    ensure!(rows.len() > 20, "{rows:?}: the check cannot read the code");
    rows.retain(|row| !page.contains(row));
    assert_eq!(rows, super::NONE, "missing in {PAGE}");
    Ok(())
}
