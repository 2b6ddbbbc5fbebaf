//! Decides what a run can do on an existing cluster or a discovered system, from what its brokers
//! support.

use std::collections::BTreeMap;

use checkers::LIBRDKAFKA_FEATURE;
use cluster::external::{Feature, SupportedApis};
use cluster::security::Security;
use history::LEADER_PROBES;
use history::lane::Codec;
use serde_json::Value;
use workloads::{ConsumerMode, ConsumerPlan, ProducerPlan};

use crate::plan::Plan;
use crate::plan::load::client::ClientChoice;
use crate::process::exit::Failure;

pub(crate) const TOO_OLD: &str = "Highwater cannot test this cluster";
/// The checks that depend on the Fetch probes of leaders.
pub(crate) const FETCH_PROBE_CHECKS: [&str; 3] = [LEADER_PROBES, "raw-fetch", "served-batches"];

/// Fails if the brokers of an existing cluster lack an API that `plan` needs.
pub(super) fn check_plan(apis: &SupportedApis, plan: &Plan) -> Result<(), Failure> {
    require(apis, Feature::Basics, TOO_OLD)?;
    if apis.missing(Feature::LeaderEpochs).is_none() {
        require(apis, Feature::FencedOffsets, TOO_OLD)?;
    }
    check_clients(apis, plan)
}

/// What [`adapt`] has changed in a plan.
#[derive(Debug, Default)]
pub(crate) struct Adaptation {
    /// The features that the plan does without, each with the reason.
    pub(crate) turned_off: BTreeMap<String, String>,
    /// True if the rig's own client replaces librdkafka.
    pub(crate) is_direct: bool,
}

/// Turns off the features that the brokers lack and that only a default or the seed has chosen.
/// Fails if `plan` needs another such feature.
pub(crate) fn adapt(apis: &SupportedApis, plan: &mut Plan) -> Result<Adaptation, Failure> {
    let (is_drawn, mut turned_off) = (!plan.drawn.is_empty(), BTreeMap::new());
    let mut turns_off = |name: &str, feature, is_optional: bool| {
        let reason = apis.missing(feature).filter(|_| is_optional);
        reason.map(|reason| turned_off.insert(name.to_owned(), reason)).is_some()
    };
    let is_chosen = plan.client == ClientChoice::Wire;
    if is_chosen && !fits_wire_client(plan) {
        return Err(Failure::usage(
            "--client wire has no groups, transactions or options; omit those",
        ));
    }
    let is_replaceable = plan.client.is_built_in() && fits_wire_client(plan);
    let is_replaced =
        turns_off(LIBRDKAFKA_FEATURE, Feature::Librdkafka, is_replaceable) || is_chosen;
    let has_drawn_options = is_replaced && !has_default_clients(plan);
    if is_replaced {
        (plan.queue.producer, plan.queue.consumer) = own_clients(&Plan::default());
    }
    let (mut producer, queue) = (plan.queue.producer.clone().settled(), &mut plan.queue);
    let is_default = is_drawn || producer.idempotence.is_none();
    if turns_off("idempotence", Feature::Idempotence, producer.is_idempotent() && is_default) {
        producer.idempotence = Some(false);
        queue.producer = producer;
    }
    if turns_off("static membership", Feature::StaticMembers, queue.consumer.static_membership) {
        queue.consumer.static_membership = false;
    }
    let is_pipelined = is_drawn && queue.pipelined_producers > 0;
    if turns_off("pipelined producers", Feature::PipelinedProducers, is_pipelined) {
        queue.pipelined_producers = 0;
    }
    turns_off("explicit topic creation", Feature::TopicCreation, true);
    if plan.has_transactions() {
        require(apis, Feature::Idempotence, "remove the capability transactions")?;
    }
    if is_chosen {
        turned_off.insert(LIBRDKAFKA_FEATURE.to_owned(), "--client is wire".to_owned());
    }
    if let Some(reason) = turned_off.get(LIBRDKAFKA_FEATURE).filter(|_| has_drawn_options) {
        turned_off.insert("the randomized client options".to_owned(), reason.clone());
    }
    if plan.client.is_built_in() && !is_replaced {
        require(apis, Feature::Librdkafka, "omit the clients' options, or use another --client")?;
    }
    check_clients(apis, plan).map(|()| Adaptation { turned_off, is_direct: is_replaced })
}

