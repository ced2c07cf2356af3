//! Every link between pages leads to a file and a heading that exist, and so does every page that code, scripts and manifests name.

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

/// The pages that `text` names by their path from the top of the repository.
fn named_pages(text: &str) -> impl Iterator<Item = &str> {
    let starts = text.match_indices("docs/").map(|(at, _)| text.get(at..).unwrap_or_default());
    let is_path = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_' | '.');
    let paths = starts.map(move |rest| rest.split(|c| !is_path(c)).next().unwrap_or_default());
    paths.filter_map(|path| path.find(".md").and_then(|end| path.get(..end + 3)))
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
            if !target.exists() || !heading.is_empty() && !has_heading(&target, heading)? {
                faults.push(format!("{}: {link}", shown(&page)));
            }
        }
    }
    assert_eq!(faults, super::NONE);
    assert!(count > 50, "{count} links: the check cannot read them");
    Ok(())
}

#[test]
fn pages_named_in_files_exist() -> Result<()> {
    let mut faults = Vec::new();
    for extension in EXTENSIONS {
        for file in files(&root(), extension)? {
            // What a released version has said stays as it was.
            if file.starts_with(root().join("tests/compatibility")) && extension == "txt" {
                continue;
            }
            let text = read(&file)?;
            let missing = named_pages(&text).filter(|page| !root().join(page).exists());
            faults.extend(missing.map(|page| format!("{}: {page}", shown(&file))));
        }
    }
    assert_eq!(faults, super::NONE);
    Ok(())
}
