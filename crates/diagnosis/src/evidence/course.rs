//! Follows one record along its partition's timeline, from its append to the election that dropped
//! it.
//!
//! An offset does not identify a record, because leaders reuse offsets. The record is therefore
//! first placed in a leader epoch: the latest one whose leader can have appended at that offset
//! between the send and its response. It is *dropped* by the first later leader whose log has no
//! record of that epoch there, and *kept* if the last leader still has one.

use checkers::model::decisions::state::{Election, ElectionKind};
use history::broker::Election as Logged;
use history::{At, NodeEvent, NodeLogValue, Probe};

use super::failover::{Failover, Replication};
use super::faults::{STOPPING, has_restarted};
use super::losses::Loss;
use super::probes::epoch_in;
use super::timeline::{Term, Timeline};

/// The number of terms that are tried as the one that appended a record, to keep time linear.
const MAX_WRITERS: usize = 32;

/// What became of the first record of a loss.
#[derive(Clone, Copy)]
pub(crate) enum Course<'t> {
    Unknown,
    /// It is in the log of the last leader, so no election and no disk has removed it.
    Kept,
    Dropped(Dropped<'t>),
}

/// The election of a leader that lacked a record.
#[derive(Clone, Copy)]
pub(crate) struct Dropped<'t> {
    pub(crate) timeline: &'t Timeline<'t>,
    pub(crate) offset: i64,
    /// The term in which the record was appended.
    pub(crate) written: &'t Term<'t>,
    /// The last term before `by` that is known to have had it.
    pub(crate) held: &'t Term<'t>,
    pub(crate) by: &'t Term<'t>,
    /// False if the evidence fits another term as well, which may be one that no source shows.
    pub(crate) is_placed: bool,
}

impl<'t> Course<'t> {
    pub(crate) fn of(timeline: &'t Timeline<'t>, loss: &Loss<'_>) -> Self {
        let Some((offset, _)) = loss.offsets else { return Self::Unknown };
        if timeline.has_false_offsets && loss.count > 0 {
            return Self::Unknown;
        }
        let begun = timeline
            .terms
            .iter()
            .rev()
            .filter(|it| it.not_before_ns <= loss.first_acked_ns && it.start <= Some(offset));
        let terms = begun.take(MAX_WRITERS);
        let mut writers: Vec<_> =
            terms.filter(|it| may_have_appended(timeline, it, loss, offset)).collect();
        // Nothing refutes a term of which little is known, so that comes last unless it has such a
        // record.
        let has_record =
            |term: &Term<'_>| timeline.caches().any(|it| it.epoch_at(offset) == Some(term.epoch));
        writers.sort_by_cached_key(|it| {
            (it.start.is_none() || it.leader.is_none()) && !has_record(it)
        });
        // Without a sign of another record at the offset, an earlier term had only a failed
        // attempt.
        let is_replaced =
            loss.is_replaced || loss.reused_by.is_some() || loss.expected_with.is_some();
        let mut tried = writers.iter().take(if is_replaced { writers.len() } else { 1 });
        if let Some(mut dropped) = tried.find_map(|it| Dropped::find(timeline, it, loss, offset)) {
            let (written, by) = (dropped.written, dropped.by);
            let mut others =
                writers.iter().filter(|it| it.epoch < by.epoch && it.epoch != written.epoch);
            let begun = timeline.terms.iter().rfind(|it| it.seen_ns <= loss.first_acked_ns);
            dropped.is_placed = if written.seen_ns <= loss.first_acked_ns {
                !others
                    .any(|it| it.epoch > written.epoch || (has_record(it) && !has_record(written)))
            } else {
                others.next().is_none()
                    && timeline.knows(begun.map_or(0, |it| it.epoch)..=written.epoch)
            };
            // The divergence itself is the better diagnosis if no write is lost, unless the leader
            // never had a chance to truncate.
            let is_reported =
                loss.anomaly == "lost-write" || dropped.start() <= offset || by.is_unclean();
            return if is_reported { Self::Dropped(dropped) } else { Self::Unknown };
        }
        let last = timeline.terms.last().and_then(|it| it.leader.as_deref());
        let last = last.and_then(|node| timeline.history.probed.find(node));
        let epoch = timeline.caches().filter(|it| Some(it.node) == last).last();
        let epoch = epoch.and_then(|it| it.epoch_at(offset));
        let is_kept = !is_replaced && writers.first().is_some_and(|it| Some(it.epoch) == epoch);
        if is_kept { Self::Kept } else { Self::Unknown }
    }
}