/// Returns true if the rig's own client can run the workload, and would ignore no option of the user.
pub fn fits_wire_client(plan: &Plan) -> bool {
    (!plan.drawn.is_empty() || has_default_clients(plan)) && !plan.has_transactions()
}

/// Returns the options of the plan's clients, without the features that the rig's own client lacks.
fn own_clients(plan: &Plan) -> (ProducerPlan, ConsumerPlan) {
    let (producer, consumer) = (plan.queue.producer.clone(), plan.queue.consumer.clone());
    let mode = ConsumerMode::Assign;
    (
        ProducerPlan { idempotence: Some(false), ..producer },
        ConsumerPlan { mode, commits: false, static_membership: false, ..consumer },
    )
}

/// Returns true if the plan's clients have no option that the rig's own client would ignore.
fn has_default_clients(plan: &Plan) -> bool {
    plan.queue.producer.idempotence != Some(true)
        && plan.queue.consumer.mode != ConsumerMode::Subscribe
        && own_clients(plan) == own_clients(&Plan::default())
}

fn check_clients(apis: &SupportedApis, plan: &Plan) -> Result<(), Failure> {
    let (queue, producer) = (&plan.queue, plan.queue.producer.clone().settled());
    for (feature, is_needed, remedy) in [
        (Feature::Idempotence, producer.is_idempotent(), "use --idempotence false"),
        (Feature::Zstd, producer.compression == Codec::Zstd, "choose another --compression"),
        (Feature::PipelinedProducers, queue.pipelined_producers > 0, "omit --pipelined-producers"),
        (
            Feature::ConsumerProtocol,
            queue.consumer.uses_consumer_protocol(),
            "use the classic group protocol",
        ),
    ] {
        if is_needed {
            require(apis, feature, remedy)?;
        }
    }
    Ok(())
}

pub(crate) fn require(apis: &SupportedApis, feature: Feature, remedy: &str) -> Result<(), Failure> {
    let Some(reason) = apis.missing(feature) else { return Ok(()) };
    Err(Failure::usage(format!("{reason}; {remedy}")))
}

/// Fails if the workload's clients could not connect, although the probes can.
pub(super) fn check_client(client: &ClientChoice, security: &Security) -> Result<(), Failure> {
    if security.uses_tokens() && *client != ClientChoice::Librdkafka {
        return Err(Failure::usage("--client: only the built-in librdkafka supports OAUTHBEARER"));
    }
    Ok(())
}

/// Returns the checkers for which the probes get no evidence, each with the reason.
pub(crate) fn skipped_checkers(apis: &SupportedApis) -> BTreeMap<String, String> {
    let probes = FETCH_PROBE_CHECKS.into_iter().map(|name| (name, Feature::FencedFetches));
    let needs = probes.chain([("epoch-vectors", Feature::EpochCaches)]);
    let skipped = |(name, feature): (&str, _)| Some((name.to_owned(), apis.missing(feature)?));
    needs.filter_map(skipped).collect()
}

/// Returns the reason why replica probes would not be fenced by a leader epoch, if any.
pub(super) fn unfenced_probes(apis: &SupportedApis) -> Option<String> {
    apis.missing(Feature::LeaderEpochs).or_else(|| apis.missing(Feature::FencedFetches))
}

/// Returns true if a topic of Confluent Server has observers, which stay outside the ISR by design.
pub(super) fn has_observers(topic_configs: &BTreeMap<String, String>) -> bool {
    let constraints = topic_configs.get("confluent.placement.constraints");
    let constraints: Value =
        constraints.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    constraints["observers"].as_array().is_some_and(|observers| !observers.is_empty())
}

#[cfg(test)]
mod tests {
    use cluster::NodeName;

    use super::*;

    /// The highest versions of API keys 0 to 22 in Kafka 2.1.
    const KAFKA_2_1: [i16; 23] =
        [7, 10, 4, 7, 1, 0, 4, 1, 6, 5, 2, 3, 2, 2, 2, 2, 2, 1, 2, 3, 3, 1, 1];

