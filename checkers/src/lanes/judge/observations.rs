//! Collects the evidence about a failure from the models of its lane.

use history::Effect;

use super::lane::Lane;
use crate::lanes::evidence::{
    LaneEvidence, LostRecord, OutageLength, RecordFacts, Replicas, ShareState, Site, TopicChanges,
    TopicConfigs, Transaction,
};
use crate::lanes::rules::broken::{Broken, Detail, Now};
use crate::lanes::rules::rule::Rule;

impl Lane<'_> {
    pub(crate) fn evidence(&self, broken: &Broken, now: &Now) -> LaneEvidence {
        let (metadata, log) = (&self.metadata, broken.partition.and_then(|it| self.logs.get(&it)));
        let recreated = metadata.created_index.filter(|_| metadata.incarnations > 1);
        let divergence =
            log.zip(broken.subject.record).and_then(|(log, it)| log.divergences.get(&it.offset));
        LaneEvidence {
            lane: self.judgment.name.to_owned(),
            rule: broken.rule,
            detail: broken.subject.detail,
            site: self.site(broken),
            time_ns: now.time_ns,
            earlier: broken.earlier,
            follows_restart: self.conditions.has_restart(0, now.time_ns),
            fits_former_configs: false,
            configs: TopicConfigs {
                is_compacted: self.is_compacted(),
                is_tiered: metadata.is_tiered(),
                is_synced: metadata.is_synced(),
            },
            changes: TopicChanges {
                recreated_ns: recreated.map(|it| self.start_ns(it)),
                tiered_again_index: metadata.tiered_again_index(),
                has_shrunk: metadata.has_shrunk(),
                has_changed_min_isr_offline: metadata.has_changed_min_isr_offline,
                has_replaced_move: metadata.has_replaced_move(broken.partition),
            },
            record: RecordFacts {
                written_ns: self.written_ns(broken),
                is_remote: self.is_remote(broken, now),
                divergence: divergence.copied(),
            },
            replicas: self.replicas(broken, now),
            transaction: self.transaction(broken, now),
            share: ShareState {
                starts_by_duration: self.share.may_start_by_duration(),
                was_deleted: self.share.has_deleted_state(),
                follows_filter_error: self.share.follows_filter_error(broken),
            },
            members: self.consumers.members(),
        }
    }

    fn site(&self, broken: &Broken) -> Site {
        let &Broken { rule, partition, subject, earlier, .. } = broken;
        let lost = || {
            let is_lost = matches!(subject.detail, Some(Detail::Lost { .. }));
            // A hidden record is still in the log, and one with acks=1 was never committed.
            let record = subject
                .record
                .filter(|_| is_lost && rule != Rule::HiddenRecord && subject.leader.is_none())?;
            let sent = self.logs.get(&partition?)?.sent_index(record.id)?;
            let committed_ns = self.time_ns(earlier?)?;
            Some(LostRecord { fate: subject.fate, sent: (sent, self.start_ns(sent)), committed_ns })
        };
        Site {
            topic: self.topic.to_owned(),
            partition: partition.map(|it| self.partition_name(Some(it))),
            offset: subject.record.map(|it| it.offset),
            topic_id: self.consumers.topic_id.to_owned(),
            lost: lost(),
            like: rule.like(),
        }
    }

    fn replicas(&self, broken: &Broken, now: &Now) -> Replicas {
        let (copies, since_ns) = (self.copies(broken.partition), self.since_ns(broken));
        let outages = self.conditions.outages;
        let away_ns =
            copies.iter().filter_map(|it| outages.longest_ns(it, since_ns, now.time_ns)).max();
        let length = |away_ns: u64| {
            let left_ms = now.wall_ms.saturating_sub_unsigned(away_ns / 1_000_000);
            match self.metadata.cleanup().tombstone_ms {
                Some(ms) if now.may_have_elapsed(left_ms, ms) => OutageLength::OutlastsTombstones,
                _ => OutageLength::Harmless,
            }
        };
        Replicas {
            nodes: copies.iter().flat_map(|it| it.nodes(None)).map(str::to_owned).collect(),
            has_moved: self.has_moved(broken, now),
            outage: away_ns.map(length),
            may_have_failed_over: !self.share.is_calm(None, &self.metadata, self.conditions, now),
        }
    }

    fn transaction(&self, broken: &Broken, now: &Now) -> Transaction {
        let own = broken.subject.txn.and_then(|it| self.transactions.marker_period(it));
        let (from_ns, to_ns) = own.unwrap_or(0..=u64::MAX).into_inner();
        Transaction {
            marker_period: from_ns.max(self.since_ns(broken))..=to_ns.min(now.time_ns),
            late_request: self.late.last_cause(broken, &self.transactions),
            late_batches_v1: self.late.batches_v1(broken).collect(),
        }
    }

    /// Returns the earliest time at which the record that `broken` concerns was written.
    fn written_ns(&self, broken: &Broken) -> u64 {
        let record = broken.partition.zip(broken.subject.record);
        let written = record.and_then(|(it, record)| self.logs.get(&it)?.sent_index(record.id));
        self.start_ns(written.or(self.metadata.created_index).unwrap_or(0))
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.metadata.cleanup().tombstone_ms.is_some()
    }

    /// Returns true if a replica of the partition may have moved to another log directory.
    pub(crate) fn has_moved(&self, broken: &Broken, now: &Now) -> bool {
        self.storage.has_moved(broken.partition)
            || self.conditions.has_had(&[Effect::LogDirMove], now.time_ns)
    }

    /// Returns true if the record that `broken` concerns was only in the remote store.
    fn is_remote(&self, broken: &Broken, now: &Now) -> bool {
        let (created, record) = (self.metadata.created_index.unwrap_or(0), broken.subject.record);
        let local_start =
            broken.partition.and_then(|it| self.storage.local_start(it, created, now.index));
        record.zip(local_start).is_some_and(|(record, start)| record.offset < start)
    }
}
