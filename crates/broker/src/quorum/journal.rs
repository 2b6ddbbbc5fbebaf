//! The latest applied entries, which the admin listener serves. They are kept in memory, so that a
//! snapshot does not remove them before an observer has read them.

use std::collections::VecDeque;
use std::sync::Arc;

use replication::metadata::{BrokerRegistration, Image, Record, Resource};
use serde::Serialize;

use super::entry::Entry;

/// The number of entries and records above which the oldest entries are dropped.
const MAX_ITEMS: usize = 8192;

#[derive(Debug, Serialize)]
pub(crate) struct AppliedEntry {
    index: i64,
    term: u64,
    records: Vec<Record>,
}

impl AppliedEntry {
    /// Omits the credentials in `entry`.
    pub(super) fn new(index: i64, term: u64, Entry { mut records }: Entry) -> Self {
        records.retain(|it| !matches!(it, Record::Setting { resource: Resource::User(_), .. }));
        Self { index, term, records }
    }
}

/// Applied entries by index. An installed snapshot leaves a gap.
#[derive(Debug, Default)]
pub(super) struct Journal {
    entries: VecDeque<Arc<AppliedEntry>>,
    items: usize,
}

impl Journal {
    pub(super) fn push(&mut self, entry: AppliedEntry) {
        while self.items > MAX_ITEMS
            && let Some(oldest) = self.entries.pop_front()
        {
            self.items -= 1 + oldest.records.len();
        }
        self.items += 1 + entry.records.len();
        self.entries.push_back(Arc::new(entry));
    }

    pub(super) fn since(&self, index: i64) -> Vec<Arc<AppliedEntry>> {
        self.entries.range(self.entries.partition_point(|it| it.index < index)..).cloned().collect()
    }
}

/// Returns an entry that produces the brokers, topics, configs and ELR feature of `image`.
pub(super) fn summary(image: &Image) -> Entry {
    let name = replication::controller::features::ELR;
    let feature = image.feature(name).map(|level| Record::Feature { name: name.to_owned(), level });
    let mut records = Vec::from_iter(feature);
    for broker in image.brokers() {
        records.push(Record::RegisterBroker(BrokerRegistration {
            id: broker.id,
            incarnation: broker.incarnation,
            listeners: broker.listeners.clone(),
            log_dirs: Vec::new(),
            rack: broker.rack.clone(),
        }));
        records.push(Record::ChangeBroker {
            id: broker.id,
            epoch: broker.epoch,
            fenced: Some(broker.fenced),
            in_controlled_shutdown: Some(broker.in_controlled_shutdown),
        });
    }
    records.extend(image.topics().map(|it| Record::Topic { name: it.name.clone(), id: it.id }));
    records.extend(image.partitions().map(|(id, it)| Record::Partition { id, state: it.clone() }));
    for resource in image.resources_with_settings() {
        records.extend(image.settings_of(resource).into_iter().map(|(name, value)| {
            Record::Setting { resource: resource.clone(), name, value: Some(value) }
        }));
    }
    Entry { records }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_keeps_the_latest_entries_without_credentials() {
        let resource = Resource::User("alice".to_owned());
        let records = vec![Record::Setting { resource, name: String::new(), value: None }];
        let mut journal = Journal::default();
        for index in 0..10_000 {
            journal.push(AppliedEntry::new(index, 1, Entry { records: records.clone() }));
        }
        assert_eq!(journal.since(0).len(), MAX_ITEMS + 1);
        let latest = journal.since(9_999);
        assert!(matches!(&latest[..], [it] if it.index == 9_999 && it.records.is_empty()));
    }
}
