//! The stored nights: `results/nightly/TIMESTAMP`, or `results/nightly-shard-I-of-N/TIMESTAMP`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::Result;
use nix::fcntl::{Flock, FlockArg};
use rig::process::exit::Failure;
use rig::store::build::Build;
use rig::store::{RunDir, write_json};
use serde::{Deserialize, Serialize};

use super::case::TestCaseInfo;
use super::entry::{Entry, attempts, entries};
use super::software::Builds;
use crate::directories::subdirectories;
use crate::findings::Register;
use crate::known::{Issue, KnownIssues};
use crate::migrate::NIGHT;
use crate::runner::{Archive, Shard};
use crate::stored_file;

pub(super) const MANIFEST_FILE: &str = "night.json";
/// The file that marks a night as finished.
pub const SUMMARY_FILE: &str = "summary.json";
/// Number of earlier nightlies that the current one is compared with.
const NIGHTS_BEFORE: usize = 14;

/// The start parameters of a nightly, stored as `night.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    /// Start time in UTC.
    pub begun_at: String,
    /// TOML source of the suite.
    pub suite: String,
    pub system_config: Vec<String>,
    pub seed: u64,
    pub budget_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// True if `nightly merge` wrote the night.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub merged: bool,
    pub known_issues: Vec<Issue>,
    /// The first known-issues file of the suite, which takes the acceptances: as the suite names it, and
    /// its absolute path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acceptances: Option<[PathBuf; 2]>,
    /// A digest of what each test case runs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub setups: BTreeMap<String, String>,
    /// The test cases of all shards.
    #[serde(rename = "cells")]
    pub cases: Vec<TestCaseInfo>,
    /// True if the night did not record `cases`, which is then empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unlisted_cases: bool,
    /// The builds that this shard tests.
    pub software: Builds,
    /// What the night runs without, with the reasons.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub omitted: BTreeSet<String>,
}

impl Manifest {
    /// Returns `None` if `night` has no intact manifest.
    pub(super) fn read(night: &Path) -> Result<Option<Self>, Failure> {
        stored_file::read_if_intact(NIGHT, &night.join(MANIFEST_FILE))
    }

    pub fn write(&self, night: &Path) -> Result<()> {
        write_json(&night.join(MANIFEST_FILE), &NIGHT.stamp(self))
    }

    pub(super) fn exists(night: &Path) -> bool {
        night.join(MANIFEST_FILE).exists()
    }

    /// Returns what identifies the night. The start of a merged night changes with its shards.
    pub(super) fn id(&self) -> String {
        if self.merged { format!("seed {}", self.seed) } else { self.begun_at.clone() }
    }

    /// Returns the identity of the build that `case` tests.
    pub(super) fn build_of(&self, case: &str) -> Option<String> {
        self.software.of_case(case).map(Build::identity)
    }

    /// Describes that build with its commit or label, if it has one.
    pub(super) fn shown_build_of(&self, case: &str) -> Option<String> {
        self.software.of_case(case).filter(|it| it.revision().is_some()).map(Build::to_string)
    }

    /// Returns a digest of the broker configs that apply to every test case, if there are any.
    pub(super) fn configs(&self) -> Option<String> {
        (!self.system_config.is_empty())
            .then(|| crate::findings::digest(&self.system_config.join("\n")))
    }

    /// Returns the known issues, without the accepted findings among them.
    pub(crate) fn known(&self) -> KnownIssues {
        let issues = self.known_issues.iter().filter(|it| it.accepted.is_none());
        KnownIssues::new(issues.cloned().collect(), &self.begun_at)
    }

    /// Gives `register` the accepted findings among the known issues.
    pub(super) fn apply_to(&self, register: &mut Register) {
        register.adopt(&self.known_issues, |system| self.has_system(system));
    }

    /// Reads the register of `results`, as this night sees it.
    pub fn register(&self, results: &Path) -> Result<Register, Failure> {
        let mut register = Register::read(results)?;
        self.apply_to(&mut register);
        Ok(register)
    }

    pub(super) fn has_system(&self, system: &str) -> bool {
        self.cases.iter().any(|case| case.system == system)
    }

    /// Returns the first parameter that keeps `other` from being part of the same night.
    pub(super) fn difference(&self, other: &Self) -> Option<&'static str> {
        let counts = self.shard.zip(other.shard).map(|(a, b)| (a.count(), b.count()));
        let differences = [
            ("seed", self.seed != other.seed),
            ("number of shards", counts.is_some_and(|(a, b)| a != b)),
            ("suite", self.suite != other.suite),
            ("--system-config", self.system_config != other.system_config),
            ("list of known issues", self.known_issues != other.known_issues),
            (
                "list of test cases or versions",
                !other.has_unlisted_cases && self.cases != other.cases,
            ),
            ("software under test", self.software.conflicts_with(&other.software)),
        ];
        differences.into_iter().find(|(_, differs)| *differs).map(|(name, _)| name)
    }
}

/// The nights of one shard, or the complete nights. Each has its own lock and disk quota, so that
/// shards can share a volume.
pub struct Store<'a> {
    results: &'a Path,
    shard: Option<Shard>,
}

