//! The set-up of the tests spares the machine.

use std::process::Command;

/// Runs `script` with the functions of the set-up, on a machine that has no program and whose apt only prints its arguments.
#[expect(clippy::unwrap_used, reason = "a failure ends the test")]
fn on_bare_machine(script: &str) -> String {
    let prelude = r#"
        . packaging/common.sh; . tools/packages.sh; . tests/setup/unpack.sh
        exec 3>&1
        type() { false; }
        can_install() { true; }
        as_root() { echo "$*" >&3; }
    "#;
    let ran = Command::new("bash")
        .args(["-euo", "pipefail", "-c", &format!("{prelude}{script}")])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .output()
        .unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).unwrap()
}

#[test]
fn setup_installs_only_documented_tools_and_removes_nothing() {
    let calls = on_bare_machine("install_tools");
    let arguments = calls.split_once(" install ").expect(&calls).1;
    let (options, packages): (Vec<_>, Vec<_>) =
        arguments.split_whitespace().partition(|word| word.starts_with("--"));
    assert!(options.contains(&"--no-remove"), "{calls}");
    assert!(options.contains(&"--no-install-recommends"), "{calls}");
    assert!(packages.contains(&"iproute2"), "{calls}");

    let section = on_bare_machine(
        "sed -n '/^## What is installed/,/^## What is unpacked/p' docs/development/test-setup.md",
    );
    let unpacked = on_bare_machine(r#"packages_of "${PACKAGE_SETS[*]}""#);
    for package in packages {
        assert!(section.contains(&format!("`{package}`")), "the manual does not name {package}");
        assert!(!unpacked.lines().any(|line| line == package), "{package} is to be unpacked");
    }
}

#[test]
fn setup_unpacks_a_server_without_running_its_scripts() {
    // dpkg-deb refuses all but to print the files of a package, and apt all but to plan and to download.
    let script = r#"
        UNPACKED=$(mktemp -d); WRAPPERS=$UNPACKED/bin; trap 'rm -r "$UNPACKED"' EXIT
        mkdir -p "$UNPACKED/package/usr/sbin"; cp "$BASH" "$UNPACKED/package/usr/sbin/server"
        PACKAGE_SETS[example]='example server'
        has_apt() { true; }
        update_own_apt() { false; }
        own_apt() { case $* in *--simulate*) ;; *download*) touch example.deb ;; *) false ;; esac; }
        dpkg-deb() { [[ $1 == --fsys-tarfile ]] && tar -c -C "$UNPACKED/package" .; }
        unpack_set example
        env -i PATH="$WRAPPERS" server -c 'echo $$' &
        wait $!; echo $!
    "#;
    let printed = on_bare_machine(script);
    let (server, wrapper) = printed.trim().split_once('\n').expect(&printed);
    assert_eq!(server, wrapper, "nothing runs as root, and the server has the pid of its wrapper");
}

#[test]
fn demo_refuses_before_it_compiles_where_no_cluster_can_start() {
    // Root is refused as in a container without privileges, and other users as they are.
    let script = r#"
        unshare() { false; }
        cargo() { [[ $1 == --version ]] || { echo "called cargo $1" >&3; false; }; }
        export -f unshare cargo
        tools/demo.sh demo 2>&1 || echo "status $?"
    "#;
    let printed = on_bare_machine(script);
    assert!(printed.contains("the demo starts a cluster, which needs root"), "{printed}");
    assert!(printed.ends_with("status 1\n") && !printed.contains("called cargo"), "{printed}");
}
