//! Makes the verdict unknown if a finished run lacks evidence that its plan calls for.
//!
//! A checker without input finds no violation, so its silence proves nothing. Each obligation is a
//! check that every run with a plan lists: passed, inconclusive, or skipped with the part of the plan
//! that rules the evidence out. `checks/decisions/` does the same for the controller's record.

use std::collections::BTreeSet;

use history::fault::{StepResult, required_steps};
use history::lane::MIX;
use history::wait::Expectation;
use history::{Capability, History, LogMeaning, NodeEvent, Outcome, PartitionName, Unrecorded};
use serde_json::Value as Json;

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::capabilities::is_unmanaged;
use crate::model::order::{Orders, Partition};
use crate::model::probe_interval::probe_interval_ns;
use crate::model::starvation::stalled;
use crate::verdict::class::Class;
use crate::verdict::names::{OBLIGATIONS, OBLIGATIONS_PLAN};
use crate::verdict::sentence::Sentence;

pub(crate) const CHECKER: Checker = gray_box(OBLIGATIONS, &[], check);

/// Besides two probe intervals, the time in which a healthy cluster responds to a probe.
const PROBE_GRACE_NS: u64 = 1_000_000_000;
/// How long a fault may keep a leader that serves clients from responding to probes.
const PROBE_DELAY_NS: u64 = 20_000_000_000;

enum Obligation {
    Met,
    /// The history lacks this.
    Unmet(String),
    /// The plan rules the evidence out for this reason.
    Waived(&'static str),
}

use Obligation::{Met, Unmet, Waived};

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.plan.is_none() {
        let reason =
            "without a plan, nothing shows whether probes, decisions, disks or steps are missing";
        findings.skipped(OBLIGATIONS_PLAN, Class::Safety, reason);
    }
    // The ledger reports a run that stopped before its final reads.
    let Some((plan, closing)) = history.plan.as_ref().zip(history.closing.last()) else { return };
    let run = Run { orders, history, plan, end_ns: closing.time_ns };
    for (id, obligation) in [
        ("obligations.setup", run.setup()),
        ("obligations.probes", run.probes()),
        ("obligations.fetches", run.fetches()),
        ("obligations.records", run.records()),
        ("obligations.recovery", run.recovery()),
        ("obligations.disks", run.disks()),
        ("obligations.lanes", run.lanes()),
        ("obligations.node-logs", run.node_logs()),
        ("obligations.steps", run.steps()),
    ] {
        match obligation {
            Met => findings.passed(id, Class::Safety),
            Waived(reason) => findings.skipped(id, Class::Safety, reason),
            Unmet(missing) => {
                let summary = format!("the history has no {missing}");
                let reason = Sentence::summarized(&summary, "the plan calls for that");
                findings.inconclusive(id, Class::Safety, reason);
            }
        }
    }
}

struct Run<'a> {
    orders: &'a Orders<'a>,
    history: &'a History,
    plan: &'a Json,
    end_ns: u64,
}

fn require(is_present: bool, what: &str) -> Obligation {
    if is_present { Met } else { Unmet(what.to_owned()) }
}

