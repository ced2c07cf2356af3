//! Facts about one subject, a line each, and how they are held against what released versions did.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use tests::local::root;

/// Differences that are wanted; its first lines explain the format.
const DIFFERENCES: &str = "differences.txt";

/// Labels of metrics whose values people select by.
const CHOICES: [&str; 7] = ["cause", "family", "message", "pool", "reason", "severity", "state"];

/// What was observed of one subject.
#[derive(Debug)]
pub(crate) struct Facts {
    subject: &'static str,
    lines: BTreeSet<String>,
    /// Words that differ from run to run, and what is written instead of them.
    placeholders: Vec<(String, String)>,
}

impl Facts {
    /// No facts yet; they belong into `SUBJECT.txt`.
    pub(crate) fn about(subject: &'static str) -> Self {
        Self { subject, lines: BTreeSet::new(), placeholders: Vec::new() }
    }

    /// Has `word` written as `placeholder` from now on.
    pub(crate) fn replace(&mut self, word: &str, placeholder: &str) {
        self.placeholders.push((word.to_owned(), placeholder.to_owned()));
    }

    /// Adds a line.
    pub(crate) fn add(&mut self, fact: impl Into<String>) {
        let fact = fact.into().replace('\n', "\\n");
        let replaced = self
            .placeholders
            .iter()
            .fold(fact, |fact, (word, placeholder)| fact.replace(word, placeholder));
        self.lines.insert(replaced);
    }

    /// What was added so far.
    pub(crate) fn lines(&self) -> impl Iterator<Item = &str> {
        self.lines.iter().map(String::as_str)
    }

    /// Adds every value in `value`, with the path that leads there.
    pub(crate) fn add_values(&mut self, path: &str, value: &Value) {
        for (path, leaf) in leaves(path, value) {
            self.add(format!("{path} = {leaf}"));
        }
    }

    /// Adds every field in `value` with the type of what it holds; of texts without a blank the text itself, for those are
    /// names and choices.
    pub(crate) fn add_fields(&mut self, path: &str, value: &Value) {
        for (path, leaf) in leaves(path, value) {
            // It may hold nothing at one moment, and something at another.
            self.add(path.clone());
            self.extend(path.strip_suffix("[]").map(str::to_owned));
            match leaf {
                Value::String(text) if !text.contains(' ') => self.add(format!("{path} = {text}")),
                Value::String(_) => self.add(format!("{path}: text")),
                Value::Number(_) => self.add(format!("{path}: number")),
                Value::Bool(_) => self.add(format!("{path}: bool")),
                Value::Null | Value::Array(_) | Value::Object(_) => {}
            }
        }
    }

    /// Adds the names, types and labels in a page of metrics (OpenMetrics), and the values of labels that are choices.
    pub(crate) fn add_metrics(&mut self, page: &str) {
        for line in page.lines() {
            if let Some(described) = line.strip_prefix("# TYPE ") {
                self.add(format!("metric {described}"));
            } else if let Some((name, rest)) = line.split_once('{') {
                let labels = rest.split_once('}').map_or("", |(labels, _)| labels);
                let pairs = labels.split("\",").filter_map(|label| label.split_once("=\""));
                pairs.for_each(|(label, value)| self.add_label(name, label, value));
            } else if !line.starts_with('#') {
                self.add(format!("series {}", line.split(' ').next().unwrap_or_default()));
            }
        }
    }

    /// The same for the metrics called `kube_vip_FEATURE_…` alone.
    pub(crate) fn add_metrics_of(&mut self, feature: &str, page: &str) {
        let prefix = format!("kube_vip_{feature}_");
        page.lines().filter(|line| line.contains(&prefix)).for_each(|line| self.add_metrics(line));
    }

    fn add_label(&mut self, series: &str, label: &str, value: &str) {
        self.add(format!("series {series} has {label}"));
        if CHOICES.contains(&label) {
            self.add(format!("series {series} has {label} {}", value.trim_end_matches('"')));
        }
    }

    /// Writes the recording, where one is asked for by `RECORD=VERSION`; else makes sure that nothing that a released version did is
    /// missing.
    ///
    /// # Errors
    /// Something is missing and is no wanted difference; or a wanted difference is none.
    pub(crate) fn settle(&self) -> Result<()> {
        if recording() {
            let lines: String = self.lines.iter().map(|line| format!("{line}\n")).collect();
            return write(&format!("{}.txt", self.subject), &lines);
        }
        let mut wanted = differences()?;
        wanted.retain(|difference| difference.subject == self.subject);
        let mut faults = Vec::new();
        let mut known = BTreeSet::new();
        for version in versions()? {
            let recorded = read(&version, self.subject)?;
            for fact in recorded.difference(&self.lines) {
                if !wanted.iter().any(|difference| difference.covers(fact)) {
                    faults.push(format!("{version}/{} is not so any more: {fact}", self.subject));
                }
            }
            known.extend(recorded);
        }
        ensure!(!known.is_empty(), "nothing is recorded of {}", self.subject);
        for difference in wanted {
            if !known.difference(&self.lines).any(|fact| difference.covers(fact)) {
                faults.push(format!("{DIFFERENCES}: there is no {difference:?}"));
            }
        }
        // What has another name now is among them.
        let new: Vec<_> = self.lines.difference(&known).map(String::as_str).collect();
        ensure!(faults.is_empty(), "{}\n\nnew:\n{}", faults.join("\n"), new.join("\n"));
        Ok(())
    }
}

