//! Checks the project structure: crate dependencies, import cycles, licences and doc tables.
#![allow(clippy::expect_used, reason = "tests panic on failure")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use broker::config::entry::Described;
use broker::config::settings::described;
use nemesis::FaultKind;

/// Allowed dependencies between workspace crates. See `ARCHITECTURE.md`.
const EDGES: &[(&str, &[&str])] = &[
    ("history", &[]),
    ("checkers", &["history"]),
    ("import", &["history"]),
    ("workloads", &["cluster", "history", "wire"]),
    ("client", &["cluster", "history", "wire", "workloads"]),
    ("cluster", &["history", "wire"]),
    ("nemesis", &["cluster", "history"]),
    ("replication", &[]),
    ("seeded-bugs", &[]),
    ("wire", &[]),
    ("broker", &["replication"]),
    ("rig", &["broker", "checkers", "cluster", "history", "import", "nemesis", "workloads"]),
    ("report", &["checkers", "cluster", "history", "import", "nemesis", "rig", "workloads"]),
    (
        "campaign",
        &["checkers", "cluster", "history", "nemesis", "report", "rig", "seeded-bugs", "workloads"],
    ),
    ("bench", &["client", "cluster", "history", "report", "rig"]),
    (
        "highwater",
        &[
            "bench",
            "broker",
            "campaign",
            "checkers",
            "client",
            "cluster",
            "history",
            "import",
            "nemesis",
            "report",
            "rig",
            "workloads",
        ],
    ),
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn crate_dir(name: &str) -> PathBuf {
    match name {
        "highwater" => root().to_owned(),
        "checkers" | "nemesis" | "workloads" => root().join(name),
        _ => root().join("crates").join(name),
    }
}

fn metadata(arguments: &[&str]) -> serde_json::Value {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--offline"])
        .args(arguments)
        .current_dir(root())
        .output()
        .expect("cargo metadata runs");
    serde_json::from_slice(&output.stdout).expect("cargo metadata prints JSON")
}

/// Returns the package name without the `highwater-` prefix used for publishing.
fn crate_name(package: &serde_json::Value) -> Option<&str> {
    let name = package["name"].as_str()?;
    Some(name.strip_prefix("highwater-").unwrap_or(name))
}

#[test]
fn crates_have_only_allowed_dependencies() {
    let metadata = metadata(&["--no-deps"]);
    // The test summary package has no code to depend on.
    let has_code = |package: &&serde_json::Value| package["name"] != "workspace-summary";
    let packages = metadata["packages"].as_array().expect("packages");
    let packages: Vec<_> = packages.iter().filter(has_code).collect();
    let names: BTreeSet<&str> = packages.iter().copied().filter_map(crate_name).collect();
    let allowed: BTreeMap<&str, BTreeSet<&str>> =
        EDGES.iter().map(|(name, edges)| (*name, edges.iter().copied().collect())).collect();
    assert_eq!(names, allowed.keys().copied().collect(), "a crate is missing in EDGES");
    for package in packages {
        let name = crate_name(package).expect("a name");
        let edges: BTreeSet<&str> = package["dependencies"]
            .as_array()
            .expect("dependencies")
            .iter()
            .filter(|dependency| dependency["kind"].is_null())
            .filter_map(crate_name)
            .filter(|dependency| names.contains(dependency))
            .collect();
        let extra: Vec<_> = edges.difference(&allowed[name]).collect();
        assert!(extra.is_empty(), "{name} must not depend on {extra:?}");
    }
}

#[test]
fn pure_crates_have_no_io_dependencies_and_forbid_unsafe_code() {
    for name in ["history", "checkers", "import", "replication"] {
        let manifest = fs::read_to_string(crate_dir(name).join("Cargo.toml")).expect("a manifest");
        for impure in ["tokio", "rdkafka", "reqwest", "nix"] {
            assert!(!manifest.contains(&format!("\n{impure}")), "{name} must not need {impure}");
        }
        let library = fs::read_to_string(crate_dir(name).join("src/lib.rs")).expect("a library");
        assert!(library.contains("#![forbid(unsafe_code)]"), "{name} must forbid unsafe code");
    }
}

#[test]
fn sources_have_no_unfinished_work_markers() {
    for path in sources() {
        let text = fs::read_to_string(&path).expect("a source file");
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        for mark in ["todo!(", "unimplemented!(", "FIXME", "TODO", "XXX"] {
            assert!(!code.contains(mark), "{}: {mark}", path.display());
        }
    }
}

#[test]
fn dependencies_come_from_registry_with_allowed_licences() {
    const ALLOWED: [&str; 11] = [
        "Apache-2.0",
        "BSD-2-Clause",
        "BSD-3-Clause",
        "BSL-1.0",
        "CC0-1.0",
        "ISC",
        "MIT",
        "MIT-0",
        "Unicode-3.0",
        "Unlicense",
        "Zlib",
    ];
    let metadata = metadata(&["--filter-platform", "x86_64-unknown-linux-gnu"]);
    let packages = metadata["packages"].as_array().expect("packages");
    let outside: Vec<_> = packages.iter().filter(|package| !package["source"].is_null()).collect();
    assert!(outside.len() > 100, "{} packages", outside.len());
    for package in outside {
        let (name, source) = (&package["name"], package["source"].as_str().unwrap_or_default());
        assert!(source.starts_with("registry+"), "{name} comes from {source}");
        let licence = package["license"].as_str().unwrap_or_default().replace('/', " OR ");
        // Each AND term must offer an allowed licence.
        let is_allowed = licence.split(" AND ").all(|part| {
            part.split(" OR ").any(|one| {
                let one = one.trim_matches(['(', ')', ' ']);
                ALLOWED.contains(&one.split(" WITH ").next().unwrap_or_default())
            })
        });
        assert!(is_allowed, "{name}: licence `{licence}`");
    }
}

/// Accepted import cycles between closely related files.
const KNOWN_CYCLES: &[&str] = &[
    "crates/broker/src/replica/housekeeping.rs crates/broker/src/replica/replicas.rs",
    "crates/cluster/src/probe/quorum.rs crates/cluster/src/probe/view.rs",
    "crates/history/src/read/chunk.rs crates/history/src/read/fast.rs",
    "crates/bench/src/record.rs crates/bench/src/summary.rs",
    "crates/campaign/src/prove/table.rs crates/campaign/src/prove/trial.rs",
    "crates/rig/src/scenario/file.rs crates/rig/src/scenario/validate.rs",
];

/// A file in an import cycle cannot be understood on its own.
#[test]
fn sources_have_no_new_import_cycles() {
    // Exclude compat.rs, which forms a cycle with each module that re-exports old names from it.
    let files: BTreeSet<PathBuf> =
        sources().into_iter().filter(|file| !file.ends_with("compat.rs")).collect();
    let imports: BTreeMap<&PathBuf, BTreeSet<&PathBuf>> =
        files.iter().map(|file| (file, imported_by(file, &files))).collect();
    let reached: BTreeMap<&PathBuf, BTreeSet<&PathBuf>> =
        files.iter().map(|file| (file, reached_from(file, &imports))).collect();
    let cycle_of = |file: &PathBuf| {
        let others = reached[file].iter().filter(|other| reached[**other].contains(file));
        let names = others.map(|other| other.strip_prefix(root()).unwrap_or(other).display());
        names.map(|name| name.to_string()).collect::<Vec<_>>().join(" ")
    };
    let cycles: BTreeSet<String> = files.iter().map(cycle_of).filter(|c| !c.is_empty()).collect();
    let known: BTreeSet<String> = KNOWN_CYCLES.iter().map(ToString::to_string).collect();
    let new: Vec<_> = cycles.difference(&known).collect();
    assert!(new.is_empty(), "files that import each other:\n{new:#?}");
    assert!(known.is_subset(&cycles), "remove resolved cycles from KNOWN_CYCLES");
}

/// Modules that import each other cannot become separate crates.
#[test]
fn modules_of_the_program_do_not_import_each_other() {
    let (parents, mut imports) =
        (["highwater", "rig"].map(|it| crate_dir(it).join("src")), BTreeSet::new());
    for file in sources().iter().filter(|file| !file.ends_with("tests.rs")) {
        let Some(module) = parents.iter().find_map(|it| file.strip_prefix(it).ok()?.iter().next())
        else {
            continue;
        };
        let module = module.to_string_lossy().trim_end_matches(".rs").to_owned();
        let text = fs::read_to_string(file).expect("a source file");
        // A test module ends its file. Other items for tests, such as `mod tests;`, do not.
        let mut tests = text.match_indices("#[cfg(test)]\n").map(|(at, _)| at);
        let is_module = |line: &str| line.contains("mod ") && line.ends_with('{');
        let end = tests.find(|at| text[*at..].lines().nth(1).is_some_and(is_module));
        let code = text[..end.unwrap_or(text.len())].lines();
        for line in code.filter(|line| !line.trim_start().starts_with("//")) {
            assert!(
                !line.contains("crate::{"),
                "{}: import each module separately",
                file.display()
            );
            for path in line.split("crate::").skip(1) {
                let name = path.split(|c: char| !c.is_alphanumeric() && c != '_').next();
                imports.insert((module.clone(), name.unwrap_or_default().to_owned()));
            }
        }
    }
    let mutual = imports.iter().filter(|(a, b)| a < b && imports.contains(&(b.clone(), a.clone())));
    let pairs: Vec<String> = mutual.map(|(a, b)| format!("{a} {b}")).collect();
    assert!(pairs.is_empty(), "modules that import each other: {pairs:?}");
}

/// Returns the transitive imports of `file`.
fn reached_from<'a>(
    file: &'a PathBuf,
    imports: &BTreeMap<&'a PathBuf, BTreeSet<&'a PathBuf>>,
) -> BTreeSet<&'a PathBuf> {
    let (mut seen, mut next) = (BTreeSet::new(), vec![file]);
    while let Some(file) = next.pop() {
        next.extend(imports[file].iter().filter(|to| seen.insert(**to)));
    }
    seen
}

