//! Carries the ledger and the guarantees of a [shared cluster](crate::run::rounds::shared_cluster) to its next
//! round.
//!
//! A round's history begins with one acknowledged send for each record that an earlier round
//! wrote and read back. It ends with the log bounds of those partitions and a read of those
//! offsets. The ordinary checkers therefore report a loss in the round during which it happened,
//! with that round's faults as evidence, and a session that is stopped leaves no finished round's
//! faults unchecked.
//!
//! Invariant: nothing that the session has requested may remove a carried record, so no permission
//! needs to be carried. This excludes records with a shared key, and all records of a round that
//! limits retention or deletes records.
//!
//! A power loss can damage an index without any effect until retention next runs. The history
//! therefore also names the nodes that have lost power, which only the diagnosis uses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::Cluster;
use cluster::deadline::Deadline;
use cluster::probe::log_bounds;
use cluster::probe::scan_log;
use history::ObserverEvent;
use history::{
    Draft, Effect, Function, History, Key, Kind, LogBoundsValue, MicroOp, Outcome, Pair, Process,
    PromiseValue, Record, Retention, TopicPromise, Value,
};
use nemesis::{Action, Step};
use tokio::time::sleep;
use workloads::values_in;

/// History processes that no client of a round reaches.
const WRITER: Process = Process::Client(1_000_000);
const READER: Process = Process::Client(1_000_001);
/// A retention that outlasts any session.
const MIN_RETENTION_MS: u64 = 24 * 3_600_000;
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// Returns the number of carried records in the history of a round.
pub(crate) fn count_in(history: &History) -> u64 {
    let processes = history.operations.iter().map(|it| history.processes[it.process as usize]);
    processes.filter(|process| Process::Client(*process) == WRITER).count() as u64
}

/// What the earlier rounds of a session have left on the cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Carried {
    /// The value at each offset, by the partition's name in the cluster.
    records: BTreeMap<Key, BTreeMap<i64, i64>>,
    guarantees: BTreeMap<String, TopicPromise>,
    /// The nodes that have lost power.
    powered_off: BTreeSet<String>,
}

impl Carried {
    /// Adds a round that ended without an anomaly. `partitions` maps its partitions to their last
    /// names in `history`.
    pub(crate) fn add(
        &mut self,
        history: &History,
        steps: &[Step],
        partitions: &BTreeMap<Key, Key>,
    ) {
        let power_losses = history.faults().with_effects(&[Effect::UnsyncedDataLoss]);
        self.powered_off.extend(power_losses.flat_map(|fault| fault.nodes().iter().cloned()));
        let is_kept = !may_remove_records(history, steps);
        for (key, name) in partitions {
            let guarantee = history.promises.iter().rev().find_map(|it| it.value.of(key.as_str()));
            self.guarantees.extend(key.split().map(|(topic, _)| topic.to_owned()).zip(guarantee));
            let records = durable_records(history, name.as_str());
            if is_kept && !records.is_empty() {
                self.records.insert(key.clone(), records);
            }
        }
    }

    /// Adds the carried guarantees to those of the next round.
    pub(crate) fn extend_guarantees(&self, mut own: PromiseValue) -> PromiseValue {
        own.topics.extend(self.guarantees.clone());
        own
    }

    /// Records the earlier power losses, and the sends of the carried records.
    pub(crate) fn record(&self, recorder: &dyn Record) {
        for node in &self.powered_off {
            recorder.record(ObserverEvent::EarlierPowerLoss(node.clone()).into());
        }
        for (key, records) in &self.records {
            for (&offset, &value) in records {
                for (kind, op) in [
                    (Kind::Invoke, MicroOp::Send { key: key.clone(), value }),
                    (Kind::Ok, MicroOp::Sent { key: key.clone(), offset: Some(offset), value }),
                ] {
                    recorder.record(Draft::new(WRITER, kind, Function::Send, Value::Ops(vec![op])));
                }
            }
        }
    }

    /// Reads the carried offsets from the leaders. Gives up after `timeout` without progress, which
    /// leaves the remaining records unverified.
    pub(crate) async fn read_back(
        &self,
        cluster: &Cluster,
        recorder: &dyn Record,
        timeout: Duration,
    ) {
        let mut pending: Vec<Key> = self.records.keys().cloned().collect();
        if pending.is_empty() {
            return;
        }
        let names = Value::Names(pending.iter().map(|key| key.as_str().into()).collect());
        for kind in [Kind::Invoke, Kind::Ok] {
            let assign = Draft::new(READER, kind, Function::Assign, names.clone());
            recorder.record(Draft { seek_to_beginning: true, ..assign });
        }
        let poll = |kind, op| Draft::new(READER, kind, Function::Poll, Value::Ops(vec![op]));
        recorder.record(poll(Kind::Invoke, MicroOp::Poll));
        let (deadline, mut read) = (Deadline::after(timeout), BTreeMap::new());
        loop {
            let all =
                log_bounds(cluster.nodes(), &pending, cluster.replication(), recorder.now_ns());
            // Unless every broker has responded, the leader may have been deposed.
            for (key, bounds) in all.await.into_iter().filter(|it| it.1.unreachable.is_empty()) {
                recorder.record(ObserverEvent::LogBounds(bounds.clone()).into());
                if let Ok(Some(records)) = deadline.run(self.read(cluster, &key, &bounds)).await {
                    read.insert(key, records);
                    deadline.progress();
                }
            }
            pending.retain(|key| !read.contains_key(key));
            if pending.is_empty() || deadline.expiry().is_some() {
                break;
            }
            sleep(RETRY_BACKOFF).await;
        }
        read.retain(|_, records| !records.is_empty());
        recorder.record(poll(Kind::Ok, MicroOp::Polled(read)));
    }

