//! The attempts at precise faults and aimed rounds on one release, in `RESULTS/experiments/`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use rig::process::exit::Failure;
use rig::store::write_json;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tracing::warn;

use super::aims::Aims;
use super::coverage::Tally;
use crate::migrate::ROUNDS_STORE;
use crate::runner::Shard;
use crate::stored_file::{self, Stored};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Store {
    /// Every class that a trace has shown.
    pub(super) classes: BTreeMap<String, Tally>,
    #[serde(default, skip_serializing_if = "Aims::is_empty")]
    pub(super) aims: Aims,
    /// The fields that the search does not use. They are written back unchanged.
    #[serde(flatten)]
    others: Map<String, Value>,
}

/// Returns the file for `release`. Each shard has its own, so that shards can share a volume.
pub(super) fn path(results: &Path, release: &str, shard: Option<Shard>) -> PathBuf {
    let name = file_stem(release);
    let shard = shard.map_or_default(|shard| format!("-{}", shard.slug()));
    results.join("experiments").join(format!("{name}{shard}.json"))
}

fn file_stem(release: &str) -> String {
    release.replace(|it: char| !it.is_ascii_alphanumeric() && it != '.', "-")
}

impl Store {
    /// Reads the store, which is empty if the file does not exist.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        match stored_file::open(ROUNDS_STORE, path)? {
            Stored::Missing => Ok(Self::default()),
            Stored::Damaged(reason) => Err(Failure::bad_data(format!(
                "{reason}; delete the file to start the search over"
            ))),
            Stored::Intact(store) => Ok(store),
        }
    }

    pub(super) fn add(&mut self, classes: &BTreeMap<String, Tally>, aims: &Aims) {
        for (class, tally) in classes {
            self.classes.entry(class.clone()).or_default().add(*tally);
        }
        self.aims.add(aims);
    }

    pub(super) fn write(&self, path: &Path) -> anyhow::Result<()> {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        write_json(path, &ROUNDS_STORE.stamp(self))
    }
}

/// Adds up the stores of `release` other than `own`, so that neither a concurrent shard nor another
/// number of shards repeats their faults. Their counts only steer the search, so it goes on
/// without a store that it cannot read.
pub(super) fn sum_of_others(own: &Path, release: &str) -> Store {
    let mut sum = Store::default();
    let stem = file_stem(release);
    for entry in own.parent().and_then(|dir| dir.read_dir().ok()).into_iter().flatten().flatten() {
        let (path, name) = (entry.path(), entry.file_name());
        let shard = name.to_str().and_then(|it| it.strip_prefix(&stem)?.strip_suffix(".json"));
        if path != own && shard.is_some_and(|it| it.is_empty() || it.starts_with("-shard-")) {
            let other = Store::read(&path).inspect_err(|it| warn!("{it}")).unwrap_or_default();
            sum.add(&other.classes, &other.aims);
        }
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_sees_the_attempts_of_other_shards_of_the_same_release_only() {
        let results = tempfile::tempdir().unwrap();
        let path = |release, shard: &str| path(results.path(), release, shard.parse().ok());
        for (release, shard, judged) in [
            ("kafka 4.4.1", "1/2", 1),
            ("kafka 4.4.1", "2/2", 2),
            ("kafka 4.4.1", "1/3", 4),
            ("kafka 4.4.1", "", 8),
            ("kafka 4.4.10", "2/2", 16),
        ] {
            let classes = [("a".to_owned(), Tally { judged, ..Tally::default() })].into();
            let store = Store { classes, ..Store::default() };
            store.write(&path(release, shard)).unwrap();
        }
        let sum = sum_of_others(&path("kafka 4.4.1", "1/2"), "kafka 4.4.1");
        assert_eq!(sum.classes["a"].judged, 14);
    }
}
