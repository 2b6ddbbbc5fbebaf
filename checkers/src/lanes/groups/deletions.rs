//! The deletions of a lane's topic, which permit its group to lose the offsets of that name.
//!
//! A broker has applied a deletion once its view lacks that topic. When every broker has, the
//! permission can end (`Outages::deleted_offsets`), and later commits must stay.

use std::collections::BTreeSet;
use std::sync::Arc;

use history::fault::Moment;
use history::lane::View;

use crate::model::permissions::{Outages, Permission};

#[derive(Debug)]
struct Deletion<'a> {
    topic_id: &'a str,
    requested: Moment,
    /// The brokers that have not shown that they have applied it.
    unaware: BTreeSet<i32>,
    /// When the last one had, or `u64::MAX`.
    applied_ns: u64,
}

#[derive(Debug, Default)]
pub(crate) struct TopicDeletions<'a>(Vec<Deletion<'a>>);

impl<'a> TopicDeletions<'a> {
    pub(crate) fn request(&mut self, topic_id: &'a str, requested: Moment, brokers: &[i32]) {
        if self.0.iter().all(|it| it.topic_id != topic_id) {
            let unaware = brokers.iter().copied().collect();
            self.0.push(Deletion { topic_id, requested, unaware, applied_ns: u64::MAX });
        }
    }

    pub(crate) fn view(&mut self, view: &View, time_ns: u64) {
        for deletion in &mut self.0 {
            let is_applied = view.topic.as_ref().is_none_or(|it| it.id != deletion.topic_id);
            if is_applied && deletion.unaware.remove(&view.broker) && deletion.unaware.is_empty() {
                deletion.applied_ns = time_ns;
            }
        }
    }

    /// Returns the permission to lack an offset of `topic` whose commit was sent at `written_ns`.
    pub(crate) fn permission(
        &self,
        topic: &str,
        written_ns: u64,
        outages: &Outages<'_>,
    ) -> Option<Arc<Permission>> {
        let mut all =
            self.0.iter().map(|it| outages.deleted_offsets(topic, it.requested, it.applied_ns));
        all.find(|it| written_ns <= it.until_ns)
    }
}
