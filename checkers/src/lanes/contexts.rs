//! Chooses the context in the signature of a failure.
//!
//! A known issue accepts every failure with its signature. A context that one names therefore needs
//! evidence of the defect's mechanism, on the record, transaction, member or partition that failed.
//! The other contexts only describe the most unusual thing that the lane had done.

use history::internal::{OFFSETS_TOPIC, skipped_transactional_id};
use history::{Effect, NodeEvent, NodeLogValue};

use super::broken::{Broken, Detail, Now};
use super::lane::Lane;
use super::log::Removal;
use super::rule::{Area, Rule};

/// The rules that a replica breaks if it lacks the producer state of the remote segments.
const OF_PRODUCER_STATE: [Rule; 3] =
    [Rule::ForgottenProducer, Rule::RejectedSequence, Rule::UncommittedRecord];

fn first_of(contexts: &[(bool, &'static str)]) -> Option<&'static str> {
    contexts.iter().find(|it| it.0).map(|it| it.1)
}

impl Lane<'_> {
    pub(super) fn context(&self, broken: &Broken, now: &Now) -> Option<String> {
        let late = self.late.context(broken, &self.transactions);
        // A late batch is common, and explains less than a replica without producer state.
        let mechanism = self.mechanism(broken, now).map(str::to_owned);
        mechanism.or(late).or_else(|| self.description(broken, now).map(str::to_owned))
    }

    /// Returns the context of a known defect whose mechanism can have caused `broken`.
    fn mechanism(&self, broken: &Broken, now: &Now) -> Option<&'static str> {
        let (metadata, conditions) = (&self.metadata, self.conditions);
        let power_loss = || (self.follows_power_loss(broken, now), "synced-power-loss");
        let tiered_again = (metadata.tiered_again_index().is_some(), "tiered-again");
        let read_committed = (self.share.follows_filter_error(broken), "read-committed-error");
        let is_deleted = broken.subject.detail == Some(Detail::Lost { is_deleted: true });
        match broken.rule {
            _ if self.lacks_marker(broken, now) => Some("skipped-marker"),
            Rule::HangingTransaction | Rule::UncommittedRecord
                if self.was_verified_without_metadata(broken) =>
            {
                Some("deposed-coordinator")
            }
            Rule::HangingTransaction => {
                first_of(&[(self.was_recreated_without_metadata(), "recreated-unseen")])
            }
            Rule::ShareStuck => first_of(&[
                (metadata.is_tiered() && self.share.may_start_by_duration(), "tiered-by-duration"),
                (
                    self.share.has_deleted_state()
                        && conditions.has_just_logged(NodeEvent::FencedShareState, now.time_ns),
                    "fenced-state",
                ),
                tiered_again,
                read_committed,
                (
                    self.is_compacted() && !self.share.is_calm(None, metadata, conditions, now),
                    "compacted",
                ),
            ]),
            Rule::ShareSkipped => first_of(&[read_committed]).or_else(|| self.divergence(broken)),
            Rule::ShareWrongCount => first_of(&[read_committed]),
            Rule::CoordinatorError => first_of(&[(
                metadata.has_shrunk() && self.consumers.has_had_classic_member(),
                "shrunk-topic",
            )]),
            // The deletion is the same whether a consumer or the producer had learned of the record.
            Rule::DeletedEarly | Rule::VanishedRecord if is_deleted => {
                let is_undated = self.has_deleted_undated_segment(broken, now);
                // Only a segment that was uploaded before the switch is not uploaded again.
                let is_old = broken.earlier < metadata.tiered_again_index();
                first_of(&[
                    (is_undated && power_loss().0, power_loss().1),
                    (is_old, tiered_again.1),
                ])
            }
            Rule::LostRecord | Rule::VanishedRecord | Rule::DivergentFollower => {
                self.divergence(broken)
            }
            Rule::EmptyLookup => first_of(&[power_loss()]),
            Rule::WrongLookup => {
                let follows_deleted = broken.subject.detail == Some(Detail::DeletedMatch);
                let is_skipped = follows_deleted && self.is_remote(broken, now);
                first_of(&[power_loss(), (is_skipped, "deleted-match")])
            }
            Rule::WrongMaxTimestamp => {
                first_of(&[power_loss(), (self.is_remote(broken, now), "tiered")])
            }
            Rule::WrongEpochEnd => {
                let is_unknown = broken.subject.detail == Some(Detail::UnknownEpoch);
                first_of(&[(is_unknown && self.has_moved(broken, now), "moved")])
            }
            Rule::Unreadable => first_of(&[tiered_again]),
            Rule::Leaderless => {
                first_of(&[(metadata.has_changed_min_isr_offline, "min-isr-changed")])
            }
            Rule::WrongReplicas | Rule::StuckReassignment => {
                first_of(&[(metadata.has_replaced_move(broken.partition), "reassigned-again")])
            }
            rule if OF_PRODUCER_STATE.contains(&rule) => {
                let is_rebuilt = self.has_moved(broken, now) || self.has_had_outage(broken, now);
                first_of(&[(is_rebuilt && self.is_remote(broken, now), "tiered")])
            }
            _ => None,
        }
    }

    /// Returns why a replica can have kept another record at the offset that `broken` concerns.
    fn divergence(&self, broken: &Broken) -> Option<&'static str> {
        let log = self.logs.get(&broken.partition?)?;
        Some(match log.divergences.get(&broken.subject.record?.offset)? {
            Removal::Deletion => "deleted-divergence",
            Removal::Compaction => "compacted-divergence",
        })
    }

    /// Returns a context that no known issue names together with this rule.
    fn description(&self, broken: &Broken, now: &Now) -> Option<&'static str> {
        let (rule, metadata) = (broken.rule, &self.metadata);
        let recreated = (metadata.incarnations > 1, "recreated");
        let count = metadata.moves_of(broken.partition);
        let is_again = count > 1 && !matches!(rule, Rule::WrongReplicas | Rule::StuckReassignment);
        let reassigned = (count > 0, if is_again { "reassigned-again" } else { "reassigned" });
        let compacted = (self.is_compacted(), "compacted");
        let markers = if self.has_v1 { "late-markers-v1" } else { "late-markers-v2" };
        let markers = (self.conditions.has_intercepted_markers(now.time_ns), markers);
        let may_be_tiered = rule != Rule::WrongMaxTimestamp && !OF_PRODUCER_STATE.contains(&rule);
        let tiered = (may_be_tiered && metadata.is_tiered(), "tiered");
        let moved = (rule != Rule::WrongEpochEnd && self.has_moved(broken, now), "moved");
        let reset = self.share.last_reset().map_or((false, ""), |name| (true, name));
        match (rule, rule.area()) {
            (Rule::ShareStuck, _) => first_of(&[reset, reassigned, recreated]),
            (_, Area::Share) => first_of(&[reset, compacted, reassigned, recreated]),
            _ if self.share.has_event(now) => first_of(&[markers, (true, "share")]),
            // The known issue has no context, and needs a restart.
            (Rule::LostCredential, _) => {
                first_of(&[(!self.conditions.has_restart(0, now.time_ns), "without-restart")])
            }
            (Rule::EndlessRebalance | Rule::LookupAtDeleted | Rule::RevivedOffset, _)
            | (_, Area::Metadata) => None,
            (Rule::WrongLogDir | Rule::StuckLogDirMove, _) => first_of(&[tiered]),
            // The controller decides these without regard to storage.
            (Rule::WrongReplicas | Rule::Leaderless, _) => first_of(&[reassigned, recreated]),
            (Rule::DeletedEarly | Rule::ForeignRecord | Rule::StuckReplica, _) => {
                first_of(&[tiered, moved, recreated, reassigned])
            }
            (Rule::DuplicateRecord | Rule::RejectedSequence, _) | (_, Area::Lookup) => {
                first_of(&[tiered, moved, compacted])
            }
            (_, Area::Replicas) => first_of(&[tiered, moved, reassigned, recreated]),
            (_, Area::Log) => first_of(&[tiered, moved, compacted, reassigned, recreated]),
            (_, Area::Members) => {
                let is_classic = broken.subject.detail == Some(Detail::ClassicOwner);
                self.consumers.context(rule != Rule::TwoOwners || is_classic)
            }
            (Rule::UncommittedRecord | Rule::HiddenRecord, _) => {
                first_of(&[markers, tiered, moved])
            }
            (_, Area::Transaction | Area::Group) => first_of(&[markers]),
        }
    }

    /// Returns true if a coordinator has skipped a marker of the partition that holds the record or
    /// offset, while it ended that transaction. Any partition of the offsets topic can be the group's.
    fn lacks_marker(&self, broken: &Broken, now: &Now) -> bool {
        let (topic, partition) = match broken.rule {
            Rule::UncommittedRecord | Rule::HiddenRecord | Rule::HangingTransaction => {
                (self.topic, broken.partition)
            }
            // Without its marker, an offset stays pending, and a stable OffsetFetch keeps failing.
            Rule::UncommittedOffset | Rule::LostTxnOffset | Rule::StuckCoordinator => {
                (OFFSETS_TOPIC, None)
            }
            _ => return false,
        };
        let of_txn = broken.subject.txn.and_then(|it| self.transactions.marker_period(it));
        let (from_ns, to_ns) = of_txn.unwrap_or(0..=u64::MAX).into_inner();
        let period = from_ns.max(self.since_ns(broken))..=to_ns.min(now.time_ns);
        self.conditions.logged(NodeEvent::SkippedMarker, period).any(|(name, message)| {
            name.topic == topic
                && partition.is_none_or(|own| own == name.index)
                && self.may_be_named_in(message)
        })
    }

    /// Returns true if a broker did not reject a late batch while its metadata was held back.
    fn was_verified_without_metadata(&self, broken: &Broken) -> bool {
        self.late.batches_v1(broken).any(|(broker, sent_ns)| {
            self.conditions
                .without_metadata(sent_ns)
                .any(|node| self.conditions.history.brokers.id(node) == Some(broker))
        })
    }

    /// Returns true if the topic replaced another one while some broker's metadata was held back.
    fn was_recreated_without_metadata(&self) -> bool {
        let created = self.metadata.created_index.filter(|_| self.metadata.incarnations > 1);
        created
            .is_some_and(|it| self.conditions.without_metadata(self.start_ns(it)).next().is_some())
    }

    /// Returns false if Kafka's message about a skipped marker names another transactional ID.
    fn may_be_named_in(&self, skip: &NodeLogValue) -> bool {
        skipped_transactional_id(skip).is_none_or(|id| {
            let suffix =
                id.strip_prefix("lane-").and_then(|it| it.strip_prefix(self.judgment.name));
            suffix
                .is_some_and(|it| !it.starts_with(|c: char| c == '-' || c.is_ascii_alphanumeric()))
        })
    }

    /// Returns true if a replica logged that retention deleted a segment without timestamps, which
    /// can have held the record.
    fn has_deleted_undated_segment(&self, broken: &Broken, now: &Now) -> bool {
        let period = self.written_ns(broken)..=now.time_ns;
        self.conditions.logged(NodeEvent::UndatedSegmentDeletion, period).any(|(name, message)| {
            let offsets = message.offset.zip(broken.subject.record);
            (name.topic, Some(name.index)) == (self.topic, broken.partition)
                && offsets.is_some_and(|(base, record)| base <= record.offset)
        })
    }

    /// Returns the earliest time at which the record that `broken` concerns was written.
    fn written_ns(&self, broken: &Broken) -> u64 {
        let record = broken.partition.zip(broken.subject.record);
        let written = record.and_then(|(it, record)| self.logs.get(&it)?.sent_index(record.id));
        self.start_ns(written.or(self.metadata.created_index).unwrap_or(0))
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.metadata.cleanup().tombstone_ms.is_some()
    }

    /// Returns true if a replica of the partition may have moved to another log directory.
    fn has_moved(&self, broken: &Broken, now: &Now) -> bool {
        self.storage.has_moved(broken.partition)
            || self.conditions.has_had(&[Effect::LogDirMove], now.time_ns)
    }

    /// Returns true if a replica may have been added, or have fallen behind, since the record's write.
    fn has_had_outage(&self, broken: &Broken, now: &Now) -> bool {
        let since_ns = self.since_ns(broken);
        let copies = self.copies(broken.partition);
        copies.iter().any(|it| self.conditions.outages.has_outage(it, since_ns, now.time_ns))
    }

    /// Returns true if the record that `broken` concerns was only in the remote store.
    fn is_remote(&self, broken: &Broken, now: &Now) -> bool {
        let (created, record) = (self.metadata.created_index.unwrap_or(0), broken.subject.record);
        let local_start =
            broken.partition.and_then(|it| self.storage.local_start(it, created, now.index));
        record.zip(local_start).is_some_and(|(record, start)| record.offset < start)
    }

    /// Returns true if a synced replica lost power after the record was written.
    fn follows_power_loss(&self, broken: &Broken, now: &Now) -> bool {
        let (since_ns, copies) = (self.written_ns(broken), self.copies(broken.partition));
        let mut nodes = copies.iter().flat_map(|it| it.nodes(None));
        self.metadata.is_synced()
            && nodes.any(|node| self.conditions.has_lost_power(node, since_ns, now.time_ns))
    }
}
