//! Holds the faults back until every workload has made progress.
//!
//! A fault that precedes a workload's first write or commit tests nothing, and a cold Kafka cluster
//! needs seconds to load its coordinators. So the clock of the fault schedule stops just before the
//! first step, until the clients have recorded every [`Milestone`]. The workload is extended by the
//! same time. A run whose workloads are ready by then keeps its timing exactly.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::deadline::Deadline;
use history::ObserverKind;
use history::fault::FaultEvent;
use history::lane::{AdminRequest, LaneEvent, LaneValue, Outcome, Request, Write};
use history::{
    COMMIT, CommitPhase, CommitValue, Draft, Function, Kind, MicroOp, Process, Record, TXN_INIT,
    TxnInitValue, Value,
};
use nemesis::{Action, Program};
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};
use workloads::Acks;
use workloads::PRESETS;

use crate::plan::Plan;

/// Time for which the first fault waits for the workloads.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The longest delay of the schedule, including time lost to CPU starvation.
pub(crate) const MAX_DELAY_MS: u64 = 60_000;
/// Rate of sends or polls below which chance alone could exhaust [`TIMEOUT`].
const MIN_RATE_PER_S: f64 = 0.5;

/// An event that shows that a workload works.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Milestone {
    AcknowledgedSend,
    /// With acks=0, any completed send.
    CompletedSend,
    ConsumedRecord,
    OffsetCommit,
    /// A commit by one of `producers`, the processes that have initialized one of `ids`.
    Transaction {
        workload: &'static str,
        ids: Vec<String>,
        producers: BTreeSet<u64>,
    },
    /// A write other than a topic's creation by one of `lanes`, those that `preset` has started.
    LaneWrite {
        preset: &'static str,
        lanes: BTreeSet<String>,
    },
}

impl Milestone {
    fn all_of(plan: &Plan) -> Vec<Self> {
        let queue = &plan.queue;
        let sends = queue.send_rate_per_s() >= MIN_RATE_PER_S;
        let polls = queue.poll_rate_per_s() * f64::from(queue.consumers) >= MIN_RATE_PER_S;
        let send = match queue.producer.acks {
            Acks::None => Self::CompletedSend,
            Acks::Leader | Acks::All => Self::AcknowledgedSend,
        };
        let of_queue = [
            sends.then_some(send),
            (sends && polls).then_some(Self::ConsumedRecord),
            (sends && polls && queue.consumer.commits).then_some(Self::OffsetCommit),
        ];
        let of_others = plan.workloads().into_iter().map(|workload| match workload.name() {
            preset if PRESETS.contains(&preset) => {
                Some(Self::LaneWrite { preset, lanes: BTreeSet::new() })
            }
            name => {
                let (ids, producers) = (workload.transactional_ids(), BTreeSet::new());
                (sends && !ids.is_empty()).then_some(Self::Transaction {
                    workload: name,
                    ids,
                    producers,
                })
            }
        });
        of_queue.into_iter().chain(of_others).flatten().collect()
    }

    /// Takes note of `event`, and returns true if it reaches the milestone.
    fn advance(&mut self, event: &Draft) -> bool {
        let is_ok = |function| event.kind == Kind::Ok && event.function == function;
        match self {
            Self::AcknowledgedSend => is_ok(Function::Send),
            Self::CompletedSend => event.kind != Kind::Invoke && event.function == Function::Send,
            Self::ConsumedRecord => {
                let has_records = |op: &_| matches!(op, MicroOp::Polled(it) if !it.is_empty());
                matches!(&event.value, Value::Ops(ops) if ops.iter().any(has_records))
            }
            Self::OffsetCommit => matches!(
                observed(event, COMMIT),
                Some(CommitValue { phase: CommitPhase::Acknowledged, .. })
            ),
            Self::Transaction { ids, producers, .. } => {
                let init = observed::<TxnInitValue>(event, TXN_INIT);
                let own = init.filter(|init| ids.contains(&init.transactional_id));
                producers.extend(own.map(|init| init.producer));
                is_ok(Function::Txn)
                    && matches!(event.process, Process::Client(it) if producers.contains(&it))
            }
            Self::LaneWrite { preset, lanes } => {
                let Some(LaneValue { lane, event, .. }) =
                    observed(event, ObserverKind::Lane.name())
                else {
                    return false;
                };
                match event {
                    LaneEvent::Started { preset: Some(own), .. } if own == *preset => {
                        lanes.insert(lane);
                        false
                    }
                    LaneEvent::Write(Write { request, outcome: Outcome::Ok(_), .. }) => {
                        lanes.contains(&lane) && !is_creation(&request)
                    }
                    _ => false,
                }
            }
        }
    }

