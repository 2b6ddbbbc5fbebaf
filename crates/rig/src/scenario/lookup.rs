//! Resolves scenario arguments to built-in scenarios or files.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use cluster::no_such;

use super::file::{Scenario, ours, source_of, track_record};
use super::problems::problems;
use crate::process::exit::Failure;
use crate::process::text_file::written_text;

/// Resolves `all`, `NAME`, `NAME/VARIANT`, a pattern with `*`, a file or a directory to scenarios, one per
/// variant.
///
/// # Errors
/// Fails if a name is unknown or a file is invalid. File errors include line numbers.
pub fn find(arguments: &[String]) -> Result<Vec<Scenario>, Failure> {
    let ours = ours()?;
    let mut found = Vec::new();
    for text in &with_files(arguments)? {
        let path = Path::new(text);
        if is_toml(path) {
            found.extend(from_file(path)?.variants());
            continue;
        }
        let before = found.len();
        for scenario in ours.iter().flat_map(Scenario::variants) {
            let stem = scenario.name.split('/').next().unwrap_or_default();
            if text == "all" || matches(text, &scenario.name) || matches(text, stem) {
                found.push(scenario);
            }
        }
        if found.len() == before {
            found.extend(track_record()?.into_iter().filter(|scenario| scenario.name == *text));
        }
        if found.len() == before && path.is_file() {
            found.extend(from_file(path)?.variants());
        } else if found.len() == before && text.contains(',') {
            found.extend(find(&text.split(',').map(str::to_owned).collect::<Vec<_>>())?);
        } else if found.len() == before && text.contains('*') {
            let message = format!("no scenario matches `{text}`; see `highwater scenario list`");
            return Err(Failure::usage(message));
        } else if found.len() == before {
            let names = ours.iter().map(|scenario| scenario.name.as_str());
            return Err(Failure::usage(format!(
                "{} (no file has that name either)",
                no_such("scenario", text, names.chain(["all"]))
            )));
        }
    }
    Ok(found)
}

/// Replaces each directory among `arguments` by its scenario files, and each path whose name is a pattern
/// for `.toml` files by the files that match.
///
/// # Errors
/// Fails if there are none.
pub fn with_files(arguments: &[String]) -> Result<Vec<String>, Failure> {
    let mut all = Vec::new();
    for text in arguments {
        let path = Path::new(text);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let (dir, pattern) = if path.is_dir() && text != "all" && source_of(text).is_none() {
            (path, "*.toml")
        } else if name.contains('*') && is_toml(path) && !path.exists() {
            (path.parent().unwrap_or(path), &*name)
        } else {
            all.push(text.clone());
            continue;
        };
        let entries = fs::read_dir(Path::new(".").join(dir)).into_iter().flatten().flatten();
        let names = entries.map(|it| it.file_name().to_string_lossy().into_owned());
        // Editors and archivers leave hidden files, which a shell would skip too.
        let names: BTreeSet<_> =
            names.filter(|it| !it.starts_with('.') && matches(pattern, it)).collect();
        if names.is_empty() {
            let wanted = dir.join(pattern);
            return Err(Failure::bad_data(format!("no file matches {}", wanted.display())));
        }
        all.extend(names.iter().map(|it| dir.join(it).to_string_lossy().into_owned()));
    }
    Ok(all)
}

fn is_toml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml"))
}

/// Returns true if `name` is `pattern`, in which each `*` stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    name.strip_prefix(start).is_some_and(|name| {
        (0..=name.len()).filter_map(|skipped| name.get(skipped..)).any(|end| matches(rest, end))
    })
}

fn from_file(path: &Path) -> Result<Scenario, Failure> {
    let text = written_text(path)?;
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    Scenario::parse(&name, &text).map_err(|error| {
        let found: Vec<String> =
            problems(&text).iter().map(|problem| problem.in_file(path)).collect();
        Failure::bad_data(if found.is_empty() {
            format!("{}: {error}", path.display())
        } else {
            found.join("\n")
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_and_pattern_stand_for_their_scenario_files() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b.toml", "a.toml", "._a.toml", "a.md"] {
            fs::write(dir.path().join(name), source_of("calm").unwrap()).unwrap();
        }
        let names = |end: &str| {
            let found = find(&[format!("{}{end}", dir.path().display())])?;
            Ok::<String, Failure>(found.into_iter().map(|it| it.name).collect())
        };
        assert_eq!(["", "/*.toml", "/b*.toml"].map(|it| names(it).unwrap()), ["ab", "ab", "b"]);
        assert!(names("/c*.toml").unwrap_err().message.starts_with("no file matches"));
    }
}
