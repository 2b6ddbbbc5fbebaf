//! Selects the experiments that `compare` plays on several systems.
//!
//! An experiment qualifies if every system's trace has its point, and if it means the same on all
//! of them and has one order of steps. That leaves the faults that affect only a message of the
//! Kafka protocol.

use std::collections::BTreeSet;

use rig::internal::run::trace::Point;
use rig::internal::scenario::Scenario;

use super::Search;
use super::enumerate::Experiment;
use super::order::order;

/// The name in steps of the messages between controllers, whose protocols differ.
const QUORUM: &str = "quorum";

fn is_comparable(experiment: &Experiment) -> bool {
    matches!(&experiment.point, Point::Message { api, .. } if api != QUORUM)
        && experiment.injection.beside.is_empty()
}

/// Returns the scenarios of up to `count` experiments, as varied as possible. The selection depends
/// only on the traces and the seed, so a comparison can be resumed.
pub fn common_scenarios(searches: &[Search], count: usize, seed: u64) -> Vec<Scenario> {
    let Some((first, others)) = searches.split_first() else { return Vec::new() };
    let mut common: Vec<_> =
        first.experiments().iter().filter(|it| is_comparable(it)).cloned().collect();
    for other in others {
        let ids: BTreeSet<_> = other.experiments().iter().map(|it| &it.id).collect();
        common.retain(|it| ids.contains(&it.id));
    }
    let selected = order(&common, |_| 0, seed).into_iter().take(count);
    selected.map(|it| first.scenario(it, &name(&it.id), "t")).collect()
}

/// Turns an ID into a name that can also name a directory.
fn name(id: &str) -> String {
    let words = id.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    words.collect::<Vec<_>>().join("-")
}
