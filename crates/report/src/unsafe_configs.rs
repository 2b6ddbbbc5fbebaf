//! Traces a loss back to the lines of the user's properties files that permitted it.
//!
//! A config is named only if it was in effect and is a precondition of the diagnosed cause, so a
//! broker's bug is not blamed on it. If the cause is unknown, every such config is a candidate.

use std::path::Path;

use checkers::Verdict;
use diagnosis::causes::{Cause, Weakness};
use diagnosis::{Basis, Diagnosis, diagnose};
use history::History;
use rig::plan::Plan;
use rig::plan::options::config_file::Applied;
use rig::store::RunDir;

fn weakness_of(config: &Applied) -> Option<Weakness> {
    match (config.name.as_str(), config.value.as_str()) {
        ("acks", "0" | "1") => Some(Weakness::LeaderAcks),
        ("unclean.leader.election.enable", "true") => Some(Weakness::UncleanElections),
        ("min.insync.replicas", "1") => Some(Weakness::SingleCopy),
        ("flush.messages" | "log.flush.interval.messages", count) if count != "1" => {
            Some(Weakness::DeferredFlush)
        }
        _ => None,
    }
}

/// Returns the weaknesses that make `cause` possible. `None` stands for an unexplained loss.
fn permitting(cause: Option<&str>) -> &'static [Weakness] {
    let Some(cause) = cause else {
        return &[Weakness::LeaderAcks, Weakness::UncleanElections, Weakness::SingleCopy];
    };
    Cause::from_id(cause).map_or_default(|it| it.spec().permitted_by)
}

/// Diagnoses a history, and cites the responsible configs if it belongs to a stored run.
pub fn diagnose_with_configs(
    history: &History,
    verdict: &Verdict,
    run_dir: Option<&Path>,
) -> Vec<Diagnosis> {
    let mut diagnoses = diagnose(history, verdict);
    if let Some(Ok(test)) = run_dir.map(|dir| RunDir::open(dir.to_owned()).read_test()) {
        for diagnosis in &mut diagnoses {
            cite_configs(diagnosis, &test.plan);
        }
    }
    diagnoses
}

fn cite_configs(diagnosis: &mut Diagnosis, plan: &Plan) {
    let is_unexplained = diagnosis.basis == Basis::Unknown && diagnosis.lost_writes > 0;
    let cause = (!is_unexplained).then_some(diagnosis.cause.as_str());
    diagnosis.summary.extend(config_citation(cause, plan));
}

/// Returns a sentence to append to the description of `cause`, if a file of `plan` permitted it.
pub fn config_citation(cause: Option<&str>, plan: &Plan) -> Option<String> {
    let weaknesses = permitting(cause);
    let configs: Vec<String> = plan
        .effective_file_configs()
        .filter(|(_, config)| weakness_of(config).is_some_and(|it| weaknesses.contains(&it)))
        .map(|(file, config)| file.cite(config))
        .collect();
    let verb = if cause.is_some() { "Expected" } else { "Possibly expected" };
    (!configs.is_empty()).then(|| format!(" {verb} with {}.", configs.join(" and ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The `config_files` of a stored plan.
    const STORED: &str = r#"[{"path": "server.properties", "scope": "system",
        "applied": [{"line": 7, "name": "unclean.leader.election.enable", "value": "true"}],
        "not_applied": [{"line": 1, "name": "node.id", "reason": "the rig sets IDs and roles"}]}]"#;

    #[test]
    fn config_is_cited_only_for_its_cause_and_while_it_is_in_effect() {
        let name = "unclean.leader.election.enable";
        let cited = |cause: &str, basis, plan: &Plan| {
            let mut diagnosis =
                Diagnosis { cause: cause.into(), basis, lost_writes: 1, ..Diagnosis::default() };
            cite_configs(&mut diagnosis, plan);
            diagnosis.summary
        };
        let mut plan = Plan::default();
        plan.config_files = serde_json::from_str(STORED).unwrap();
        plan.cluster.system_config.insert(name.into(), "true".into());
        assert_eq!(
            cited("unclean-election", Basis::Observed, &plan),
            format!(" Expected with {name}=true (server.properties:7).")
        );
        assert!(cited("lost-write.unexplained", Basis::Unknown, &plan).starts_with(" Possibly"));
        assert_eq!(cited("isr.member-lost-records", Basis::Observed, &plan), "");
        assert_eq!(cited("acks-1.paused-leader", Basis::Observed, &plan), "");
        plan.topic_config.insert(name.into(), "false".into());
        assert_eq!(cited("unclean-election", Basis::Observed, &plan), "");
    }
}
