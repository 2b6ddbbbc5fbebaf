//! What a bisection runs on each build, and which result counts as a reproduction.

use std::path::Path;

use rig::plan::load::client::{ClientChoice, JavaVersion};
use rig::plan::nodes::system::{SystemKind, parse_system};
use rig::plan::options::patch::PlanPatch;
use rig::plan::{Expectation, Plan};
use rig::process::exit::{Exit, Failure};
use rig::process::quoting::sanitized;
use rig::scenario::{self, Scenario};
use rig::store::{self, RunDir};
use rig::systems::SystemFlag;

use crate::findings::{FollowUp, Register, Tracked, digest, is_digest};
use crate::known::releases_around;
use crate::result::{LOST_WRITE, Rate, Target};
use crate::run_findings::all_findings;
use crate::track_record;
use diagnosis::{DefectId, Identified};

#[derive(Debug)]
enum Source {
    Run(Box<Plan>),
    Scenario(Box<Scenario>),
}

/// A finding, a run or a scenario.
#[derive(Debug)]
pub struct Subject {
    source: Source,
    pub(crate) target: Target,
    /// True if the target is a violation that the scenario, if there is one, does not expect.
    is_unexpected: bool,
    /// The rate that a night has measured on a build with the defect.
    pub(super) measured: Rate,
    /// The options for the builds that run in a JVM.
    jvm_options: Option<Vec<String>>,
}

impl Subject {
    /// Resolves `text`. `system` is one of the systems to search, if the user has named them.
    ///
    /// # Errors
    /// Fails if `text` names nothing, or nothing that has a violation to reproduce.
    pub fn find(results: &Path, text: &str, system: Option<&str>) -> Result<Self, Failure> {
        let register = Register::read(results)?;
        if register.findings().iter().any(|it| it.id == text || it.has_name(text)) {
            return Self::of_finding(results, register.find(text)?);
        }
        if let Ok(run) = store::find(results, text) {
            return Self::of_run(&run, None);
        }
        if is_digest(text) {
            Register::read_existing(results)?.find(text)?;
        }
        let mut variants =
            scenario::find(&[text.to_owned()]).map_err(|failure| match failure.exit {
                Exit::Usage => Failure::usage(format!(
                    "no finding or run is named `{text}`, nor any scenario; `highwater findings`, \
                 `runs` and `scenario list` show them"
                )),
                _ => failure,
            })?;
        if variants.len() != 1 {
            let names = variants.iter().map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ");
            return Err(Failure::usage(format!("expected one scenario, but `{text}` is {names}")));
        }
        let kind = system.map(parse_system).transpose()?.map_or(SystemKind::Kafka, |it| it.0);
        Ok(Self::of_scenario(variants.remove(0), kind))
    }

    fn of_finding(results: &Path, finding: &Tracked) -> Result<Self, Failure> {
        if !finding.has_anomaly() {
            return Err(Failure::usage(format!(
                "finding {} has no anomaly to reproduce",
                finding.id
            )));
        }
        if let Some(follow_up) = finding.follow_up.as_ref().filter(|it| it.own.trial.is_bad()) {
            let test = follow_up.test.filter(|it| !it.is_whole && !follow_up.runs_test);
            let runs_test = test.is_some() || follow_up.runs_test;
            let subject = if runs_test {
                Self::of_test(follow_up, &results.join(FollowUp::test_file(&finding.id)))?
            } else {
                Self::of_followed(follow_up, repeatable_plan(&follow_up.stored_run(results)?)?)
            };
            let own = Rate::sum([follow_up.own.trial.rate(), follow_up.own_runs]);
            let measured = test.map_or(own, |it| it.rate);
            return Ok(Self { measured, ..subject });
        }
        let names = finding.merged.iter().chain([&finding.name]);
        let defects = names.map(|it| DefectId::parse(it)).collect();
        let target = Some(Target { defects, ..Target::default() });
        Ok(Self { is_unexpected: true, ..Self::of_run(&finding.stored_run(results)?, target)? })
    }

    /// Returns the `plan` of the run that `follow_up` repeats.
    pub(crate) fn of_followed(follow_up: &FollowUp, plan: Plan) -> Self {
        Self { is_unexpected: true, ..Self::new(Source::Run(Box::new(plan)), target_of(follow_up)) }
    }

