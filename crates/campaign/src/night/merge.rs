//! Combines the stored shards of a night into one night of the store.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rig::process::exit::Failure;
use rig::store::near;

use super::entry::{Entry, entries};
use super::executed;
use super::shards::{Attempt, ShardReport, select};
use super::store::{MANIFEST_FILE, Manifest, SUMMARY_FILE, Store};
use crate::directories::subdirectories;
use crate::migrate::{NIGHT, SUMMARY};
use crate::runner::{Shard, copy_tree};
use crate::stored_file::{self, Stored};

/// The search depth, which suffices for `DIR/ARTIFACT/results/nightly-shard-I-of-N/TIMESTAMP`.
const MAX_DEPTH: usize = 4;

/// A merged night, which has no summary yet.
#[derive(Debug)]
pub struct Merged {
    pub dir: PathBuf,
    pub manifest: Manifest,
    pub entries: Vec<Entry>,
    pub shards: Vec<ShardReport>,
    /// The duration of the longest shard.
    pub spent_ms: u64,
    /// The inputs that were not used, with the reasons.
    pub ignored: Vec<String>,
}

/// Merges the newest sharded night under `sources`, or the newest with `seed`, into `store`.
pub fn merge(sources: &[PathBuf], seed: Option<u64>, store: &Store<'_>) -> Result<Merged, Failure> {
    let mut ignored = Vec::new();
    let found = find_shards(sources, &mut ignored)?;
    let candidates = found.values().filter(|it| seed.is_none_or(|seed| seed == it.seed));
    let Some(newest) = candidates.max_by_key(|manifest| &manifest.begun_at) else {
        let with_seed = seed.map_or_default(|seed| format!(" --seed {seed}"));
        ignored.insert(0, format!("found no results of `nightly --shard I/N{with_seed}`"));
        return Err(Failure::bad_data(ignored.join("; ")));
    };
    let mut night = newest.clone();
    let attempts = attempts_of(&mut night, &found, &mut ignored)?;
    let dir = store.create_night()?;
    let mut shards = Vec::new();
    for shard in newest.shard.into_iter().flat_map(Shard::all) {
        let (report, runs) = select(shard, &attempts);
        shards.push(report);
        runs.into_iter().try_for_each(|(attempt, entry)| copy_run(attempt, entry, &dir))?;
    }
    let dirs: Vec<_> = attempts.iter().map(|it| it.dir.as_path()).collect();
    executed::merge(&dir, &night, &dirs)?;
    let begun_at = attempts.into_iter().map(|attempt| attempt.begun_at).min().unwrap_or_default();
    let manifest = Manifest { begun_at, shard: None, merged: true, ..night };
    // An earlier merge of this night leaves the history, but keeps its files.
    for (earlier, _) in
        store.nights()?.into_iter().filter(|(_, it)| it.merged && it.difference(newest).is_none())
    {
        fs::rename(earlier.join(MANIFEST_FILE), earlier.join("superseded.json"))
            .with_context(|| format!("cannot supersede {}", earlier.display()))?;
    }
    manifest.write(&dir)?;
    let spent_ms = shards.iter().map(|shard| shard.spent_ms).max().unwrap_or(0);
    Ok(Merged { entries: entries(&dir)?, dir, manifest, shards, spent_ms, ignored })
}

/// Returns the shards of all nights under `sources`, by canonical path. A source without shards is
/// not an error, because that is what a lost machine leaves behind.
fn find_shards(
    sources: &[PathBuf],
    ignored: &mut Vec<String>,
) -> Result<BTreeMap<PathBuf, Manifest>, Failure> {
    let mut found = BTreeMap::new();
    for source in sources {
        let nights = source.canonicalize().map(|dir| nights_under(dir, MAX_DEPTH));
        let mut shards = BTreeMap::new();
        for night in nights.iter().flatten() {
            match stored_file::open::<Manifest>(NIGHT, &night.join(MANIFEST_FILE))? {
                Stored::Intact(manifest) => {
                    shards.extend(manifest.shard.map(|_| (night.clone(), manifest)));
                }
                Stored::Damaged(reason) => ignored.push(reason),
                Stored::Missing => {}
            }
        }
        if shards.is_empty() {
            let reason = nights.map_or_else(|error| error.to_string(), |_| "no shards".to_owned());
            ignored.push(format!("{}: {reason}", source.display()));
        }
        found.append(&mut shards);
    }
    Ok(found)
}

