//! Every link between pages leads to a file and a heading that exist, and so does every page that code, scripts and manifests name.
//! Those that the last release names are listed in tests/golden/documentation/released-links.txt.

use super::{files, read, shown};
use anyhow::Result;
use std::path::Path;
use tests::local::root;

/// Files that may name a page.
const EXTENSIONS: [&str; 6] = ["md", "rs", "sh", "toml", "yaml", "txt"];

/// The anchor that GitHub gives a heading: small letters, hyphens for blanks, no punctuation.
fn anchor(heading: &str) -> String {
    let kept =
        heading.trim().chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).flat_map(char::to_lowercase).collect()
}

/// Whether `page` has a heading with that anchor.
fn has_heading(page: &Path, wanted: &str) -> Result<bool> {
    let text = read(page)?;
    let headings = text.lines().filter_map(|line| line.strip_prefix('#'));
    Ok(headings.map(|heading| anchor(heading.trim_start_matches('#'))).any(|found| found == wanted))
}

/// The targets of the links in `text` that lead to other files or headings of this repository.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
    targets
        .map(|(target, _)| target)
        .filter(|target| !target.contains("://") && !target.contains(' '))
}

/// The pages that `text` names by their path from the top of the repository, each with its anchor or with an empty one.
fn named_pages(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let starts = text.match_indices("docs/").map(|(at, _)| text.get(at..).unwrap_or_default());
    let is_path = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_' | '.' | '#');
    let paths = starts.map(move |rest| rest.split(|c| !is_path(c)).next().unwrap_or_default());
    paths.filter_map(|path| {
        let (page, rest) = path.split_at(path.find(".md")? + 3);
        Some((page, rest.strip_prefix('#').unwrap_or_default().trim_end_matches('.')))
    })
}

/// Whether `page` exists, and has that heading if one is given.
fn exists(page: &Path, heading: &str) -> Result<bool> {
    Ok(page.exists() && (heading.is_empty() || has_heading(page, heading)?))
}

#[test]
fn page_is_named_with_its_anchor_and_without_the_end_of_the_sentence() {
    let text = "See docs/README.md#handbook. Or (docs/glossary.md), or docs/README.md.";
    let expected =
        [("docs/README.md", "handbook"), ("docs/glossary.md", ""), ("docs/README.md", "")];
    assert_eq!(named_pages(text).collect::<Vec<_>>(), expected);
}

#[test]
fn links_lead_to_existing_pages_and_headings() -> Result<()> {
    let (mut faults, mut count) = (Vec::new(), 0);
    for page in files(&root(), "md")? {
        let text = read(&page)?;
        for link in links(&text) {
            count += 1;
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => page.clone(),
                _ => page.parent().unwrap_or(&page).join(file),
            };
            if !exists(&target, heading)? {
                faults.push(format!("{}: {link}", shown(&page)));
            }
        }
    }
    assert_eq!(faults, super::NONE);
    assert!(count > 50, "{count} links: the check cannot read them");
    Ok(())
}

#[test]
fn pages_and_headings_named_in_files_exist() -> Result<()> {
    let mut faults = Vec::new();
    for extension in EXTENSIONS {
        for file in files(&root(), extension)? {
            // What a released version has said stays as it was.
            if file.starts_with(root().join("tests/compatibility")) && extension == "txt" {
                continue;
            }
            let text = read(&file)?;
            for (page, heading) in named_pages(&text) {
                if !exists(&root().join(page), heading)? {
                    faults.push(format!("{}: {page}#{heading}", shown(&file)));
                }
            }
        }
    }
    assert_eq!(faults, super::NONE);
    Ok(())
}

#[test]
fn handbook_has_ten_pages_that_can_be_read_in_an_hour() -> Result<()> {
    let contents = read(&root().join("docs/README.md"))?;
    let handbook = contents.split("\n## ").find(|part| part.starts_with("Handbook\n"));
    let mut words = Vec::new();
    for page in links(handbook.unwrap_or_default()) {
        words.push(read(&root().join("docs").join(page))?.split_whitespace().count());
    }
    assert_eq!(words.len(), 10);
    assert!(words.iter().sum::<usize>() <= 12_500, "move rarer cases to a recipe: {words:?}");
    Ok(())
}
