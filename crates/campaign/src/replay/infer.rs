//! Infers a plan from a history that carries none.
//!
//! - The system is the Kafka release in the broker logs, or the nearest that can be started.
//!   Otherwise it is the in-repo broker, or Kafka for a known bug.
//! - Brokers and the replication factor come from replica samples, broker logs and fault targets,
//!   and default to 3.
//! - Topics come from the operations or the diagnosis, for up to 256 partitions.
//! - `acks`, `min.insync.replicas` and unclean elections come from recorded or logged configs, or
//!   the diagnosis. They default to `all`, 2 (1 with fewer than 3 replicas or an unclean election)
//!   and false.
//! - Clients, rate and duration come from the operations, and default to 2 producers, 4 consumers
//!   and 200 operations per second.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use diagnosis::causes::{Cause, Outage, Weakness};
use diagnosis::{BrokerLogs, Diagnosis};
use history::broker::BrokerChange;
use history::{Change, History};
use history::{PartitionName, topic_of};
use rig::plan::Plan;
use rig::plan::nodes::system::SystemKind;
use rig::plan::syntax::durations::as_millis;
use serde::Serialize;
use serde_json::json;
use workloads::{ConsumerMode, QueuePlan};

use super::aliases::Aliases;
use super::faults::{fault_nodes, timeline, workload_start_ns};
use super::hypothesis::presumed_cause;
use super::outages::replicas;
use crate::known::scenario_of;

const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";
const OLDEST_RELEASE: (u32, u32, u32) = (3, 3, 1);
/// Limits that scale a production workload down to one host.
const MAX_BROKERS: usize = 9;
const MAX_CLIENTS: usize = 16;
const MAX_PARTITIONS: usize = 256;
const MAX_RATE: f64 = 10_000.0;
const MAX_FAULT_FREE_MS: u64 = 60_000;

/// One part of an inferred plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Parameter {
    /// The flag of `highwater test` that overrides this value.
    pub flag: &'static str,
    pub value: String,
    /// The source of the value, or `None` if it is assumed.
    pub evidence: Option<&'static str>,
}

/// An inferred plan and the origin of its parts.
#[derive(Debug)]
pub struct Inference {
    pub plan: Plan,
    pub parameters: Vec<Parameter>,
    /// The names of the faults that no step can repeat.
    pub unsupported: BTreeSet<String>,
    /// How the plan differs from what the history shows, one sentence each.
    pub notes: Vec<String>,
}

