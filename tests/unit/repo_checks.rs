//! Rules of the repository that no compiler checks: what pure packages may use, that modules form no cycle, that kept manifests are those that the
//! program prints, that charts fit the programs, that documented commands are tested, and that links lead somewhere.

mod charts;
mod docs_annotations;
mod docs_commands;
mod docs_events;
mod docs_links;
mod election_rules;
mod first_commands;
mod test_setup;

use anyhow::{Context, Result, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use tests::local::root;

/// Packages that decide and never act.
const PURE: [&str; 5] = [
    "shared/types",
    "cloud-provider/ipam",
    "announcer/base",
    "announcer/election",
    "announcer/core",
];
/// The sources of the announcer's pure packages. Each names the modules of those below it by `crate::`, so their imports are checked together.
const ANNOUNCER_RULES: [&str; 3] =
    ["announcer/base/src", "announcer/election/src", "announcer/core/src"];
/// Crates that reach outside, and what begins like them.
const ACTING_CRATES: [&str; 12] = [
    "tokio",
    "async",
    "futures",
    "kube",
    "k8s-openapi",
    "hyper",
    "rtnetlink",
    "netlink",
    "socket2",
    "libc",
    "nix",
    "shared",
];
/// What a pure package does not say outside of comments.
const ACTING_WORDS: [&str; 6] =
    ["async fn", "async move", ".await", "tokio::", "Instant::now", "SystemTime::now"];

/// All files of the workspace below `folder` whose names end in `.extension`; what was built is left out.
fn files(folder: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let entries =
        fs::read_dir(folder).with_context(|| format!("cannot read {}", folder.display()))?;
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() && name != "target" && !name.starts_with('.') {
            found.extend(files(&path, extension)?);
        } else if path.extension().is_some_and(|found| found == extension) {
            found.push(path);
        }
    }
    Ok(found)
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// The path from the top of the repository.
fn shown(path: &Path) -> String {
    path.strip_prefix(root()).unwrap_or(path).display().to_string()
}

/// Every file of Rust that breaks a rule, with what is said about it.
fn offenders(folder: &Path, rule: impl Fn(&Path, &str) -> Option<String>) -> Result<Vec<String>> {
    let all = files(folder, "rs")?;
    ensure!(!all.is_empty(), "no Rust in {}: the guard looks at the wrong place", folder.display());
    let mut found = Vec::new();
    for path in all {
        found.extend(
            rule(&path, &read(&path)?).map(|sentence| format!("{}: {sentence}", shown(&path))),
        );
    }
    Ok(found)
}

const NONE: [String; 0] = [];

/// The modules in `folders`, and which others each of them uses.
fn uses_of_modules(folders: &[PathBuf]) -> Result<BTreeMap<String, BTreeSet<String>>> {
    let mut uses = BTreeMap::new();
    for folder in folders {
        uses.extend(imported_names(folder)?);
    }
    let modules: BTreeSet<_> = uses.keys().cloned().collect();
    uses.values_mut().for_each(|used| used.retain(|name| modules.contains(name)));
    Ok(uses)
}

/// The modules of the package in `folder`, and the names that follow `crate::` in each of them.
fn imported_names(folder: &Path) -> Result<BTreeMap<String, BTreeSet<String>>> {
    let mut uses: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in files(folder, "rs")? {
        let inside = path.strip_prefix(folder)?;
        let top = inside.iter().next().unwrap_or_default().to_string_lossy();
        let module = top.trim_end_matches(".rs").to_owned();
        let is_test = inside.iter().any(|part| part == "tests" || part == "tests.rs");
        if is_test || module == "lib" {
            continue;
        }
        let text = read(&path)?;
        let product = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
        let product: String =
            product.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        let used = uses.entry(module.clone()).or_default();
        for rest in product.split("crate::").skip(1) {
            let group =
                rest.strip_prefix('{').and_then(|rest| rest.split_once('}')).map(|parts| parts.0);
            let names = group.map_or(vec![rest], |group| group.split(',').map(str::trim).collect());
            let name = |item: &str| {
                item.split(|c: char| !c.is_alphanumeric() && c != '_')
                    .next()
                    .unwrap_or_default()
                    .to_owned()
            };
            used.extend(names.into_iter().map(name).filter(|name| *name != module));
        }
    }
    Ok(uses)
}

/// Returns the modules that are in a cycle, or between two: those that are left when all that use no other, or that no other
/// uses, are taken away again and again.
fn cycles(mut uses: BTreeMap<String, BTreeSet<String>>) -> BTreeMap<String, BTreeSet<String>> {
    loop {
        let is_used = |module: &String| uses.values().any(|used| used.contains(module));
        let free = uses.iter().find(|(module, used)| used.is_empty() || !is_used(module));
        let Some(module) = free.map(|(module, _)| module.clone()) else { return uses };
        uses.remove(&module);
        for used in uses.values_mut() {
            used.remove(&module);
        }
    }
}

#[test]
fn modules_have_no_import_cycle() -> Result<()> {
    let is_crate_root = |path: &PathBuf| {
        (path.ends_with("lib.rs") || path.ends_with("main.rs")) && shown(path).contains("/src/")
    };
    let crate_roots = files(&root(), "rs")?.into_iter().filter(is_crate_root);
    let sources: BTreeSet<_> = crate_roots.map(|path| path.with_file_name("")).collect();
    ensure!(sources.len() >= 9, "found only {sources:?}");
    let libraries = ["tests/support", "tests/simulation"].map(|folder| root().join(folder));
    let announcer_rules = ANNOUNCER_RULES.map(|folder| root().join(folder));
    let mut groups = vec![announcer_rules.to_vec()];
    for folder in sources.into_iter().chain(libraries) {
        if !announcer_rules.contains(&folder) {
            groups.push(vec![folder]);
        }
    }
    for folders in groups {
        let uses = uses_of_modules(&folders)?;
        ensure!(uses.values().any(|used| !used.is_empty()), "{folders:?}: no import was read");
        let cycles = cycles(uses);
        ensure!(cycles.is_empty(), "{folders:?}: {cycles:?}");
    }
    Ok(())
}

#[test]
fn imports_point_from_the_planner_to_features_to_model_and_wire() -> Result<()> {
    let above_features = ["doctor", "planner", "status", "manifest", "kernel_features"];
    for (module, used) in uses_of_modules(&ANNOUNCER_RULES.map(|folder| root().join(folder)))? {
        let is_allowed = |name: &String| match module.as_str() {
            "model" => false,
            "wire" => name == "model",
            _ => above_features.contains(&module.as_str()) || name == "model" || name == "wire",
        };
        ensure!(used.iter().all(is_allowed), "{module} uses {used:?}");
    }
    Ok(())
}

#[test]
fn stage_of_the_planner_imports_only_earlier_ones() -> Result<()> {
    let shared = ["features", "followed_classes", "plan", "state"];
    let stages = ["admission", "placement", "routes", "problems", "writes"];
    let folder = root().join("announcer/core/src/planner");
    ensure!(stages.iter().all(|stage| folder.join(stage).is_dir()), "a stage has no folder");
    let imports_later = |path: &Path, text: &str| {
        let inside = path.strip_prefix(&folder).ok()?;
        let module = Path::new(inside.iter().next()?).file_stem()?.to_str()?;
        let earlier = match stages.iter().position(|stage| *stage == module) {
            Some(position) => stages.get(..=position)?,
            None if shared.contains(&module) => &[],
            None => return None,
        };
        if inside.iter().any(|part| part == "tests" || part == "tests.rs") {
            return None;
        }
        let product = text.split("#[cfg(test)]\nmod tests").next()?;
        let mut used =
            product.split("planner::").skip(1).filter_map(|rest| rest.split([':', ';']).next());
        let later = used.find(|name| !shared.contains(name) && !earlier.contains(name));
        later
            .or(product.contains("use super::").then_some("super"))
            .map(|name| format!("uses {name}"))
    };
    assert_eq!(offenders(&folder, imports_later)?, NONE);
    Ok(())
}

#[test]
fn controller_and_access_to_kernel_and_kubernetes_use_no_feature() -> Result<()> {
    let uses = uses_of_modules(&[root().join("announcer/src")])?;
    let rules = [
        ("net", &[][..]),
        ("k8s", &["config"]),
        ("daemon", &["heartbeat"]),
        ("controller", &["context", "daemon", "heartbeat", "k8s", "timer"]),
    ];
    for (module, below) in rules {
        let used = uses.get(module).with_context(|| format!("there is no module {module}"))?;
        let above: Vec<_> = used.iter().filter(|name| !below.contains(&name.as_str())).collect();
        ensure!(above.is_empty(), "{module} uses {above:?}, which use it or should");
    }
    Ok(())
}

/// Returns whether `line` has `word`, other than as the beginning of a field such as `.awaited`.
fn says(line: &str, word: &str) -> bool {
    let is_field = |rest: &str| word == ".await" && rest.starts_with(char::is_alphanumeric);
    line.split(word).skip(1).any(|rest| !is_field(rest))
}

#[test]
fn pure_packages_have_no_async_and_no_clock() -> Result<()> {
    assert!(says("ready.await?;", ".await") && says("ready.await", ".await"));
    for package in PURE {
        let acts = |_: &Path, text: &str| {
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            let said =
                code.flat_map(|line| ACTING_WORDS.iter().filter(move |word| says(line, word)));
            said.into_iter().next().map(|word| format!("says {word:?} in a pure package"))
        };
        assert_eq!(offenders(&root().join(package).join("src"), acts)?, NONE);
    }
    Ok(())
}

/// Names under `[dependencies]` of a manifest.
fn dependencies(manifest: &str) -> Vec<String> {
    let lines = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let own = lines.take_while(|line| !line.starts_with('['));
    let names = own.filter_map(|line| line.split(['.', '=', ' ']).next());
    names.filter(|name| !name.is_empty() && !name.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn pure_packages_depend_on_no_io_and_not_on_each_other() -> Result<()> {
    for package in PURE {
        let listed = dependencies(&read(&root().join(package).join("Cargo.toml"))?);
        ensure!(
            !listed.is_empty(),
            "{package} lists no dependencies: the guard cannot read its manifest"
        );
        for name in listed {
            let acts = ACTING_CRATES
                .iter()
                .any(|acting| name == *acting || name.starts_with(&format!("{acting}-")));
            assert!(!acts, "{package} lists {name}, which acts");
            let is_below = package.starts_with("announcer/") && name.starts_with("announcer-");
            let is_of_a_program =
                name == "ipam" || name == "cloud-provider" || name.starts_with("announcer");
            assert!(
                is_below || !is_of_a_program,
                "{package} lists {name}: it may use only types, and pure packages of its own program"
            );
        }
    }
    Ok(())
}

#[test]
fn pure_packages_repeat_the_lint_settings_of_the_workspace() -> Result<()> {
    let house = read(&root().join("clippy.toml"))?;
    let rules: Vec<_> =
        house.lines().filter(|line| !line.starts_with('#') && !line.is_empty()).collect();
    ensure!(rules.len() >= 3, "found {} settings in clippy.toml, expected at least 3", rules.len());
    for package in PURE {
        let own = read(&root().join(package).join("clippy.toml"))?;
        for rule in &rules {
            assert!(own.lines().any(|line| line == *rule), "{package}/clippy.toml lacks: {rule}");
        }
        for banned in ["std::time::Instant::now", "std::env::var", "std::net::UdpSocket"] {
            assert!(own.contains(banned), "{package}/clippy.toml does not ban {banned}");
        }
    }
    Ok(())
}

#[test]
fn packages_all_use_the_lints_of_the_workspace() -> Result<()> {
    let manifest = read(&root().join("Cargo.toml"))?;
    let members = manifest.lines().skip_while(|line| !line.starts_with("members")).skip(1);
    let members: Vec<_> = members
        .take_while(|line| !line.starts_with(']'))
        .map(|line| line.trim_matches([' ', '"', ',']))
        .collect();
    ensure!(members.len() >= 8, "{members:?}: the guard cannot read the members");
    for member in members {
        let own = read(&root().join(member).join("Cargo.toml"))?;
        assert!(
            own.contains("[lints]\nworkspace = true"),
            "{member}/Cargo.toml lacks `[lints] workspace = true`"
        );
    }
    Ok(())
}

#[test]
fn build_of_the_tests_compiles_every_test_program() -> Result<()> {
    let script = read(&root().join("tests/build.sh"))?;
    let lists = script.split("--test={").skip(1).filter_map(|rest| rest.split('}').next());
    let listed: BTreeSet<_> = lists.flat_map(|list| list.split(',')).collect();
    let mut declared = BTreeSet::new();
    for manifest in files(&root(), "toml")? {
        for rest in read(&manifest)?.split("[[test]]\nname = \"").skip(1) {
            declared.extend(rest.split('"').next().map(str::to_owned));
        }
    }
    declared.retain(|name| !name.ends_with("-quick"));
    ensure!(declared.iter().eq(&listed), "tests/build.sh lists {listed:?} of {declared:?}");
    for package in PURE {
        let has_folder = root().join(package).join("tests").exists();
        ensure!(!has_folder, "tests/build.sh does not look into {package}/tests");
    }
    Ok(())
}

/// CI runs these tests from the programs that have all tests. So it would not notice a module that a plain `make test` does not compile.
#[test]
fn quick_programs_have_every_module_of_make_test() -> Result<()> {
    for rule in read(&root().join("tests/suites.txt"))?.lines() {
        let words = Vec::from_iter(rule.split_whitespace());
        let ["test" | "every", _, pattern, ..] = words.as_slice() else { continue };
        let path = Vec::from_iter(pattern.split("::").filter(|name| !name.is_empty()));
        let [program, parents @ .., module] = path.as_slice() else { continue };
        let quick = root().join("tests").join(program).join("quick.rs");
        let text = read(&quick)?;
        let mut scope = text.as_str();
        for parent in parents {
            let block = scope.split_once(&format!("mod {parent} {{")).unwrap_or_default().1;
            scope = block.split('}').next().unwrap_or_default();
        }
        ensure!(scope.contains(&format!("mod {module};")), "{} lacks {pattern}", shown(&quick));
    }
    Ok(())
}

#[test]
fn scripts_name_no_folder_of_one_machine() -> Result<()> {
    let scripts = files(&root(), "sh")?;
    ensure!(scripts.len() >= 5, "{} scripts: the guard looks at the wrong place", scripts.len());
    for path in scripts {
        for (line, number) in read(&path)?.lines().zip(1..) {
            for folder in ["/home/", "/work/", "/mnt/", "/Users/", "/root/"] {
                let said = line
                    .split([' ', '"', '\'', '=', ':', '('])
                    .any(|word| word.starts_with(folder));
                assert!(!said, "{}:{number} names {folder}", shown(&path));
            }
        }
    }
    Ok(())
}

#[test]
fn committed_manifest_equals_the_printed_one() -> Result<()> {
    let kept = read(&root().join("manifests/announcer.yaml"))?;
    let kept: Vec<_> = kept.lines().skip_while(|line| line.starts_with('#')).collect();
    let around = announcer::config::Environment::default();
    let print = |kind: &str| {
        announcer::commands::manifest::generate("manifest", &[kind.to_owned()], &around)
    };
    let printed = format!("{}---\n{}", print("rbac")?.yaml, print("daemonset")?.yaml);
    let printed: Vec<_> = printed.lines().collect();
    assert_eq!(kept, printed, "run `make manifests`");
    Ok(())
}

#[test]
fn hello_diagram_in_the_manual_equals_the_one_in_the_code() -> Result<()> {
    let code = read(&root().join("announcer/election/src/election/frame.rs"))?;
    let in_code = code.lines().filter_map(|line| line.strip_prefix("//! "));
    let drawn = |line: &&str| line.starts_with(['|', '+']);
    let in_code: Vec<_> = in_code.filter(drawn).collect();
    let page = read(&root().join("docs/development/hello-protocol.md"))?;
    let on_page: Vec<_> = page.lines().filter(drawn).collect();
    ensure!(in_code.len() > 20, "{} lines: the guard looks at the wrong place", in_code.len());
    assert_eq!(on_page, in_code);
    Ok(())
}
