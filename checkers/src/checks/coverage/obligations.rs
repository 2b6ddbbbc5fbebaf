//! Makes the verdict unknown if a finished run lacks evidence that its plan calls for.
//!
//! A checker without input finds no violation, so its silence proves nothing. Each obligation is a
//! check that every run with a plan lists: passed, inconclusive, or skipped with the part of the plan
//! that rules the evidence out. `checks/decisions/` does the same for the controller's record.

use std::collections::BTreeSet;

use history::lane::MIX;
use history::{Capability, History, Outcome, PartitionName};
use serde_json::Value as Json;

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::{Orders, Partition};
use crate::verdict::class::Class;
use crate::verdict::names::OBLIGATIONS;
use crate::verdict::sentence::Sentence;

pub(crate) const CHECKER: Checker = gray_box(OBLIGATIONS, &[], check);

/// Besides two probe intervals, the time in which a healthy cluster responds to a probe.
const PROBE_GRACE_NS: u64 = 1_000_000_000;

enum Obligation {
    Met,
    /// The history lacks this.
    Unmet(String),
    /// The plan rules the evidence out for this reason.
    Waived(&'static str),
}

use Obligation::{Met, Unmet, Waived};

/// Returns the time between two probes, if the history has a plan that asks for any.
pub(crate) fn probe_interval_ns(history: &History) -> Option<u64> {
    let ms = history.plan.as_ref()?["probe_interval_ms"].as_u64()?;
    (ms > 0).then(|| ms.saturating_mul(1_000_000))
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    // The ledger reports a run that stopped before its final reads.
    let Some((plan, closing)) = history.plan.as_ref().zip(history.closing.last()) else { return };
    let run = Run { orders, history, plan, end_ns: closing.time_ns };
    for (id, obligation) in [
        ("obligations.probes", run.probes()),
        ("obligations.fetches", run.fetches()),
        ("obligations.recovery", run.recovery()),
        ("obligations.disks", run.disks()),
        ("obligations.lanes", run.lanes()),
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
        if !self.plan["cluster"]["existing"].is_null() {
            Some("the rig did not start the cluster")
        } else if self.history.discovery.is_some() || !capabilities.any(|it| *it == capability) {
            Some("the system is not known to support it")
        } else {
            None
        }
    }

    /// Returns true if the run went on for long enough after `since_ns` to owe a probe.
    fn owes_probe(&self, since_ns: u64) -> bool {
        probe_interval_ns(self.history).is_some_and(|interval_ns| {
            let due_ns = interval_ns.saturating_mul(2).saturating_add(PROBE_GRACE_NS);
            since_ns.saturating_add(due_ns) <= self.end_ns
        })
    }

    /// Returns why the run owes no probes.
    fn unprobed(&self) -> Option<&'static str> {
        let is_off = !self.owes_probe(0);
        self.lacks(Capability::ReplicaProbes)
            .or(is_off.then_some("--probe-interval is 0 or too long"))
    }

    /// Iterates over the partitions that the plan names, and that kept an acknowledged record.
    fn partitions(&self) -> impl Iterator<Item = &str> {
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
        let names = acknowledged.map(Partition::name);
        names.filter(move |name| is_planned(name) && !history.deleted.contains(*name))
    }

    fn probes(&self) -> Obligation {
        if let Some(reason) = self.unprobed() {
            return Waived(reason);
        }
        let logs = &self.orders.replicas;
        let is_led = |name: &&str| {
            let named = logs[logs.partition_point(|log| log.name < *name)..].iter();
            let mut probes = named.take_while(|log| log.name == *name).flat_map(|log| &log.probes);
            probes.any(|probe| probe.leads)
        };
        if let Some(name) = self.partitions().find(|name| !is_led(name)) {
            return Unmet(format!("probe of a leader of {name}"));
        }
        let healed_ns = self.history.nemesis.last().map_or(0, |event| event.time_ns);
        let mut operations = self.history.operations.iter().rev();
        let is_served =
            operations.any(|op| op.invoked_ns >= healed_ns && op.outcome == Outcome::Ok);
        let is_probed = self.history.probes.last().is_some_and(|it| it.answered_ns >= healed_ns);
        require(
            is_probed || !is_served || !self.owes_probe(healed_ns),
            "probe after the last fault",
        )
    }

    fn fetches(&self) -> Obligation {
        let is_present = !self.history.fetches.is_empty();
        self.unprobed().map_or_else(|| require(is_present, "Fetch probe"), Waived)
    }

    fn recovery(&self) -> Obligation {
        if self.plan["recovery_limit_ms"].is_null() {
            return Waived("the plan has no time for it");
        }
        require(
            !self.history.recovery.is_empty() || !self.history.waits.is_empty(),
            "final recovery",
        )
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
        let missing = self.partitions().find(|name| !tried.contains(name));
        missing.map_or(Met, |name| Unmet(format!("log of {name} from any disk")))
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
