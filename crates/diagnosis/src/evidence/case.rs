//! The evidence about one loss, gathered for the rules that determine its cause.

use history::decision::UNCLEAN_ELECTION;
use history::{COORDINATOR_TOPICS, topic_of};
use history::{Effect, History, NEVER, Probe};

use super::broker_logs::BrokerLogs;
use super::course::{Course, Dropped};
use super::failover::{Failover, Replication};
use super::faults::DISK_DAMAGE;
use super::faults::Fault;
use super::incarnations;
use super::losses::Loss;
use super::probes;
use super::timeline::Timeline;
use crate::finding::Basis;
use crate::finding::Conclusion;
use crate::finding::facts::{Fact, Records, Standing, Statement};

/// The producer's `acks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Acks {
    Zero,
    One,
    All,
    Unknown,
}

pub(crate) struct Case<'a> {
    pub(crate) history: &'a History,
    pub(crate) logs: &'a BrokerLogs<'a>,
    pub(crate) faults: &'a [&'a Fault],
    pub(crate) loss: &'a Loss<'a>,
    pub(crate) probes: Vec<&'a Probe>,
    pub(crate) failover: Failover,
    pub(crate) course: Course<'a>,
    /// See [`Timeline::is_compacted`].
    pub(crate) is_compacted: bool,
}