    /// Returns the regression test of `follow_up`, which is in `file`.
    pub(crate) fn of_test(follow_up: &FollowUp, file: &Path) -> Result<Self, Failure> {
        let scenario = scenario::find(&[file.to_string_lossy().into_owned()])?.into_iter().next();
        let scenario =
            scenario.ok_or_else(|| Failure::bad_data(format!("{} is empty", file.display())))?;
        Ok(Self::new(Source::Scenario(Box::new(scenario)), target_of(follow_up)))
    }

    fn new(source: Source, target: Target) -> Self {
        Self { source, target, is_unexpected: false, measured: Rate::default(), jvm_options: None }
    }

    /// Sets the options of Kafka's JVMs.
    ///
    /// # Errors
    /// Fails if there are none, but the run had some. They can run commands, so the stored ones are not used.
    pub fn with_jvm_options(self, options: &[String]) -> Result<Self, Failure> {
        match &self.source {
            Source::Run(plan) if options.is_empty() && !plan.cluster.jvm_options.is_empty() => {
                Err(Failure::usage(format!(
                    "the run had JVM options, which can run commands; confirm or replace them with --jvm-option: {}",
                    sanitized(&plan.cluster.jvm_options.join(" "))
                )))
            }
            _ => Ok(Self { jvm_options: (!options.is_empty()).then(|| options.to_vec()), ..self }),
        }
    }

    fn of_run(run: &RunDir, target: Option<Target>) -> Result<Self, Failure> {
        let plan = repeatable_plan(run)?;
        let target = target.map_or_else(|| primary_defect(run), Ok)?;
        Ok(Self::new(Source::Run(Box::new(plan)), target))
    }

    fn of_scenario(scenario: Scenario, system: SystemKind) -> Self {
        let (anomalies, causes) = match (&scenario.bug, scenario.expected(system)) {
            (Some(bug), _) => (vec![bug.anomaly.clone()], Vec::new()),
            (None, Expectation::Invalid { anomalies, causes }) => (anomalies, causes),
            (None, _) => Default::default(),
        };
        let target =
            Target { anomalies, defects: causes.into_iter().map(DefectId::from).collect() };
        Self::new(Source::Scenario(Box::new(scenario)), target)
    }

    /// Returns the Kafka releases up to one that has the defect, or from that one on.
    ///
    /// # Errors
    /// Fails if the subject is a run of another system, or there is nothing to search.
    pub fn releases(&self, seeks_fix: bool) -> Result<Vec<String>, Failure> {
        let affected = match &self.source {
            Source::Run(plan) if plan.cluster.system == SystemKind::Kafka => &plan.cluster.version,
            Source::Run(_) => "",
            Source::Scenario(it) => {
                it.bug.as_ref().map_or(cluster::kafka::DEFAULT_VERSION, |it| &it.affected)
            }
        };
        let releases = releases_around(affected, seeks_fix);
        if affected.is_empty() || releases.len() < 2 {
            return Err(Failure::usage(
                "there are no Kafka releases to search; name the builds with --systems, oldest first",
            ));
        }
        Ok(releases)
    }

    /// Returns the defects to reproduce, or else the anomalies.
    pub(super) fn name(&self) -> String {
        let mut target = self.target.clone();
        if !target.defects.is_empty() {
            target.anomalies.clear();
        }
        target.anomalies.sort();
        target.defects.sort();
        target.to_string()
    }

    /// Returns what identifies the subject in earlier bisections.
    pub(super) fn key(&self) -> Result<String, Failure> {
        let text = match &self.source {
            Source::Run(plan) => serde_json::json!(plan).to_string(),
            Source::Scenario(scenario) => scenario.to_toml()?,
        };
        Ok(digest(&format!("{}\n{text}", self.name())))
    }