/// Returns the files that `file` imports from its own crate, ignoring `mod.rs` files, which only
/// re-export.
fn imported_by<'a>(file: &Path, files: &'a BTreeSet<PathBuf>) -> BTreeSet<&'a PathBuf> {
    let text = fs::read_to_string(file).expect("a source file");
    let code = text.split("#[cfg(test)]").next().unwrap_or_default();
    let code = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = code.collect::<Vec<_>>().join("\n");
    let source =
        file.ancestors().find(|directory| directory.ends_with("src")).expect("it lies in a crate");
    let here = file.parent().expect("a folder");
    // `super` is `a` in `a/b.rs`, and the parent of `a` in `a/mod.rs`.
    let above = if file.ends_with("mod.rs") { here.parent().unwrap_or(here) } else { here };
    let mut found = BTreeSet::new();
    for (start, directory) in [("crate::", source), ("super::", above)] {
        for path in code.split(start).skip(1) {
            let mut place = directory.to_owned();
            for name in path.split("::") {
                let end =
                    name.find(|c: char| !c.is_ascii_lowercase() && c != '_' && !c.is_ascii_digit());
                place.push(&name[..end.unwrap_or(name.len())]);
                found.extend(files.get(&place.with_extension("rs")).filter(|to| *to != file));
                if end.is_some() || !place.is_dir() {
                    break;
                }
            }
        }
    }
    found
}

