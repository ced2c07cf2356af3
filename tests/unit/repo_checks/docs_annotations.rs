//! docs/reference/annotations.md has every annotation that the programs read or write on Services and Leases.

use super::read;
use anyhow::{Result, ensure};
use tests::local::root;

/// Written on Leases for other nodes only.
const INTERNAL: [&str; 1] = ["kube-vip.io/renewed"];

#[test]
fn annotations_are_all_documented() -> Result<()> {
    let code = read(&root().join("shared/types/src/annotations.rs"))?;
    let values =
        code.lines().filter_map(|line| line.split_once(": &str = \"")?.1.split('"').next());
    let annotations: Vec<_> = values.filter(|value| value.contains("kube-vip.io/")).collect();
    ensure!(annotations.len() > 15, "{annotations:?}: the check cannot read the code");
    let page = read(&root().join("docs/reference/annotations.md"))?;
    let missing = annotations
        .into_iter()
        .filter(|annotation| !INTERNAL.contains(annotation) && !page.contains(annotation));
    assert_eq!(missing.map(str::to_owned).collect::<Vec<_>>(), super::NONE);
    Ok(())
}
