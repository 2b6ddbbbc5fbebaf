//! Holds, delays, halts or fails the threads that reach the entry or exit of a method.
//!
//! A step only arms its failpoint, so that later steps can drive a thread to it. The injection's
//! evidence lists the instrumented methods, and the heal's has the number of calls that were
//! `reached`. A heal restarts a node only if the failpoint was reached there. Any other exit is left
//! for the checkers to report.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::hard_limit;
use cluster::kafka::{Failpoint, FailpointAction};
use cluster::{BackendError, Cluster, KILL_TIMEOUT, NodeName, Signal};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use serde_json::{Value, json};

use super::restart_nodes::start_if_down;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, shared};
use crate::fault::form::{Matches, StepForm};
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static HOLD: FaultSpec = FaultSpec {
    name: "hold-thread",
    heal_name: "release-thread",
    sentence: "Hold or delay the threads that enter or leave a method of Kafka. Healed by \
        releasing them. Needs the capability `failpoints`.",
    effects: &[Effect::ThreadPause],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Words("release"),
    steps: &[
        StepForm {
            pattern: "hold-thread NODES at EDGE of METHOD [from CALLER] [after N] [first COUNT]",
            read: |args| read(FailpointAction::Hold, args),
        },
        StepForm {
            pattern: "delay-thread NODES at EDGE of METHOD [from CALLER] by TIME [after N] \
                      [first COUNT]",
            read: |args| read(FailpointAction::Delay(delay(args)?), args),
        },
    ],
    by_schedule: None,
    heal_fallback: HealFallback::Retry,
};

pub(crate) static HALT: FaultSpec = FaultSpec {
    name: "halt",
    heal_name: "start",
    sentence: "End the process at once when a thread enters or leaves a method of Kafka. Healed \
        by restarting the node. Needs the capability `failpoints`.",
    effects: &[Effect::Crash],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[StepForm {
        pattern: "halt NODES at EDGE of METHOD [from CALLER] [after N]",
        read: |args| read(FailpointAction::Halt, args),
    }],
    by_schedule: None,
    heal_fallback: HealFallback::Retry,
};

pub(crate) static THROW: FaultSpec = FaultSpec {
    name: "throw",
    heal_name: "start",
    sentence: "Make one call of a method of Kafka throw the `IOException` that it declares. \
        Healed by restarting the node. Needs the capability `failpoints`.",
    effects: &[Effect::IoException, Effect::Crash],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[StepForm {
        pattern: "throw NODES at EDGE of METHOD [from CALLER] [after N]",
        read: |args| read(FailpointAction::Throw, args),
    }],
    by_schedule: None,
    heal_fallback: HealFallback::Retry,
};

const MAX_DELAY: Duration = Duration::from_secs(600);

pub(super) fn delay(args: &Matches) -> Result<Duration, String> {
    let text = args.named("TIME").unwrap_or_default();
    let delay = humantime::parse_duration(text).ok();
    delay
        .filter(|delay| (Duration::from_millis(1)..=MAX_DELAY).contains(delay))
        .ok_or_else(|| format!("expected a duration from 1ms to 10m, got `{text}`"))
}

fn read(action: FailpointAction, args: &Matches) -> Result<SharedArgs, String> {
    let count = |placeholder, min| {
        let parse = |text: &str| {
            let count = text.parse().ok().filter(|count| *count >= min);
            count.ok_or_else(|| {
                format!("expected a number of calls of at least {min}, got `{text}`")
            })
        };
        args.named(placeholder).map(parse).transpose()
    };
    let failpoint = Failpoint {
        action,
        edge: args.word(0).parse()?,
        method: args.word(1).parse()?,
        caller: args.named("CALLER").map(str::parse).transpose()?,
        skip: count("N", 0)?.unwrap_or(0),
        limit: if ends_process(action) { Some(1) } else { count("COUNT", 1)? },
    };
    Ok(shared(failpoint))
}