    /// Returns the plan for `system`. If that could expect the target, it expects nothing instead.
    pub(super) fn plan(&self, system: &str) -> Result<Plan, Failure> {
        let mut flags = PlanPatch::default();
        flags.cluster.system = Some(system.to_owned());
        if parse_system(system)?.0.accepts(SystemFlag::JvmOption) {
            flags.cluster.jvm_option.clone_from(&self.jvm_options);
        }
        let mut plan = match &self.source {
            Source::Run(recorded) => flags.apply(Plan::clone(recorded))?,
            Source::Scenario(scenario) => match (&scenario.bug, system.strip_prefix("kafka:")) {
                (Some(bug), Some(version)) if !version.contains('@') => {
                    track_record::plan(scenario, bug, version)?
                }
                _ => {
                    flags.workload.client =
                        "java".parse().ok().filter(|_| scenario.needs_java_client);
                    scenario.plan(&flags)?
                }
            },
        };
        // Only its own build has the client of a snapshot.
        if matches!(&plan.client, ClientChoice::Java(JavaVersion(it)) if it.ends_with("-SNAPSHOT") && *it != plan.cluster.version)
        {
            plan.client =
                ClientChoice::Java(JavaVersion(cluster::kafka::DEFAULT_VERSION.to_owned()));
        }
        if let Some(scenario) = plan.scenario.as_mut().filter(|_| !self.is_unexpected)
            && let Expectation::Unsupported(reason) =
                std::mem::replace(&mut scenario.expected, Expectation::Valid)
        {
            return Err(Failure::usage(reason));
        }
        // The name of a scenario's run comes from its file, and may not be valid in a stored plan.
        "bisect".clone_into(&mut plan.name);
        Ok(plan)
    }
}

fn target_of(follow_up: &FollowUp) -> Target {
    let defects = follow_up.defects.iter().map(|it| DefectId::parse(it)).collect();
    Target { defects, ..Target::default() }
}

/// Returns the plan with which `run` is repeated.
pub(crate) fn repeatable_plan(run: &RunDir) -> Result<Plan, Failure> {
    let plan = run.read_test().map_err(|it| Failure::bad_data(format!("{it:#}")))?.plan;
    repeatable(plan, &run.path().display().to_string())
}

/// Returns the `plan` of the run `name` for a local cluster. A run may come from anyone, so it must not
/// choose a program to execute.
pub(crate) fn repeatable(mut plan: Plan, name: &str) -> Result<Plan, Failure> {
    let cluster = &plan.cluster;
    if matches!(plan.client, ClientChoice::Exec(_))
        || cluster.app.is_some()
        || cluster.upgrade.is_some()
    {
        return Err(Failure::usage(format!(
            "{name} names a client, an application or an upgrade, and stored commands are never \
             run; bisect a scenario instead"
        )));
    }
    plan.cluster.existing = None;
    Ok(plan)
}

/// Returns the most severe defect of `run`, even if its scenario expects it.
fn primary_defect(run: &RunDir) -> Result<Target, Failure> {
    let findings = all_findings(run)?;
    let leads = findings.iter().filter(|finding| finding.symptom_of.is_none());
    let primary = leads.min_by_key(|it| (it.class, it.anomaly != LOST_WRITE)).ok_or_else(|| {
        Failure::usage(format!("{} has no violation to reproduce", run.path().display()))
    })?;
    Ok(Target { defects: vec![primary.name()], ..Target::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::fixtures::{caused_by, record};

    #[test]
    fn unknown_id_is_not_taken_for_a_scenario() {
        let results = tempfile::tempdir().unwrap();
        let error = || Subject::find(results.path(), "18c4e639", None).unwrap_err().message;
        assert!(error().contains("has no nights; give --results"), "{}", error());
        std::fs::create_dir(results.path().join("nightly")).unwrap();
        assert!(error().starts_with("unknown finding `18c4e639`"), "{}", error());
    }

    #[test]
    fn scenario_is_reproduced_only_by_its_expected_anomaly_and_cause() {
        let subject = Subject::find(Path::new("none"), "moved-away-and-back", None).unwrap();
        for (run, expected) in [
            (caused_by("elr.reassigned-replica-elected", &["lost-write"]), true),
            (caused_by("elr.missing-log-elected", &["lost-write"]), false),
            (record(&["stuck-hw"]), false),
        ] {
            assert_eq!(subject.target.is_shown_by(&run.assessment.findings[0]), expected, "{run}");
        }
        let plan = subject.plan("kafka:4.1.1").unwrap();
        assert_eq!(plan.cluster.version, "4.1.1");
        assert_eq!(plan.scenario.unwrap().expected, Expectation::Valid);
    }
}
