//! Holds, delays, drops or rejects selected messages between clients and brokers.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::relay::{ClientAction, ClientApi, ClientRule, ErrorCode, ProxyRule, Side};
use cluster::{Cluster, NodeName};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, Targets, shared};
use crate::fault::form::{Matches, StepForm};
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{
    FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims,
};
use crate::nodes::selector::Selector;

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "intercept-clients",
    heal_name: "let-through",
    sentence: "Hold, delay, drop or reject the clients' requests of one API, or their responses: \
        most often Produce, Fetch, OffsetCommit or, in a run with transactions, their APIs. \
        Healed by releasing them.",
    effects: &[Effect::InterceptedRequests],
    needs: Needs::Namespaces,
    victims: Victims::Target,
    healed_by: HealedBy::Words("release"),
    steps: &[
        StepForm {
            pattern: "hold MESSAGES from ENDS to ENDS [after N] [first COUNT]",
            read: |args| read(ClientAction::Hold, args),
        },
        StepForm {
            pattern: "detach MESSAGES from ENDS to ENDS [after N] [first COUNT]",
            read: |args| read(ClientAction::Detach, args),
        },
        StepForm {
            pattern: "drop MESSAGES from ENDS to ENDS [after N] [first COUNT]",
            read: |args| read(ClientAction::Drop, args),
        },
        StepForm {
            pattern: "delay MESSAGES from ENDS to ENDS by TIME [after N] [first COUNT]",
            read: |args| read(delay(args)?, args),
        },
        StepForm {
            pattern: "reject MESSAGES from ENDS to ENDS with ERROR [after N] [first COUNT]",
            read: |args| read(rejection(args)?, args),
        },
        StepForm {
            pattern: "observe MESSAGES from ENDS to ENDS [after N] [first COUNT]",
            read: |args| read(ClientAction::Observe, args),
        },
    ],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::Nothing,
};

#[derive(Clone, Copy, Debug)]
pub struct InterceptClientsArgs {
    pub action: ClientAction,
    pub side: Side,
    pub api: ClientApi,
    /// Number of initial matches to let through.
    pub skip: u64,
    /// Maximum number of messages to intercept.
    pub limit: Option<NonZeroU64>,
}

impl FaultArgs for InterceptClientsArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let Self { action, side, api, skip, limit } = *self;
        let ends = &resolved.nodes_at(0) | &resolved.nodes_at(1);
        let (instances, brokers) = ends.into_iter().partition(|node| node.is_instance());
        let rule = ClientRule { action, side, api, brokers, skip, limit };
        Ok(Box::new(InterceptClients { id: resolved.id, rule, instances }))
    }

    fn check(&self, who: &[Vec<Selector>]) -> Result<(), String> {
        let is_broker = |it: &Selector| *it != Selector::Clients && it.auxiliary().is_none();
        match (self.side, who) {
            (Side::Requests, [clients, brokers]) | (Side::Answers, [brokers, clients])
                if (*clients == [Selector::Clients]
                    || clients.iter().all(Selector::is_instance))
                    && brokers.iter().all(is_broker) =>
            {
                check_action(self.action, self.side, &self.api, ClientApi::rejectable())
            }
            _ => Err("expected `requests API from clients to NODES` or `responses API from \
                      NODES to clients`; `app` or its instances can replace `clients`"
                .into()),
        }
    }

    fn check_for_verdict(&self) -> Result<(), String> {
        let ClientAction::Reject(error) = self.action else { return Ok(()) };
        check_error_among(error, self.api.transient_errors(self.side))
    }

    fn accepts_clients(&self) -> bool {
        true
    }
}

/// Produce is listed twice because its retries can violate the most guarantees.
const RANDOM_APIS: [ClientApi; 4] =
    [ClientApi::PRODUCE, ClientApi::PRODUCE, ClientApi::FETCH, ClientApi::OFFSET_COMMIT];
/// The other APIs of producers and consumers. `any` adds those of admin clients.
const OTHER_APIS: [&str; 13] = [
    "any",
    "ApiVersions",
    "Metadata",
    "InitProducerId",
    "ListOffsets",
    "OffsetForLeaderEpoch",
    "FindCoordinator",
    "JoinGroup",
    "SyncGroup",
    "Heartbeat",
    "LeaveGroup",
    "ConsumerGroupHeartbeat",
    "OffsetFetch",
];
const TRANSACTION_APIS: [&str; 5] =
    ["AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn", "EndTxn"];
