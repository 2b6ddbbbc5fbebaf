//! Holds, drops or rejects selected messages between nodes.

use std::sync::Arc;

use async_trait::async_trait;
use cluster::Cluster;
use cluster::relay::{Message, RelayAction, Rule, Side};
use history::Effect;
use history::internal::fault::FaultTargets;
use rand::RngExt as _;
use serde_json::json;

use crate::fault::Fault;
use crate::form::{Arguments, Constructor, StepForm, constructor};
use crate::outcome::{Outcome, TargetResults};
use crate::spec::{FaultSpec, HealFallback, HealedBy, Needs, Sampler, Victims};
use crate::target::TargetError;

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "intercept",
    heal_name: "let-through",
    sentence: "Hold the requests or responses of one API between nodes. Healed \
        by releasing them.",
    effects: &[Effect::InterceptedRequests],
    needs: Needs::Relays,
    victims: Victims::Target,
    healed_by: HealedBy::Words("release"),
    steps: &[
        StepForm {
            pattern: "hold SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| intercepts(RelayAction::Hold, args),
        },
        StepForm {
            pattern: "drop SIDE MESSAGE from NODES to NODES [after N] [first COUNT]",
            read: |args| intercepts(RelayAction::Lose, args),
        },
        StepForm {
            pattern: "reject MESSAGE from NODES to NODES [after N] with ERROR",
            read: refuses,
        },
    ],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::Nothing,
};

/// Holds the requests or responses of one random message type, to or from the targets.
fn sample(sampler: &mut Sampler<'_>) -> Result<Box<dyn Fault>, TargetError> {
    let victims = sampler.nodes()?;
    let (situation, rng) = (sampler.situation, &mut *sampler.rng);
    let messages: Vec<Message> = Message::all().collect();
    let message = messages[rng.random_range(0..messages.len())];
    let side = if rng.random_bool(0.5) { Side::Requests } else { Side::Answers };
    let everyone = situation.nodes.keys().copied().collect();
    let (from, to) = if rng.random_bool(0.5) { (victims, everyone) } else { (everyone, victims) };
    let rule = Rule { action: RelayAction::Hold, side, message, from, to, spared: 0 };
    Ok(Box::new(Intercept { id: sampler.id, rule, limit: None }))
}

/// Parses the arguments of `hold` and `drop`: side, message type and an optional number of messages
/// to let through first.
fn intercepts(action: RelayAction, args: &Arguments) -> Result<Constructor, String> {
    let side = match args.word(0) {
        "requests" => Side::Requests,
        "responses" => Side::Answers,
        other => return Err(format!("expected `requests` or `responses`, got `{other}`")),
    };
    rule(action, side, args.word(1), args)
}

/// Parses the arguments of `reject`: message type, an optional number of messages to let through
/// first, and error code.
fn refuses(args: &Arguments) -> Result<Constructor, String> {
    let (message, error) = (args.word(0), args.named("ERROR").unwrap_or_default());
    if message != "AlterPartition" {
        return Err("only AlterPartition requests can be rejected".into());
    }
    rule(RelayAction::Refuse(error.parse()?), Side::Requests, message, args)
}

fn rule(
    action: RelayAction,
    side: Side,
    message: &str,
    args: &Arguments,
) -> Result<Constructor, String> {
    let message = message.parse()?;
    let count = |placeholder| {
        let parse =
            |text: &str| text.parse().map_err(|_| format!("`{text}` is not a number of messages"));
        args.named(placeholder).map(parse).transpose()
    };
    let (spared, limit) = (count("N")?.unwrap_or(0), count("COUNT")?);
    constructor(move |step| {
        let (from, to) = (step.nodes_at(0), step.nodes_at(1));
        Intercept { id: step.id, rule: Rule { action, side, message, from, to, spared }, limit }
    })
}

/// Installs `rule` in the proxies between nodes.
pub(crate) struct Intercept {
    id: u64,
    rule: Rule,
    /// The maximum number of messages to intercept.
    limit: Option<u64>,
}

#[async_trait]
impl Fault for Intercept {
    fn targets(&self) -> FaultTargets {
        FaultTargets { messages: Some(self.rule.to_string()), ..FaultTargets::default() }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        let evidence = cluster
            .intercept_first(self.id, self.rule.clone(), self.limit)
            .map(|()| json!("in force"));
        let installed = results.add(&"relays", evidence);
        Outcome::of_injection(results, installed)
    }

    /// Removes the rule and records what it intercepted. A rule that matched nothing had no effect.
    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        results.add(&"relays", cluster.let_through(self.id).map(|stopped| json!(stopped)));
        Outcome::of_heal(results)
    }
}
