//! Decides in which outputs an id is required. An output is a topic, or `None` for the store.
//!
//! A reference run decides for each output that has one. The others need the id in each of them
//! (fan-out), or else in any one output (dead letters).

use std::collections::{BTreeMap, BTreeSet};

use super::observations::{Observations, Record, STORE, Sighting};
use super::reference::Expected;
use crate::model::permissions::topic_of;

/// What the outputs of an id lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortfall<'a> {
    /// It is required in this output.
    In(Option<&'a str>),
    /// It is in no output, and any one would do.
    Anywhere,
    /// It is absent from an output whose reference is unusable.
    Unknown,
}

pub(crate) struct Outputs<'a>(BTreeSet<Option<&'a str>>);

impl<'a> Outputs<'a> {
    pub(crate) fn new(seen: &Observations<'a>) -> Self {
        Self(seen.output_reads.keys().map(|partition| partition.map(topic_of)).collect())
    }

    /// Returns `None` if `found` has all the outputs that `id` needs.
    pub(crate) fn shortfall(
        &self,
        seen: &Observations<'_>,
        id: &str,
        found: &[Sighting<'_>],
    ) -> Option<Shortfall<'a>> {
        let absent = self.0.iter().filter(|topic| found.iter().all(|it| it.topic() != **topic));
        let shortfalls = absent.filter_map(|topic| match seen.references.expects(*topic, id) {
            Expected::Unreferenced if !seen.declaration.require_all => {
                found.is_empty().then_some(Shortfall::Anywhere)
            }
            Expected::Unreferenced | Expected::Present => Some(Shortfall::In(*topic)),
            Expected::Absent => None,
            Expected::Unknown => Some(Shortfall::Unknown),
        });
        let unread = self.0.is_empty().then_some(Shortfall::Anywhere);
        shortfalls.min_by_key(|it| *it == Shortfall::Unknown).or(unread)
    }

    /// Returns the number of ids in each output that has ids.
    pub(crate) fn counts(&self, seen: &Observations<'_>) -> BTreeMap<String, u64> {
        let counts = self.0.iter().filter(|it| !seen.references.is_keyed(**it)).map(|topic| {
            let is_in = |record: &&Record<'_>| record.outputs.iter().any(|it| it.topic() == *topic);
            (topic.unwrap_or(STORE).to_owned(), seen.records.iter().filter(is_in).count() as u64)
        });
        counts.collect()
    }
}
