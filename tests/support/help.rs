//! Reads the output of `--help`.

/// Returns the entries of `help`, such as options and commands, each joined into one line.
#[must_use]
pub fn entries(help: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in help.lines().filter_map(|line| line.strip_prefix("  ")) {
        if !line.starts_with(' ') {
            entries.push(line.to_owned());
        } else if let Some(entry) = entries.last_mut() {
            entry.push(' ');
            entry.push_str(line.trim_start());
        }
    }
    entries
}

/// Returns the entries between `heading` and the next empty line.
#[must_use]
pub fn entries_under(help: &str, heading: &str) -> Vec<String> {
    let heading = format!("{heading}:\n");
    let block = help.split("\n\n").find(|block| block.starts_with(&heading));
    entries(block.unwrap_or_default())
}

/// Returns the names in the list of commands.
#[must_use]
pub fn listed_commands(help: &str) -> Vec<String> {
    let entries = entries_under(help, "Commands");
    entries.iter().filter_map(|entry| entry.split(' ').next()).map(str::to_owned).collect()
}
