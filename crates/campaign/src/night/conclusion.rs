//! Ends a night: decides its findings, and updates its entries and the register.

use std::path::Path;

use rig::process::exit::Failure;

use super::entry::{Entry, attempts};
use super::executed::measure;
use super::store::Manifest;
use super::summary::Frame;
use super::triage::Triage;
use crate::findings::Register;

/// Applies the known issues and the acceptances to `tonight`, and returns `frame` with the register
/// and the code coverage.
/// A shard leaves the register to the merge, which has all runs.
///
/// # Errors
/// The register is damaged, or a file cannot be written.
pub fn conclude(
    results: &Path,
    manifest: &Manifest,
    tonight: &mut [Entry],
    nights: &[Vec<Entry>],
    frame: Frame,
) -> Result<Frame, Failure> {
    Ok(measure(results, manifest, settle(results, manifest, tonight, nights, frame)?))
}

/// Like [`conclude`], without the code coverage. It can be repeated after the register has changed, or
/// after a follow-up has made attempts.
pub(super) fn settle(
    results: &Path,
    manifest: &Manifest,
    tonight: &mut [Entry],
    nights: &[Vec<Entry>],
    frame: Frame,
) -> Result<Frame, Failure> {
    let triage = Triage::new(manifest, tonight, nights);
    let decide = |register: &Register, tonight: &mut [Entry]| -> Result<(), Failure> {
        for entry in tonight {
            let decided = triage.apply(register, entry);
            if decided != *entry {
                decided.write(&frame.dir.join(&decided.run))?;
                *entry = decided;
            }
        }
        Ok(())
    };
    let mut attempts = attempts(&frame.dir)?;
    let register = if manifest.shard.is_some() {
        let register = manifest.register(results)?;
        decide(&register, tonight)?;
        register
    } else {
        Register::update(results, |register| {
            manifest.apply_to(register);
            decide(register, tonight)?;
            decide(register, &mut attempts)?;
            let dir = Path::new("nightly").join(frame.dir.file_name().unwrap_or_default());
            let runs: Vec<_> = tonight.iter().chain(&attempts).collect();
            triage.observe(register, &runs, &dir, !frame.interrupted && !frame.is_paused);
            Ok(register.clone())
        })?
    };
    Ok(Frame { register, attempts, retired: triage.retired(), ..frame })
}