impl<'a> Case<'a> {
    pub(crate) fn new(
        history: &'a History,
        logs: &'a BrokerLogs<'a>,
        faults: &'a [&'a Fault],
        loss: &'a Loss<'a>,
        timeline: Option<&'a Timeline<'a>>,
    ) -> Self {
        let probes = timeline
            .map_or_else(|| probes::probes_of(history, loss.partition), |it| it.log.probes.clone());
        let logged = incarnations::failover(logs, loss);
        let course = timeline
            .filter(|_| logged.is_none())
            .map_or(Course::Unknown, |it| Course::of(it, loss));
        let (failover, is_compacted) =
            (Failover::default(), timeline.is_some_and(|it| it.is_compacted));
        let mut case = Self { history, logs, faults, loss, probes, failover, course, is_compacted };
        case.failover = logged.or_else(|| Some(case.dropped()?.failover(loss))).unwrap_or_default();
        case
    }

    /// Returns the election that dropped the records, if the timeline shows one.
    pub(crate) const fn dropped(&self) -> Option<&Dropped<'a>> {
        match &self.course {
            Course::Dropped(dropped) => Some(dropped),
            Course::Kept | Course::Unknown => None,
        }
    }

    /// Returns true if a fault can have removed the records from the disk of any replica.
    pub(crate) fn has_disk_damage(&self) -> bool {
        self.faults_on(None, DISK_DAMAGE).next().is_some()
    }

    pub(crate) fn acks(&self) -> Acks {
        let Self { history, loss, .. } = self;
        let mut exempt = history.exempt.iter().filter(|range| range.key == loss.partition);
        let stated = history.run_config.as_ref().map(|config| config.acks.as_str());
        match stated.or_else(|| history.source.config("acks")) {
            _ if loss.has_acks_all => Acks::All,
            _ if COORDINATOR_TOPICS.contains(&topic_of(loss.partition)) => Acks::All,
            Some("0") => Acks::Zero,
            _ if exempt.any(|range| (range.first..=range.last).contains(&loss.values.0)) => {
                Acks::One
            }
            Some("1") => Acks::One,
            Some("all" | "-1") => Acks::All,
            // Transactions require acks=all.
            _ if history.has_acks_all || history.functions.find("txn").is_some() => Acks::All,
            _ => Acks::Unknown,
        }
    }

    /// Returns true if the high watermark had passed the first lost record.
    pub(crate) fn was_committed(&self) -> bool {
        self.loss.was_read || self.failover.replication == Replication::Committed
    }

    /// Returns true if the new leader had the records, or was required to have them.
    pub(crate) fn must_have_had_records(&self) -> bool {
        let failover = &self.failover;
        let was_reelected =
            failover.new_leader.is_some() && failover.new_leader == failover.old_leader;
        failover.had_records
        || was_reelected
        || self.was_committed()
        // Broker logs alone do not show that the records were acknowledged.
        || (self.acks() == Acks::All && self.loss.count > 0)
    }

    /// Returns `unclean.leader.election.enable` at the time of the election, if it is known.
    pub(crate) fn allows_unclean_election(&self) -> Option<bool> {
        let (partition, until_ns) = (self.loss.partition, self.lost_by_ns());
        let recorded = self.history.promises.iter().rev().filter(|it| it.time_ns <= until_ns);
        let recorded =
            recorded.filter_map(|it| Some((it.time_ns, it.value.of(partition)?.unclean)));
        // The election happened at some time between the write and `until_ns`.
        let mut allowed = self.loss.allows_unclean_election;
        for (time_ns, unclean) in recorded {
            allowed = Some(unclean);
            if unclean || time_ns <= self.loss.first_acked_ns {
                break;
            }
        }
        let before = self.failover.events.first().copied().unwrap_or(u64::MAX);
        let logged = self.logs.config(partition, None, UNCLEAN_ELECTION, before);
        let stated = self.history.source.topic_config(topic_of(partition), UNCLEAN_ELECTION);
        let decided = || Some(self.dropped()?.by.decided?.1.configs.allows_unclean);
        allowed.or_else(|| stated.or(logged.map(|it| it.value))?.parse().ok()).or_else(decided)
    }

    /// Adds what is known of the config under which a replica was elected from outside the ISR.
    pub(crate) fn with_unclean_config(&self, conclusion: Conclusion) -> Conclusion {
        let mut reported =
            self.history.reported_configs.iter().filter(|it| it.value.name == UNCLEAN_ELECTION);
        let has_difference = reported.clone().any(|it| it.value.differs());
        match (self.allows_unclean_election(), reported.find(|it| it.value.value == "false")) {
            // Every loss states the differences.
            _ if has_difference => conclusion,
            (Some(true), _) => conclusion.adding("The config allowed unclean elections."),
            (_, Some(it)) => {
                conclusion.stating(Statement::Config(it.value.clone()).citing([it.index]))
            }
            // The broker may have run with another value.
            (Some(false), None) => {
                conclusion.adding("The stated config has unclean.leader.election.enable=false.")
            }
            (None, None) => conclusion
                .adding("The input does not show why it was eligible; check the controller's log."),
        }
    }

    /// Returns the time by which the records are known to have been dropped.
    pub(crate) fn lost_by_ns(&self) -> u64 {
        let reused_ns = self.loss.reused_by.map(|send| send.completed_ns);
        self.failover.seen_ns.or(reused_ns).unwrap_or(u64::MAX)
    }

    /// Returns the faults with one of `effects` on `node` between the write and the loss.
    pub(crate) fn faults_on(
        &self,
        node: Option<&'a str>,
        effects: &'a [Effect],
    ) -> impl Iterator<Item = &'a Fault> {
        self.faults.iter().copied().filter(move |fault| {
            fault.overlaps(self.loss.first_sent_ns, self.lost_by_ns().max(self.loss.last_acked_ns))
                && fault.has_any(effects)
                && fault.affects(node)
                && self.is_target_of(fault)
                && !(fault.only_tears_logs() && self.is_below_damage(fault))
        })
    }

    /// Returns true if `fault` has reported that each of its nodes kept all of the records.
    fn is_below_damage(&self, fault: &Fault) -> bool {
        let kept = |node: &String| {
            let from = fault.lost_from(node, self.loss.partition);
            from.zip(self.loss.offsets).is_some_and(|(from, (_, last))| last < from)
        };
        fault.nodes().iter().all(kept)
    }

    /// Returns false if `fault` acts on another partition.
    pub(crate) fn is_target_of(&self, fault: &Fault) -> bool {
        let partition = self.loss.partition;
        let recreated = || probes::recreated_name(self.history, partition);
        let is_target = |key: &String| key == partition || recreated().as_ref() == Some(key);
        fault.targets.key.as_ref().is_none_or(is_target)
            && !(fault.spares(partition) && recreated().is_none_or(|it| fault.spares(&it)))
    }

    /// Returns [`Basis::Observed`] if the leader change was recorded.
    pub(crate) const fn basis(&self) -> Basis {
        if self.failover.epoch.is_some() { Basis::Observed } else { Basis::Inferred }
    }

    pub(crate) fn records(&self) -> Records {
        let (first, last) = self.loss.offsets.unzip();
        let first = first.or(self.failover.epoch.map(|(_, start)| start));
        Records { first, last, epochs: self.failover.written }
    }

    /// Returns the fact that the new leader, which had this `standing`, lacked the records.
    pub(crate) fn lacked(&self, standing: Standing) -> Fact {
        let (leader, records) = (self.new_leader().to_owned(), self.records());
        Statement::Lacked { leader, standing, records }.citing(self.failover.events.clone())
    }

    pub(crate) fn new_leader(&self) -> &str {
        self.failover.new_leader.as_deref().unwrap_or("the new leader")
    }

    /// Returns false if the run of a discovered system had no other broker to fail over to, or no
    /// fault before the loss.
    pub(crate) fn may_have_failed_over(&self) -> bool {
        self.history.discovery.as_ref().is_none_or(|discovery| {
            let mut faults = self.faults.iter();
            discovery.brokers.len() > 1 && faults.any(|fault| fault.overlaps(0, self.lost_by_ns()))
        })
    }

    /// Returns the leader change, or else its visible effect.
    pub(crate) fn outcome(&self) -> Fact {
        self.failover.election_fact().unwrap_or_else(|| match self.loss.reused_by {
            Some(send) => {
                let may_have_failed_over = self.may_have_failed_over();
                let reuse = Some(send.completed).filter(|it| *it != NEVER).map(u64::from);
                Statement::OffsetsReused { may_have_failed_over }.citing(reuse)
            }
            None => Statement::NoElection.citing([]),
        })
    }
}
