//! The run of a night that a follow-up repeats.

use std::path::Path;

use rig::process::exit::Failure;

use super::entry::Entry;
use super::store::Manifest;

pub(super) struct Origin {
    pub(super) entry: Entry,
    /// The digest of its test case in that night, if that is known.
    setup: Option<String>,
}

impl Origin {
    /// Reads the origin of the evidence in `run`, which is relative to `results`.
    pub(super) fn of(results: &Path, run: &Path) -> Result<Option<Self>, Failure> {
        let Some(entry) = nearest(run, |it| Entry::read(&results.join(it)))? else {
            return Ok(None);
        };
        let night = nearest(run, |it| Manifest::read(&results.join(it)))?;
        Ok(Some(Self { setup: night.and_then(|mut it| it.setups.remove(&entry.case)), entry }))
    }

    /// Returns true if the test case runs something else `tonight`. Another suite may have a test
    /// case that tonight's lacks.
    pub(super) fn has_changed(&self, tonight: &Manifest) -> bool {
        let setups = self.setup.as_ref().zip(tonight.setups.get(&self.entry.case));
        setups.is_some_and(|(then, now)| then != now)
    }
}

/// Returns the value of `--system` with which a night has made the run in `dir`, if that is a relative
/// path. The run itself has the absolute one, which another checkout lacks.
pub fn relative_system_of(dir: &Path) -> Result<Option<String>, Failure> {
    let Ok(dir) = dir.canonicalize() else { return Ok(None) };
    let Some(entry) = nearest(&dir, Entry::read)? else { return Ok(None) };
    let mut cases = nearest(&dir, Manifest::read)?.into_iter().flat_map(|night| night.cases);
    let system = cases.find(|it| it.name == entry.case).map(|it| it.system);
    Ok(system.filter(|it| it.split_once('@').is_some_and(|(_, it)| Path::new(it).is_relative())))
}

/// Returns what `read` finds in `dir`, or else in its nearest ancestor that has it.
fn nearest<T>(
    dir: &Path,
    read: impl Fn(&Path) -> Result<Option<T>, Failure>,
) -> Result<Option<T>, Failure> {
    dir.ancestors().find_map(|it| read(it).transpose()).transpose()
}
