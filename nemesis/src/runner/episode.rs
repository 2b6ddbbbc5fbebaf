//! Summarizes a steered episode, which has dozens of injections and heals, on one line.

use std::time::Duration;

use cluster::NodeName;
use cluster::relay::Message;
use history::fault::{FaultTargets, MessageAction, MessageSide};

use super::progress::{describe_traffic, summary};
use crate::faults::FaultKind;

/// The faults of one kind, as a verb, their distinct objects and a noun.
#[derive(Debug)]
struct Clause {
    verb: &'static str,
    objects: Vec<String>,
    noun: &'static str,
}

/// What has been done since the last `aim` step.
#[derive(Debug, Default)]
pub(crate) struct Episode {
    clauses: Vec<Clause>,
    /// Whether the cluster recovered after the last fault, and the length of that wait.
    recovery: Option<(bool, Duration)>,
}

impl Episode {
    pub(crate) fn add_fault(&mut self, kind: FaultKind, targets: &FaultTargets) {
        let Some(clause) = clause(kind, targets) else { return };
        self.recovery = None;
        let Some(known) =
            self.clauses.iter_mut().find(|it| (it.verb, it.noun) == (clause.verb, clause.noun))
        else {
            return self.clauses.push(clause);
        };
        for object in clause.objects {
            if !known.objects.contains(&object) {
                known.objects.push(object);
            }
        }
    }

    /// Notes that a rule for a service was healed before it had matched a message.
    pub(crate) fn add_unmatched(&mut self, kind: FaultKind, targets: &FaultTargets) {
        let Some(own) = clause(kind, targets).filter(|it| it.noun.is_empty()) else { return };
        let clauses = self.clauses.iter_mut().filter(|it| it.verb == own.verb);
        for object in clauses.flat_map(|it| &mut it.objects).filter(|it| own.objects.contains(it)) {
            object.push_str(" (there were none)");
        }
    }

    pub(crate) const fn set_recovery(&mut self, is_recovered: bool, waited: Duration) {
        self.recovery = Some((is_recovered, waited));
    }

    /// Describes the faults and the cluster's `reactions`. Returns `None` if nothing was injected.
    pub(crate) fn describe(&self, reactions: Option<String>) -> Option<String> {
        let faults = self
            .clauses
            .iter()
            .map(|Clause { verb, objects, noun }| format!("{verb} {}{noun}", objects.join(", ")));
        let faults = Some(faults.collect::<Vec<_>>().join("; ")).filter(|it| !it.is_empty())?;
        let recovery = self.recovery.map(|(is_recovered, waited)| {
            let words = if is_recovered { "recovered in" } else { "NOT recovered after" };
            format!("{words} {:.1} s", waited.as_secs_f64())
        });
        let response = reactions.into_iter().chain(recovery).collect::<Vec<_>>().join("; ");
        Some(if response.is_empty() { faults } else { format!("{faults} -> {response}") })
    }
}

/// Returns `None` for a rule that only counts messages.
fn clause(kind: FaultKind, targets: &FaultTargets) -> Option<Clause> {
    if let Some(rule) = &targets.rule {
        let verb = match rule.action {
            MessageAction::Hold | MessageAction::Detach => "held",
            MessageAction::Drop => "dropped",
            MessageAction::Delay { .. } => "delayed",
            MessageAction::Reject { .. } => "rejected",
            MessageAction::Observe => return None,
        };
        let (ends, traffic) = match rule.side {
            MessageSide::Requests => (&rule.to, "requests to"),
            MessageSide::Responses => (&rule.from, "responses from"),
        };
        let is_service = |name: &str| {
            NodeName::try_from(name.to_owned()).is_ok_and(|it| it.service_name().is_some())
        };
        if let [end] = ends.as_slice()
            && is_service(end.as_str())
        {
            return Some(Clause {
                verb,
                objects: vec![format!("{traffic} {}", end.as_str())],
                noun: "",
            });
        }
        let api = if rule.api == Message::ANY.to_string() { "all" } else { &rule.api };
        return Some(Clause { verb, objects: vec![api.to_owned()], noun: " messages" });
    }
    let nodes = targets.nodes.clone().filter(|it| !it.is_empty());
    let (verb, objects) = match (kind, nodes, describe_traffic(targets)) {
        (FaultKind::KILL, Some(nodes), _) => ("killed", nodes),
        (FaultKind::LOSE_TAIL, Some(nodes), _) => ("killed and tore the logs of", nodes),
        (FaultKind::STOP, Some(nodes), _) => ("stopped", nodes),
        (FaultKind::PAUSE, Some(nodes), _) => ("paused", nodes),
        (FaultKind::PARTITION, _, Some(links)) => ("cut", vec![links]),
        _ => ("injected", vec![summary(kind, targets)]),
    };
    Some(Clause { verb, objects, noun: "" })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn rule(action: &str, api: &str) -> FaultTargets {
        let rule = json!({ "action": action, "side": "requests", "api": api, "from": ["n1"], "to": ["n2"] });
        from_value(json!({ "rule": rule })).unwrap()
    }

    #[test]
    fn rule_for_any_message_affects_all() {
        let mut episode = Episode::default();
        episode.add_fault(FaultKind::INTERCEPT, &rule("drop", "any"));
        assert_eq!(episode.describe(None).unwrap(), "dropped all messages");
    }

    #[test]
    fn rule_for_a_service_names_it() {
        let (mut episode, mut targets) = (Episode::default(), rule("drop", "any"));
        targets.rule.as_mut().unwrap().to = vec!["service-s3".to_owned().into()];
        episode.add_fault(FaultKind::INTERCEPT, &targets);
        assert_eq!(episode.describe(None).unwrap(), "dropped requests to service-s3");
        episode.add_unmatched(FaultKind::INTERCEPT, &targets);
        assert!(episode.describe(None).unwrap().ends_with("service-s3 (there were none)"));
    }

    #[test]
    fn faults_are_grouped_by_verb_and_only_a_later_recovery_is_stated() {
        let mut episode = Episode::default();
        episode.add_fault(FaultKind::INTERCEPT, &rule("observe", "Vote"));
        assert_eq!(episode.describe(None), None);
        for api in ["Fetch", "AlterPartition", "Fetch"] {
            episode.add_fault(FaultKind::INTERCEPT, &rule("hold", api));
        }
        episode.set_recovery(true, Duration::from_millis(400));
        let held = "held Fetch, AlterPartition messages";
        assert_eq!(episode.describe(None), Some(format!("{held} -> recovered in 0.4 s")));
        episode.add_fault(FaultKind::KILL, &FaultTargets::of_nodes(["n1"]));
        assert_eq!(episode.describe(None), Some(format!("{held}; killed n1")));
        episode.set_recovery(false, Duration::from_secs(9));
        assert_eq!(
            episode.describe(Some("n1 left ISRs".to_owned())),
            Some(format!("{held}; killed n1 -> n1 left ISRs; NOT recovered after 9.0 s"))
        );
    }
}