    fn describe(&self) -> String {
        match self {
            Self::AcknowledgedSend => "an acknowledged send".to_owned(),
            Self::CompletedSend => "a completed send".to_owned(),
            Self::ConsumedRecord => "a consumed record".to_owned(),
            Self::OffsetCommit => "an offset commit".to_owned(),
            Self::Transaction { workload, .. } => format!("a commit of the {workload} workload"),
            Self::LaneWrite { preset, .. } => format!("a write of the {preset} workload"),
        }
    }
}

const fn is_creation(request: &Request) -> bool {
    matches!(request, Request::Admin(AdminRequest::Create(_) | AdminRequest::Validate(_)))
}

/// Parses the value of `event` if it is the observer event `name`.
fn observed<T: DeserializeOwned>(event: &Draft, name: &str) -> Option<T> {
    match &event.value {
        Value::Json(value) if event.function.as_str() == name => T::deserialize(value).ok(),
        _ => None,
    }
}

/// A recorder that tracks which milestones the clients have not reached.
pub(crate) struct Progress {
    recorder: Arc<dyn Record>,
    missing: watch::Sender<Vec<Milestone>>,
    /// Cleared once nothing waits for a milestone, so that later events take no lock.
    is_tracking: Arc<AtomicBool>,
}

impl Progress {
    pub(crate) fn new(plan: &Plan, program: &Program, recorder: Arc<dyn Record>) -> Self {
        let is_tracking = Arc::new(AtomicBool::new(first_step(program).is_some()));
        Self { recorder, missing: watch::Sender::new(Milestone::all_of(plan)), is_tracking }
    }

    /// Returns a flag that is set until the faults have stopped waiting.
    pub(crate) fn is_starting(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.is_tracking)
    }

    /// Waits for the milestones of a workload that starts now, and whose first fault is due after
    /// `first_step`. Returns the time from which the schedule counts.
    ///
    /// After a timeout, records what is missing as an unmet step, which makes the verdict unknown.
    pub(crate) async fn schedule_start(&self, first_step: Duration) -> Instant {
        self.wait(first_step, TIMEOUT).await
    }

    async fn wait(&self, first_step: Duration, timeout: Duration) -> Instant {
        let started = Instant::now();
        let mut missing = self.missing.subscribe();
        let expired = async {
            sleep(first_step).await;
            info!("the faults wait for {}", self.describe_missing());
            Deadline::with_hard_limit(timeout, Duration::from_millis(MAX_DELAY_MS)).expired().await
        };
        let has_expired = tokio::select! {
            biased;
            _ = missing.wait_for(Vec::is_empty) => false,
            _ = expired => true,
        };
        self.is_tracking.store(false, Ordering::Relaxed);
        if has_expired {
            let reason = format!(
                "the faults started after {} s without {}",
                started.elapsed().as_secs(),
                self.describe_missing()
            );
            warn!("{reason}");
            self.recorder
                .record(FaultEvent::unmet_step("await progress".to_owned(), reason).into());
        }
        started + started.elapsed().saturating_sub(first_step)
    }

    fn describe_missing(&self) -> String {
        self.missing.borrow().iter().map(Milestone::describe).collect::<Vec<_>>().join(", ")
    }
}

impl Record for Progress {
    fn record(&self, event: Draft) -> u64 {
        if !self.is_tracking.load(Ordering::Relaxed) {
            return self.recorder.record(event);
        }
        // Record first, so that a milestone precedes the first fault in the history.
        let index = self.recorder.record(event.clone());
        self.missing.send_if_modified(|missing| {
            missing.retain_mut(|milestone| !milestone.advance(&event));
            missing.is_empty()
        });
        index
    }

    fn now_ns(&self) -> u64 {
        self.recorder.now_ns()
    }
}

