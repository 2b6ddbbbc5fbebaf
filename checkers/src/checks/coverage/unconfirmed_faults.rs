//! Finds kinds of faults that never worked, and which the run therefore has not tested.
//!
//! This applies to hooks, and to every fault on a system that is not built in. On those, a fault can
//! fail each time for a reason that planning does not know, such as a target that the system lacks.
//! A run that was planned to fail the brokers' services must also have reached one of them.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::fault::{Fault, MessageAction};
use history::risky_state::RiskyState;

use crate::verdict::sentence::Sentence;

const UNMATCHED: &str = "it matched no message";

/// Returns true if `fault` is a rule of a proxy whose heals have counted no message.
fn has_matched_nothing(fault: &Fault) -> bool {
    let evidence = fault.heals.iter().flat_map(|heal| heal.evidence.values());
    let counts = evidence.filter_map(|it| it.stopped.or(it.intercepted));
    fault.targets.rule.as_ref().is_some_and(|rule| rule.action != MessageAction::Observe)
        && counts.max() == Some(0)
}

/// Returns a reason if the run aimed at the brokers' services, but no verified fault affected one.
fn untested_services(history: &History) -> Option<String> {
    let discovery = history.discovery.as_ref()?;
    discovery.aims.iter().filter_map(|it| RiskyState::named(it)).find(|it| it.is_of_service())?;
    let affects_service = |fault: &Fault| {
        let mut nodes = fault.nodes().iter().map(String::as_str).chain(fault.link_ends());
        nodes.any(|node| discovery.is_service(node))
    };
    let mut verified = history.faults().attempts.iter().filter(|it| it.is_verified());
    (!verified.any(affects_service))
        .then(|| "the run ended before any fault affected a service; raise --time-limit".to_owned())
}

/// Returns a reason for each such kind of fault that was attempted but never verified.
pub(crate) fn unconfirmed_faults(history: &History) -> Vec<Sentence> {
    let (mut installed, mut unconfirmed) = (BTreeSet::new(), BTreeMap::new());
    let attempts = history.faults().attempts.iter();
    for fault in attempts.filter(|fault| fault.targets.hook || history.discovery.is_some()) {
        if fault.is_verified() && !has_matched_nothing(fault) {
            installed.insert(&fault.name);
        } else if let Some(report) = &fault.injection {
            let fallback = if fault.is_verified() { UNMATCHED } else { "" };
            unconfirmed.insert(&fault.name, (report, fault.targets.hook, fallback));
        }
    }
    unconfirmed.retain(|fault, _| !installed.contains(fault));
    let reasons = unconfirmed.into_iter().map(|(fault, (report, is_hook, fallback))| {
        let problem = report.problems.values().next().map_or(fallback, String::as_str);
        let failure = if is_hook {
            "hook never injected a verified fault"
        } else {
            "fault never took effect"
        };
        Sentence::new(format!("the {fault} {failure}"))
            .at(report.at.index)
            .then(format!(": {problem}"))
    });
    reasons.chain(untested_services(history).map(Sentence::new)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fixture::Fixture;

    fn reasons_of(history: &history::History) -> Vec<String> {
        super::unconfirmed_faults(history).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn hook_must_be_verified_at_least_once() {
        for (outcomes, is_reported) in
            [(["skipped", "indeterminate"], true), (["installed", "indeterminate"], false)]
        {
            let lines = outcomes.iter().enumerate().map(|(index, outcome)| {
                let value =
                    json!({ "id": index, "phase": "done", "hook": true, "outcome": outcome });
                let event = json!({
                    "index": index, "time": 0, "process": "nemesis", "type": "info", "f": "kill",
                    "value": value,
                });
                event.to_string() + "\n"
            });
            let reasons = crate::judge(
                &history::History::read(lines.collect::<String>().as_bytes()).unwrap(),
                &crate::Options::default(),
            )
            .reasons();
            assert_eq!(reasons.iter().any(|it| it.contains("kill hook")), is_reported);
        }
    }

    #[test]
    fn each_kind_of_fault_must_take_effect_on_a_discovered_system() {
        for (is_discovered, outcome, is_reported) in
            [(true, "skipped", true), (true, "installed", false), (false, "skipped", false)]
        {
            let mut run = Fixture::default();
            if is_discovered {
                run.observe("discovery", json!({}));
            }
            run.fault("pause", "n1").heal().fault("kill", "n1").with("outcome", json!(outcome));
            let reasons = reasons_of(&run.history());
            assert_eq!(reasons.iter().any(|it| it.contains("kill fault never")), is_reported);
        }
    }

    #[test]
    fn run_that_aims_at_services_must_affect_one_that_is_no_broker() {
        for (aim, target, is_reported) in [
            ("service-crash", "n1", true),
            ("service-crash", "service-broker", true),
            ("service-crash", "service-zookeeper", false),
            ("service-crash", "n1->service-zookeeper", false),
            ("cold-start", "n1", false),
        ] {
            let mut run = Fixture::default();
            let discovery = json!({ "aims": [aim], "broker_services": ["service-broker"] });
            run.observe("discovery", discovery).fault("pause", target).heal();
            let reasons = reasons_of(&run.history());
            assert_eq!(reasons.len(), usize::from(is_reported), "{aim}, {target}: {reasons:?}");
        }
    }

    #[test]
    fn interception_takes_effect_only_if_it_matches_a_message() {
        for (stopped, is_reported) in [(0, true), (1, false)] {
            let rule = json!({
                "action": "drop", "side": "requests", "api": "any", "from": ["n1"], "to": ["service-s3"],
            });
            let mut run = Fixture::default();
            run.observe("discovery", json!({})).fault("intercept", "n1").with("rule", rule);
            run.heal().with("evidence", json!({ "relays": { "stopped": stopped } }));
            let reasons = reasons_of(&run.history());
            assert_eq!(reasons.iter().any(|it| it.ends_with(super::UNMATCHED)), is_reported);
        }
    }
}