impl<'a> Store<'a> {
    pub const fn new(results: &'a Path, shard: Option<Shard>) -> Self {
        Self { results, shard }
    }

    fn name(&self) -> String {
        self.shard.map_or_else(|| "nightly".to_owned(), |shard| format!("nightly-{}", shard.slug()))
    }

    /// Locks the store. Concurrent nightlies would distort each other's results.
    pub fn lock(&self) -> Result<Flock<File>, Failure> {
        let dir = self.results.join(self.name());
        let file = fs::create_dir_all(&dir)
            .and_then(|()| File::create(dir.join("lock")))
            .map_err(|error| Failure::internal(format!("{}: {error}", dir.display())))?;
        Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| {
            let dir = dir.display();
            Failure::unavailable(format!("another nightly is running, stored under {dir}"))
        })
    }

    pub fn create_night(&self) -> Result<PathBuf, Failure> {
        Ok(RunDir::create_beside(self.results, &self.name())?.path().to_owned())
    }

    /// Returns the stored nights, newest first.
    pub(super) fn nights(&self) -> Result<Vec<(PathBuf, Manifest)>, Failure> {
        let mut nights = Vec::new();
        for dir in subdirectories(&self.results.join(self.name())).into_iter().rev() {
            nights.extend(Manifest::read(&dir)?.map(|manifest| (dir, manifest)));
        }
        Ok(nights)
    }

    /// Returns the newest night if it is unfinished and has the parameters of `new`. Its seed must
    /// match only if `seed` is given.
    pub fn unfinished(
        &self,
        new: &Manifest,
        seed: Option<u64>,
    ) -> Result<Option<(PathBuf, Manifest)>, Failure> {
        let Some((dir, last)) = self.nights()?.into_iter().next() else { return Ok(None) };
        let seed = seed.unwrap_or(last.seed);
        let resumed = Manifest { begun_at: last.begun_at.clone(), seed, ..new.clone() };
        let can_resume = !dir.join(SUMMARY_FILE).exists()
            && !last.merged
            && last.budget_ms == new.budget_ms
            && resumed.difference(&last).is_none();
        Ok(can_resume.then_some((dir, resumed)))
    }

    /// Returns the entries of the nights other than `current`, newest first. A shard sees the
    /// complete nights, and those of its own that have not been merged into one.
    pub fn history(&self, current: Option<&Path>) -> Result<Vec<Vec<Entry>>, Failure> {
        let mut nights = Self::new(self.results, None).nights()?;
        nights.truncate(NIGHTS_BEFORE + 1);
        if self.shard.is_some() {
            let mut own = self.nights()?;
            own.truncate(NIGHTS_BEFORE + 1);
            own.retain(|(_, own)| nights.iter().all(|(_, it)| it.difference(own).is_some()));
            nights.extend(own);
        }
        nights.retain(|(dir, _)| dir.file_name() != current.and_then(Path::file_name));
        nights.sort_by(|a, b| b.1.begun_at.cmp(&a.1.begun_at));
        nights.iter().take(NIGHTS_BEFORE).map(|(dir, _)| entries(dir)).collect()
    }

    /// Returns the archive of the stored runs, evicting those over the quota.
    pub fn archive(&self, quota_bytes: u64) -> Result<Archive, Failure> {
        let mut archive = Archive::new(quota_bytes);
        for night in subdirectories(&self.results.join(self.name())) {
            let all = [entries(&night)?, attempts(&night)?];
            for entry in all.iter().flatten() {
                archive.track(&night.join(&entry.run), entry.priority());
            }
        }
        Ok(archive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setups_and_the_file_for_acceptances_are_read_completely() {
        let stored: serde_json::Value = include_str!("night-with-setups.json").parse().unwrap();
        let manifest: Manifest = NIGHT.read(stored.clone()).unwrap();
        assert_eq!(serde_json::json!(manifest), stored);
    }

    #[test]
    fn night_with_unlisted_cases_resumes_only_with_the_same_parameters() {
        let results = tempfile::tempdir().unwrap();
        let store = Store::new(results.path(), None);
        let dir = store.create_night().unwrap();
        let stored = r#"{"begun_at":"t","suite":"s","system_config":[],"seed":7,"budget_ms":9}"#;
        fs::write(dir.join(MANIFEST_FILE), stored).unwrap();
        let listed: Manifest = NIGHT.parse(include_bytes!("night-with-setups.json")).unwrap();
        let cases = listed.cases;
        let new = Manifest { suite: "s".into(), budget_ms: 9, cases, ..Manifest::default() };
        assert_eq!(store.unfinished(&new, None).unwrap().unwrap().1.seed, 7);
        assert!(store.unfinished(&new, Some(8)).unwrap().is_none());
        assert!(
            store
                .unfinished(&Manifest { suite: "t".into(), ..new.clone() }, None)
                .unwrap()
                .is_none()
        );
        fs::write(dir.join(SUMMARY_FILE), "{}").unwrap();
        assert!(store.unfinished(&new, None).unwrap().is_none());
    }
}