/// A candidate value and the name of its source. The value is `None` if the source lacks it.
type Evidence<T> = (Option<T>, &'static str);

/// Infers the plan that repeats `diagnosis`. `defaults` supplies what `history` does not show.
pub fn infer(history: &History, diagnosis: &Diagnosis, defaults: Plan) -> Inference {
    let mut inference = Inference {
        plan: defaults,
        parameters: Vec::new(),
        unsupported: BTreeSet::new(),
        notes: Vec::new(),
    };
    // The partitions that clients used, or else the one in which broker logs show a loss.
    let logs = history.names.iter().zip(&history.logs);
    let mut used: Vec<&str> =
        logs.filter(|(_, log)| !log.is_empty()).map(|(name, _)| name).collect();
    if history.operations.is_empty() {
        used.extend(diagnosis.partition.as_deref());
    }
    inference.system(history, diagnosis);
    inference.nodes(history, &used, diagnosis);
    inference.topics(history, &used);
    inference.topic_configs(history, diagnosis);
    inference.acks(history, presumed_cause(history, diagnosis));
    inference.clients(history);
    inference.schedule(history);
    inference
}

/// Returns the release that the rig can start in place of `logged`. It cannot download vendor
/// builds, and it requires `KRaft`.
fn nearest_release(logged: &str) -> Option<String> {
    let numbers = logged.split(['.', '-']).map_while(|part| part.parse().ok());
    let (major, minor, patch) = match numbers.collect::<Vec<u32>>()[..] {
        [major, minor] => (major, minor, 0),
        [major, minor, patch, ..] => (major, minor, patch),
        _ => return None,
    }
    .max(OLDEST_RELEASE);
    Some(format!("{major}.{minor}.{patch}"))
}

/// Converts `len` to a count, or returns `None` if it is 0.
fn count(len: usize) -> Option<u32> {
    u32::try_from(len).ok().filter(|count| *count > 0)
}

impl Inference {
    /// Records and returns the first value that has evidence, or else `assumed`.
    fn choose<T: Display>(
        &mut self,
        flag: &'static str,
        candidates: impl IntoIterator<Item = Evidence<T>>,
        assumed: T,
    ) -> T {
        let found = candidates.into_iter().find_map(|(value, source)| Some((value?, Some(source))));
        let (value, evidence) = found.unwrap_or((assumed, None));
        self.parameters.push(Parameter { flag, value: value.to_string(), evidence });
        value
    }

    fn system(&mut self, history: &History, diagnosis: &Diagnosis) {
        let logged = BrokerLogs::new(history).release(diagnosis.last_event());
        let nearest = logged.and_then(nearest_release);
        if let Some((logged, nearest)) = logged.zip(nearest.as_ref()).filter(|(a, b)| a != b) {
            self.notes.push(format!(
                "the logs are from Kafka {logged}; {nearest} is the nearest release that Highwater \
                 can start, and it runs in KRaft mode"
            ));
        }
        // The in-repo broker does not have Kafka's bugs.
        let is_bug =
            !history.broker_events.is_empty() && scenario_of(&diagnosis.cause, logged).is_some();
        let assumed = if logged.is_some() || is_bug {
            format!("kafka:{}", cluster::kafka::DEFAULT_VERSION)
        } else {
            self.plan.cluster.system.to_string()
        };
        let nearest = nearest.map(|version| format!("kafka:{version}"));
        let system = self.choose("system", [(nearest, "broker logs")], assumed);
        if let Some(version) = system.strip_prefix("kafka:") {
            self.plan.cluster.system = SystemKind::Kafka;
            version.clone_into(&mut self.plan.cluster.version);
        }
    }

    fn nodes(&mut self, history: &History, used: &[&str], diagnosis: &Diagnosis) {
        let mut placement: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for probe in &history.probes {
            let nodes = placement.entry(history.probed.get(probe.key)).or_default();
            nodes.insert(history.probed.get(probe.node).to_owned());
        }
        for at in &history.broker_events {
            if let Some(partition) = &at.value.partition {
                placement.entry(partition).or_default().extend(replicas(&at.value));
            }
        }
        // During these outages the logged ISRs lack some replicas, so they give only a lower bound.
        let is_assigned = history
            .broker_events
            .iter()
            .any(|at| matches!(at.value.change, BrokerChange::Assigned { .. }));
        if !is_assigned
            && matches!(
                diagnosis.outage(),
                Some(Outage::UnderMinIsr | Outage::StuckFollower | Outage::FailedDisk)
            )
        {
            placement.retain(|_, nodes| nodes.len() >= 3);
        }
        let source = if history.probes.is_empty() { "broker logs" } else { "replica samples" };
        let hosts = placement.values().flatten().collect::<BTreeSet<_>>().len();
        let highest = fault_nodes(history).max().unwrap_or(0);
        // Recorded faults refer to nodes by number, so such a cluster cannot be scaled down.
        let hosts = count(hosts).filter(|_| hosts <= MAX_BROKERS || highest > 0);
        let faulted = (highest >= 3).then_some(highest);
        let brokers = self.choose("brokers", [(hosts, source), (faulted, "fault targets")], 3);
        let others = (highest > brokers).then(|| highest - brokers);
        self.plan.cluster.brokers = brokers;
        self.plan.cluster.controllers =
            self.choose("controllers", [(others, "fault targets without replicas")], 0);
        let used = used.iter().filter_map(|name| placement.get(name));
        let observed = used.filter_map(|nodes| count(nodes.len())).max();
        let stated = stated_guarantee(history);
        let stated = stated.and_then(|topic| count(topic.replicas));
        let candidates = [(stated, "recorded configs"), (observed, source)]
            .map(|(factor, source)| (factor.filter(|factor| *factor <= brokers), source));
        self.plan.replication_factor =
            self.choose("replication-factor", candidates, brokers.min(3));
    }

    fn topics(&mut self, history: &History, used: &[&str]) {
        let source = if history.operations.is_empty() { "broker logs" } else { "operations" };
        let parsed = used.iter().filter(|name| !name.starts_with("__")).filter_map(|name| {
            let PartitionName { topic, index } = PartitionName::parse(name)?;
            Some((topic.to_owned(), u32::from(u16::try_from(index).ok()?) + 1))
        });
        let (topics, counts): (BTreeSet<String>, Vec<u32>) = parsed.unzip();
        let named = QueuePlan {
            topics: topics.into_iter().collect(),
            partitions_per_topic: counts.into_iter().max().unwrap_or(0),
            ..QueuePlan::default()
        };
        // Use the history's topic names only if they form a valid plan. Jepsen histories, for
        // example, have partition numbers but no topic names.
        let named = Some(named)
            .filter(|named| named.validate().is_ok() && named.keys().len() <= MAX_PARTITIONS);
        let (topics, partitions) =
            named.map(|named| (named.topics.join(","), named.partitions_per_topic)).unzip();
        let topics = self.choose("topics", [(topics, source)], "t".to_owned());
        self.plan.queue.topics = topics.split(',').map(str::to_owned).collect();
        let assumed = count(used.len().min(MAX_PARTITIONS)).unwrap_or(1);
        self.plan.queue.partitions_per_topic =
            self.choose("partitions", [(partitions, source)], assumed);
    }

    fn topic_configs(&mut self, history: &History, diagnosis: &Diagnosis) {
        let mut topics = self.plan.queue.topics.clone();
        let affected = diagnosis.partition.as_deref().map(topic_of);
        topics.extend(affected.map(str::to_owned));
        let stated = stated_guarantee(history);
        let mut probes = history.probes.iter();
        let sampled = probes
            .find(|probe| history.names.find(history.probed.get(probe.key)).is_some())
            .and_then(|probe| probe.state.min_insync_replicas);
        let min_isr = stated.map(|topic| topic.min_isr).or(sampled).map(|min| min.to_string());
        let unclean = stated.map(|topic| topic.unclean.to_string());
        let is_unclean = diagnosis.is(Cause::UncleanElection)
            || (presumed_cause(history, diagnosis) == Some(Cause::ElectionOutsideIsr)
                && !history.broker_events.is_empty());
        let default_min_isr =
            if is_unclean || self.plan.replication_factor < 3 { "1" } else { "2" };
        let logged = logged_config(history, &topics, MIN_ISR, diagnosis.last_event());
        // No ISR with a leader is below 1, so the topic must have had an override.
        let needs_two = diagnosis.outage() == Some(Outage::UnderMinIsr)
            && logged.unwrap_or(default_min_isr) == "1";
        for (name, recorded, diagnosed, assumed) in [
            (MIN_ISR, min_isr, needs_two.then_some("2"), default_min_isr),
            // An operator can force an unclean election even though the config forbids it.
            (UNCLEAN, unclean, is_unclean.then_some("true"), "false"),
        ] {
            let imported = topics.iter().find_map(|topic| history.source.topic_config(topic, name));
            let candidates = [
                (diagnosed, "the diagnosis"),
                (recorded.as_deref(), "recorded configs"),
                (imported, "imported configs"),
                (logged_config(history, &topics, name, diagnosis.last_event()), "broker logs"),
            ]
            .map(|(value, source)| (value.map(|value| format!("{name}={value}")), source));
            let chosen = self.choose("topic-config", candidates, format!("{name}={assumed}"));
            self.plan.topic_config.insert(name.to_owned(), chosen[name.len() + 1..].to_owned());
        }
    }

    fn acks(&mut self, history: &History, cause: Option<Cause>) {
        let is_implied =
            cause.is_some_and(|it| it.spec().permitted_by.contains(&Weakness::LeaderAcks));
        let recorded = history.run_config.as_ref().map(|config| config.acks.as_str());
        let candidates = [
            (recorded, "recorded configs"),
            (history.source.config("acks"), "imported configs"),
            (is_implied.then_some("1"), "the diagnosis"),
            (history.promises.first().map(|_| "all"), "recorded configs"),
        ];
        let acks = self.choose("acks", candidates, "all");
        self.plan.queue.producer.acks = serde_json::from_value(json!(acks)).unwrap_or_default();
    }

    fn clients(&mut self, history: &History) {
        let logs = history.source.info.client_logs.as_ref();
        let bounded = |len: usize| count(len).filter(|_| len <= MAX_CLIENTS);
        // Take the producer count from client logs. Counting logical processes would overestimate
        // it, because one producer serves many.
        let producers = (logs.and_then(|logs| bounded(logs.producers)), "client logs");
        self.plan.queue.producers =
            self.choose("producers", [producers], self.plan.queue.producers);
        let consumers = [
            (logs.and_then(|logs| bounded(logs.consumers)), "client logs"),
            (bounded(concurrent_consumers(history)), "operations"),
        ];
        self.plan.queue.consumers = self.choose("consumers", consumers, self.plan.queue.consumers);
        // Ignore operations after the last send, because the final reads always use manual
        // assignment.
        let last_send = history.operations.iter().rposition(|op| op.sends > 0).unwrap_or(0);
        let setups = history.setups.values().flatten().filter(|_| logs.is_none());
        let setups: Vec<_> = setups.filter(|setup| (setup.op as usize) < last_send).collect();
        let mode = match (
            setups.iter().any(|setup| matches!(setup.change, Change::Assign { .. })),
            setups.iter().any(|setup| matches!(setup.change, Change::Subscribe { .. })),
        ) {
            (true, true) => Some("mixed"),
            (true, false) => Some("assign"),
            (false, true) => Some("subscribe"),
            (false, false) => None,
        };
        let mode = self.choose("consumer-mode", [(mode, "operations")], "mixed");
        self.plan.queue.consumer.mode =
            serde_json::from_value(json!(mode)).unwrap_or(ConsumerMode::Mixed);
    }

    fn schedule(&mut self, history: &History) {
        let sends = || history.operations.iter().filter(|op| op.sends > 0);
        let end_ns = sends().map(|op| op.invoked_ns).max().unwrap_or(0);
        let span_ms = end_ns.saturating_sub(workload_start_ns(history)) / 1_000_000;
        let sent: f64 = sends().map(|op| f64::from(op.sends)).sum();
        let rate = (sent * 1_000.0 / span_ms as f64 / (1.0 - self.plan.queue.poll_share)).round();
        let rate = (span_ms >= 1_000 && (1.0..=MAX_RATE).contains(&rate)).then_some(rate);
        self.plan.queue.rate_per_s = self.choose("rate", [(rate, "sends per second")], 200.0);

        let timeline = timeline(history, &Aliases::default());
        let script = timeline.script(workload_start_ns(history));
        let last_ms = script.last().and_then(nemesis::Step::time).map_or(0, as_millis);
        let seconds = span_ms.clamp(last_ms + 2_000, last_ms + MAX_FAULT_FREE_MS).div_ceil(1_000);
        let limit = format!("{seconds}s");
        let is_measured = (1_000..=seconds * 1_000).contains(&span_ms);
        self.choose("time-limit", [(is_measured.then_some(&limit), "operations")], &limit);
        self.plan.time_limit_ms = seconds * 1_000;
        if script.is_empty() {
            self.choose("nemesis", [], "none");
        } else {
            let steps = format!("({} steps)", script.len());
            self.choose("nemesis-script", [(Some(&steps), "fault events")], &steps);
        }
        self.plan.nemesis.faults.clear();
        // The recorded times already include any warm-up.
        self.plan.warm_up_ms = 0;
        self.plan.nemesis.script = script;
        self.unsupported = timeline.unsupported;
    }
}

/// Returns the last value of a config that was logged up to the event `until`, or else after it. A
/// topic's value overrides the broker default.
fn logged_config<'a>(
    history: &'a History,
    topics: &[String],
    config: &str,
    until: u64,
) -> Option<&'a str> {
    let values = history.broker_events.iter().filter_map(|at| match &at.value.change {
        BrokerChange::Config { topic, name, value }
            if name == config && topic.as_ref().is_none_or(|topic| topics.contains(topic)) =>
        {
            Some(((at.index <= until, topic.is_some()), value.as_str()))
        }
        _ => None,
    });
    values.max_by_key(|(rank, _)| *rank).map(|(_, value)| value).filter(|it| !it.is_empty())
}

