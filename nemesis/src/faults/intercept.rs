//! Holds, drops or rejects selected messages between nodes, or between brokers and a service.

use std::sync::Arc;

use async_trait::async_trait;
use cluster::Cluster;
use cluster::relay::{ClientAction, ErrorCode, Message, ProxyRule, Side};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use rand::RngExt as _;
use serde_json::json;

use super::intercept_clients::{
    check_action, check_error_among, other_api, rejection, side, side_and_api,
};
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, Targets, shared};
use crate::fault::form::{Matches, StepForm};
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{
    FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims,
};
use crate::nodes::selector::Selector;

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "intercept",
    heal_name: "let-through",
    sentence: "Hold the requests or responses of one API between nodes, most often Fetch, \
        AlterPartition, BrokerHeartbeat or BrokerRegistration. Healed by releasing them. Steps \
        can select any API, and also delay, drop or reject its messages. They also apply to the \
        TCP connections and HTTP requests of brokers to a service.",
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
            read: |args| read(status(args).map_or_else(|| rejection(args), Ok)?, args),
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

    fn check(&self, who: &[Vec<Selector>]) -> Result<(), String> {
        if who.iter().flatten().any(|selector| selector.auxiliary().is_some()) {
            return self.check_for_service(who);
        }
        if self.message.is_method() || self.status().is_some() {
            return Err("HTTP methods and statuses apply only to a service".into());
        }
        check_action(self.action, self.side, &self.message, Message::rejectable())
    }

    fn check_for_verdict(&self) -> Result<(), String> {
        match (self.action, self.status()) {
            (_, Some(408 | 429 | 500..)) => Ok(()),
            (_, Some(status)) => Err(format!(
                "the checkers would blame the broker for believing status {status}; use 408, 429 or \
                 a status from 500 on"
            )),
            (ClientAction::Reject(error), None) => {
                check_error_among(error, self.message.plausible_errors(self.side))
            }
            _ => Ok(()),
        }
    }
}

impl InterceptArgs {
    const fn status(&self) -> Option<u16> {
        if let ClientAction::Reject(error) = self.action { error.status() } else { None }
    }

    /// Checks a rule with an auxiliary node among its senders and receivers, `who`.
    fn check_for_service(&self, who: &[Vec<Selector>]) -> Result<(), String> {
        let is_service =
            |it: &Selector| it.auxiliary().is_some_and(|it| it.service_name().is_some());
        let server = usize::from(self.side == Side::Requests);
        let fits = who.iter().enumerate().all(|(end, selectors)| {
            selectors.iter().all(|it| is_service(it) || (end != server && it.auxiliary().is_none()))
        });
        if !fits {
            return Err("requests go from brokers to services, and responses the other way".into());
        }
        if self.message != Message::ANY && !self.message.is_method() {
            return Err("select the messages of a service by `any` or by an HTTP method".into());
        }
        if matches!(self.action, ClientAction::Reject(_)) && self.status().is_none() {
            return Err("a service rejects requests with an HTTP status from 400 to 599".into());
        }
        check_action(self.action, self.side, &self.message, [self.message].into_iter())
    }
}

/// Parses the error of a rejection, if that is an HTTP status.
fn status(args: &Matches) -> Option<ClientAction> {
    ErrorCode::of_status(args.named("ERROR")?.parse().ok()?).map(ClientAction::Reject)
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
            messages: Some(self.rule.to_string()),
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

    #[test]
    fn rule_for_a_service_needs_its_direction_and_its_protocol() {
        let parse = |text: &str| crate::FaultStep::try_from(text.to_owned());
        for text in [
            "reject PUT from n1 to service-s3 with 503",
            "drop responses any from service-s3 to all first 1",
            "detach requests POST from n1,n2 to service-s3",
        ] {
            let step = parse(text).unwrap();
            assert_eq!((step.needs().count(), step.check_for_verdict()), (0, Ok(())), "{text}");
        }
        for (text, expected) in [
            ("hold requests any from service-s3 to n1", "from brokers to services"),
            ("hold requests any from n1 to n2,service-s3", "from brokers to services"),
            ("hold requests Fetch from n1 to service-s3", "an HTTP method"),
            ("reject PUT from n1 to service-s3 with NOT_CONTROLLER", "an HTTP status"),
            ("hold requests PUT from n1 to n2", "only to a service"),
            ("reject Fetch from n1 to n2 with 503", "only to a service"),
        ] {
            assert!(parse(text).unwrap_err().contains(expected), "{text}");
        }
        assert!(
            parse("reject GET from n1 to service-s3 with 404")
                .unwrap()
                .check_for_verdict()
                .is_err()
        );
    }
}
