//! Holds, drops or rejects selected messages between nodes.

use std::sync::Arc;

use async_trait::async_trait;
use cluster::Cluster;
use cluster::relay::{ClientAction, ErrorCode, Message, ProxyRule, Side};
use history::Effect;
use history::internal::fault::{Evidence, FaultTargets};
use rand::RngExt as _;
use serde_json::json;

use super::intercept_clients::{check_error_among, list, other_api};
use crate::fault::Fault;
use crate::form::{Arguments, Constructor, StepForm, constructor};
use crate::outcome::{Outcome, TargetResults};
use crate::spec::{FaultSpec, HealFallback, HealedBy, Needs, Sampler, Victims};
use crate::target::TargetError;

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
            read: |args| intercepts(ClientAction::Hold, args),
        },
        StepForm {
            pattern: "drop SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| intercepts(ClientAction::Drop, args),
        },
        StepForm {
            pattern: "reject MESSAGE from NODES to NODES [after N] with ERROR [first COUNT]",
            read: |args| {
                let (side, message, error) = rejection(args)?;
                rule(ClientAction::Reject(error), side, message, args)
            },
        },
        StepForm {
            pattern: "observe SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| intercepts(ClientAction::Observe, args),
        },
        StepForm {
            pattern: "delay SIDE MESSAGE from NODES to NODES by TIME [after N] [first COUNT]",
            read: |args| intercepts(super::intercept_clients::delay(args)?, args),
        },
        StepForm {
            pattern: "detach SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| match side(args.word(0))? {
                Side::Requests => intercepts(ClientAction::Detach, args),
                Side::Answers => {
                    Err("only requests can be detached; use `drop` for responses".into())
                }
            },
        },
    ],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::Nothing,
};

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
fn sample(sampler: &mut Sampler<'_>) -> Result<Box<dyn Fault>, TargetError> {
    let victims = sampler.nodes()?;
    let (situation, rng) = (sampler.situation, &mut *sampler.rng);
    let messages: Vec<Message> = Message::all().collect();
    let message = messages[rng.random_range(0..messages.len())];
    let side = if rng.random_bool(0.5) { Side::Requests } else { Side::Answers };
    let everyone = situation.nodes.keys().copied().collect();
    let (from, to) = if rng.random_bool(0.5) { (victims, everyone) } else { (everyone, victims) };
    let message = other_api(sampler, &OTHER_APIS, &TRANSACTION_APIS).unwrap_or(message);
    let rule = ProxyRule::between_nodes(ClientAction::Hold, side, message, [from, to]);
    Ok(Box::new(Intercept { id: sampler.id, rule }))
}

/// Parses the arguments of `hold` and `drop`: side, message type and an optional number of messages
/// to let through first.
fn intercepts(action: ClientAction, args: &Arguments) -> Result<Constructor, String> {
    rule(action, side(args.word(0))?, args.word(1).parse()?, args)
}

fn side(word: &str) -> Result<Side, String> {
    match word {
        "requests" => Ok(Side::Requests),
        "responses" => Ok(Side::Answers),
        other => Err(format!("expected `requests` or `responses`, got `{other}`")),
    }
}

/// Parses the arguments of `reject`, whose side is optional.
fn rejection(args: &Arguments) -> Result<(Side, Message, ErrorCode), String> {
    let (word, message) = args.word(0).split_once(' ').unwrap_or(("requests", args.word(0)));
    let message = message.parse()?;
    if Message::rejectable().all(|it| it != message) {
        return Err(format!("only these APIs can be rejected: {}", list(Message::rejectable())));
    }
    Ok((side(word)?, message, args.named("ERROR").unwrap_or_default().parse()?))
}

/// Fails if the step injects an error that a correct node would not return.
pub(crate) fn check_error_is_plausible(args: &Arguments) -> Result<(), String> {
    if args.named("ERROR").is_none() {
        return Ok(());
    }
    let (side, message, error) = rejection(args)?;
    check_error_among(error, message.plausible_errors(side))
}

fn rule(
    action: ClientAction,
    side: Side,
    message: Message,
    args: &Arguments,
) -> Result<Constructor, String> {
    let count = |placeholder| {
        let parse =
            |text: &str| text.parse().map_err(|_| format!("`{text}` is not a number of messages"));
        args.named(placeholder).map(parse).transpose()
    };
    let (spared, limit) = (count("N")?.unwrap_or(0), count("COUNT")?);
    constructor(move |step| {
        let ends = [step.nodes_at(0), step.nodes_at(1)];
        let mut rule = ProxyRule::between_nodes(action, side, message, ends);
        (rule.skip, rule.limit) = (spared, limit);
        Intercept { id: step.id, rule }
    })
}

/// Installs `rule` in the proxies between nodes.
pub(crate) struct Intercept {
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
