//! Every command in the documents is run somewhere, or the table says why not.

use super::{files, read, shown};
use anyhow::{Context, Result, ensure};
use std::collections::{BTreeMap, BTreeSet};
use tests::documents::{Command, NOT_RUN, TABLE, commands};
use tests::local::root;

/// Folders with the pages for users. `README.md` is one, too.
const FOLDERS: [&str; 4] = ["docs/getting-started", "docs/guides", "docs/reference", "examples"];

/// Where each command is run, as the table says.
fn table() -> Result<BTreeMap<String, String>> {
    let mut table = BTreeMap::new();
    let text = read(&root().join(TABLE))?;
    for line in text.lines().filter(|line| !line.starts_with('#') && !line.is_empty()) {
        // The last bar counts: commands have some, too.
        let (command, place) =
            line.rsplit_once(" | ").with_context(|| format!("{TABLE}: no place in {line:?}"))?;
        let twice = table.insert(command.to_owned(), place.to_owned());
        ensure!(twice.is_none(), "{TABLE}: {command:?} is there twice");
    }
    Ok(table)
}

/// The pages that tell users what to type.
fn pages() -> Result<Vec<String>> {
    let mut pages = vec!["README.md".to_owned()];
    for folder in FOLDERS {
        pages.extend(files(&root().join(folder), "md")?.iter().map(|page| shown(page)));
    }
    Ok(pages)
}

/// Returns the function `name` of a Rust or shell file, up to the first line that closes a block at its own depth.
fn body_of<'a>(name: &str, text: &'a str) -> Option<&'a str> {
    let start = text
        .find(&format!("fn {name}("))
        .or_else(|| Some(text.find(&format!("\n{name}() {{"))? + 1))?;
    let (before, rest) = text.split_at(start);
    let line = before.rsplit('\n').next()?;
    let indent = line.strip_suffix(line.trim_start())?;
    rest.split(&format!("\n{indent}}}")).next()
}

/// Returns the subcommand of `command`, such as `apply`; otherwise its program, or the variable that it exports.
fn verb_of(command: &str) -> &str {
    let words: Vec<&str> = command.split(' ').collect();
    let is_plain = |word: &str| word.bytes().all(|byte| byte.is_ascii_lowercase());
    let subcommand = words
        .iter()
        .zip(words.iter().skip(1))
        .find(|(before, word)| !before.starts_with('-') && is_plain(word));
    let first = command.trim_start_matches("export ").split([' ', '=']).next().unwrap_or(command);
    subcommand.map_or(first, |(_, word)| word)
}

/// What is wrong with `place`, where `pages` have `command`.
fn fault(pages: &[&str], command: &Command, place: &str) -> Result<Option<String>> {
    if let Some(reason) = place.strip_prefix(NOT_RUN) {
        ensure!(!reason.trim().is_empty(), "no reason why {:?} is not run", command.text);
        return Ok(None);
    }
    let found = match place.split_once(' ') {
        Some(("make", target)) => {
            read(&root().join("Makefile"))?.contains(&format!("\n{target}: "))
        }
        Some((file, name)) => {
            let text = read(&root().join(file))?;
            let types_the_page =
                pages.iter().any(|page| text.contains(page.rsplit('/').next().unwrap_or(page)));
            body_of(name, &text)
                .is_some_and(|body| types_the_page || body.contains(verb_of(&command.text)))
        }
        None => false,
    };
    Ok((!found).then(|| format!("is run nowhere: {place:?} is missing, or does not run it")))
}

#[test]
fn documented_command_is_run_by_its_place_or_marked_not_run() -> Result<()> {
    let table = table()?;
    let (mut faults, mut seen) = (Vec::new(), BTreeSet::new());
    let mut documented = Vec::new();
    for page in pages()? {
        documented.extend(commands(&page)?.into_iter().map(|command| (page.clone(), command)));
    }
    for (page, command) in &documented {
        let same = documented.iter().filter(|(_, other)| other.text == command.text);
        let pages: Vec<_> = same.map(|(page, _)| page.as_str()).collect();
        let fault = match table.get(&command.text) {
            Some(place) => fault(&pages, command, place)?,
            None => Some(format!("is not in {TABLE}")),
        };
        faults.extend(fault.map(|fault| format!("{page}: {:?} {fault}", command.text)));
        seen.insert(&command.text);
    }
    ensure!(seen.len() > 40, "{} commands: the pages are not where they were", seen.len());
    let stale = table.keys().filter(|command| !seen.contains(command));
    faults.extend(stale.map(|command| format!("{TABLE}: {command:?} is in no document")));
    assert_eq!(faults, super::NONE);
    Ok(())
}
