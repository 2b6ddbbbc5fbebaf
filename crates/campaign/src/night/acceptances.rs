//! Accepts findings, and withdraws acceptances. Those are entries of a known-issues file if the suite of
//! the finding's latest night names one, and otherwise a part of the register.

use std::path::{Path, PathBuf};

use rig::process::exit::Failure;
use rig::process::quoting::shell_path;

use super::store::Store;
use crate::findings::Register;

/// Returns the file that takes the acceptances of `finding`. A copy of a night refers to the file in
/// the working directory.
fn file_of(results: &Path, register: &Register, finding: &str) -> Result<Option<PathBuf>, Failure> {
    let system = &register.find(finding)?.system;
    let latest =
        Store::new(results, None).nights()?.into_iter().find(|(_, it)| it.has_system(system));
    let Some(paths) = latest.and_then(|(_, it)| it.acceptances) else { return Ok(None) };
    let found = paths.iter().find(|it| it.is_file()).cloned();
    found.map(Some).ok_or_else(|| {
        Failure::usage(format!(
            "the suite keeps its acceptances in {}, which is not here; run this command in the \
             directory in which the nights run",
            shell_path(&paths[0])
        ))
    })
}

fn with_remark(text: String, change: &str, file: Option<&Path>) -> String {
    let remark = |it| format!("\n{change} {}; commit that file to share this", shell_path(it));
    text + &file.map_or_default(remark)
}

/// Accepts `finding` up to the day `until`, and describes the result.
pub fn accept(
    (results, register): (&Path, &mut Register),
    finding: &str,
    reason: Option<String>,
    until: &str,
) -> Result<String, Failure> {
    let file = file_of(results, register, finding)?;
    register.accept(finding, reason, until)?;
    file.iter().try_for_each(|it| register.file(finding, it))?;
    Ok(with_remark(register.find(finding)?.text(results), "added to", file.as_deref()))
}

/// Withdraws the acceptance of `finding`, and describes the result.
pub fn reopen(
    (results, register): (&Path, &mut Register),
    finding: &str,
) -> Result<String, Failure> {
    let file = unfile(results, register, finding, None)?;
    let text = register.reopen(finding, file.is_some())?.text(results);
    Ok(with_remark(text, "removed from", file.as_deref()))
}

/// Splits the defect `name` off its finding and its acceptance, and describes the result.
pub fn split((results, register): (&Path, &mut Register), name: &str) -> Result<String, Failure> {
    let before = register.clone();
    let text = register.split(name)?.text(results);
    let file = unfile(results, &before, name, Some(name))?;
    Ok(with_remark(text, "removed from", file.as_deref()))
}

/// Returns the file from which it has removed entries.
fn unfile(
    results: &Path,
    register: &Register,
    finding: &str,
    defect: Option<&str>,
) -> Result<Option<PathBuf>, Failure> {
    let Some(file) = file_of(results, register, finding)? else { return Ok(None) };
    Ok(register.unfile(finding, defect, &file)?.then_some(file))
}