/// Returns the time at which `program` waits for progress, if it does.
pub(crate) fn first_step(program: &Program) -> Option<Duration> {
    program.steps.iter().find_map(|step| match step.action {
        Action::AwaitProgress(due) => Some(due),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[derive(Default)]
    struct Events(Mutex<Vec<Draft>>);

    impl Record for Events {
        fn record(&self, event: Draft) -> u64 {
            self.0.lock().unwrap().push(event);
            0
        }

        fn now_ns(&self) -> u64 {
            0
        }
    }

    fn plan(flags: &str) -> Plan {
        crate::plan::options::patch::tests::plan(flags).unwrap_or_else(|error| panic!("{error}"))
    }

    fn progress_of(plan: &Plan, recorder: Arc<dyn Record>) -> Progress {
        Progress::new(plan, &plan.program().unwrap(), recorder)
    }

    fn completion(process: u64, kind: Kind, function: Function) -> Draft {
        Draft::new(Process::Client(process), kind, function, Value::Ops(Vec::new()))
    }

    #[test]
    fn only_milestones_that_the_plan_can_reach_are_required() {
        use Milestone::{AcknowledgedSend, CompletedSend, ConsumedRecord, OffsetCommit};
        let [log, mix] =
            ["log", "mix"].map(|preset| Milestone::LaneWrite { preset, lanes: BTreeSet::new() });
        for (flags, expected) in [
            ("", &[AcknowledgedSend, ConsumedRecord, OffsetCommit, mix][..]),
            ("--workload queue --acks 0 --commits false", &[CompletedSend, ConsumedRecord]),
            ("--consumers 0 --workload log", &[AcknowledgedSend, log]),
            ("--workload queue --rate 1", &[AcknowledgedSend]),
            ("--workload queue --rate 0.1", &[]),
        ] {
            assert_eq!(Milestone::all_of(&plan(flags)), expected, "{flags}");
        }
    }

    #[test]
    fn first_step_is_the_earliest_possible_fault() {
        for (flags, expected_s) in [
            ("--nemesis none", None),
            ("--nemesis-interval 10s --warm-up 3s", Some(7)),
            ("--nemesis-interval 10s --nemesis-trigger election", Some(0)),
            ("--nemesis-rhythm incidents", Some(0)),
        ] {
            assert_eq!(
                first_step(&plan(flags).program().unwrap()),
                expected_s.map(Duration::from_secs),
                "{flags}"
            );
        }
    }

    #[test]
    fn each_transactional_workload_needs_its_own_commit() {
        let plan = plan("--consumers 0 --workload txn,eos");
        let progress = progress_of(&plan, Arc::new(Events::default()));
        for (producer, id) in [(1, "highwater-txn-0"), (2, "highwater-eos-0")] {
            let init = serde_json::json!({ "producer": producer, "transactional_id": id, "requested_ns": 0 });
            progress.record(Draft::note(Process::Observer, TXN_INIT, init));
        }
        progress.record(completion(0, Kind::Ok, Function::Send));
        progress.record(completion(1, Kind::Ok, Function::Txn));
        progress.record(completion(2, Kind::Info, Function::Txn));
        assert_eq!(progress.describe_missing(), "a commit of the eos workload");
    }

    #[tokio::test]
    async fn schedule_is_delayed_only_by_the_time_past_its_first_step() {
        const READY: Duration = Duration::from_millis(50);
        for first_step in [Duration::ZERO, TIMEOUT] {
            let progress =
                progress_of(&plan("--workload queue --consumers 0"), Arc::new(Events::default()));
            let acknowledging = async {
                sleep(READY).await;
                let acknowledged = Instant::now();
                progress.record(completion(0, Kind::Ok, Function::Send));
                acknowledged
            };
            let (start, acknowledged) =
                tokio::join!(progress.schedule_start(first_step), acknowledging);
            assert_eq!(start >= acknowledged, first_step < READY);
        }
    }

    #[tokio::test]
    async fn timeout_records_what_is_missing() {
        let events = Arc::new(Events::default());
        let progress = progress_of(&plan("--workload queue --commits false"), events.clone());
        progress.record(completion(0, Kind::Ok, Function::Send));
        progress.wait(Duration::ZERO, Duration::from_millis(1)).await;
        let step: serde_json::Value = observed(&events.0.lock().unwrap()[1], "step").unwrap();
        assert!(step["unmet"].as_str().unwrap().ends_with("without a consumed record"), "{step}");
    }
}
