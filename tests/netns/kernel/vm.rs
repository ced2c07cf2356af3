//! Tests that need another kernel than this machine may have: they run again as the same program in a virtual machine (vm.sh).

use std::process::Command;

/// Runs the test `name` of this module in a virtual machine, where it has to pass. False inside of it: there the test itself is to go on.
pub(crate) fn passes_in_vm(name: &str) -> bool {
    if std::env::var_os("IN_VM").is_some() {
        return false;
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/netns/kernel/vm.sh");
    let program = std::env::current_exe().unwrap();
    let vm = Command::new(script)
        .arg(program)
        .args(["--exact", &format!("kernel::{name}")])
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&vm.stdout);
    assert!(vm.status.success(), "{said}\n{}", String::from_utf8_lossy(&vm.stderr));
    assert!(said.contains("1 passed"), "{said}");
    true
}