    /// Returns what the leader of `key` has at the carried offsets. A damaged batch has nothing.
    async fn read(
        &self,
        cluster: &Cluster,
        key: &Key,
        bounds: &LogBoundsValue,
    ) -> Option<Vec<Pair>> {
        let (carried, mut found) = (self.records.get(key)?, Vec::new());
        let visit = |batch: &[u8]| found.extend(values_in(batch).into_iter().flatten());
        scan_log(cluster.nodes(), key, bounds, visit).await?;
        found.retain(|(offset, _)| *offset >= bounds.log_start && carried.contains_key(offset));
        Some(found)
    }
}

fn may_remove_records(history: &History, steps: &[Step]) -> bool {
    let is_limited =
        |it: Retention| it.bytes.is_some() || it.ms.is_some_and(|ms| ms < MIN_RETENTION_MS);
    history.run_config.iter().any(|config| is_limited(config.retention))
        || history.retention.iter().any(|change| is_limited(change.retention))
        || steps.iter().any(|step| matches!(step.action, Action::DeleteRecords(..)))
}

/// Returns the records of `partition` that were acknowledged and consumed, and have a unique key.
fn durable_records(history: &History, partition: &str) -> BTreeMap<i64, i64> {
    let log = history.names.find(partition).and_then(|id| history.logs.get(id as usize));
    let Some(log) = log else { return BTreeMap::new() };
    let keyed = history.keyed_records.iter().filter(|it| it.partition == partition);
    let keyed: BTreeSet<_> = keyed.flat_map(|it| &it.values).collect();
    let consumed: BTreeSet<_> = log.records.iter().collect();
    let acknowledged = log.sends.iter().filter(|sent| history.op(sent.op).outcome == Outcome::Ok);
    acknowledged
        .filter_map(|sent| Some((sent.offset()?, sent.value)))
        .filter(|record| consumed.contains(record) && !keyed.contains(&record.1))
        .collect()
}

#[cfg(test)]
mod tests {
    use history::{At, KeyedRecordsValue, RetentionValue};
    use nemesis::parse_steps;
    use serde_json::json;

    use super::*;

    /// A round that recreated `t`, and then had values 1 and 2 acknowledged, but not 3.
    const ROUND: &str = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"send","value":[["send","t.2-0",1]]}
{"index":1,"time":1,"process":0,"type":"ok","f":"send","value":[["send","t.2-0",[0,1]]]}
{"index":2,"time":2,"process":0,"type":"invoke","f":"send","value":[["send","t.2-0",2]]}
{"index":3,"time":3,"process":0,"type":"ok","f":"send","value":[["send","t.2-0",[1,2]]]}
{"index":4,"time":4,"process":0,"type":"invoke","f":"send","value":[["send","t.2-0",3]]}
{"index":5,"time":5,"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"index":6,"time":6,"process":1,"type":"ok","f":"poll","value":[["poll",{"t.2-0":[[0,1],[1,2],[2,3]]}]]}
"#;

    fn carried(steps: &str, edit: impl FnOnce(&mut History)) -> Carried {
        let (mut history, mut carried) =
            (History::read(ROUND.as_bytes()).unwrap(), Carried::default());
        edit(&mut history);
        carried.add(
            &history,
            &parse_steps(steps).unwrap(),
            &[("t-0".into(), "t.2-0".into())].into(),
        );
        carried
    }

    #[test]
    fn only_records_that_nothing_may_remove_are_carried() {
        let key = Key::from("t-0");
        assert_eq!(carried("read t-0", |_| ()).records[&key], [(0, 1), (1, 2)].into());
        let keyed = KeyedRecordsValue {
            partition: "t.2-0".into(),
            key: "k".into(),
            tombstones: false,
            values: vec![1],
        };
        assert_eq!(
            carried("read t-0", |it| it.keyed_records.push(keyed)).records[&key],
            [(1, 2)].into()
        );
        assert!(carried("delete-records t-0 before 1", |_| ()).records.is_empty());
        for (ms, expected) in [(200, 0), (Retention::DEFAULT_MS, 1)] {
            let change = RetentionValue {
                topic: "t".into(),
                retention: Retention { ms: Some(ms), bytes: None },
            };
            assert_eq!(carried("read t-0", |it| it.retention.push(change)).records.len(), expected);
        }
    }

    #[test]
    fn power_loss_is_carried_but_a_kill_is_not() {
        let mut text = ROUND.to_owned();
        for (index, f, node) in [(7, "power-off", "n1"), (8, "kill", "n2")] {
            let value = json!({ "id": index, "outcome": "installed", "nodes": [node] });
            let event = json!({
                "index": index, "time": index, "process": "nemesis", "type": "info", "f": f,
                "value": value,
            });
            text += &(event.to_string() + "\n");
        }
        let carried = carried("read t-0", |it| *it = History::read(text.as_bytes()).unwrap());
        assert_eq!(carried.powered_off, ["n1".to_owned()].into());
    }

    #[test]
    fn last_guarantee_of_a_topic_is_carried() {
        let with = |min_isr| PromiseValue {
            topics: [("t".into(), TopicPromise { replicas: 3, min_isr, unclean: false })].into(),
        };
        let changes = [2, 3].map(|min_isr| At { index: 0, time_ns: 0, value: with(min_isr) });
        let carried = carried("read t-0", |it| it.promises.extend(changes));
        assert_eq!(carried.extend_guarantees(PromiseValue::default()), with(3));
    }
}