/// Counts the processes that poll both before and after the middle of the history. The total would
/// be too high, because a consumer continues as a new process after a crash.
fn concurrent_consumers(history: &History) -> usize {
    let poll = history.functions.find("poll");
    let (first, second) = history.operations.split_at(history.operations.len() / 2);
    let [first, second] = [first, second].map(|half| -> BTreeSet<u32> {
        half.iter().filter(|op| Some(op.function) == poll).map(|op| op.process).collect()
    });
    first.intersection(&second).count()
}

/// Returns the initial guarantee of the workload's topics.
fn stated_guarantee(history: &History) -> Option<&history::TopicPromise> {
    let mut topics = history.promises.first()?.value.topics.iter();
    topics
        .find(|(topic, _)| !history::COORDINATOR_TOPICS.contains(&topic.as_str()))
        .map(|(_, promise)| promise)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use workloads::Acks;

    use super::super::fixtures::{diagnosis, fault, history, logged, probe, send};
    use super::*;

    fn inferred(events: impl IntoIterator<Item = Value>, cause: &str) -> Inference {
        let inference = infer(&history(events), &diagnosis(cause), Plan::default());
        inference.plan.clone().resolve().unwrap();
        inference
    }

    #[test]
    fn all_parameters_are_assumed_for_an_empty_history() {
        let parameters = inferred([], "").parameters;
        assert!(parameters.iter().all(|parameter| parameter.evidence.is_none()), "{parameters:?}");
    }

    #[test]
    fn topology_rate_and_faults_come_from_the_events() {
        let mut events = vec![probe(1, 1, true, &[1, 2]), probe(2, 2, false, &[1, 2])];
        events.extend((0..=90).map(|n| send(5_000 + 100 * n, if n < 9 { "t-0" } else { "a-b-2" })));
        events.push(fault(15_000, "kill", r#""id":1,"nodes":["n3"]"#));
        let Plan { cluster, queue, nemesis, replication_factor, .. } = inferred(events, "").plan;
        assert_eq!((cluster.brokers, cluster.controllers, replication_factor), (2, 1, 2));
        assert_eq!((queue.topics.join(","), queue.partitions_per_topic), ("a-b,t".into(), 3));
        assert!((queue.send_rate_per_s() - 10.0).abs() < 0.5);
        assert_eq!(nemesis.script[0].time().unwrap().as_millis(), 10_000);
        assert_eq!(queue.producer.acks, Acks::All);
    }

    #[test]
    fn jepsen_history_yields_one_topic_and_broker_count_from_its_faults() {
        let grudge = fault(9, "partition", r#""id":1,"links":["n1->n5"]"#);
        let plan = inferred([send(1, "7"), send(2, "9"), grudge], "acks-1.isolated-leader").plan;
        assert_eq!((plan.cluster.brokers, plan.queue.keys().len()), (5, 2));
        assert_eq!(plan.queue.producer.acks, Acks::Leader);
    }

    #[test]
    fn broker_logs_supply_version_and_topic_configs() {
        let config = |topic: &str, value: u32| {
            let fields = format!(r#""topic":{topic},"name":"{MIN_ISR}","value":"{value}""#);
            logged(1, "n0", &format!(r#""kind":"config",{fields}"#))
        };
        let version = logged(1, "n0", r#""kind":"version","version":"3.9.1""#);
        let events =
            [version, config("\"t\"", 3), config("\"u\"", 2), config("null", 1), send(2, "t-0")];
        let plan = inferred(events, "").plan;
        assert_eq!((&*plan.cluster.version, &*plan.topic_config[MIN_ISR]), ("3.9.1", "3"));
    }

    #[test]
    fn release_that_cannot_be_started_is_replaced_by_the_nearest_with_a_note() {
        for (version, nearest, notes) in
            [("2.1.1", "3.3.1", 1), ("3.6", "3.6.0", 1), ("3.9.1", "3.9.1", 0)]
        {
            let event = logged(1, "n0", &format!(r#""kind":"version","version":"{version}""#));
            let inference = inferred([event], "");
            assert_eq!((&*inference.plan.cluster.version, inference.notes.len()), (nearest, notes));
        }
    }

    #[test]
    fn unusable_partition_names_still_yield_a_valid_plan() {
        for name in ["t-?", "a b-0", "t-60000", "t-99999999999", "-1", "a,b-0"] {
            assert_eq!(inferred([send(1, name)], "").plan.queue.topics, ["t"], "{name}");
        }
    }
}