/// Libraries set `doctest = false` to avoid empty test binaries, so doc examples would never be
/// compiled.
#[test]
fn doc_comments_have_only_text_code_blocks() {
    for path in sources() {
        let text = fs::read_to_string(&path).expect("a source file");
        let fences = text.lines().map(str::trim).filter(|line| {
            line.strip_prefix("///")
                .or(line.strip_prefix("//!"))
                .is_some_and(|it| it.contains("```"))
        });
        for opening in fences.step_by(2) {
            assert!(opening.ends_with("```text"), "{}: {opening}", path.display());
        }
    }
}

#[test]
fn documentation_table_lists_every_fault() {
    let table = fs::read_to_string(root().join("docs/faults.md")).expect("the table");
    let head = table.lines().skip_while(|line| !line.starts_with("| fault | what it does"));
    let rows = head.skip(2).take_while(|line| line.starts_with('|'));
    let documented: BTreeSet<&str> = rows.filter_map(|row| row.split('`').nth(1)).collect();
    let known: BTreeSet<String> = FaultKind::all().map(|fault| fault.to_string()).collect();
    let changes = changes(&documented, &known.iter().map(String::as_str).collect());
    assert!(changes.is_empty(), "the rows of docs/faults.md should change:\n{changes}");
}

/// Lists the rows to add (`+`) and remove (`-`) to turn `found` into `wanted`.
fn changes(found: &BTreeSet<&str>, wanted: &BTreeSet<&str>) -> String {
    let missing = wanted.difference(found).map(|row| format!("+ {row}"));
    let unknown = found.difference(wanted).map(|row| format!("- {row}"));
    missing.chain(unknown).collect::<Vec<_>>().join("\n")
}

/// `checkers/tests/cases.rs` checks that each anomaly has test cases.
#[test]
fn documentation_table_lists_every_anomaly() {
    let table = fs::read_to_string(root().join("docs/anomalies.md")).expect("the table");
    let head = table.lines().skip_while(|line| !line.starts_with("| name | it holds when"));
    let rows = head.skip(2).take_while(|line| line.starts_with('|'));
    let names = rows.flat_map(|row| {
        let names = row.split('|').nth(1).unwrap_or_default();
        names.split('`').skip(1).step_by(2)
    });
    let documented: BTreeSet<&str> = names.collect();
    let known: BTreeSet<&str> = checkers::ANOMALIES.iter().copied().collect();
    let changes = changes(&documented, &known);
    assert!(changes.is_empty(), "the rows of docs/anomalies.md should change:\n{changes}");
}

#[test]
fn documented_broker_configs_match_code() {
    let table = fs::read_to_string(root().join("docs/broker.md")).expect("the table");
    let head = table.lines().skip_while(|line| !line.starts_with("| setting | default | what"));
    let rows: Vec<&str> = head.skip(2).take_while(|line| line.starts_with('|')).collect();
    let row = |(setting, default): (Described, Option<String>)| {
        let default = default.map(|default| format!("`{default}`")).unwrap_or_default();
        format!("| `{}` | {default} | {} |", setting.name, setting.about)
    };
    let wanted: Vec<String> = described().map(row).collect();
    let changes =
        changes(&rows.iter().copied().collect(), &wanted.iter().map(String::as_str).collect());
    assert!(
        rows == wanted,
        "the rows of docs/broker.md should be in the order of crates/broker/src/config/settings.rs, and change:\n{changes}"
    );
}

/// Returns the Rust files under each crate's `src/`.
fn sources() -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut directories: Vec<PathBuf> =
        EDGES.iter().map(|(name, _)| crate_dir(name).join("src")).collect();
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("a folder").flatten() {
            let path = entry.path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                found.push(path);
            }
        }
    }
    assert!(found.len() > 40, "the sources were not found");
    found
}
