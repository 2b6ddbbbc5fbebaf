//! Holds, drops or rejects selected messages between nodes.

use std::sync::Arc;

use async_trait::async_trait;
use cluster::Cluster;
use cluster::relay::{ClientAction, Message, ProxyRule, Side};
use history::Effect;
use history::internal::fault::{Evidence, FaultTargets};
use rand::RngExt as _;
use serde_json::json;

use super::intercept_clients::{
    check_action, check_error_among, other_api, rejection, side, side_and_api,
};
use crate::args::{BuildResult, FaultArgs, Resolved, SharedArgs, Targets, shared};
use crate::fault::Fault;
use crate::form::{Matches, StepForm};
use crate::outcome::{Outcome, TargetResults};
use crate::selector::Selector;
use crate::spec::{FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "intercept",
    heal_name: "let-through",
    sentence: "Hold the requests or responses of one API between nodes, most often Fetch, \
        AlterPartition, BrokerHeartbeat or BrokerRegistration. Healed by releasing them. Steps \
        can select any API, and also delay, drop or reject its messages.",
    effects: &[Effect::InterceptedRequests],
    needs: Needs::Relays,
    victims: Victims::Target,
    healed_by: HealedBy::Words("release"),
    steps: &[
        StepForm {
            pattern: "hold SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| read(ClientAction::Hold, args),
        },
        StepForm {
            pattern: "drop SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| read(ClientAction::Drop, args),
        },
        StepForm {
            pattern: "reject MESSAGE from NODES to NODES [after N] with ERROR [first COUNT]",
            read: |args| read(rejection(args)?, args),
        },
        StepForm {
            pattern: "observe SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| read(ClientAction::Observe, args),
        },
        StepForm {
            pattern: "delay SIDE MESSAGE from NODES to NODES by TIME [after N] [first COUNT]",
            read: |args| read(super::intercept_clients::delay(args)?, args),
        },
        StepForm {
            pattern: "detach SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| read(ClientAction::Detach, args),
        },
    ],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::Nothing,
};

#[derive(Clone, Copy, Debug)]
pub struct InterceptArgs {
    pub action: ClientAction,
    pub side: Side,
    pub message: Message,
    /// Number of initial matches to let through.
    pub skip: u64,
    /// Maximum number of messages to intercept.
    pub limit: Option<u64>,
}

impl FaultArgs for InterceptArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let ends = [resolved.nodes_at(0), resolved.nodes_at(1)];
        let mut rule = ProxyRule::between_nodes(self.action, self.side, self.message, ends);
        (rule.skip, rule.limit) = (self.skip, self.limit);
        Ok(Box::new(Intercept { id: resolved.id, rule }))
    }

    fn check(&self, _: &[Vec<Selector>]) -> Result<(), String> {
        check_action(self.action, self.side, &self.message, Message::rejectable())
    }

    fn check_for_verdict(&self) -> Result<(), String> {
        let ClientAction::Reject(error) = self.action else { return Ok(()) };
        check_error_among(error, self.message.plausible_errors(self.side))
    }
}

/// The APIs between nodes that [`Message::all`] lacks.
const OTHER_APIS: [&str; 11] = [
    "quorum",
    "quorum",
    "Vote",
    "BeginQuorumEpoch",
    "EndQuorumEpoch",
    "FetchSnapshot",
    "Envelope",
    "AllocateProducerIds",
    "AssignReplicasToDirs",
    "OffsetForLeaderEpoch",
    "ListOffsets",
];
const TRANSACTION_APIS: [&str; 3] = ["WriteTxnMarkers", "WriteTxnMarkers", "AddPartitionsToTxn"];

/// Holds the requests or responses of one random message type, to or from the targets.
fn sample(sampler: &mut Sampler<'_>) -> SampleResult {
    let victims = sampler.nodes()?;
    let (situation, rng) = (sampler.situation, &mut *sampler.rng);
    let messages: Vec<Message> = Message::all().collect();
    let message = messages[rng.random_range(0..messages.len())];
    let side = if rng.random_bool(0.5) { Side::Requests } else { Side::Answers };
    let everyone = situation.nodes.keys().copied().collect();
    let (from, to) = if rng.random_bool(0.5) { (victims, everyone) } else { (everyone, victims) };
    let message = other_api(sampler, &OTHER_APIS, &TRANSACTION_APIS).unwrap_or(message);
    let hold = InterceptArgs { action: ClientAction::Hold, side, message, skip: 0, limit: None };
    Ok((Targets::nodes([from, to]), shared(hold)))
}

fn read(action: ClientAction, args: &Matches) -> Result<SharedArgs, String> {
    let message = args.named("MESSAGE").unwrap_or_default();
    let (side, message) = match args.named("SIDE") {
        Some(word) => (side(word)?, message.parse()?),
        None => side_and_api(message)?,
    };
    let count = |placeholder| {
        let parse =
            |text: &str| text.parse().map_err(|_| format!("`{text}` is not a number of messages"));
        args.named(placeholder).map(parse).transpose()
    };
    let (skip, limit) = (count("N")?.unwrap_or(0), count("COUNT")?);
    Ok(shared(InterceptArgs { action, side, message, skip, limit }))
}

/// Installs `rule` in the proxies between nodes.
struct Intercept {
    id: u64,
    rule: ProxyRule,
}

#[async_trait]
impl Fault for Intercept {
    fn targets(&self) -> FaultTargets {
        FaultTargets {
            rule: Some((&self.rule).into()),
            messages: Some(self.rule.recorded_text()),
            ..FaultTargets::default()
        }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        let evidence =
            cluster.add_node_rule(self.id, self.rule.clone()).map(|()| json!("in force"));
        let installed = results.add(&"relays", evidence);
        Outcome::of_injection(results, installed)
    }

    /// Removes the rule and records what it intercepted. A rule that matched nothing had no effect.
    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        let evidence = cluster.let_through(self.id).map(|counts| {
            let (stopped, repeated) = (Some(counts.stopped), Some(counts.repeated));
            json!(Evidence { stopped, repeated, ..Evidence::default() })
        });
        results.add(&"relays", evidence);
        Outcome::of_heal(results)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_random_api_exists() {
        for name in OTHER_APIS.iter().chain(&TRANSACTION_APIS) {
            name.parse::<Message>().unwrap();
        }
    }
}
