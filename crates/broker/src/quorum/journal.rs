//! The latest applied entries, which the admin listener serves. They are kept in memory, so that a
//! snapshot does not remove them before an observer has read them. A restart replays only the entries
//! after the newest snapshot, so each snapshot also carries the last few before it.

use std::collections::VecDeque;
use std::sync::Arc;

use replication::metadata::{BrokerRegistration, Image, Record, Resource};
use serde::{Deserialize, Serialize};

use super::entry::Entry;

/// The number of entries and records above which the oldest entries are dropped.
const MAX_ITEMS: usize = 8192;
/// The same for a snapshot. It covers what a controller commits between two polls of an observer.
const MAX_SNAPSHOT_ITEMS: usize = 512;

#[derive(Debug, Serialize, Deserialize)]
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

    fn items(&self) -> usize {
        1 + self.records.len()
    }
}

/// Applied entries by index. An installed snapshot can leave a gap.
#[derive(Debug, Default)]
pub(super) struct Journal {
    entries: VecDeque<Arc<AppliedEntry>>,
    items: usize,
}

impl Journal {
    /// Appends `entry`, unless the journal already has it or a later one.
    pub(super) fn push(&mut self, entry: Arc<AppliedEntry>) {
        if self.entries.back().is_some_and(|last| last.index >= entry.index) {
            return;
        }
        while self.items > MAX_ITEMS
            && let Some(oldest) = self.entries.pop_front()
        {
            self.items -= oldest.items();
        }
        self.items += entry.items();
        self.entries.push_back(entry);
    }

    /// Returns the entries that a snapshot carries, oldest first.
    pub(super) fn recent(&self) -> Vec<Arc<AppliedEntry>> {
        let mut items = 0;
        let fits = |entry: &&Arc<AppliedEntry>| {
            let has_room = items < MAX_SNAPSHOT_ITEMS;
            items += entry.items();
            has_room
        };
        let count = self.entries.iter().rev().take_while(fits).count();
        self.entries.range(self.entries.len() - count..).cloned().collect()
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
            journal.push(AppliedEntry::new(index, 1, Entry { records: records.clone() }).into());
        }
        assert_eq!(journal.since(0).len(), MAX_ITEMS + 1);
        assert_eq!(journal.recent().len(), MAX_SNAPSHOT_ITEMS);
        let latest = journal.since(9_999);
        assert!(matches!(&latest[..], [it] if it.index == 9_999 && it.records.is_empty()));
    }
}
