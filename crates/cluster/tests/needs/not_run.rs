//! Collects skipped tests by reason. Each test binary prints its own, and the last binary of `cargo
//! test` prints a combined summary.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Maximum test names printed per reason. The regular output lists all of them as ignored.
const NAMED: usize = 3;

/// Skipped tests, grouped by a message with the reason and remedy.
pub(crate) struct NotRun(BTreeMap<String, Vec<String>>);

impl NotRun {
    pub(crate) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(crate) fn add(&mut self, reason: &str, case: &str) {
        let reason = reason.split_whitespace().collect::<Vec<_>>().join(" ");
        self.0.entry(reason).or_default().push(case.to_owned());
    }

    /// Prints each reason and the affected tests.
    pub(crate) fn print(&self) {
        if !self.0.is_empty() {
            println!("NOT RUN:");
        }
        for (reason, cases) in &self.0 {
            let named = cases.iter().take(NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
            let others = cases.len().saturating_sub(NAMED);
            let others = if others > 0 { format!(" and {others} more") } else { String::new() };
            println!("- {reason}\n    {named}{others}");
        }
    }

    /// Saves the list for the combined summary, replacing the previous list of `program`.
    pub(crate) fn save(&self, program: &str) -> io::Result<()> {
        let mut lines = String::new();
        for (reason, cases) in &self.0 {
            lines.extend(cases.iter().flat_map(|case| [reason.as_str(), "\t", case, "\n"]));
        }
        fs::create_dir_all(dir())?;
        fs::write(dir().join(program), lines)
    }

    /// Reads and deletes the lists saved by all test binaries.
    pub(crate) fn take() -> io::Result<Self> {
        let mut all = Self::new();
        if dir().exists() {
            for file in fs::read_dir(dir())? {
                for line in fs::read_to_string(file?.path())?.lines() {
                    let (reason, case) = line.split_once('\t').unwrap_or((line, "unnamed test"));
                    all.add(reason, case);
                }
            }
            fs::remove_dir_all(dir())?;
        }
        Ok(all)
    }
}

/// Returns the directory of saved lists, which all workspace packages share.
fn dir() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("not-run")
}