impl Extend<String> for Facts {
    fn extend<T: IntoIterator<Item = String>>(&mut self, facts: T) {
        facts.into_iter().for_each(|fact| self.add(fact));
    }
}

/// The variable that asks for a recording, and names its version.
const RECORD: &str = "RECORD";

/// Whether this run records instead of comparing.
pub(crate) fn recording() -> bool {
    std::env::var_os(RECORD).is_some()
}

/// The top folder of the manifests and pages to look at: those of the release that is being recorded, or else today's.
pub(crate) fn sources() -> PathBuf {
    std::env::var_os("RELEASE_SOURCES").map_or_else(root, PathBuf::from)
}

/// The folder of the version that is being recorded.
fn recording_folder() -> Option<PathBuf> {
    std::env::var_os(RECORD).map(|version| recordings().join(version))
}

/// Writes `text` into the file `name` of the version that is being recorded.
pub(crate) fn write(name: &str, text: &str) -> Result<()> {
    let path = recording_folder().context("nothing is being recorded")?.join(name);
    fs::create_dir_all(path.parent().context("no folder")?)?;
    fs::write(path, text).with_context(|| format!("cannot write {name}"))
}

/// The file `name` of each version that has it, or the files in the folder `name`; each with its path from the recordings.
pub(crate) fn files(name: &str) -> Result<Vec<(String, PathBuf)>> {
    let mut paths = Vec::new();
    for path in versions()?.iter().map(|version| recordings().join(version).join(name)) {
        if path.is_dir() {
            for entry in fs::read_dir(path)? {
                paths.push(entry?.path());
            }
        } else if path.exists() {
            paths.push(path);
        }
    }
    ensure!(!paths.is_empty(), "no version has {name}");
    let named = |path: PathBuf| Ok((path.strip_prefix(recordings())?.display().to_string(), path));
    paths.into_iter().map(named).collect()
}

/// A recording that is no list of facts.
pub(crate) fn read_json(path: &Path) -> Result<Value> {
    Ok(serde_json::from_str(&text(path)?)?)
}

/// Where the recordings are: a folder for each version. Of all but the last it has only the stored data.
fn recordings() -> PathBuf {
    root().join("tests/compatibility")
}

/// The versions that are recorded.
pub(crate) fn versions() -> Result<Vec<String>> {
    let entries = fs::read_dir(recordings())?.collect::<Result<Vec<_>, _>>()?;
    let folders = entries.iter().filter(|entry| entry.path().is_dir());
    let mut versions: Vec<_> =
        folders.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    versions.sort();
    Ok(versions)
}

/// What `version` did; a subject that was not observed then has no file.
pub(crate) fn read(version: &str, subject: &str) -> Result<BTreeSet<String>> {
    let path = recordings().join(version).join(format!("{subject}.txt"));
    if !path.exists() {
        return Ok(BTreeSet::new());
    }
    Ok(text(&path)?.lines().map(str::to_owned).collect())
}

fn text(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Facts that are no more, on purpose.
#[derive(Debug)]
struct Difference {
    subject: String,
    /// What these facts contain.
    text: String,
}

impl Difference {
    fn covers(&self, fact: &str) -> bool {
        fact.contains(&self.text)
    }
}

fn differences() -> Result<Vec<Difference>> {
    let text = text(&recordings().join(DIFFERENCES))?;
    let mut found = Vec::new();
    for paragraph in text.trim_end().split("\n\n").filter(|paragraph| !paragraph.starts_with('#')) {
        let (lines, _reason) = paragraph
            .split_once("\n ")
            .with_context(|| format!("{DIFFERENCES}: no reason below {paragraph:?}"))?;
        for line in lines.lines() {
            let (subject, text) =
                line.split_once(' ').with_context(|| format!("{DIFFERENCES}: {line:?}"))?;
            found.push(Difference { subject: subject.to_owned(), text: text.to_owned() });
        }
    }
    Ok(found)
}

#[test]
fn intended_differences_refer_to_recordings() -> Result<()> {
    if recording() {
        return Ok(());
    }
    for difference in differences()? {
        let mut is_recorded = false;
        for version in versions()? {
            let facts = read(&version, &difference.subject)?;
            is_recorded |= facts.iter().any(|fact| difference.covers(fact));
        }
        ensure!(is_recorded, "{DIFFERENCES}: no recording has the facts of {difference:?}");
    }
    Ok(())
}

/// Everything in `value` that holds nothing else, with the path to it. What is in a list is told apart by its name, if it has one.
fn leaves(path: &str, value: &Value) -> Vec<(String, Value)> {
    match value {
        Value::Object(fields) if !fields.is_empty() => fields
            .iter()
            .flat_map(|(name, value)| leaves(&format!("{path}.{name}"), value))
            .collect(),
        Value::Array(items) if !items.is_empty() => items
            .iter()
            .flat_map(|item| {
                let name = item.get("name").and_then(Value::as_str).unwrap_or_default();
                leaves(&format!("{path}[{name}]"), item)
            })
            .collect(),
        leaf => vec![(path.to_owned(), leaf.clone())],
    }
}
