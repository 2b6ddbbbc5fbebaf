//! Recognizes the causes of anomalies other than data loss.
//!
//! Each rule requires both the symptom and the trigger of a defect in `docs/findings.md`, so that a
//! known issue cannot hide a different failure with the same anomaly name.

use std::collections::BTreeSet;

use crate::Example;
use history::conformance::{Observation, Outcome};
use history::internal::PartitionName;
use history::internal::fault::{MessageAction, StartEvent, StepKind};
use history::observation::{Check, Metadata, Observed, WriteOutcome};
use history::wait::{PartitionState, Response, WaitValue};
use history::{At, Effect, ExtraValue, History, ReadFrom};

use super::divergence::untruncated_follower;
use crate::diagnosis::causes::Cause;
use crate::diagnosis::evidence::faults::{Fault, STOPPING, has_restarted, reassignments, steps};
use crate::diagnosis::evidence::probes::probes_of;
use crate::diagnosis::finding::{Basis, Conclusion};
use crate::model::producers::Producers;

/// One occurrence of an anomaly.
pub(in crate::diagnosis) struct Symptom<'a> {
    pub(in crate::diagnosis) history: &'a History,
    pub(in crate::diagnosis) faults: &'a [&'a Fault],
    pub(in crate::diagnosis) example: &'a Example,
}

pub(in crate::diagnosis) fn inferred(cause: Cause, text: &str) -> Conclusion {
    Conclusion::new(cause, Basis::Inferred, format!("Likely cause: {text}."))
}

pub(in crate::diagnosis) fn never_completes() -> Conclusion {
    inferred(
        Cause::ReassignmentReplacedNeverCompletes,
        "a second reassignment removed a replica that the first was still adding",
    )
}

fn drops_replica() -> Conclusion {
    inferred(
        Cause::ReassignmentReplacedDropsReplica,
        "a second reassignment kept the first one's list of replicas to remove",
    )
}

pub(in crate::diagnosis) fn empty_lookup() -> Conclusion {
    inferred(
        Cause::ListOffsetsEmptyAfterDeleteRecords,
        "ListOffsets searched only a segment whose matching records had been deleted or compacted",
    )
}

fn inherited_configs() -> Conclusion {
    inferred(
        Cause::TopicInheritedConfigs,
        "a restarted broker applied a deleted topic's configs to its successor",
    )
}

fn dropped_user() -> Conclusion {
    inferred(
        Cause::ScramUserLostAfterRestart,
        "a restarted broker dropped this user while replaying another user's deletion",
    )
}

fn full_index() -> Conclusion {
    inferred(
        Cause::FollowerIndexOverflow,
        "a segment has more batches than its indexes can hold, because a follower appended them at \
         once or `segment.index.bytes` was lowered",
    )
}

/// Returns true if `node` had exited with the error of a full offset or time index.
fn exited_on_full_index(wait: &WaitValue, node: &str) -> bool {
    wait.observed.exited.get(node).is_some_and(|log| log.contains("Attempt to append to a full"))
}

/// Parses topic overrides as the `restart` workload records them: `none` or `a=1, b=2`.
fn overrides(outcome: &Outcome) -> Option<BTreeSet<&str>> {
    let Outcome::Value(text) = outcome else { return None };
    Some(text.split(", ").filter(|pair| *pair != "none").collect())
}

/// Parses SCRAM credentials as the `restart` workload records them: `{"a": {1: 4096, 2: 8192}}`.
fn credentials(outcome: &Outcome) -> Option<BTreeSet<(&str, &str)>> {
    let Outcome::Value(text) = outcome else { return None };
    let mut all = BTreeSet::new();
    for entry in text.strip_prefix('{')?.strip_suffix('}')?.split_terminator('}') {
        let (user, own) = entry.trim_start_matches(", ").split_once(": {")?;
        all.extend(own.split_terminator(", ").map(|credential| (user, credential)));
    }
    Some(all)
}

