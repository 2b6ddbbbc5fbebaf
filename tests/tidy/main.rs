//! Checks the project structure: crate dependencies, import cycles, excuses, licences and links.
#![allow(clippy::expect_used, reason = "tests panic on failure")]

mod excuses;
mod file_names;
mod modules;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use broker::config::entry::Described;
use broker::config::settings::described;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use regex_lite::Regex;

/// Allowed dependencies between workspace crates. See `ARCHITECTURE.md`.
const EDGES: &[(&str, &[&str])] = &[
    ("encoding", &[]),
    ("history", &["encoding"]),
    ("checkers", &["history"]),
    ("diagnosis", &["checkers", "history"]),
    ("import", &["encoding", "history"]),
    ("workloads", &["cluster", "encoding", "history", "schemas", "wire"]),
    ("client", &["cluster", "history", "wire", "workloads"]),
    ("cluster", &["encoding", "history", "wire"]),
    ("nemesis", &["cluster", "history"]),
    ("replication", &[]),
    ("schemas", &[]),
    ("seeded-bugs", &[]),
    ("wire", &["encoding"]),
    ("broker", &["encoding", "replication"]),
    (
        "rig",
        &[
            "broker",
            "checkers",
            "cluster",
            "diagnosis",
            "encoding",
            "history",
            "import",
            "nemesis",
            "workloads",
        ],
    ),
    (
        "report",
        &["checkers", "cluster", "diagnosis", "history", "import", "nemesis", "rig", "workloads"],
    ),
    (
        "campaign",
        &[
            "checkers",
            "cluster",
            "diagnosis",
            "encoding",
            "history",
            "nemesis",
            "report",
            "rig",
            "seeded-bugs",
            "workloads",
        ],
    ),
    ("bench", &["client", "cluster", "encoding", "history", "report", "rig"]),
    (
        "highwater",
        &[
            "bench",
            "broker",
            "campaign",
            "checkers",
            "client",
            "cluster",
            "diagnosis",
            "history",
            "import",
            "nemesis",
            "report",
            "rig",
            "wire",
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
        .args(["metadata", "--format-version", "1", "--locked"])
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
    // Only the published packages have code to depend on.
    let has_code = |package: &&serde_json::Value| package["publish"].is_null();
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

/// Otherwise `cargo test -p CRATE` would compile dependencies again, with other features.
#[test]
fn build_features_has_the_dependencies_of_every_crate() {
    let metadata = metadata(&["--no-deps"]);
    let packages = metadata["packages"].as_array().expect("packages");
    let dependencies = |package: &serde_json::Value| {
        package["dependencies"].as_array().expect("dependencies").clone()
    };
    let features = |package| -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        for it in dependencies(package) {
            if it["kind"].is_null() && it["path"].is_null() {
                let (name, features) = (&it["name"], it["features"].as_array().expect("features"));
                found.insert(name.to_string());
                found.extend(features.iter().map(|feature| format!("{feature} of {name}")));
            }
        }
        found
    };
    let is_build_features = |it: &serde_json::Value| crate_name(it) == Some("build-features");
    let listed = features(packages.iter().find(|it| is_build_features(it)).expect("the package"));
    for package in packages.iter().filter(|package| package["publish"].is_null()) {
        let name = &package["name"];
        let has_it = dependencies(package).iter().any(is_build_features);
        assert!(has_it, "{name} needs the dev-dependency build-features");
        let missing = Vec::from_iter(&features(package) - &listed).join(", ");
        assert!(missing.is_empty(), "add {missing} to crates/build-features, because of {name}");
    }
}

#[test]
fn pure_crates_have_no_io_dependencies_and_forbid_unsafe_code() {
    for name in ["encoding", "history", "checkers", "diagnosis", "import", "replication"] {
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
fn relative_links_in_markdown_resolve() {
    let pages: Vec<PathBuf> = files().into_iter().filter(|file| is_markdown(file)).collect();
    assert!(pages.len() > 10, "the pages were not found");
    let mut broken = Vec::new();
    for page in &pages {
        let text = fs::read_to_string(page).expect("a page");
        for event in Parser::new_ext(&text, Options::ENABLE_TABLES) {
            if let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = event
                && !dest_url.contains(':')
                && !resolves(page, &dest_url)
            {
                broken.push(format!("{}: {dest_url}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{}", broken.join("\n"));
}

#[test]
fn manual_names_no_commit() {
    let commit = Regex::new("`[0-9]*[a-f][0-9a-f]*`").expect("a valid pattern");
    let mut found = Vec::new();
    for page in files().into_iter().filter(|file| is_markdown(file)) {
        let text = fs::read_to_string(&page).expect("a page");
        let text = text.split("\n## Stored formats\n").next().unwrap_or_default();
        let hashes = commit.find_iter(text).map(|it| it.as_str().trim_matches('`'));
        let hashes = hashes.filter(|it| it.len() >= 7 && it.contains(|c: char| c.is_ascii_digit()));
        if !page.starts_with(root().join("docs/data")) {
            found.extend(hashes.map(|it| format!("{}: {it}", page.display())));
        }
    }
    assert!(found.is_empty(), "a commit belongs in docs/data/:\n{}", found.join("\n"));
}

/// Returns the IDs in the rows of a table that have a part outside `words`.
fn unknown_ids<'a>(page: &'a str, words: &BTreeSet<&str>) -> Vec<&'a str> {
    let id = Regex::new("^[a-z][a-z0-9]*([-./][a-z0-9]+)*$").expect("a valid pattern");
    let rows = page.lines().filter(|line| line.starts_with('|'));
    let spans = rows.flat_map(|row| row.split('`').skip(1).step_by(2));
    let ids = spans.filter(|span| span.contains(['-', '.']) && id.is_match(span));
    ids.filter(|id| !id.split(['.', '/']).all(|part| words.contains(part))).collect()
}

#[test]
fn generated_tables_name_only_ids_that_exist() {
    let is_ours = |file: &PathBuf| {
        file.extension().is_some_and(|it| it == "toml") && !file.starts_with(root().join("tests"))
    };
    let mut text = String::new();
    for file in files().into_iter().filter(is_ours).chain(sources()) {
        let source = fs::read_to_string(&file).expect("a source");
        text.extend([&*file.to_string_lossy(), "\n", &source, "\n"]);
    }
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').collect();
    assert_eq!(unknown_ids("| `lost-write` | `lane.no-such-id` |", &words), ["lane.no-such-id"]);
    let pages = files().into_iter().filter(|file| file.starts_with(root().join("docs/data")));
    for page in pages.filter(|file| is_markdown(file)) {
        let text = fs::read_to_string(&page).expect("a page");
        let unknown = unknown_ids(&text, &words);
        assert!(
            unknown.is_empty() || !text.starts_with("<!-- Generated"),
            "{} names {unknown:?}; measure those rows again with `just evidence`",
            page.display()
        );
    }
}

#[test]
fn tour_links_each_function_to_its_file() {
    let text = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("a page");
    let tour = text.split("\n## ").find(|it| it.starts_with("A tour")).expect("the tour");
    let links: Vec<_> = tour.split("[`").skip(1).filter_map(|it| it.split_once("`](")).collect();
    assert!(links.len() > 10, "the links were not found");
    for (name, rest) in links {
        let file = rest.split(')').next().expect("a path");
        let source = fs::read_to_string(root().join(file)).expect(file);
        let (owner, function) = name.split_once("::").unwrap_or(("", name));
        let is_defined = ['(', '<'].iter().any(|it| source.contains(&format!("fn {function}{it}")));
        assert!(is_defined && source.contains(owner), "{name} is not in {file}");
    }
}

#[test]
fn documentation_paths_in_sources_resolve() {
    let is_data = |file: &Path| {
        let extension = file.extension().unwrap_or_default();
        ["json", "jsonl", "log", "txt"].iter().any(|data| extension == *data)
    };
    let (mut count, mut broken) = (0, Vec::new());
    for file in files().iter().filter(|file| !is_markdown(file) && !is_data(file)) {
        // Binary files name no pages.
        let text = fs::read_to_string(file).unwrap_or_default();
        for path in documentation_paths(&text) {
            count += 1;
            if !resolves(&root().join("README.md"), path) {
                broken.push(format!("{}: {path}", file.display()));
            }
        }
    }
    assert!(count > 20, "the paths were not found");
    assert!(broken.is_empty(), "missing pages or anchors:\n{}", broken.join("\n"));
}

#[test]
fn every_scenario_is_listed_by_subject() {
    let page = fs::read_to_string(root().join("docs/reference/scenarios.md")).expect("a page");
    let entries = fs::read_dir(root().join("scenarios")).expect("a directory").flatten();
    let missing: Vec<String> = entries
        .filter(|entry| entry.path().extension().is_some_and(|extension| extension == "toml"))
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| !page.contains(&format!("(../../scenarios/{name})")))
        .collect();
    assert!(missing.is_empty(), "add {missing:?} to docs/reference/scenarios.md");
}

#[test]
fn link_to_a_missing_page_or_anchor_does_not_resolve() {
    let page = root().join("docs/reference/faults.md");
    let links =
        ["#network-partition-shapes", "steps.md#steps", "#gone", "gone.md", "steps.md#gone"];
    assert_eq!(links.map(|link| resolves(&page, link)), [true, true, false, false, false]);
}

/// Returns the words of `text` that name a file in the manual or a README of this repository.
/// Patterns and templates are not paths.
fn documentation_paths(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_./#-*{$".contains(c));
    let paths = words.map(|word| word.rsplit("../").next().unwrap_or(word).trim_end_matches('.'));
    paths.filter(|path| !path.contains(['*', '{', '$'])).filter(|path| {
        path.split_once('/').is_some_and(|(first, _)| {
            let is_ours = !first.is_empty() && root().join(first).is_dir();
            first == "docs" || (is_ours && path.contains("/README.md"))
        })
    })
}

/// Returns true if `link`, which is relative to `page`, names an existing file and heading.
fn resolves(page: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { page.to_owned() } else { page.with_file_name(path) };
    target.exists() && (anchor.is_empty() || !is_markdown(&target) || has_anchor(&target, anchor))
}

/// Derives anchors from headings as GitHub does: lowercase, without punctuation, and numbered if
/// they repeat.
fn has_anchor(page: &Path, anchor: &str) -> bool {
    let text = fs::read_to_string(page).expect("a page");
    let (mut title, mut counts) = (String::new(), BTreeMap::<String, u32>::new());
    Parser::new(&text).any(|event| {
        match event {
            Event::Start(Tag::Heading { .. }) => title.clear(),
            Event::Text(text) | Event::Code(text) => title.push_str(&text),
            Event::End(TagEnd::Heading(_)) => {
                let slug = title.to_lowercase().replace(' ', "-");
                let slug = slug.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "");
                let count = counts.entry(slug.clone()).or_default();
                let numbered = if *count == 0 { slug } else { format!("{slug}-{count}") };
                *count += 1;
                return numbered == anchor;
            }
            _ => {}
        }
        false
    })
}

fn is_markdown(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "md")
}

/// Returns the project's files, without build output, stored runs and symbolic links.
fn files() -> Vec<PathBuf> {
    let is_ours = |name: &str| match name {
        ".cargo" | ".ci" | ".github" => true,
        "target" | "node_modules" => false,
        _ => !name.starts_with('.'),
    };
    let (mut found, mut directories) = (Vec::new(), vec![root().to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("a folder").flatten() {
            let kind = entry.file_type().expect("a file type");
            if kind.is_file() {
                found.push(entry.path());
            } else if kind.is_dir()
                && is_ours(&entry.file_name().to_string_lossy())
                && !directory.ends_with("results")
            {
                directories.push(entry.path());
            }
        }
    }
    found
}

/// Lists the rows to add (`+`) and remove (`-`) to turn `found` into `wanted`.
fn changes(found: &BTreeSet<&str>, wanted: &BTreeSet<&str>) -> String {
    let missing = wanted.difference(found).map(|row| format!("+ {row}"));
    let unknown = found.difference(wanted).map(|row| format!("- {row}"));
    missing.chain(unknown).collect::<Vec<_>>().join("\n")
}

#[test]
fn documented_broker_configs_match_code() {
    let table = fs::read_to_string(root().join("crates/broker/README.md")).expect("the table");
    let head = table.lines().skip_while(|line| !line.starts_with("| setting | default | what"));
    let rows: Vec<&str> = head.skip(2).take_while(|line| line.starts_with('|')).collect();
    let row = |(setting, default): (Described, Option<String>)| {
        let default = default.map_or_default(|default| format!("`{default}`"));
        format!("| `{}` | {default} | {} |", setting.name, setting.about)
    };
    let wanted: Vec<String> = described().map(row).collect();
    let changes =
        changes(&rows.iter().copied().collect(), &wanted.iter().map(String::as_str).collect());
    assert!(
        rows == wanted,
        "the rows of crates/broker/README.md should be in the order of crates/broker/src/config/settings.rs, and change:\n{changes}"
    );
}

/// Returns the Rust files under each crate's `src/`.
fn sources() -> Vec<PathBuf> {
    let is_source = |file: &PathBuf| {
        file.extension().is_some_and(|extension| extension == "rs")
            && EDGES.iter().any(|(name, _)| file.starts_with(crate_dir(name).join("src")))
    };
    let found: Vec<PathBuf> = files().into_iter().filter(is_source).collect();
    assert!(found.len() > 40, "the sources were not found");
    found
}