fn nights_under(dir: PathBuf, depth: usize) -> Vec<PathBuf> {
    if dir.join(MANIFEST_FILE).exists() {
        return vec![dir];
    }
    let Some(depth) = depth.checked_sub(1) else { return Vec::new() };
    subdirectories(&dir).into_iter().flat_map(|dir| nights_under(dir, depth)).collect()
}

/// Loads the attempts that belong to `night`, and adds their builds and omissions to it.
fn attempts_of(
    night: &mut Manifest,
    found: &BTreeMap<PathBuf, Manifest>,
    ignored: &mut Vec<String>,
) -> Result<Vec<Attempt>, Failure> {
    let mut attempts = Vec::new();
    let mut other_seeds = BTreeSet::new();
    for (dir, manifest) in found {
        if manifest.seed != night.seed {
            other_seeds.insert(manifest.seed);
        } else if let Some(parameter) = night.difference(manifest) {
            ignored.push(format!("{}: its {parameter} differs", near(dir).display()));
        } else if let Some(shard) = manifest.shard {
            night.software.merge(&manifest.software);
            night.omitted.extend(manifest.omitted.iter().cloned());
            // Read the summary first, in case the shard finishes in between.
            let ending = stored_file::read_if_intact(SUMMARY, &dir.join(SUMMARY_FILE))?;
            let begun_at = manifest.begun_at.clone();
            attempts.push(Attempt {
                dir: dir.clone(),
                shard,
                begun_at,
                entries: entries(dir)?,
                ending,
            });
        }
    }
    if !other_seeds.is_empty() {
        ignored.push(format!("nights whose seed is not {} ({})", night.seed, other_seeds.len()));
    }
    Ok(attempts)
}

