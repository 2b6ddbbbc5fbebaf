//! Decides which lanes a run has on a discovered system, from a trial of their requests.
//!
//! Lanes do without the traffic that the brokers refuse. If no lane can run, the default run
//! goes on without its mix, and a run that has asked for lanes is rejected.

use std::collections::BTreeMap;

use cluster::external::{Feature, SupportedApis};
use history::lane::{LanePlan, MIX};
use workloads::registry::QUEUE;
use workloads::{LaneFeature, LaneSupport, PRESETS, make_plain};

use crate::plan::Plan;
use crate::process::exit::Failure;

const TOPIC_STEPS: &str = "topic-changes";

/// The features that a run omits, each with the reason.
pub(super) type Omitted = BTreeMap<&'static str, String>;

pub(super) fn has_lanes(plan: &Plan) -> bool {
    let is_of_lanes = |name| name == "lanes" || PRESETS.contains(&name);
    !plan.lanes.is_empty() || plan.workloads().iter().any(|it| is_of_lanes(it.name()))
}

/// Returns why the lanes must be plain, if they must. Fails if the brokers can run none.
pub(super) fn plain_reason(plan: &Plan, apis: &SupportedApis) -> Result<Option<String>, String> {
    if plan.cluster.has_standbys() {
        return Err("lanes need brokers that all serve clients".to_owned());
    }
    apis.missing(Feature::PlainLanes).map_or(Ok(()), Err)?;
    let missing = apis.missing(Feature::FullLanes);
    Ok(Some(if !plan.cluster.has_kafka_replication() {
        "the system does not replicate as Kafka does".to_owned()
    } else if plan.plain_lanes {
        "the scenario has plain lanes".to_owned()
    } else if !plan.has_default_mix() {
        return missing.map_or(Ok(None), Err);
    } else if plan.is_steered_by_replicas() || plan.cluster.has_own_controllers() {
        return Ok(missing);
    } else {
        // With ZooKeeper, for example, a new config does not show that a broker has the new leaders.
        "the barrier needs a metadata log, and the cluster has no dedicated controller".to_owned()
    }))
}

/// Returns what the lanes of `plan` may use after the trial, and adds the rest to `omitted`.
pub(super) fn fit(
    plan: &mut Plan,
    tried: Result<(LaneSupport, Option<String>), String>,
    omitted: &mut Omitted,
) -> Result<LaneSupport, Failure> {
    match tried.and_then(|(support, reason)| check(plan, &support).map(|()| (support, reason))) {
        Ok((support, plain_reason)) => {
            omitted.extend(plain_reason.map(|reason| (TOPIC_STEPS, reason)));
            omitted.extend(support.lacking.iter().map(|(it, reason)| (it.name(), reason.clone())));
            omitted.extend(support.barrier.clone().err().map(|it| (LaneSupport::BARRIER, it)));
            Ok(support)
        }
        Err(reason) if plan.has_default_mix() => {
            plan.workload = [QUEUE].into_iter().collect();
            omitted.insert(MIX, reason);
            Ok(LaneSupport::complete(true))
        }
        Err(reason) => Err(Failure::usage(format!("{reason}; lanes need that"))),
    }
}

/// Returns the kinds of steps that `lanes` cannot run as written, each with the reason. A comparison
/// reports those of its lanes itself, and a scenario with plain lanes has asked for their omissions.
pub(super) fn omitted_steps(lanes: &[LanePlan], support: &LaneSupport) -> BTreeMap<String, String> {
    let mut lanes: Vec<_> = lanes.iter().filter(|it| !it.compared).cloned().collect();
    lanes.iter_mut().filter(|_| support.is_plain).for_each(make_plain);
    let steps = lanes.iter().flat_map(|it| &it.phases).flatten();
    steps.filter_map(|it| Some((it.name().to_owned(), support.obstacle(it)?.to_owned()))).collect()
}

/// Fails if lanes would change topics, although no barrier or no view would show the result.
fn check(plan: &Plan, support: &LaneSupport) -> Result<(), String> {
    let mut names = plan.workloads().into_iter().map(workloads::Workload::name);
    if support.is_plain && !names.any(|name| name == "log") {
        return Ok(());
    }
    let no_configs = support.lacking.get(&LaneFeature::TopicConfigs);
    support.barrier.as_ref().err().or(no_configs).cloned().map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::options::patch::tests::plan;

    #[test]
    fn failed_trial_removes_the_default_mix_but_rejects_requested_lanes() {
        let fitted = |flags| {
            let (mut plan, mut omitted) = (plan(flags).unwrap(), Omitted::new());
            fit(&mut plan, Err("no API".to_owned()), &mut omitted).map_err(|it| it.message)?;
            Ok::<_, String>((plan.workload.to_string(), omitted))
        };
        assert_eq!(fitted(""), Ok((QUEUE.to_owned(), [(MIX, "no API".to_owned())].into())));
        for flags in ["--workload mix", "--workload lanes", "--workload queue,mix --nemesis kill"] {
            assert_eq!(fitted(flags), Err("no API; lanes need that".to_owned()), "{flags}");
        }
    }

    #[test]
    fn only_lanes_that_change_no_topic_do_without_a_barrier() {
        for (workload, is_plain, is_accepted) in
            [("lanes", true, true), ("lanes", false, false), ("log", true, false)]
        {
            let (mut support, mut omitted) = (LaneSupport::complete(is_plain), Omitted::new());
            support.barrier = Err("no config".to_owned());
            let mut plan = plan(&format!("--workload {workload}")).unwrap();
            assert_eq!(fit(&mut plan, Ok((support, None)), &mut omitted).is_ok(), is_accepted);
            assert_eq!(omitted.contains_key("metadata-barrier"), is_accepted);
        }
    }
}
