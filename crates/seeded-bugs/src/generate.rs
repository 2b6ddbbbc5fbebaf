//! Writes the files that `broker` and `replication` include from `OUT_DIR`.

use std::fs;
use std::path::Path;

use crate::catalog::{Definition, catalog};
use crate::error::Error;
use crate::patch::{Sources, patch};

/// Writes `bugs.rs`, which passes every bug to the `bugs!` macro of `replication::seeded`.
pub fn write_bug_list(out_dir: &Path) -> Result<(), Error> {
    let entry =
        |bug: &Definition| format!("{} {:?} {:?}", bug.variant(), bug.name, bug.description);
    let entries: Vec<_> = catalog()?.iter().map(entry).collect();
    write(&out_dir.join("bugs.rs"), &format!("bugs! {{\n{}\n}}\n", entries.join("\n")))
}

/// Copies `source_dir`, the sources of `crate_name`, to `src` in `out_dir` with all edits applied.
///
/// Also writes `src/modules.rs`, which declares the public modules of the copy.
pub fn write_patched_sources(
    crate_name: &str,
    source_dir: &Path,
    out_dir: &Path,
) -> Result<(), Error> {
    let prefix = format!("{crate_name}/src/");
    let copy = out_dir.join("src");
    if copy.exists() {
        fs::remove_dir_all(&copy).map_err(Error::io(&copy))?;
    }
    for (path, source) in patch(&read_sources(source_dir, &prefix)?, &prefix, &catalog()?)? {
        match &path[prefix.len()..] {
            "lib.rs" => write(&copy.join("modules.rs"), &module_declarations(&source))?,
            relative => write(&copy.join(relative), &source)?,
        }
    }
    Ok(())
}

/// Extracts the `pub mod` lines of a crate root. Lints apply to the original, not to the copy.
fn module_declarations(root: &str) -> String {
    const ALLOW: &str = "#[allow(warnings, clippy::all, reason = \"generated\")] ";
    let modules = root.lines().map(str::trim).filter(|line| line.starts_with("pub mod "));
    modules.flat_map(|line| [ALLOW, line, "\n"]).collect()
}

fn read_sources(dir: &Path, prefix: &str) -> Result<Sources, Error> {
    let mut sources = Sources::new();
    for entry in fs::read_dir(dir).map_err(Error::io(dir))? {
        let entry = entry.map_err(Error::io(dir))?;
        let (path, name) = (entry.path(), format!("{prefix}{}", entry.file_name().display()));
        if path.is_dir() {
            sources.extend(read_sources(&path, &format!("{name}/"))?);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            sources.insert(name, fs::read_to_string(&path).map_err(Error::io(&path))?);
        }
    }
    Ok(sources)
}

fn write(path: &Path, contents: &str) -> Result<(), Error> {
    path.parent().map_or(Ok(()), fs::create_dir_all).map_err(Error::io(path))?;
    fs::write(path, contents).map_err(Error::io(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workspace_sources() -> Sources {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let read = |prefix| read_sources(&crates.join(prefix), prefix).unwrap();
        ["broker/src/", "replication/src/"].into_iter().flat_map(read).collect()
    }

    #[test]
    fn every_edit_applies() {
        let bugs = catalog().unwrap_or_else(|error| panic!("{error}"));
        let patched = patch(&workspace_sources(), "", &bugs);
        let code: String =
            patched.unwrap_or_else(|error| panic!("{error}")).into_values().collect();
        for bug in bugs {
            let switch = format!("Bug::{}.is_on()", bug.variant());
            assert!(code.contains(&switch), "{} has no edit that depends on its switch", bug.name);
        }
    }

    #[test]
    fn checked_in_sources_contain_no_seeded_bug_switch() {
        for (path, source) in workspace_sources() {
            let defines_switches = path.starts_with("replication/src/seeded");
            assert!(defines_switches || !source.contains(".is_on()"), "{path} contains a switch");
        }
    }
}