/// The APIs that may fail with `NOT_COORDINATOR` at any time.
const COORDINATOR_APIS: [&str; 7] = [
    "JoinGroup",
    "SyncGroup",
    "Heartbeat",
    "AddPartitionsToTxn",
    "AddOffsetsToTxn",
    "TxnOffsetCommit",
    "EndTxn",
];

fn sample(sampler: &mut Sampler<'_>) -> SampleResult {
    let brokers = sampler.nodes()?;
    let rng = &mut *sampler.rng;
    let api = RANDOM_APIS[rng.random_range(0..RANDOM_APIS.len())];
    let side = if rng.random_bool(0.5) { Side::Requests } else { Side::Answers };
    let errors = api.transient_errors(side);
    let action = match rng.random_range(0..5) {
        0 if side == Side::Requests => ClientAction::Detach,
        0 | 1 => ClientAction::Hold,
        2 => ClientAction::Delay(Duration::from_millis(rng.random_range(50..=1500))),
        3 => ClientAction::Drop,
        _ => ClientAction::Reject(errors[rng.random_range(0..errors.len())]),
    };
    // With a limit, retries succeed and overtake the held messages.
    let limit = rng.random_range(1..=5_u64).try_into().ok().filter(|_| rng.random_bool(0.5));
    let mut rule = InterceptClientsArgs { action, side, api, skip: 0, limit };
    if let Some(api) = other_api(sampler, &OTHER_APIS, &TRANSACTION_APIS) {
        rule = with_api(rule, api);
    }
    Ok((Targets::nodes([brokers]), shared(rule)))
}

/// Sometimes picks an API to replace one that carries most of the traffic. Call it after all other
/// choices, so that it does not change them.
pub(super) fn other_api<T: FromStr>(
    sampler: &mut Sampler<'_>,
    others: &[&str],
    of_transactions: &[&str],
) -> Option<T> {
    let rng = &mut *sampler.rng;
    let names = if sampler.has_transactions && rng.random_bool(0.4) {
        of_transactions
    } else if rng.random_bool(0.35) {
        others
    } else {
        return None;
    };
    names.choose(rng)?.parse().ok()
}

/// Applies `rule` to `api`, as far as a correct cluster must tolerate that.
fn with_api(mut rule: InterceptClientsArgs, api: ClientApi) -> InterceptClientsArgs {
    let is_any_of = |names: &[&str]| names.contains(&api.to_string().as_str());
    // An admin request that arrives after its retry would undo later ones.
    if is_any_of(&["any"]) {
        rule.side = Side::Answers;
    }
    rule.action = match rule.action {
        // With transaction version 1, a request that arrives after its retry joins or ends the next
        // transaction.
        ClientAction::Detach if rule.side == Side::Answers || is_any_of(&TRANSACTION_APIS) => {
            ClientAction::Hold
        }
        ClientAction::Reject(_) => {
            let can_reject =
                is_any_of(&COORDINATOR_APIS) && ClientApi::rejectable().any(|it| it == api);
            let error = api.transient_errors(rule.side).into_iter().next().filter(|_| can_reject);
            error.map_or(ClientAction::Drop, ClientAction::Reject)
        }
        action => action,
    };
    InterceptClientsArgs { api, ..rule }
}

fn read(action: ClientAction, args: &Matches) -> Result<SharedArgs, String> {
    let (side, api) = side_and_api(args.word(0))?;
    let skip = args.named("N").map_or(Ok(0), str::parse);
    let skip = skip.map_err(|_| "`after` takes a number of messages")?;
    let limit = args.named("COUNT").map(str::parse).transpose();
    let limit = limit.map_err(|_| "`first` takes a positive number and must end the step")?;
    Ok(shared(InterceptClientsArgs { action, side, api, skip, limit }))
}

/// Parses the argument `TIME` of a `delay` step.
pub(super) fn delay(args: &Matches) -> Result<ClientAction, String> {
    let time = args.named("TIME").unwrap_or_default();
    let parsed = humantime::parse_duration(time).map(ClientAction::Delay);
    parsed.map_err(|_| format!("expected a duration such as 300ms, got `{time}`"))
}