impl Symptom<'_> {
    pub(in crate::diagnosis) fn configs_of_deleted_topic(&self) -> Option<Conclusion> {
        self.after_restart(inherited_configs())
    }

    pub(in crate::diagnosis) fn rejected_retry(&self) -> Option<Conclusion> {
        // A producer with one batch in flight retries only the last one.
        let mut operations = self.history.operations.iter();
        let send = operations.find(|op| self.example.ops.contains(&op.completed.into()));
        let producers = Producers::new(self.history);
        if send.and_then(|op| producers.of(op)).is_some_and(|it| it.value.max_in_flight == 1) {
            return None;
        }
        let text = "a restarted broker remembered only the producer's last batch";
        self.after_restart(inferred(Cause::ProducerRetryRejectedAfterRestart, text))
    }

    pub(in crate::diagnosis) fn diverged_follower(&self) -> Option<Conclusion> {
        let probes = probes_of(self.history, self.example.key.as_ref()?);
        untruncated_follower(self.history, &probes, *self.example.offsets.first()?)
    }

    pub(in crate::diagnosis) fn epoch_lost_in_move(&self) -> Option<Conclusion> {
        let probe = self.history.probes.iter().find(|it| self.example.ops.contains(&it.index))?;
        let leader = self.history.probed.get(probe.node);
        let fault = self.faults.iter().rfind(|it| {
            it.has_any(&[Effect::LogDirMove])
                && it.affects(Some(leader))
                && self.follows(it.requested.index)
        })?;
        let text = "the copy in another log directory has only the epochs of its records";
        Some(inferred(Cause::LeaderEpochLostInMove, text).citing([fault.requested.index]))
    }

    pub(in crate::diagnosis) fn follows(&self, index: u64) -> bool {
        self.example.ops.last().is_some_and(|last| index < *last)
    }

    /// Returns the last fault before the symptom that `is_wanted`. If the symptom's partition
    /// was sampled, the fault must be on one of its replicas.
    fn last_fault(&self, is_wanted: impl Fn(&Fault) -> bool) -> Option<&Fault> {
        let probes = self.example.key.iter().flat_map(|key| probes_of(self.history, key));
        let nodes: BTreeSet<&str> = probes.map(|it| self.history.probed.get(it.node)).collect();
        self.faults.iter().copied().rfind(|fault| {
            is_wanted(fault)
                && self.follows(fault.injected().index)
                && (nodes.is_empty() || nodes.iter().any(|node| fault.affects(Some(node))))
        })
    }

    fn after_restart(&self, conclusion: Conclusion) -> Option<Conclusion> {
        let restart = self.last_fault(has_restarted)?;
        // A node replays only what happened before it started.
        let is_later = conclusion.events.iter().all(|index| *index < restart.end().index);
        is_later.then(|| conclusion.citing([restart.injected().index]))
    }

    pub(in crate::diagnosis) fn wait(&self) -> Option<&At<WaitValue>> {
        self.history.waits.iter().rfind(|wait| self.example.ops.contains(&wait.index))
    }

    pub(in crate::diagnosis) fn partition_state(&self) -> Option<&PartitionState> {
        self.wait()?.value.observed.partitions.get(self.example.key.as_ref()?)
    }

    pub(in crate::diagnosis) fn lookup_after_deletion(&self) -> Option<Conclusion> {
        let key = self.example.key.as_ref()?;
        let deletion = steps(self.history).find(|step| {
            let StepKind::DeleteRecords { partition, .. } = &step.value.kind else { return false };
            partition == key && self.follows(step.index)
        })?;
        matches!(self.wait()?.value.observed.response, Some(Response::Offset(..0)))
            .then(|| empty_lookup().citing([deletion.index]))
    }

    /// Matches only a timestamp lookup that found an intact, but too late, record.
    pub(in crate::diagnosis) fn lookup_after_power_loss(&self) -> Option<Conclusion> {
        let power_loss = self.last_fault(|it| it.has_any(&[Effect::UnsyncedDataLoss]))?;
        let events = &self.history.extra;
        let is_too_late = match events.iter().rfind(|it| self.example.ops.last() == Some(&it.index))
        {
            Some(At {
                value: ExtraValue::Read { from: ReadFrom::Time(time_ms), records, .. },
                ..
            }) => {
                let found = records.first().filter(|found| found.time_ms >= *time_ms)?;
                events.iter().any(|event| {
                    matches!(&event.value, ExtraValue::Wrote { records, .. } if records.contains(found))
                })
            }
            Some(_) => false,
            None => matches!(self.wait()?.value.observed.response, Some(Response::Offset(1..))),
        };
        let text = "ListOffsets skipped closed segments whose time indexes were not synced";
        let cause = || inferred(Cause::ListOffsetsTimeIndexLost, text);
        is_too_late.then(|| cause().citing([power_loss.injected().index]))
    }

    /// Returns all changes that `check` saw across the restart, if the symptom is one of them.
    pub(in crate::diagnosis) fn restart_changes(&self, check: &str) -> Option<Vec<&Observation>> {
        let id = self.example.check.as_deref()?;
        id.strip_prefix("conformance.restart.").filter(|name| *name == check)?;
        let mut attempts = self.history.conformance.iter();
        let attempt = attempts.rfind(|it| self.example.ops.contains(&it.index))?;
        Some(attempt.value.unexpected().filter(|it| it.check == check).collect())
    }

    /// Matches only if topics that may have been recreated gained overrides. A lost or changed
    /// override is another defect.
    pub(in crate::diagnosis) fn configs_gained_in_restart(&self) -> Option<Conclusion> {
        let only_gained = self.restart_changes("topic-configs")?.into_iter().all(|change| {
            let configs = overrides(&change.expected).zip(overrides(&change.actual));
            let first = PartitionName { topic: &change.subject, index: 0 }.to_string();
            let was_kept =
                self.history.names.find(&first).is_some() && !self.history.deleted.contains(&first);
            !was_kept && configs.is_some_and(|(before, after)| before.is_subset(&after))
        });
        only_gained.then(inherited_configs)
    }

    /// Matches only if credentials disappeared. A new or changed credential is another defect.
    pub(in crate::diagnosis) fn users_lost_in_restart(&self) -> Option<Conclusion> {
        let only_lost = self.restart_changes("scram-users")?.into_iter().all(|change| {
            let users = credentials(&change.expected).zip(credentials(&change.actual));
            users.is_some_and(|(before, after)| after.is_subset(&before))
        });
        only_lost.then(dropped_user)
    }

    pub(in crate::diagnosis) fn lost_user(&self) -> Option<Conclusion> {
        let mut events =
            self.history.observations.iter().filter(|it| it.value.check == Check::Credential);
        let deletion = events.find(|event| {
            matches!(event.value.observed, Observed::Write { value: Metadata::Absent, .. })
        })?;
        events.find(|event| {
            self.example.ops.contains(&event.index)
                && matches!(event.value.observed, Observed::Read { value: Metadata::Absent, .. })
        })?;
        self.after_restart(dropped_user().citing([deletion.index]))
    }

    pub(in crate::diagnosis) fn replaced_reassignment(&self) -> Option<Conclusion> {
        let mut requests = reassignments(self.history, self.example.key.as_ref()?);
        requests.retain(|request| self.follows(request.index));
        let replicas = |request: &At<&[String]>| BTreeSet::from_iter(request.value.to_vec());
        let [first, second] = requests.last_chunk()?;
        let (replaced, requested) = (replicas(first), replicas(second));
        let actual = Some(&self.partition_state()?.replicas).filter(|it| **it != requested)?;
        let conclusion = if replaced.is_subset(&requested) {
            (*actual == replaced).then(drops_replica)
        } else {
            actual.is_superset(&(&replaced | &requested)).then(never_completes)
        };
        Some(conclusion?.citing([first.index, second.index]))
    }

    /// Recognizes replaced reassignments among the requests of the `admin` workload.
    pub(in crate::diagnosis) fn replicas_of_replaced_request(&self) -> Option<Conclusion> {
        let series = self.history.observations.iter();
        let series = series.filter(|it| it.value.check == Check::ReassignedReplicas);
        let read = series.clone().find(|it| self.example.ops.contains(&it.index))?;
        let Observed::Read { value: Metadata::Replicas(actual), .. } = &read.value.observed else {
            return None;
        };
        let events: Vec<_> =
            series.filter(|it| it.index < read.index).map(|it| &it.value.observed).collect();
        for overlapping in events.rsplit(|it| matches!(it, Observed::NotReassigning {})) {
            let targets = overlapping.iter().filter_map(|event| match event {
                Observed::Write { value: Metadata::Replicas(target), outcome } => {
                    (*outcome != WriteOutcome::Fail).then_some(target)
                }
                _ => None,
            });
            let is_cancelled = overlapping.iter().any(|it| matches!(it, Observed::Cancel(_)));
            match targets.collect::<Vec<_>>().as_slice() {
                // These leave the replicas as the previous requests left them.
                [] => {}
                [_] if is_cancelled => {}
                [.., first, second] if *first == actual && first.is_subset(second) => {
                    return Some(drops_replica());
                }
                [replaced @ .., _] => {
                    let kept = replaced.iter().any(|it| it.is_subset(actual) && *it != actual);
                    let text = "cancelling a second reassignment kept the first one's new replicas";
                    let cause = Cause::ReassignmentReplacedNeverCompletes;
                    return (kept && is_cancelled).then(|| inferred(cause, text));
                }
            }
        }
        None
    }

    pub(in crate::diagnosis) fn crash_on_full_index(&self) -> Option<Conclusion> {
        let node = self.example.key.as_ref()?;
        let wait = self.wait().or_else(|| self.wait_since_last_start(node))?;
        exited_on_full_index(&wait.value, node).then(|| full_index().citing([wait.index]))
    }

    /// Returns the last wait before the symptom, unless `node` may have been started after it. Only a
    /// wait records the log of a node that has exited, but the nemesis reports the same exit again.
    fn wait_since_last_start(&self, node: &str) -> Option<&At<WaitValue>> {
        let wait = self.history.waits.iter().rfind(|it| self.follows(it.index))?;
        let mut starts = self.history.faults().start_events().filter(|(_, event)| match *event {
            StartEvent::Injection(fault) | StartEvent::Last(fault) => {
                fault.injection.is_some() && fault.affects(Some(node))
            }
            StartEvent::Exit(exited) => exited == node,
            StartEvent::Boot => true,
            // The node may still be down after a request.
            StartEvent::Request(_) | StartEvent::HealRequest(_) => false,
        });
        (!starts.any(|(at, _)| at.index > wait.index && self.follows(at.index))).then_some(wait)
    }

    /// The logged line lacks the exception, so this needs the exit that followed as evidence.
    pub(in crate::diagnosis) fn fatal_fault_on_full_index(&self) -> Option<Conclusion> {
        let node = self.example.key.as_ref()?;
        let mut later = self.history.waits.iter().filter(|wait| !self.follows(wait.index));
        let exit = later.find(|wait| wait.value.observed.exited.contains_key(node))?;
        exited_on_full_index(&exit.value, node).then(|| full_index().citing([exit.index]))
    }

    /// A history contains a broker's errors only if it exits, so this needs a crash as evidence.
    pub(in crate::diagnosis) fn follower_with_full_index(&self) -> Option<Conclusion> {
        let state = self.partition_state()?;
        let crash = |node: &String| {
            let mut waits = self.history.waits.iter();
            waits.find(|wait| exited_on_full_index(&wait.value, node)).map(|wait| wait.index)
        };
        let crashes: Vec<u64> =
            state.replicas.difference(&state.isr).map(crash).collect::<Option<_>>()?;
        (!crashes.is_empty()).then(|| full_index().citing(crashes))
    }

    pub(in crate::diagnosis) fn failed_follower(&self) -> Option<Conclusion> {
        let state = self.partition_state()?;
        // Attribute this to a full disk only if the node was not restarted afterwards and the leader
        // epoch did not change, because both resume fetching for a failed partition.
        let probes = probes_of(self.history, self.example.key.as_ref()?);
        let full_disk = |node: &String| {
            let last = self.faults.iter().rfind(|fault| {
                (fault.has_any(STOPPING) || fault.has_any(&[Effect::DiskFull]))
                    && fault.affects(Some(node))
                    && self.follows(fault.injected().index)
            })?;
            // A failed system call cannot cause the defect, which needs a write to a mapped file.
            let is_full = last.has_any(&[Effect::DiskFull]) && !last.has_any(&[Effect::DiskError]);
            let later = probes.iter().filter(|it| {
                it.leads && it.asked_ns >= last.end().time_ns && self.follows(it.index)
            });
            let epochs: BTreeSet<i32> = later.map(|probe| probe.state.leader_epoch).collect();
            (is_full && epochs.len() <= 1).then_some(last.injected().index)
        };
        let faults: Vec<u64> =
            state.replicas.difference(&state.isr).map(full_disk).collect::<Option<_>>()?;
        let text = "the follower stopped fetching while its disk was full and did not resume";
        (!faults.is_empty())
            .then(|| inferred(Cause::FollowerStoppedAfterDiskFull, text).citing(faults))
    }

    /// Matches only if each missing replica sent such a request, and has not restarted since.
    pub(in crate::diagnosis) fn late_registration(&self) -> Option<Conclusion> {
        let state = self.partition_state()?;
        let delivery = |node: &String| {
            let is_late = |fault: &Fault| {
                fault.targets.rule.as_ref().is_some_and(|rule| {
                    rule.api == "BrokerRegistration"
                        && matches!(rule.action, MessageAction::Detach | MessageAction::Hold)
                        && rule.from.iter().any(|end| end.node() == Some(node.as_str()))
                })
            };
            let last = self.faults.iter().rfind(|it| {
                self.follows(it.injected().index)
                    && (is_late(it) || (it.has_any(STOPPING) && it.affects(Some(node))))
            })?;
            is_late(last).then_some(last.injected().index)
        };
        let faults: Vec<u64> =
            state.replicas.difference(&state.isr).map(delivery).collect::<Option<_>>()?;
        let text = "a late BrokerRegistration request raised the epoch of a running broker";
        (!faults.is_empty()).then(|| inferred(Cause::LateRegistration, text).citing(faults))
    }
}