fn copy_run(attempt: &Attempt, entry: &Entry, night: &Path) -> anyhow::Result<()> {
    let name = entry.run.file_name().unwrap_or_default();
    let source = attempt.dir.join("runs").join(name);
    // Shards that share a test case both repeat its failed seeds, so the names can collide.
    let run = Path::new("runs").join(format!("{}-{}", name.display(), attempt.shard.slug()));
    let target = night.join(&run);
    copy_tree(&source, &target).with_context(|| format!("cannot copy {}", source.display()))?;
    Entry { run, ..entry.clone() }.write(&target)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::Outcome::{self, Failed, Passed};

    /// A shard's `night.json` in the first format.
    const MANIFEST: &str = r#"{
        "begun_at": "AT", "suite": "s", "system_config": [], "seed": 7, "budget_ms": 9,
        "shard": "SHARD",
        "known_issues": [{"system": "kafka", "versions": "=4.4", "signature": "a.b", "link": "l"}],
        "cells": [{"name": "a", "system": "kafka", "optional": false,
                   "release": {"system": "kafka", "version": "4.4.0"}}]
    }"#;

    struct Fixture(tempfile::TempDir);

    impl Fixture {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        /// Stores a finished attempt that starts after all earlier ones.
        fn attempt(&self, shard: &str, outcomes: &[Outcome]) -> PathBuf {
            let time = subdirectories(self.0.path()).len().to_string();
            let dir = self.0.path().join(&time);
            for (seed, outcome) in (0..).zip(outcomes) {
                let run = PathBuf::from(format!("runs/a-{seed}"));
                let entry = Entry { seed, run, ..Entry::example("a", *outcome) };
                fs::create_dir_all(dir.join(&entry.run)).unwrap();
                fs::write(dir.join(&entry.run).join("output.log"), &time).unwrap();
                entry.write(&dir.join(&entry.run)).unwrap();
            }
            let manifest = MANIFEST.replace("SHARD", shard).replace("AT", &time);
            fs::write(dir.join(MANIFEST_FILE), manifest).unwrap();
            let summary = format!(r#"{{"host":"h","spent_ms":1,"entries":{}}}"#, outcomes.len());
            fs::write(dir.join(SUMMARY_FILE), summary).unwrap();
            dir
        }

        fn merge(&self) -> Merged {
            let root = self.0.path();
            merge(&[root.to_owned(), root.join("0")], None, &Store::new(root, None)).unwrap()
        }
    }

    fn states(merged: &Merged) -> Vec<String> {
        merged.shards.iter().map(ShardReport::describe).collect()
    }

    #[test]
    fn retried_shard_and_repeated_merge_count_once() {
        let fixture = Fixture::new();
        fs::remove_file(fixture.attempt("1/2", &[Passed]).join(SUMMARY_FILE)).unwrap();
        let expected = ["shard 1/2 did not finish (runs: 1)", "shard 2/2 is missing"];
        assert_eq!(states(&fixture.merge()), expected);
        fixture.attempt("1/2", &[Passed, Passed]);
        fixture.attempt("2/2", &[Passed]);
        let expected =
            ["shard 1/2 finished (runs: 2, attempts: 2)", "shard 2/2 finished (runs: 1)"];
        assert_eq!(states(&fixture.merge()), expected);
        let history = Store::new(fixture.0.path(), "1/2".parse().ok()).history(None).unwrap();
        assert_eq!(history.iter().map(Vec::len).collect::<Vec<_>>(), [3]);
    }

    #[test]
    fn retry_does_not_erase_a_finding_or_its_evidence() {
        let fixture = Fixture::new();
        fixture.attempt("1/1", &[Failed, Passed, Failed]);
        fixture.attempt("1/1", &[Passed]);
        let Merged { dir, entries, .. } = fixture.merge();
        assert_eq!(entries.iter().map(|it| it.outcome).collect::<Vec<_>>(), [Failed, Failed]);
        assert_eq!(fs::read(dir.join(&entries[0].run).join("output.log")).unwrap(), b"0");
    }

    #[test]
    fn shard_of_another_night_does_not_replace_a_missing_one() {
        for (from, to) in [(": 7", ": 6"), ("\"s\"", "\"t\""), ("4.4.0", "4.3.0"), ("a.b", "c.d")] {
            let fixture = Fixture::new();
            let path = fixture.attempt("1/2", &[Passed]).join(MANIFEST_FILE);
            fs::write(&path, fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
            fixture.attempt("2/2", &[Passed]);
            let merged = fixture.merge();
            assert_eq!((&*states(&merged)[0], merged.ignored.len()), ("shard 1/2 is missing", 1));
        }
    }

    #[test]
    fn shard_with_an_unreadable_entry_is_not_finished() {
        let fixture = Fixture::new();
        let dir = fixture.attempt("1/1", &[Passed, Failed]);
        fs::write(dir.join("runs/a-1/entry.json"), "{").unwrap();
        assert!(!fixture.merge().shards[0].is_finished());
    }

    #[test]
    fn shards_merge_only_if_the_same_flags_select_the_same_build() {
        for (flags, hash, expected) in [("x", "1", (0, 1)), ("x", "2", (1, 1)), ("y", "2", (0, 2))]
        {
            let fixture = Fixture::new();
            for (shard, flags, hash) in [("1/2", "x", "1"), ("2/2", flags, hash)] {
                let path = fixture.attempt(shard, &[Passed]).join(MANIFEST_FILE);
                let software = format!(
                    r#"{{"software": {{"{flags}": {{"version": "v", "sha256": "{hash}", "cells": ["a"]}}}},"#
                );
                fs::write(&path, fs::read_to_string(&path).unwrap().replacen('{', &software, 1))
                    .unwrap();
            }
            let Merged { ignored, manifest, .. } = fixture.merge();
            assert_eq!((ignored.len(), manifest.software.iter().count()), expected);
        }
    }
}
