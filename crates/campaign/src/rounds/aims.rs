//! Steers rounds toward the pairs of a risky state and an operation that are least covered.
//!
//! The next episode is the one that has run least often. A run counts half while one of its pairs is
//! missing, so a risky state that a system cannot reach gets at most twice its share. It counts double
//! if the default run has the episode, because that run tests it far more cheaply.
//! Within the round, an operation is drawn the more often, the fewer rounds have had it in the
//! episode's risky states.

use std::collections::BTreeMap;

use checkers::Pairs;
use history::lane::Operation;
use history::risky_state::RiskyState;
use nemesis::Aim;
use rand::seq::SliceRandom as _;
use serde::{Deserialize, Serialize};
use workloads::rng::Stream;

/// What the rounds on one release have covered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Aims {
    /// The number of aimed rounds with each episode.
    episodes: BTreeMap<String, u64>,
    /// The number of rounds with each pair.
    pub(super) pairs: Pairs,
}

impl Aims {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn add(&mut self, other: &Self) {
        for (name, rounds) in &other.episodes {
            let sum = self.episodes.entry(name.clone()).or_default();
            *sum = sum.saturating_add(*rounds);
        }
        self.pairs.add(&other.pairs);
    }

    pub(super) fn count_episode(&mut self, aim: Aim) {
        *self.episodes.entry(aim.name.to_owned()).or_default() += 1;
    }

    pub(super) fn is_tried(&self, aim: Aim) -> bool {
        self.episodes.contains_key(aim.name)
    }

    /// Chooses among `aims`. Ties go to one that only rounds have, then to the one with more missing
    /// pairs, and then to a random one.
    pub(super) fn next_episode(&self, mut aims: Vec<Aim>, rng: &mut Stream) -> Option<Aim> {
        aims.shuffle(rng);
        aims.into_iter().min_by_key(|aim| {
            let missing = Operation::ALL.iter().flat_map(|it| self.counts(aim.risky_states, *it));
            let missing = missing.filter(|count| *count == 0).count();
            let rounds = self.episodes.get(aim.name).copied().unwrap_or(0);
            let factor = (1 + u64::from(missing == 0)) * (1 + u64::from(aim.is_in_default_run));
            (rounds.saturating_mul(factor), aim.is_in_default_run, std::cmp::Reverse(missing))
        })
    }

    /// Returns how much `operation` is wanted in a round that aims at `risky_states`.
    pub(super) fn weight(&self, risky_states: &[RiskyState], operation: Operation) -> f64 {
        self.counts(risky_states, operation).map(|count| 1.0 / (count as f64 + 1.0)).sum()
    }

    fn counts(
        &self,
        risky_states: &[RiskyState],
        operation: Operation,
    ) -> impl Iterator<Item = u64> {
        risky_states.iter().map(move |it| self.pairs.count(it.name(), operation))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, from_value, json};
    use workloads::rng::stream;

    use super::*;

    const COVERED: Aim =
        Aim { name: "covered", risky_states: &[RiskyState::EmptyEpoch], is_in_default_run: true };
    const OPEN: Aim = Aim { name: "open", risky_states: &[RiskyState::DeposedLeader], ..COVERED };

    fn aims() -> Aims {
        let all: Map<_, _> = Operation::ALL.iter().map(|it| (it.name().into(), json!(1))).collect();
        let pairs = json!({ "empty-epoch": all, "deposed-leader": { "read": 3 } });
        from_value(json!({ "episodes": {}, "pairs": pairs })).unwrap()
    }

    #[test]
    fn episode_with_missing_pairs_or_only_in_rounds_runs_first_and_at_most_twice_as_often() {
        for preferred in [OPEN, Aim { name: "own", is_in_default_run: false, ..COVERED }] {
            let (mut aims, rng) = (aims(), &mut stream(1, "test"));
            let order = [(); 6].map(|()| {
                let aim = aims.next_episode(vec![COVERED, preferred], rng).unwrap();
                aims.count_episode(aim);
                aim == preferred
            });
            assert_eq!(order, [true, false, true, true, false, true]);
        }
    }

    #[test]
    fn covered_operation_is_wanted_less() {
        let weight = |operation| aims().weight(OPEN.risky_states, operation);
        assert!(weight(Operation::Elect) > 3.0 * weight(Operation::Read));
    }
}