impl FaultArgs for Failpoint {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(AtMethod {
            id: resolved.id,
            failpoint: self.clone(),
            nodes: resolved.nodes(),
            injected: BTreeSet::new(),
        }))
    }
}

const fn ends_process(action: FailpointAction) -> bool {
    matches!(action, FailpointAction::Halt | FailpointAction::Throw)
}

/// Arms `failpoint` on each of `nodes`.
struct AtMethod {
    id: u64,
    failpoint: Failpoint,
    nodes: BTreeSet<NodeName>,
    injected: BTreeSet<NodeName>,
}

impl AtMethod {
    async fn heal_node(&self, cluster: &Cluster, node: NodeName) -> Result<Value, BackendError> {
        let journal = cluster.release_failpoint(node, self.id).await?;
        let reached = Evidence { reached: Some(journal.reached), ..Evidence::default() };
        let mut evidence = reached.with_details(json!(journal));
        if journal.is_reached_since_start && ends_process(self.failpoint.action) {
            // After an exception, a broker may be shutting down or have an offline log directory.
            // The signal fails harmlessly if the process has exited.
            if self.failpoint.action == FailpointAction::Throw {
                let _ = cluster.backend().signal(node, Signal::Kill).await;
            }
            let code = cluster.backend().wait_exit(node, hard_limit(KILL_TIMEOUT)).await?;
            evidence["exit_code"] = json!(code);
            evidence["restart"] = start_if_down(cluster, node).await?;
        }
        Ok(evidence)
    }
}

#[async_trait]
impl Fault for AtMethod {
    fn targets(&self) -> FaultTargets {
        FaultTargets {
            messages: Some(self.failpoint.to_string()),
            // The thread may be handling an offset commit, which its retry can then overtake.
            reorders_requests: (!ends_process(self.failpoint.action)).then_some(true),
            ..FaultTargets::of_nodes(&self.nodes)
        }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            let armed = cluster.arm_failpoint(*node, self.id, &self.failpoint).await;
            if !matches!(armed, Err(BackendError::State { .. })) {
                self.injected.insert(*node);
            }
            results.add(node, armed.map(|journal| json!({ "methods": journal.methods })));
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.injected {
            results.add(node, self.heal_node(cluster, *node).await);
        }
        Outcome::of_heal(results)
    }

    /// A hold is not healed per node, so it stays armed when `start` restarts its node.
    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        ends_process(self.failpoint.action).then_some(&mut self.injected)
    }
}

#[cfg(test)]
mod tests {
    use crate::FaultStep;

    #[test]
    fn failpoint_is_healed_by_its_label_or_its_node() {
        for (text, heal) in [
            (
                "hold-thread leader of t-0 at exit of a.B$.c from D.e after 2 first 1",
                "release leader of t-0 at exit of a.B$.c from D.e",
            ),
            ("delay-thread L at entry of B.c by 1s first 1", "release L at entry of B.c by 1s"),
            ("halt L,F at exit of B.c after 2", "start L,F"),
            ("throw L at entry of B.c from D.e", "start L"),
        ] {
            let step = FaultStep::try_from(text.to_owned()).unwrap();
            assert!(step.kind().is_failpoint(), "{text}");
            assert_eq!(step.heal().unwrap().to_string(), heal);
        }
    }

    #[test]
    fn invalid_failpoint_reports_reason() {
        for (text, error) in [
            ("halt n1 at start of Log.append", "expected `entry` or `exit`"),
            ("halt n1 at exit of append", "a method such as Partition.makeLeader"),
            ("throw n1 at exit of Log.append first 2", "got `Log.append first 2`"),
            ("hold-thread n1 at exit of Log.append from Log.", "got `Log.`"),
            ("hold-thread n1 at exit of Log.append first 0", "at least 1"),
            ("delay-thread n1 at exit of Log.append by 0s", "from 1ms to 10m"),
        ] {
            let actual = FaultStep::try_from(text.to_owned()).unwrap_err();
            assert!(actual.contains(error), "{text}: {actual}");
        }
    }
}