/// Returns false if the leader of `term` had left it or passed `offset` before the send, or had not
/// reached that offset after the response.
fn may_have_appended(
    timeline: &Timeline<'_>,
    term: &Term<'_>,
    loss: &Loss<'_>,
    offset: i64,
) -> bool {
    let Some(leader) = &term.leader else { return true };
    let refutes = |probe: &Probe| {
        let (epoch, end) = (probe.state.leader_epoch, probe.state.log_end);
        if probe.answered_ns < loss.first_sent_ns {
            epoch > term.epoch || (epoch == term.epoch && probe.leads && offset < end)
        } else {
            // A truncation to the start of an epoch removes its entry, so this one has never had a
            // record. A log that is shorter after a restart can keep the entry.
            let is_current =
                probe.epochs.last().is_some_and(|it| it.0 == term.epoch && it.1 == end);
            let was_restarted = || {
                timeline.history.faults().possible().any(|it| {
                    has_restarted(it)
                        && it.affects(Some(leader))
                        && it.overlaps(loss.first_sent_ns, probe.answered_ns)
                })
            };
            loss.first_acked_ns <= probe.asked_ns
                && end <= offset
                && ((is_current && !was_restarted()) || (epoch == term.epoch && probe.leads))
        }
    };
    let last_led =
        timeline.probes_of(leader).rfind(|it| it.leads && it.state.leader_epoch == term.epoch);
    let led_ns = last_led.map_or(term.seen_ns, |it| it.asked_ns);
    let is_last = timeline.after(term.epoch).is_empty();
    let was_stopped = timeline.history.faults().possible().any(|it| {
        it.has_any(STOPPING)
            && it.injection.is_some()
            && it.nodes().contains(leader)
            && led_ns < it.requested.time_ns
            && it.injected().time_ns < loss.first_sent_ns
    });
    (is_last || !was_stopped) && !timeline.probes_of(leader).any(refutes)
}

/// Returns whether the leader of `term` was elected with the record of epoch `written` at `offset`.
fn holds(timeline: &Timeline<'_>, term: &Term<'_>, written: i32, offset: i64) -> Option<bool> {
    if term.start.or(term.probe.map(|it| it.state.log_end))? <= offset {
        return Some(false);
    }
    let probed = term.probe.and_then(|it| timeline.epoch_at(it, offset));
    // A cache that has this epoch below its start is wrong.
    let epoch = probed
        .or_else(|| epoch_in(term.epochs, offset))
        .filter(|it| *it < term.epoch && !timeline.is_compacted);
    epoch.map(|it| it == written).or(term.start.map(|_| true))
}

impl<'t> Dropped<'t> {
    fn find(
        timeline: &'t Timeline<'t>,
        written: &'t Term<'t>,
        loss: &Loss<'_>,
        offset: i64,
    ) -> Option<Self> {
        let has = |term: &Term<'_>| holds(timeline, term, written.epoch, offset);
        // A leader may have lacked the record before its acknowledgement, if a later one had it
        // again.
        let later = timeline.after(written.epoch).iter();
        let mut before_ack = later.filter(|it| it.not_before_ns <= loss.first_acked_ns);
        let mut held = before_ack.rfind(|it| has(it) == Some(true)).unwrap_or(written);
        for term in timeline.after(held.epoch) {
            match has(term) {
                Some(true) => held = term,
                Some(false) => {
                    return Some(Self {
                        timeline,
                        offset,
                        written,
                        held,
                        by: term,
                        is_placed: false,
                    });
                }
                None => {}
            }
        }
        None
    }

