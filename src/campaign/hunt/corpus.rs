//! The runs that reached new state transitions, from which a guided hunt derives further runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde::{Deserialize, Serialize};
use workloads::rng::stream;

use crate::process::exit::Failure;

/// The share of runs that are mutations. The others are as random as in an unguided hunt.
const MUTATED_SHARE: f64 = 0.6;

/// The two seeds of a randomized run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Seeds {
    /// `--swarm-seed`.
    pub(super) options: u64,
    /// `--seed`.
    pub(super) schedule: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Corpus {
    /// The number of runs that reached each transition.
    hits: BTreeMap<String, u64>,
    /// Each run that was the first to reach some transitions, with those.
    entries: Vec<(Seeds, Vec<String>)>,
}

impl Corpus {
    /// Reads a corpus. A missing file is an empty one.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let invalid =
            |reason: String| Failure::bad_data(format!("--corpus {}: {reason}", path.display()));
        match fs::read(path) {
            Ok(bytes) => serde_json::from_str(&import::decode(&bytes))
                .map_err(|error| invalid(error.to_string())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(invalid(error.to_string())),
        }
    }

    pub(super) fn add(&mut self, seeds: Seeds, transitions: &BTreeSet<String>) {
        let new: Vec<String> =
            transitions.iter().filter(|it| !self.hits.contains_key(*it)).cloned().collect();
        for transition in transitions {
            *self.hits.entry(transition.clone()).or_default() += 1;
        }
        if !new.is_empty() {
            self.entries.push((seeds, new));
        }
    }

    /// Returns the run for `seed`: often an entry with one of its seeds replaced. Prefers entries
    /// whose transitions few other runs have reached.
    pub(super) fn next(&self, seed: u64) -> Seeds {
        let mut rng = stream(seed, "corpus");
        let rarity = |transition: &String| {
            1.0 / self.hits.get(transition).map_or(1.0, |hits| *hits as f64).powi(2)
        };
        let parent =
            self.entries.choose_weighted(&mut rng, |(_, new)| new.iter().map(rarity).sum::<f64>());
        match parent.ok().filter(|_| rng.random_bool(MUTATED_SHARE)) {
            Some((parent, _)) if rng.random_bool(0.7) => Seeds { schedule: seed, ..*parent },
            Some((parent, _)) => Seeds { options: seed, ..*parent },
            None => Seeds { options: seed, schedule: seed },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_corpus_remains_readable() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/corpus-6fddd58c.json");
        let Corpus { hits, entries } = Corpus::read(&path).unwrap();
        assert!(entries.iter().flat_map(|(_, new)| new).all(|it| hits.contains_key(it)));
        assert_eq!(entries[0].0, Seeds { options: 1, schedule: 1 });
    }

    #[test]
    fn only_runs_with_new_transitions_are_mutated() {
        let mut corpus = Corpus::default();
        for seed in [1, 2] {
            corpus.add(Seeds { options: seed, schedule: seed }, &["a".to_owned()].into());
        }
        let parents =
            (10..99).flat_map(|seed| [corpus.next(seed).options, corpus.next(seed).schedule]);
        assert_eq!(parents.filter(|seed| *seed < 10).collect::<BTreeSet<_>>(), [1].into());
    }
}