/// Parses the argument `ERROR` of a `reject` step.
pub(super) fn rejection(args: &Matches) -> Result<ClientAction, String> {
    args.named("ERROR").unwrap_or_default().parse().map(ClientAction::Reject)
}

pub(super) fn side(word: &str) -> Result<Side, String> {
    match word {
        "requests" => Ok(Side::Requests),
        "responses" => Ok(Side::Answers),
        other => Err(format!("expected `requests` or `responses`, got `{other}`")),
    }
}

/// Parses `[requests|responses] API`.
pub(super) fn side_and_api<T: FromStr<Err = String>>(text: &str) -> Result<(Side, T), String> {
    let (word, api) = text.split_once(' ').unwrap_or(("requests", text));
    Ok((side(word)?, api.parse()?))
}

/// Checks that a proxy can apply `action` to this side of `api`.
pub(super) fn check_action<T: PartialEq + ToString>(
    action: ClientAction,
    side: Side,
    api: &T,
    rejectable: impl Iterator<Item = T>,
) -> Result<(), String> {
    let rejectable: Vec<T> = rejectable.collect();
    match action {
        ClientAction::Reject(_) if !rejectable.contains(api) => {
            Err(format!("only these APIs can be rejected: {}", list(rejectable)))
        }
        ClientAction::Detach if side == Side::Answers => {
            Err("only requests can be detached; use `drop` for responses".into())
        }
        _ => Ok(()),
    }
}

/// Fails if a step injects an error that a correct node would not return.
pub(super) fn check_error_among(error: ErrorCode, transient: Vec<ErrorCode>) -> Result<(), String> {
    if transient.contains(&error) {
        return Ok(());
    }
    Err(format!(
        "the checkers would blame the broker for {error}, so only `highwater cluster step` accepts \
         it; use one of {}",
        list(transient)
    ))
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

struct InterceptClients {
    id: u64,
    rule: ClientRule,
    /// If not empty, the rule applies only to these instances of an application.
    instances: BTreeSet<NodeName>,
}

impl InterceptClients {
    fn proxy_rule(&self) -> ProxyRule {
        ProxyRule::from(self.rule.clone()).for_instances(&self.instances)
    }
}

#[async_trait]
impl Fault for InterceptClients {
    fn targets(&self) -> FaultTargets {
        FaultTargets {
            rule: Some((&self.proxy_rule()).into()),
            messages: Some(self.proxy_rule().to_string()),
            reorders_requests: Some(self.rule.reorders_commits()),
            ..FaultTargets::default()
        }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut brokers = cluster.nodes().iter().filter(|node| node.role.is_broker());
        if !brokers.any(|node| self.rule.brokers.contains(&node.name)) {
            return Outcome::skipped("none of the nodes is a broker");
        }
        let added = cluster.client_rules().map(|rules| rules.insert(self.id, self.proxy_rule()));
        let mut results = TargetResults::default();
        let installed = results.add(&"clients", added.map(|()| json!("active")));
        Outcome::of_injection(results, installed)
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let released = async {
            let counts = cluster.client_rules()?.release(self.id).await;
            let evidence =
                Evidence { intercepted: Some(counts.intercepted), ..Evidence::default() };
            Ok(evidence.with_details(json!({ "pending": counts.pending })))
        };
        let released: Result<Value, cluster::BackendError> = released.await;
        let mut results = TargetResults::default();
        results.add(&"clients", released);
        Outcome::of_heal(results)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_rule_never_lets_a_retry_overtake_a_transactional_or_admin_request() {
        let (api, side) = (ClientApi::PRODUCE, Side::Requests);
        let detach =
            InterceptClientsArgs { action: ClientAction::Detach, side, api, skip: 0, limit: None };
        for name in OTHER_APIS.iter().chain(&TRANSACTION_APIS).chain(&COORDINATOR_APIS) {
            let rule = with_api(detach, name.parse().unwrap());
            let is_unsafe = *name == "any" || TRANSACTION_APIS.contains(name);
            assert_eq!(rule.action == ClientAction::Hold, is_unsafe, "{name}");
            assert_eq!(rule.side == Side::Answers, *name == "any");
        }
    }
}