impl Run<'_> {
    /// Returns why the run cannot use `capability`. A user's cluster may deny any such request.
    fn lacks(&self, capability: Capability) -> Option<&'static str> {
        let mut capabilities = self.history.system.iter().flat_map(|system| &system.capabilities);
        if is_unmanaged(self.history) {
            Some("the rig did not start the cluster")
        } else if !capabilities.any(|it| *it == capability) {
            Some("the system is not known to support it")
        } else {
            None
        }
    }

    /// Returns a reason if the user has configured the nodes, which may then turn a feature off.
    fn users_configs(&self) -> Option<&'static str> {
        self.history.discovery.is_some().then_some("the system is not known to support it")
    }

    /// Returns true if the interval is long enough to owe a probe.
    fn owes_probe(&self, from_ns: u64, to_ns: u64) -> bool {
        probe_interval_ns(self.history).is_some_and(|interval_ns| {
            let due_ns = interval_ns.saturating_mul(2).saturating_add(PROBE_GRACE_NS);
            from_ns.saturating_add(due_ns) <= to_ns
        })
    }

    /// Returns why the run owes no probes.
    fn unprobed(&self) -> Option<&'static str> {
        let is_off = !self.owes_probe(0, self.end_ns);
        self.lacks(Capability::ReplicaProbes)
            .or(is_off.then_some("--probe-interval is 0 or too long"))
    }

    /// Iterates over the partitions that the plan names, and that kept an acknowledged record.
    fn partitions(&self) -> impl Iterator<Item = &Partition<'_>> {
        let (history, queue) = (self.history, &self.plan["queue"]);
        let is_planned = move |name: &str| {
            PartitionName::parse(name).is_some_and(|it| {
                queue["topics"]
                    .as_array()
                    .is_some_and(|topics| topics.iter().any(|own| own == it.topic))
                    && u64::try_from(it.index).ok() < queue["partitions_per_topic"].as_u64()
            })
        };
        let acknowledged = self.orders.partitions.iter().filter(move |partition| {
            partition.log.sends.iter().any(|sent| history.op(sent.op).outcome == Outcome::Ok)
        });
        acknowledged.filter(move |it| is_planned(it.name()) && !history.deleted.contains(it.name()))
    }

    fn setup(&self) -> Obligation {
        let history = self.history;
        if self.plan["cluster"]["system"].is_null() {
            return Waived("the plan names no system");
        }
        let is_promised = !history.promises.is_empty()
            || self.lacks(Capability::KafkaDiskFormat).or(self.users_configs()).is_some()
            || self.partitions().next().is_none();
        require(history.system.is_some() && is_promised, "description of the system and its topics")
    }

    fn probes(&self) -> Obligation {
        if let Some(reason) = self.unprobed() {
            return Waived(reason);
        }
        let (logs, faults) = (&self.orders.replicas, self.history.faults().possible());
        let healed_ns = faults.map(|it| it.last().time_ns).max().unwrap_or(0);
        for partition in self.partitions() {
            let name = partition.name();
            let named = logs[logs.partition_point(|log| log.name < name)..].iter();
            let probes = named.take_while(|log| log.name == name).flat_map(|log| &log.probes);
            let led_ns: Vec<_> = probes.filter(|it| it.leads).map(|it| it.answered_ns).collect();
            if led_ns.is_empty() {
                return Unmet(format!("probe of a leader of {name}"));
            }
            if let Some(gap_ns) = self.gap(partition, &led_ns, healed_ns) {
                let [from_s, to_s] = gap_ns.map(|ns| ns as f64 / 1e9);
                return Unmet(format!(
                    "probe of a leader of {name} from {from_s:.1} s to {to_s:.1} s"
                ));
            }
        }
        Met
    }

    /// Returns an interval in which `partition` owed a probe besides those at `led_ns`: it acknowledged
    /// writes for a long time, or after the last fault.
    fn gap(&self, partition: &Partition<'_>, led_ns: &[u64], healed_ns: u64) -> Option<[u64; 2]> {
        // The first and the last acknowledgement in an interval.
        let served = |[from_ns, to_ns]: [u64; 2]| {
            let sends = partition.log.sends.iter().map(|sent| self.history.op(sent.op));
            let within = sends.filter(|op| from_ns <= op.invoked_ns && op.completed_ns <= to_ns);
            let mut times_ns =
                within.filter(|op| op.outcome == Outcome::Ok).map(|op| op.completed_ns);
            times_ns.next().map(|first_ns| [first_ns, times_ns.next_back().unwrap_or(first_ns)])
        };
        let is_long = |&[from_ns, to_ns]: &[u64; 2]| {
            self.owes_probe(from_ns.saturating_add(PROBE_DELAY_NS), to_ns)
        };
        let between = [0].iter().chain(led_ns).zip(led_ns.iter().chain([&self.end_ns]));
        let long = between
            .map(|(from, to)| [*from, *to])
            .filter(is_long)
            .filter_map(served)
            .filter(is_long);
        let after_faults =
            (led_ns.last() < Some(&healed_ns)).then(|| served([healed_ns, self.end_ns]));
        let after_faults = after_faults.flatten().map(|[from_ns, _]| [from_ns, self.end_ns]);
        let mut gaps = long.chain(after_faults.filter(|[from, to]| self.owes_probe(*from, *to)));
        gaps.find(|[from_ns, to_ns]| !stalled(self.history, &(*from_ns..*to_ns)))
    }

    fn fetches(&self) -> Obligation {
        let (history, plan) = (self.history, self.plan);
        if let Some(reason) = self.unprobed().or(self.users_configs()) {
            return Waived(reason);
        } else if history.fetches.is_empty() {
            return Unmet("Fetch probe".to_owned());
        } else if history.omits(Unrecorded::Observers) {
            return Met;
        } else if history.session_fetches.is_empty() {
            return Unmet("probe in a fetch session".to_owned());
        }
        let limit_ns = plan["time_limit_ms"].as_u64().unwrap_or(0).saturating_mul(1_000_000);
        // Only the episodes are known to leave the followers running, with records to serve.
        let has_followers = plan["steered"] == true
            && plan["replication_factor"].as_u64() > Some(1)
            && self.owes_probe(PROBE_DELAY_NS, self.end_ns.min(limit_ns));
        require(!has_followers || !history.follower_fetches.is_empty(), "Fetch probe of a follower")
    }

    fn records(&self) -> Obligation {
        if self.plan["cluster"]["system"].is_null() {
            Waived("the plan names no system")
        } else if self.history.omits(Unrecorded::Observers) && self.history.record_checks.is_empty()
        {
            Waived("the release that recorded the run may not have verified them")
        } else {
            require(!self.history.record_checks.is_empty(), "verification of the records' bytes")
        }
    }

    fn recovery(&self) -> Obligation {
        if self.plan["recovery_limit_ms"].is_null() {
            return Waived("the plan has no time for it");
        }
        let History { recovery, waits, .. } = self.history;
        let waited = waits.iter().filter(|it| it.value.expectation == Expectation::Recovered);
        // Only a wait has the observations from which its result follows.
        let decided = recovery.iter().filter(|_| self.history.omits(Unrecorded::Observers));
        let last = decided.map(|it| it.index).chain(waited.map(|it| it.index)).max();
        let fault = self.history.faults().possible().map(|it| it.requested.index).max();
        require(last.is_some() && last > fault, "final recovery")
    }

    fn disks(&self) -> Obligation {
        if let Some(reason) = self.lacks(Capability::KafkaDiskFormat) {
            return Waived(reason);
        }
        let history = self.history;
        let read = history.disks.iter().map(|it| it.value.key.as_str());
        // `coverage` reports the disks that could not be read.
        let tried: BTreeSet<_> =
            read.chain(history.unread.iter().map(|it| it.value.key.as_str())).collect();
        let missing = self.partitions().map(Partition::name).find(|name| !tried.contains(name));
        missing.map_or(Met, |name| Unmet(format!("log of {name} from any disk")))
    }

    fn node_logs(&self) -> Obligation {
        let mut patterns = self.history.system.iter().flat_map(|system| &system.log_patterns);
        let election = LogMeaning::Event { event: NodeEvent::Election };
        let is_unknown = !patterns.any(|it| it.meaning == election);
        let reason = self.lacks(Capability::KafkaDiskFormat).or(self.users_configs());
        let reason = reason.or(is_unknown.then_some("the system's messages are not known"));
        let is_present = !self.history.node_logs.is_empty() || self.partitions().next().is_none();
        reason.map_or_else(|| require(is_present, "message from a node's log"), Waived)
    }

    fn steps(&self) -> Obligation {
        let steps = &self.history.faults().steps;
        let planned = self.plan["scenario"]["steps"].as_str();
        let Some(planned) = planned.filter(|it| !it.trim().is_empty()) else {
            if self.history.episodes.is_empty() {
                return Waived("the plan has neither a scenario nor episodes");
            }
            return require(!steps.is_empty(), "step of an episode");
        };
        if self.history.omits(Unrecorded::Observers) {
            return require(!steps.is_empty(), "step of the scenario");
        }
        // `coverage` reports the step that ended the scenario early.
        if steps.iter().any(|it| it.value.result == Some(StepResult::Unmet)) {
            return Met;
        }
        let done = steps.iter().filter(|it| it.value.result.is_some());
        let done: BTreeSet<_> = done.filter_map(|it| it.value.number).collect();
        let missing = required_steps(planned, &done).into_iter().find(|it| !done.contains(it));
        missing.map_or(Met, |number| Unmet(format!("result of step {number} of the scenario")))
    }

    fn lanes(&self) -> Obligation {
        let mut workloads = self.plan["workload"].as_str().unwrap_or_default().split(',');
        if workloads.any(|name| [MIX, "lanes"].contains(&name)) {
            require(!self.history.lanes.is_empty(), "event of a lane")
        } else {
            Waived("the workloads have no mix and no lanes")
        }
    }
}