    fn start(&self) -> i64 {
        self.by.start.or(self.by.probe.map(|it| it.state.log_end)).unwrap_or(self.offset)
    }

    /// Returns true if no leader between `held` and `by` can have dropped the record first.
    pub(crate) fn is_first(&self) -> bool {
        let between = self.held.epoch + 1..self.by.epoch;
        let is_adjacent = || {
            self.last_sample().is_some_and(|it| it.state.leader_epoch == self.held.epoch)
                && self.changes_since_sample() == Some(1)
        };
        self.timeline.leaderless.range(between.clone()).count() == between.len() || is_adjacent()
    }

    /// Returns the first decided election since `held` whose leader was no member, or else that of
    /// `by`.
    pub(crate) fn election(&self) -> Option<(&'t Term<'t>, ElectionKind)> {
        let terms = self.timeline.after(self.held.epoch).iter();
        for term in terms.take_while(|it| it.epoch <= self.by.epoch) {
            let (before, after) = term.decided?;
            let election = Election::between(before.value, after);
            if election.is_some_and(|it| !it.is_clean()) || term.epoch == self.by.epoch {
                return Some((term, election.map_or(ElectionKind::Isr, |it| it.kind)));
            }
        }
        None
    }

    /// Returns the newest sample of the ISR before the election. Followers learn it from the
    /// controller, also while the leader does not. Not every sample of a partition epoch has its
    /// ELR.
    pub(crate) fn last_sample(&self) -> Option<&'t Probe> {
        let probes = self.timeline.log.probes.iter().copied();
        let before = probes.filter(|it| it.state.leader_epoch < self.by.epoch);
        let before = before.filter(|it| self.by.probe.is_none_or(|new| it.index < new.index));
        before.max_by_key(|it| {
            (it.state.leader_epoch, it.state.partition_epoch, it.state.elr.is_some(), it.index)
        })
    }

    /// Returns the number of changes from [`Self::last_sample`] up to the election, if the
    /// partition epochs show that each began a leader epoch. No replica has then joined the ISR
    /// meanwhile.
    pub(crate) fn changes_since_sample(&self) -> Option<i32> {
        let last = &self.last_sample().filter(|it| it.is_atomic())?.state;
        let later = self.timeline.log.probes.iter().filter(|it| it.is_atomic()).map(|it| &it.state);
        let next = later
            .filter(|it| it.leader_epoch >= self.by.epoch)
            .min_by_key(|it| it.partition_epoch)?;
        let changes = next.partition_epoch.checked_sub(last.partition_epoch)?;
        (changes <= next.leader_epoch.saturating_sub(last.leader_epoch))
            .then(|| self.by.epoch.saturating_sub(last.leader_epoch).min(changes))
    }

    /// Iterates over the probes from before the election that have the record.
    pub(crate) fn holders(&self) -> impl DoubleEndedIterator<Item = &'t Probe> + Clone {
        let Self { timeline, offset, written, by, .. } = *self;
        timeline.log.probes.iter().copied().filter(move |it| {
            it.state.leader_epoch < by.epoch && timeline.epoch_at(it, offset) == Some(written.epoch)
        })
    }

    /// Returns the message in which the new leader truncated its log to the record or below,
    /// between the event `since` and its election.
    pub(crate) fn truncation(&self, since: u64) -> Option<&'t At<NodeLogValue>> {
        let Self { timeline, offset, by, .. } = *self;
        let until = by.probe.map(|it| it.index).or(by.evidence).unwrap_or(u64::MAX);
        timeline.messages.iter().copied().find(|it| {
            it.value.event == NodeEvent::Truncation
                && by.leader.as_ref() == Some(&it.value.node)
                && (since..until).contains(&it.index)
                && it.value.offset.is_some_and(|it| it <= offset)
        })
    }

    /// Returns true if the new leader had appended the record, or was seen with it.
    pub(crate) fn had_record(&self) -> bool {
        let Self { timeline, written, held, by, .. } = self;
        by.leader.as_deref().is_some_and(|node| {
            [written, held].iter().any(|it| it.leader == by.leader)
                || self.holders().any(|it| timeline.history.probed.get(it.node) == node)
        })
    }

    /// Summarizes the election in the form that imported broker logs have too.
    pub(crate) fn failover(&self, loss: &Loss<'_>) -> Failover {
        let Self { timeline, offset, written, held, by, .. } = *self;
        let probes = timeline.log.probes.iter().copied();
        let old = probes.clone().rfind(|it| it.leads && it.state.leader_epoch == written.epoch);
        let committed = self.holders().find(|it| it.state.high_watermark > offset);
        let stalled = old
            .filter(|it| it.asked_ns >= loss.first_acked_ns && it.state.high_watermark <= offset);
        let last = loss.offsets.map_or(offset, |it| it.1);
        let last_epoch = self.holders().filter_map(|it| timeline.epoch_at(it, last)).max();
        // Without a sample of the record, its epoch is certain only if no other one can have it.
        let is_placed = self.holders().next().is_some() || (self.is_placed && self.is_first());
        let last_epoch = last_epoch.or((held.epoch == written.epoch).then_some(held.epoch));
        let (sample, decided) = (self.last_sample(), by.decided.map(|it| it.0.value));
        let election = self.election().and_then(|(_, kind)| match kind {
            ElectionKind::Isr => None,
            ElectionKind::Elr => Some(Logged::Elr),
            ElectionKind::LastKnownLeader => Some(Logged::LastKnownLeader),
            ElectionKind::Cancellation | ElectionKind::Unclean => Some(Logged::Unclean),
        });
        let cited = [committed.or(old), sample.filter(|_| decided.is_none()), by.probe];
        let cited = cited.into_iter().flatten().map(|it| it.index);
        Failover {
            old_leader: written.leader.clone(),
            new_leader: by.leader.clone(),
            epoch: Some((by.epoch, self.start())),
            written: last_epoch.filter(|_| is_placed).map(|last| (written.epoch, last)),
            diverged_at: self.first_missed_epoch(),
            seen_ns: Some(by.probe.map_or(by.seen_ns, |it| it.answered_ns)),
            isr: decided.map(|it| &it.isr).or(sample.map(|it| &it.state.isr)).cloned(),
            elr: decided
                .map(|it| it.elr.clone())
                .or_else(|| sample?.state.elr.clone())
                .unwrap_or_default(),
            election,
            replication: match (committed, stalled) {
                (Some(_), _) => Replication::Committed,
                (None, Some(old)) => Replication::StalledAt(old.state.high_watermark),
                (None, None) => Replication::Unknown,
            },
            last_held: probes
                .rev()
                .find(|it| timeline.epoch_at(it, offset) == Some(written.epoch))
                .map(|it| it.index),
            had_records: self.had_record(),
            events: cited.chain(by.evidence).chain(by.decided.map(|it| it.1.at.index)).collect(),
            ..Failover::default()
        }
    }

    /// Returns the start of the first earlier epoch that the new leader never followed. It has not
    /// truncated its log for that epoch, so its election replaces the records from there on.
    fn first_missed_epoch(&self) -> Option<i64> {
        let (followed, _) = self.by.epochs.iter().rfind(|it| it.0 < self.by.epoch)?;
        self.held.epochs.iter().find(|it| it.0 > *followed && it.0 < self.by.epoch).map(|it| it.1)
    }
}