    /// Returns a broker of Kafka 2.1, and one in which `changes` replace some highest versions.
    fn apis(changes: &[(i16, i16)]) -> SupportedApis {
        let broker = |id, changes: &[(i16, i16)]| {
            let all = (0..).zip(KAFKA_2_1).chain(changes.iter().copied());
            (NodeName::new(id), all.map(|(key, max)| (key, 0..=max)).collect())
        };
        [broker(1, &[]), broker(2, changes)].into_iter().collect()
    }

    #[test]
    fn default_plan_runs_on_kafka_2_1_without_epoch_caches() {
        check_plan(&apis(&[]), &Plan::default()).unwrap();
        assert_eq!(unfenced_probes(&apis(&[])), None);
        assert!(skipped_checkers(&apis(&[])).keys().eq(["epoch-vectors"]));
    }

    #[test]
    fn broker_without_leader_epochs_is_accepted_but_not_probed() {
        let apis = apis(&[(1, 6), (2, 2), (3, 5)]);
        check_plan(&apis, &Plan::default()).unwrap();
        assert!(unfenced_probes(&apis).is_some() && skipped_checkers(&apis).len() == 4);
    }

    #[test]
    fn missing_api_of_any_broker_is_named() {
        for (change, expected) in [
            ((3, 4), "broker 2 supports Metadata up to version 4, not 5;"),
            ((2, 3), "ListOffsets up to version 3, not 4;"),
            ((22, -1), "--idempotence false"),
        ] {
            let error = check_plan(&apis(&[change]), &Plan::default()).unwrap_err();
            assert!(error.message.contains(expected), "{error}");
        }
    }

    #[test]
    fn default_features_are_turned_off_but_requested_ones_are_required() {
        let (apis, mut plan) = (apis(&[(22, -1)]), Plan::default());
        let turned_off = adapt(&apis, &mut plan).unwrap().turned_off;
        assert!(turned_off.keys().eq(["idempotence", "static membership"]));
        assert_eq!(turned_off["idempotence"], "broker 2 does not support InitProducerId");
        assert!(!plan.queue.producer.is_idempotent() && !plan.queue.consumer.static_membership);

        plan.queue.producer.idempotence = Some(true);
        assert!(adapt(&apis, &mut plan).unwrap_err().message.ends_with("use --idempotence false"));
    }

    #[test]
    fn librdkafka_is_replaced_if_it_cannot_find_a_coordinator_and_has_no_options() {
        let adapted = |oldest, mode| {
            let all = (0..).zip(KAFKA_2_1).map(|(key, max)| (key, 0..=max));
            let apis = [(NodeName::new(1), all.chain([(10, oldest..=3)]).collect())];
            let mut plan = Plan::default();
            plan.queue.consumer.mode = mode;
            adapt(&apis.into_iter().collect(), &mut plan).map_err(|it| it.message)?;
            Ok::<_, String>((plan.queue.consumer.mode, plan.queue.consumer.commits))
        };
        assert_eq!(adapted(2, ConsumerMode::Mixed), Ok((ConsumerMode::Mixed, true)));
        assert_eq!(adapted(3, ConsumerMode::Mixed), Ok((ConsumerMode::Assign, false)));
        assert!(adapted(3, ConsumerMode::Subscribe).unwrap_err().ends_with("another --client"));
    }

    #[test]
    fn wire_client_can_be_chosen_unless_it_would_ignore_an_option() {
        let mut plan = Plan { client: ClientChoice::Wire, ..Plan::default() };
        assert!(adapt(&apis(&[]), &mut plan.clone()).unwrap().is_direct);
        plan.queue.consumer.mode = ConsumerMode::Subscribe;
        assert!(adapt(&apis(&[]), &mut plan).is_err());
    }

    #[test]
    fn placement_has_observers_only_if_it_lists_some() {
        let found = [r#"{"observers":[{"count":1}]}"#, r#"{"observers":[]}"#, ""].map(|json| {
            has_observers(&[("confluent.placement.constraints".into(), json.into())].into())
        });
        assert_eq!(found, [true, false, false]);
    }
}
