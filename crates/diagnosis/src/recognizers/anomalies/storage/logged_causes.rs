//! Recognizes the defects whose evidence includes a message in a node's log.
//!
//! Each rule requires the message and, on the same node and before it, the defect's trigger.

use checkers::lanes::Detail;
use checkers::model::decisions::Decisions;
use checkers::model::replicas::MAX_LOG_DELAY_NS;
use history::PartitionName;
use history::conformance::Outcome;
use history::fault::FaultOutcome;
use history::wait::Response;
use history::{At, Effect, ExtraValue, History, NodeEvent, NodeLogValue, ReadFrom};

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::faults::{Fault, STOPPING};
use crate::evidence::probes::probes_of;
use crate::finding::{Basis, Conclusion};
use crate::recognizers::anomalies::patterns::{Symptom, inferred, logged};

type Message = At<NodeLogValue>;

const CLEAN_STOP: &[Effect] = &[Effect::Shutdown, Effect::RollingRestart];
const DISK_FAILURE: &[Effect] = &[Effect::DiskError, Effect::DiskFull];
/// The time after which a deletion of remote segments counts as blocked.
const MIN_BLOCKED_NS: u64 = 10_000_000_000;

/// Returns the name by which the nodes know a partition of a recreated topic. A history's operations
/// call that topic `NAME.INCARNATION`.
fn plain_name(partition: &str) -> Option<String> {
    Some(PartitionName::parse(partition)?.original()?.to_string())
}

/// Returns the messages about `partition`.
pub(crate) fn messages<'a>(
    history: &'a History,
    partition: &'a str,
) -> impl DoubleEndedIterator<Item = &'a Message> + Clone {
    let is_own = is_about(partition);
    history.node_logs.iter().filter(move |message| is_own(&message.value))
}

/// Returns a predicate for the messages about `partition`.
pub(crate) fn is_about(partition: &str) -> impl Fn(&NodeLogValue) -> bool + Clone {
    let plain = plain_name(partition);
    move |message: &NodeLogValue| {
        let logged = message.partition.as_deref();
        logged.is_some_and(|it| it == partition || Some(it) == plain.as_deref())
    }
}

/// Returns the last fault with one of `effects` on the node of `message` that precedes it.
fn last_fault<'a>(
    faults: &[&'a Fault],
    is_wanted: impl Fn(&Fault) -> bool,
    message: &Message,
) -> Option<&'a Fault> {
    faults.iter().copied().rfind(|fault| {
        is_wanted(fault)
            && fault.affects(Some(&message.value.node))
            && fault.injected().index < message.index
    })
}

/// Explains why retention deleted the lost records, which end at offset `last`.
pub(crate) fn undated_segment(loss_case: &Case, last: i64) -> Option<Conclusion> {
    let Case { history, faults, loss, .. } = loss_case;
    let later = messages(history, loss.partition).filter(|it| it.index >= loss.first_sent);
    undated_deletion(later, history, faults, last, &loss_case.records().to_string())
}

/// Finds the deletion of a segment that starts at or below offset `last`, and its trigger.
fn undated_deletion<'a>(
    messages: impl Iterator<Item = &'a Message>,
    history: &History,
    faults: &[&Fault],
    last: i64,
    records: &str,
) -> Option<Conclusion> {
    let mut deletions = messages.filter(|message| {
        message.value.event == NodeEvent::UndatedSegmentDeletion
            && message.value.offset.is_some_and(|base| base <= last)
    });
    deletions.find_map(|deletion| {
        let fault = |effects: &[Effect]| last_fault(faults, |it| it.has_any(effects), deletion);
        let failed_close = || {
            let (error, stop) = fault(&[Effect::DiskError]).zip(fault(CLEAN_STOP))?;
            error.overlaps(stop.requested.time_ns, stop.end().time_ns).then_some(error)
        };
        let power_loss = last_fault(faults, Fault::is_power_loss, deletion);
        let (cause, trigger, index) = if let Some(fault) = power_loss {
            (Cause::RetentionTimeIndexLost, "a power loss", fault.injected().index)
        } else if let Some(fault) = failed_close() {
            (Cause::RetentionIndexNotClosed, "an I/O error during shutdown", fault.injected().index)
        } else {
            let mut earlier = history.earlier_power_losses.iter();
            let event = earlier.find(|it| it.value == deletion.value.node)?;
            (Cause::RetentionTimeIndexLost, "a power loss in an earlier run", event.index)
        };
        let text = format!(
            "After {trigger}, {} loaded a segment with a largest timestamp of 0, and retention \
             deleted {records}.",
            deletion.value.node
        );
        Some(Conclusion::new(cause, Basis::Observed, text).citing([index, deletion.index]))
    })
}

