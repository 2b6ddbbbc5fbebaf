//! Extracts the steps and the partition states of one run from its history.

use std::collections::{BTreeMap, BTreeSet};

use cluster::NodeName;
use history::fault::{FaultEvent, StepResult, StepValue};
use history::{Event, Process, Value};
use nemesis::{Action, Condition, Step};
use rig::scenario::states::{BROKER_STATE, BrokerState, PartitionState};
use serde::Deserialize;
use serde_json::Value as Json;

/// The result of a step whose sends neither all succeeded nor returned a broker error.
pub(super) const TIMED_OUT: &str = "timed out";
const NOT_SATISFIED: &str = "not satisfied";
const SKIPPED: &str = "skipped";

/// A step that ran.
#[derive(Clone, Debug, Default)]
pub(super) struct Played {
    pub(super) end_ns: u64,
    /// `ok`, error codes, or another short description that names no node.
    pub(super) result: String,
    /// The errors that brokers returned for the step's sends, with the most recent one last.
    pub(super) broker_errors: Vec<String>,
    /// The nodes that a `let` step selected.
    pub(super) nodes: Vec<NodeName>,
}

impl Played {
    /// Returns the last error that the client library retried, if the sends then failed without one.
    pub(super) fn hidden_error(&self) -> Option<&String> {
        self.broker_errors.last().filter(|_| [TIMED_OUT, NOT_SATISFIED].contains(&&*self.result))
    }

    /// Formats the result, as in `timed out (NOT_ENOUGH_REPLICAS)`.
    pub(super) fn value(&self) -> String {
        self.hidden_error().map_or(self.result.clone(), |code| format!("{} ({code})", self.result))
    }
}

/// The time in which a scenario waited for a stable state.
#[derive(Clone, Copy, Debug)]
pub(super) struct Checkpoint {
    pub(super) start_ns: u64,
    pub(super) end_ns: u64,
    /// True if the state was still changing at the end.
    pub(super) is_overdue: bool,
}

/// The state of a partition at some instant between two times.
#[derive(Clone, Debug)]
pub(super) struct Observation {
    pub(super) requested_ns: u64,
    pub(super) received_ns: u64,
    pub(super) state: PartitionState,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Timeline {
    pub(super) start_ns: u64,
    /// The scenario's steps, up to and including the first that could not be completed.
    pub(super) steps: Vec<Played>,
    pub(super) partitions: BTreeMap<String, Vec<Observation>>,
    /// By the index of the step that they follow.
    pub(super) checkpoints: BTreeMap<usize, Checkpoint>,
    /// `valid`, or the names of the anomalies. `None` if the verdict is unknown.
    pub(super) verdict: Option<String>,
}

impl Timeline {
    /// Builds the timeline of a run of `steps`, without its verdict.
    pub(super) fn new(steps: &[Step], events: &[Event]) -> Result<Self, serde_json::Error> {
        let mut timeline = Self::default();
        let mut caches = MetadataCaches::default();
        let mut recorded = BTreeMap::new();
        for event in events {
            let Value::Json(value) = &event.body.value else { continue };
            let function = event.body.function.as_str();
            let is_of_nemesis = event.body.process == Process::Nemesis;
            match is_of_nemesis.then(|| FaultEvent::parse(function, value)).flatten() {
                None if function == BROKER_STATE => {
                    let broker = BrokerState::deserialize(value)?;
                    let (requested_ns, received_ns) = (broker.requested_ns, event.time_ns);
                    timeline.extend_checkpoint(&broker, received_ns);
                    for (name, state) in caches.update(broker) {
                        let observation = Observation { requested_ns, received_ns, state };
                        timeline.partitions.entry(name).or_default().push(observation);
                    }
                }
                Some(FaultEvent::Step(StepValue {
                    number,
                    result: Some(end),
                    found,
                    unmet,
                    ..
                })) => {
                    let number = number.and_then(|number| usize::try_from(number).ok());
                    let index = number.unwrap_or(usize::MAX).saturating_sub(1);
                    let step = steps.get(index).ok_or_else(|| {
                        <serde_json::Error as serde::de::Error>::custom("a step is not in the plan")
                    })?;
                    if matches!(step.action, Action::Delete(_) | Action::Create(_)) {
                        // A recreated topic starts again at leader epoch 0.
                        caches = MetadataCaches::default();
                    }
                    let nodes = Vec::deserialize(&found).unwrap_or_default();
                    let (result, found) = match end {
                        StepResult::Satisfied => (result(&found), found),
                        StepResult::Unsatisfied => {
                            (NOT_SATISFIED.to_owned(), outcomes(found["not"].as_str()))
                        }
                        StepResult::Unmet => {
                            let found = outcomes(unmet.as_deref());
                            (failure(&found), found)
                        }
                    };
                    let broker_errors =
                        Vec::deserialize(&found["broker_errors"]).unwrap_or_default();
                    let end_ns = event.time_ns;
                    recorded.insert(index, Played { end_ns, result, broker_errors, nodes });
                }
                Some(FaultEvent::Step(step)) if step.number == Some(1) => {
                    timeline.start_ns = event.time_ns;
                }
                _ => {}
            }
        }
        for observations in timeline.partitions.values_mut() {
            observations.sort_by_key(|it| it.requested_ns);
        }
        timeline.steps = in_program_order(steps, recorded);
        end_tracks_together(steps, &mut timeline.steps);
        Ok(timeline)
    }

