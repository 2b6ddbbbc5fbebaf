//! Groups the differences of all lanes by API, field and pair of values, and rates each API.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use history::lane::ApiVersions;
use serde::Serialize;

use super::super::outcome::Outcome;
use super::impact::Harm;
use super::lane::{Found, Key, LaneComparison};

/// The comparison of two systems' responses to all compared lanes.
#[derive(Debug, Default, Serialize)]
pub(in super::super) struct Responses {
    pub(in super::super) systems: [String; 2],
    pub(super) lanes: usize,
    pub(super) steps: usize,
    pub(super) compared_steps: usize,
    /// Ordered by outcome.
    pub(super) apis: Vec<Api>,
    /// Ordered by outcome, and then by harm.
    pub(in super::super) groups: Vec<Group>,
    #[serde(skip)]
    counts: BTreeMap<String, usize>,
    #[serde(skip)]
    pub(super) versions: [ApiVersions; 2],
}

#[derive(Debug, Serialize)]
pub(super) struct Api {
    pub(super) name: String,
    /// The oldest and the newest version on each system.
    pub(super) versions: [Option<(i16, i16)>; 2],
    /// The number of compared pairs.
    pub(super) responses: usize,
    /// `None` if no lane sent this API, and neither system lacks it.
    pub(super) outcome: Option<Outcome>,
}

#[derive(Debug, Serialize)]
pub(in super::super) struct Group {
    #[serde(flatten)]
    pub(in super::super) key: Key,
    /// [`Outcome::Undecided`] until a rerun has confirmed a new difference.
    pub(in super::super) outcome: Outcome,
    pub(super) harm: Harm,
    /// The reason why the difference is accepted, if it is.
    pub(super) deliberate: Option<String>,
    pub(super) lanes: Vec<String>,
    pub(super) scenario: Option<Shrunk>,
    /// The occurrences, with the indexes of their scenarios.
    #[serde(skip)]
    pub(super) found: Vec<(usize, Found)>,
}

/// The scenario with the shortest lane that had a difference in a rerun.
#[derive(Debug, Serialize)]
pub(super) struct Shrunk {
    pub(super) file: PathBuf,
    pub(super) steps: usize,
    /// The lane's steps, with the APIs that they call.
    pub(super) requests: Vec<String>,
}

impl Responses {
    pub(super) fn new(systems: [String; 2]) -> Self {
        Self { systems, ..Self::default() }
    }

    /// Adds a lane of the scenario with this index.
    pub(super) fn add<'a>(
        &mut self,
        scenario: usize,
        lane: LaneComparison,
        reason: impl Fn(&Found) -> Option<&'a str>,
    ) {
        self.lanes += 1;
        self.steps += lane.steps;
        self.compared_steps += lane.compared_steps;
        for (api, count) in lane.responses {
            *self.counts.entry(api).or_default() += count;
        }
        let parts = |it: Found| if reason(&it).is_some() { vec![it] } else { it.by_signature() };
        for found in lane.found.into_iter().flat_map(parts) {
            let deliberate = reason(&found).map(str::to_owned);
            let is_own = |it: &Group| it.key == found.key && it.deliberate == deliberate;
            let index = self.groups.iter().position(is_own).unwrap_or(self.groups.len());
            if index == self.groups.len() {
                let outcome = match &deliberate {
                    Some(_) => Outcome::Deliberate,
                    None if found.key.is_unsupported() => Outcome::Unsupported,
                    None => Outcome::Undecided,
                };
                let (key, lanes, found) = (found.key.clone(), Vec::new(), Vec::new());
                let (harm, scenario) = (Harm::of(&key), None);
                self.groups.push(Group { key, outcome, harm, deliberate, lanes, scenario, found });
            }
            self.groups[index].lanes.push(found.prefix.name.clone());
            self.groups[index].found.push((scenario, found));
        }
    }

    /// Rates the APIs, once the outcomes of the groups are final.
    pub(in super::super) fn conclude(&mut self) {
        let order = |it: &Group| {
            (it.outcome, it.deliberate.clone(), it.harm, Reverse(it.lanes.len()), it.key.clone())
        };
        self.groups.sort_by_cached_key(order);
        let advertised = self.versions.iter().flat_map(BTreeMap::keys);
        let names: BTreeSet<_> = advertised.chain(self.counts.keys()).collect();
        let is_known = self.versions.iter().all(|it| !it.is_empty());
        let apis = names.into_iter().map(|name| {
            let versions = self.versions.each_ref().map(|it| it.get(name).copied());
            let responses = self.counts.get(name).copied().unwrap_or(0);
            let basis = if is_known && versions.contains(&None) {
                Some(Outcome::Unsupported)
            } else {
                (responses > 0).then_some(Outcome::Same)
            };
            let own = self.groups.iter().filter(|it| it.key.api == *name).map(|it| it.outcome);
            Api { name: name.clone(), versions, responses, outcome: own.chain(basis).min() }
        });
        self.apis = apis.collect();
        self.apis.sort_by_key(|api| (api.outcome.is_none(), api.outcome));
    }

    /// Returns the worst outcome of the lanes of the scenario with this index.
    pub(in super::super) fn outcome_of(&self, scenario: usize) -> Outcome {
        let own = self.groups.iter().filter(|group| group.found.iter().any(|it| it.0 == scenario));
        own.map(|group| group.outcome).min().unwrap_or(Outcome::Same)
    }
}