fn timestamp_lost() -> Conclusion {
    inferred(
        Cause::ListOffsetsTimestampLostInTruncation,
        "a truncation after a clean restart erased a segment's largest timestamp",
    )
}

impl Symptom<'_> {
    /// Matches a read whose log start offset has passed an undated segment, and also the cited
    /// write, if there is one. In a lane, that write must have been synced before a power loss.
    pub(crate) fn read_after_undated_segment(&self) -> Option<Conclusion> {
        if let Some(lane) = self.lane() {
            let is_deleted = lane.detail == Some(Detail::Lost { is_deleted: true });
            self.synced_power_loss(lane).filter(|_| is_deleted)?;
            let period = lane.record.written_ns..=lane.time_ns;
            let own = logged(self.history, NodeEvent::UndatedSegmentDeletion, period)
                .filter(|it| it.value.partition == lane.site.partition);
            return undated_deletion(own, self.history, self.faults, lane.site.offset?, "it")
                .filter(|it| it.cause == Some(Cause::RetentionTimeIndexLost));
        }
        let extra = &self.history.extra;
        let positions =
            self.example.ops.iter().map(|op| extra.binary_search_by_key(op, |it| it.index));
        let mut cited = positions.filter_map(|it| extra.get(it.ok()?));
        let ExtraValue::Read { partition, log_start, .. } = &cited.next_back()?.value else {
            return None;
        };
        let (since, last) = match cited.next() {
            None => (0, log_start.saturating_sub(1)),
            Some(At { index, value: ExtraValue::Wrote { records, .. }, .. }) => {
                (*index, records.last().filter(|it| it.offset < *log_start)?.offset)
            }
            Some(_) => return None,
        };
        let between = messages(self.history, partition)
            .filter(|it| it.index > since && self.follows(it.index));
        undated_deletion(between, self.history, self.faults, last, "it")
    }

    /// Matches a probe or a follower's Fetch response whose own node logged the deletion of an undated
    /// segment with the cited offset.
    pub(crate) fn sample_after_undated_segment(&self) -> Option<Conclusion> {
        let Self { history, example, faults } = *self;
        let probes = history.probes.iter().map(|it| (it.index, it.node));
        let mut samples =
            probes.chain(history.follower_fetches.iter().map(|it| (it.index, it.node)));
        let (_, node) = samples.find(|(index, _)| example.ops.contains(index))?;
        let own = messages(history, example.key.as_deref()?)
            .filter(|it| it.value.node == history.probed.get(node));
        undated_deletion(own, history, faults, *example.offsets.first()?, "it")
    }

    /// Matches only if every replica outside the ISR logged the error after a disk fault, and has
    /// not become a leader or a follower since.
    pub(crate) fn follower_after_io_error(&self) -> Option<Conclusion> {
        let (state, partition) = (self.partition_state()?, self.example.key.as_deref()?);
        let failure = |node: &String| {
            let mut earlier = messages(self.history, partition).filter(|it| self.follows(it.index));
            let last = earlier.rfind(|it| it.value.node == *node)?;
            let mut disk_faults = self.faults.iter().filter(|it| it.has_any(DISK_FAILURE));
            // The fault is reported as injected only after the call has failed.
            let is_injected =
                disk_faults.any(|it| it.affects(Some(node)) && it.requested.index < last.index);
            (is_injected && last.value.event == NodeEvent::FollowerIoError).then_some(last.index)
        };
        let failures: Vec<u64> =
            state.replicas.difference(&state.isr).map(failure).collect::<Option<_>>()?;
        let text = "the follower failed to open its log, and did not start fetching afterwards";
        (!failures.is_empty())
            .then(|| inferred(Cause::FollowerStoppedAfterIoError, text).citing(failures))
    }

    /// Matches only if the leader reports no high watermark, failed to apply a topic change during
    /// a fault of its disk, and has not logged anything about the partition since.
    pub(crate) fn leader_after_io_error(&self) -> Option<Conclusion> {
        let Self { history, faults, example } = *self;
        let partition = example.key.as_deref()?;
        // An unavailable partition has no wait of its own.
        let state = self.partition_state().or_else(|| {
            let wait = history.waits.iter().rfind(|it| self.follows(it.index))?;
            let states = &wait.value.observed.partitions;
            states.get(partition).or_else(|| states.get(&plain_name(partition)?))
        })?;
        let leader = state.leader.as_ref().filter(|it| !state.high_watermarks.contains_key(*it))?;
        let is_own = |it: &&Message| it.value.node == *leader && self.follows(it.index);
        let mut own = history.node_logs.iter().filter(is_own);
        let error = own.rfind(|it| it.value.event == NodeEvent::TopicChangeError)?;
        let has_resumed =
            messages(history, partition).filter(is_own).any(|it| it.index > error.index);
        let is_injected = faults.iter().any(|it| {
            it.has_any(DISK_FAILURE)
                && it.affects(Some(leader))
                && it.requested.index < error.index
                && it.overlaps(error.time_ns.saturating_sub(MAX_LOG_DELAY_NS), u64::MAX)
        });
        let text = "the leader failed to open its log, and remained the leader without serving it";
        (is_injected && !has_resumed)
            .then(|| inferred(Cause::LeaderStoppedAfterIoError, text).citing([error.index]))
    }

    /// Matches only if, between the node's unclean stop and its exit, a controller failed to handle a
    /// registration and the node had no fatal fault of its own.
    pub(crate) fn failed_registration(&self) -> Option<Conclusion> {
        let (node, logs) = (self.example.key.as_deref()?, &self.history.node_logs);
        let failure = logs
            .iter()
            .rfind(|it| it.value.event == NodeEvent::RegistrationFault && self.follows(it.index))?;
        let stop = self.faults.iter().rfind(|it| {
            it.has_any(STOPPING) && it.affects(Some(node)) && it.injected().index < failure.index
        })?;
        let has_own_fault = logs
            .iter()
            .filter(|it| it.index > stop.injected().index && self.follows(it.index))
            .any(|it| it.value.node == node && it.value.event == NodeEvent::FatalFault);
        let text = "the controller failed on each registration of this broker, because it still \
                    listed the broker in the ELR of a deleted topic";
        // A shutdown that does not complete ends with SIGKILL.
        let is_clean = stop.has_any(CLEAN_STOP) && stop.outcome() == Some(FaultOutcome::Installed);
        (!is_clean && !has_own_fault)
            .then(|| inferred(Cause::ElrStaleIndex, text).citing([failure.index]))
    }

    /// Matches only if a registration failed after an unclean stop and the deletion of a topic.
    pub(crate) fn registration_fault(&self) -> Option<Conclusion> {
        let (history, index) = (self.history, *self.example.ops.first()?);
        let logged = history.node_logs.iter().find(|it| it.index == index)?;
        let has_crashed = self
            .faults
            .iter()
            .any(|it| it.has_any(&[Effect::Crash]) && it.injected().index < index);
        let has_deleted = !history.deleted.is_empty()
            || Decisions::new(history)
                .all()
                .any(|it| it.deleted.is_some_and(|deleted| deleted.index < index));
        let text = "the controller still listed a crashed broker in the ELR of a deleted topic";
        (logged.value.event == NodeEvent::RegistrationFault && has_crashed && has_deleted)
            .then(|| inferred(Cause::ElrStaleIndex, text))
    }

    /// Matches only if a replica's broker began to delete remote segments long before the wait ended,
    /// and has since neither finished, nor applied a leader change, nor been stopped.
    pub(crate) fn blocked_by_remote_deletion(&self) -> Option<Conclusion> {
        use NodeEvent::{Election, Following, RemoteDeletion, RemoteStop};
        let wait = self.wait()?;
        let deletion = self.partition_state()?.replicas.iter().find_map(|node| {
            let last = self.history.node_logs.iter().rfind(|it| {
                it.value.node == *node
                    && it.index < wait.index
                    && matches!(it.value.event, Election | Following | RemoteDeletion | RemoteStop)
            })?;
            let mut stops = self.faults.iter().filter(|it| it.has_any(STOPPING));
            (last.value.event == RemoteDeletion
                && wait.time_ns.saturating_sub(last.time_ns) >= MIN_BLOCKED_NS
                && !stops
                    .any(|it| it.affects(Some(node)) && it.overlaps(last.time_ns, wait.time_ns)))
            .then_some(last)
        })?;
        let text = format!(
            "{} applied no metadata while it waited to delete the remote segments of another topic",
            deletion.value.node
        );
        Some(inferred(Cause::BlockedByRemoteDeletion, &text).citing([deletion.index]))
    }

    /// Matches only a timestamp lookup that found nothing.
    pub(crate) fn lookup_after_truncation(&self) -> Option<Conclusion> {
        let Self { history, example, .. } = *self;
        let read = history.extra.iter().rfind(|it| example.ops.last() == Some(&it.index));
        let is_empty = match read.map(|event| &event.value) {
            Some(ExtraValue::Read { from: ReadFrom::Time(_), records, .. }) => records.is_empty(),
            Some(_) => false,
            None => matches!(self.wait()?.value.observed.response, Some(Response::Offset(..0))),
        };
        let partition = example.key.as_deref().filter(|_| is_empty)?;
        Some(timestamp_lost().citing(self.truncation_after_restart(partition, 0)?))
    }

    /// Matches only if each changed offset of the largest timestamp moved forward, to a record that
    /// preceded such a truncation. Recovery reads the segment again and so restores its timestamp.
    pub(crate) fn timestamp_regained_in_restart(&self) -> Option<Conclusion> {
        let offset = |outcome: &Outcome| match outcome {
            Outcome::Value(text) => text.parse::<i64>().ok(),
            _ => None,
        };
        let mut events = Vec::new();
        for change in self.restart_changes("max-timestamp-offset")? {
            let (before, after) = offset(&change.expected).zip(offset(&change.actual))?;
            let truncation = self.truncation_after_restart(&change.subject, after + 1);
            events.extend(truncation.filter(|_| before < after)?);
        }
        Some(timestamp_lost().citing(events))
    }

    /// Returns the events of a clean stop, and of that node's later truncation of `partition` to at
    /// least `min_offset`.
    fn truncation_after_restart(&self, partition: &str, min_offset: i64) -> Option<[u64; 2]> {
        let mut truncations = messages(self.history, partition).filter(|message| {
            message.value.event == NodeEvent::Truncation
                && message.value.offset.unwrap_or(0) >= min_offset
                && self.follows(message.index)
        });
        truncations.find_map(|truncation| {
            let stop = last_fault(self.faults, |it| it.has_any(STOPPING), truncation)?;
            stop.has_any(CLEAN_STOP).then(|| [stop.injected().index, truncation.index])
        })
    }

    /// Matches only if the replica had not committed the truncated records when it began to follow,
    /// so that it must have taken its high watermark from the new leader.
    pub(crate) fn adopted_high_watermark(&self) -> Option<Conclusion> {
        let Self { history, example, .. } = *self;
        let partition = example.key.as_deref()?;
        let mut earlier = messages(history, partition).rev();
        let NodeLogValue { node, offset, .. } =
            &earlier.find(|it| example.ops.contains(&it.index))?.value;
        let mut own = earlier.filter(|it| it.value.node == *node).skip_while(|it| {
            matches!(
                it.value.event,
                NodeEvent::TruncationBelowHighWatermark | NodeEvent::Truncation
            ) && it.value.offset == *offset
        });
        let following = own.next().filter(|it| it.value.event == NodeEvent::Following)?;
        // A message without the offset leaves only samples, which do not cover every partition.
        let high_watermark = following.value.offset.or_else(|| {
            let (id, probes) = (history.probed.find(node)?, probes_of(history, partition));
            let sampled = probes.iter().filter(|it| it.node == id && it.index < following.index);
            sampled.map(|probe| probe.state.high_watermark).max()
        })?;
        let text = "the follower adopted the leader's high watermark before it truncated its \
                    divergent records";
        (high_watermark <= (*offset)?)
            .then(|| inferred(Cause::FollowerHwAdoptedBeforeTruncation, text))
            .map(|cause| cause.citing([following.index]))
    }
}