    fn extend_checkpoint(&mut self, sample: &BrokerState, end_ns: u64) {
        let Some(mark) = sample.checkpoint else { return };
        let index = usize::try_from(mark.after_step).unwrap_or(usize::MAX).saturating_sub(1);
        let new = Checkpoint { start_ns: sample.requested_ns, end_ns, is_overdue: mark.is_overdue };
        let known = self.checkpoints.entry(index).or_insert(new);
        *known = Checkpoint { start_ns: known.start_ns.min(new.start_ns), ..new };
    }

    /// Returns the first step that waited in vain for a message. Its fault then had no effect.
    pub(super) fn missed_interception<'a>(&self, steps: &'a [Step]) -> Option<&'a Step> {
        let missed = steps.iter().zip(&self.steps).filter(|(_, it)| it.result == NOT_SATISFIED);
        let mut missed = missed.map(|(step, _)| step);
        missed.find(|step| matches!(step.action, Action::Await(Condition::Intercepted(_), _)))
    }

    /// Drops the steps from the first unsatisfied one. In an inconclusive run, the cause may be the
    /// host instead of the system.
    pub(super) fn keep_satisfied_steps(&mut self) {
        self.steps.truncate(self.steps.iter().take_while(|it| it.result != NOT_SATISFIED).count());
        let count = self.steps.len();
        self.checkpoints.retain(|index, _| *index < count);
    }
}

/// Lists the steps that ran. `track`, `join` and skipped `then` steps leave no event.
fn in_program_order(steps: &[Step], mut recorded: BTreeMap<usize, Played>) -> Vec<Played> {
    let mut ordered: Vec<Played> = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        let last = ordered.last().cloned().unwrap_or_default();
        let is_skipped = step.follows
            && (last.result == NOT_SATISFIED || last.result == SKIPPED || !recorded.is_empty());
        let unrecorded = |result: &str| Played {
            end_ns: last.end_ns,
            result: result.to_owned(),
            ..Played::default()
        };
        ordered.push(match recorded.remove(&index) {
            Some(played) => played,
            None if matches!(step.action, Action::Track | Action::Join) => unrecorded("ok"),
            None if is_skipped => unrecorded(SKIPPED),
            None => break,
        });
    }
    ordered
}

/// Gives concurrent steps the end of the last one, because their order differs between runs.
fn end_tracks_together(steps: &[Step], mut played: &mut [Played]) {
    for stage in steps.split_inclusive(|step| step.action == Action::Join) {
        let (own, rest) = played.split_at_mut(stage.len().min(played.len()));
        let fork = stage.iter().position(|step| step.action == Action::Track);
        let concurrent = fork.and_then(|fork| own.get_mut(fork..)).unwrap_or_default();
        let end_ns = concurrent.iter().map(|it| it.end_ns).max().unwrap_or_default();
        for it in concurrent {
            it.end_ns = end_ns;
        }
        played = rest;
    }
}

/// Parses the reason why a step failed. For a send, it holds the outcomes as JSON.
fn outcomes(reason: Option<&str>) -> Json {
    reason.and_then(|reason| reason.parse().ok()).unwrap_or_default()
}

/// Summarizes the outcomes of a step that could not be completed.
fn failure(outcomes: &Json) -> String {
    let codes = Some(result(outcomes)).filter(|it| it != "ok" && it != TIMED_OUT);
    codes.unwrap_or_else(|| NOT_SATISFIED.to_owned())
}

/// Summarizes the `found` field of a step's event.
fn result(found: &Json) -> String {
    let refused = &found["refused"];
    let errors = refused.as_array().map_or(std::slice::from_ref(refused), Vec::as_slice);
    // Errors have the form `CODE: MESSAGE` for sends, and `NODE: CODE` for admin requests.
    let codes = errors.iter().filter_map(Json::as_str).filter_map(|error| {
        error.split(": ").find(|part| NodeName::try_from((*part).to_owned()).is_err())
    });
    let (timeouts, codes): (BTreeSet<_>, BTreeSet<_>) =
        codes.partition(|code| code.contains("timed-out") || *code == "no response");
    if !codes.is_empty() {
        Vec::from_iter(codes).join(", ")
    } else if !timeouts.is_empty() || found["unanswered"].as_u64() > Some(0) {
        TIMED_OUT.to_owned()
    } else {
        "ok".to_owned()
    }
}

/// The latest response of each broker. Brokers respond from caches that may be stale.
#[derive(Default)]
struct MetadataCaches {
    brokers: BTreeMap<NodeName, BTreeMap<String, PartitionState>>,
    highest_epochs: BTreeMap<String, i32>,
}

impl MetadataCaches {
    /// Stores a response and returns its current states: those with the highest leader epoch that
    /// come from the leader or, if it is silent, that all brokers in that epoch agree on.
    fn update(&mut self, broker: BrokerState) -> BTreeMap<String, PartitionState> {
        let mut states = broker.partitions.unwrap_or_default();
        self.brokers.insert(broker.node, states.clone());
        states.retain(|name, state| {
            let epoch = self.highest_epochs.entry(name.clone()).or_default();
            *epoch = state.leader_epoch.max(*epoch);
            let is_agreed = self.brokers.iter().all(|(node, cache)| {
                cache.get(name).filter(|other| other.leader_epoch == *epoch).is_none_or(|other| {
                    other.leader != Some(*node)
                        && other.leader == state.leader
                        && other.isr == state.isr
                })
            });
            state.leader_epoch == *epoch && (state.leader == Some(broker.node) || is_agreed)
        });
        states
    }
}
