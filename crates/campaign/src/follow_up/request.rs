//! The follow-up that a user starts on a run, a history or a finding.
//!
//! Its state is in `results/follow-up/NAME/`, where the same command finds it again. The attempts on a build
//! stay for as long as the command names that build. A finding starts with a copy of what its nights have
//! learned, and their own follow-up never changes.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use checkers::Validity;
use diagnosis::diagnosed_violations;
use diagnosis::{Cause, DefectId, Identified as _, diagnose, excused};
use rig::plan::nodes::system::SystemKind;
use rig::plan::{Expectation, Plan};
use rig::process::console::print_notice;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::process::quoting::sanitized;
use rig::store::build::Build;
use rig::store::input::{Input, load};
use rig::store::{self, RunDir, near, write_json};
use serde::Deserialize as _;

use super::answers::{Answers, Facts};
use super::commits::{Checkout, clean};
use super::followed::Followed;
use super::kept::KeptBuilds;
use super::systems::{cluster_of, identify};
use super::turn::{Owner, Turn, verified};
use crate::bisect::{Subject, repeatable};
use crate::findings::{FollowUp, Located, Register, Stage, Tracked, Tried, Which, digest};
use crate::known::{is_known_in_any_version, last_release_up_to, names_mechanism};
use crate::migrate::FOLLOW_UP;
use crate::result::bisection::{Conclusion, Step};
use crate::result::{Finding, LOST_WRITE, Target, command_line};
use crate::run_findings::all_findings;
use crate::runner::{Concurrency, write_file};
use crate::stored_file;

const FILE: &str = "follow-up.json";

/// The arguments of the command.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// A run, a history or the ID of a finding.
    pub subject: &'a str,
    pub results: &'a Path,
    /// The builds to search, oldest first. The last one has failed.
    pub systems: &'a [String],
    pub baseline: Option<&'a str>,
    /// `GOOD` or `GOOD..BAD`.
    pub commits: Option<&'a str>,
    pub build_command: Option<&'a str>,
    pub jvm_options: &'a [String],
    pub jobs: Option<usize>,
}

/// Returns the command that follows up the failed `run`, unless that cannot be repeated or was meant to
/// fail.
pub fn command_for(run: &RunDir) -> Option<String> {
    let plan = run.read_test().ok()?.plan;
    let is_expected = plan.scenario.as_ref().is_some_and(|it| it.expected != Expectation::Valid);
    let is_local = plan.cluster.existing.is_none();
    let cluster = repeatable(plan, "").ok().filter(|_| is_local && !is_expected)?.cluster;
    let system = cluster.system_value();
    let own = system.split_once('@');
    let baseline = match cluster.system {
        SystemKind::Kafka => last_release_up_to(&cluster.version),
        SystemKind::Highwater if own.is_some() => Some(cluster.system.name().to_owned()),
        _ => None,
    };
    let baseline = baseline.unwrap_or_else(|| SystemKind::Kafka.name().to_owned());
    let system = match own.filter(|it| Path::new(it.1).is_absolute()) {
        Some((kind, path)) => {
            let path: PathBuf = Path::new(".").join(near(Path::new(path))).components().collect();
            format!("{kind}@{}", path.display())
        }
        None => system.clone(),
    };
    let path = near(run.path()).to_string_lossy().into_owned();
    let words = ["bisect", &path, "--systems", &system, "--baseline", &baseline].map(str::to_owned);
    let words: Vec<_> = words.into_iter().chain(jvm_flags(&cluster.jvm_options)).collect();
    Some(sanitized(&command_line(&words)))
}

fn jvm_flags(options: &[String]) -> impl Iterator<Item = String> {
    options.iter().map(|it| format!("--jvm-option={it}"))
}

/// A follow-up that is ready to run.
pub struct Inquiry<'a> {
    request: &'a Request<'a>,
    followed: Followed,
    follow_up: FollowUp,
    violation: Located,
    what_broke: String,
    /// The value of `--system` for the failed build.
    system: String,
    is_own_baseline: bool,
    /// The source of the earlier builds if those are commits, or else the reason why not.
    checkout: Result<Checkout, String>,
    kept: KeptBuilds,
}

impl<'a> Inquiry<'a> {
    /// Reads the failure and identifies the builds. Blocks the thread.
    ///
    /// # Errors
    /// The subject has no violation or cannot be repeated, or a build or commit does not exist.
    pub fn open(request: &'a Request<'a>) -> Result<Self, Failure> {
        let Request { subject, results, .. } = *request;
        let register = Register::read(results)?;
        let findings = register.findings();
        let tracked =
            findings.iter().copied().find(|it| it.has_id(subject) || it.has_name(subject));
        let of_night = tracked.and_then(|it| it.follow_up.as_ref());
        let path = match (of_night, tracked) {
            (Some(follow_up), _) => follow_up.stored_run(results)?.path().to_owned(),
            (None, Some(tracked)) => tracked.stored_run(results)?.path().to_owned(),
            (None, None)
                if Path::new(subject).exists() || store::find(results, subject).is_ok() =>
            {
                subject.into()
            }
            (None, None) => {
                return Err(Failure::bad_data(format!(
                    "`{subject}` is no file, and no run or finding in {}; `highwater runs` and \
                     `highwater findings` list those",
                    results.display()
                )));
            }
        };
        let input = load(std::slice::from_ref(&path), results, &<_>::default())?;
        let path = input.run_dir.as_ref().map_or(path, |it| near(it.path()));
        let (plan, violations) = violations_of(&input)?;
        let plan = plan.map(|it| repeatable(it, subject)).transpose()?;
        let lead = lead_of(&input, &violations, tracked)
            .ok_or_else(|| Failure::usage(format!("{subject} has no violation to follow up")))?;

        let (system, kept) =
            (own_system(request, &input, plan.as_ref())?, KeptBuilds::read(results)?);
        let measured = of_night.filter(|it| it.measurement() == Step::Done(Conclusion::Bad));
        let mut follow_up = if let Some(measured) = measured {
            measured.clone()
        } else {
            let own = Tried::new(system.clone(), identify(&system)?);
            if Build::recorded(&input.history).is_some_and(|it| !it.is_same(&own.build)) {
                print_notice(&format!("warning: {subject} did not run on this build of {system}"));
            }
            FollowUp::new(vec![lead.name().to_string()], own)
        };
        if let Some(plan) = &plan {
            Subject::of_followed(&follow_up, plan.clone()).with_jvm_options(request.jvm_options)?;
        }
        let is_scenario = plan.as_ref().is_some_and(|it| it.scenario.is_some());
        if measured.is_none() && !is_scenario {
            let took_ms = input.verdict.stats.duration_ns / 1_000_000;
            follow_up.give_head_start(if plan.is_some() { took_ms } else { u64::MAX });
        }
        let followed = Followed {
            name: tracked
                .map_or_else(|| "the failure".to_owned(), |it| format!("finding {}", it.id)),
            title: title_of(lead),
            dir: results.join("follow-up").join(dir_name(&path, &lead.name())),
            plan: plan.ok_or_else(|| format!("{subject} has no plan that could be repeated")),
            is_scenario,
            trusts_test: names_mechanism(&lead.name()),
            violations: violations.clone(),
        };
        let stored: Option<FollowUp> =
            stored_file::read_if_intact(FOLLOW_UP, &followed.dir.join(FILE))?;
        let has_test = |it: &FollowUp| it.test.is_none() || followed.test_file().exists();
        match stored.filter(|it| it.own.build.is_same(&follow_up.own.build) && has_test(it)) {
            Some(stored) => follow_up = stored,
            None => match measured.and(tracked).and_then(|it| it.regression_test(results)) {
                Some(text) => write_file(&followed.test_file(), &text)?,
                None => follow_up.test = None,
            },
        }
        // Whoever repeats the command may have removed the obstacle.
        (follow_up.problem, follow_up.shrink_failure) = (None, None);
        (follow_up.own.trial.is_unusable, follow_up.own.trial.system) = (false, system.clone());

        let mut inquiry = Self {
            request,
            what_broke: format!(
                "{}. {} ({}).",
                input.verdict.headline(),
                title_of(lead),
                lead.name()
            ),
            violation: Located::of(&path, Some(lead)),
            is_own_baseline: false,
            checkout: Checkout::of(&system, request.build_command),
            followed,
            follow_up,
            system,
            kept,
        };
        inquiry.set_baseline()?;
        inquiry.set_earlier_builds()?;
        let dir = inquiry.dir();
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        Ok(inquiry)
    }

    /// Returns the directory with the state, the attempts and the test.
    pub fn dir(&self) -> &Path {
        &self.followed.dir
    }

    fn set_baseline(&mut self) -> Result<(), Failure> {
        let Some(system) = self.request.baseline else { return Ok(()) };
        let build = identify(system)
            .map_err(|it| Failure { message: format!("--baseline: {it}"), ..it })?;
        self.is_own_baseline = build.is_same(&self.follow_up.own.build);
        let baseline = (!self.is_own_baseline).then(|| Tried::new(system.to_owned(), build));
        self.follow_up.set_baseline(baseline.as_ref());
        Ok(())
    }

    /// Takes the builds of `--systems`, or else the commits, or else those that nights have kept.
    fn set_earlier_builds(&mut self) -> Result<(), Failure> {
        let Request { systems, baseline, commits, build_command, .. } = *self.request;
        let (own, listed) =
            (&self.follow_up.own.build, &systems[..systems.len().saturating_sub(1)]);
        let needs_checkout = commits.is_some() || build_command.is_some();
        if !listed.is_empty() && needs_checkout {
            return Err(Failure::usage("--commits and --build take one checkout in --systems"));
        }
        if !listed.is_empty() || (self.is_own_baseline && !needs_checkout) {
            self.checkout = Err(String::new());
        }
        let earlier = match &self.checkout {
            Ok(checkout) => {
                let release = baseline.map(cluster_of).transpose()?.map(|it| it.version);
                checkout.commits(commits, own, release.as_deref()).map_err(Failure::usage)?
            }
            Err(reason) if needs_checkout => return Err(Failure::usage(reason.clone())),
            Err(_) if listed.is_empty() => {
                let name = self.kept.name_of(&self.system);
                name.map_or_default(|it| self.kept.before(it, own))
            }
            Err(_) => {
                let tried = |it: &String| Ok(Tried::new(it.clone(), identify(it)?));
                listed.iter().map(tried).collect::<Result<_, Failure>>()?
            }
        };
        let stored = std::mem::take(&mut self.follow_up.earlier);
        let stored: Vec<_> =
            stored.iter().filter(|it| !it.trial.is_unusable && it.trial.attempts() > 0).collect();
        let with_attempts = |mut new: Tried| {
            let old =
                stored.iter().find(|it| it.build == new.build || it.build.is_same(&new.build));
            if let Some(old) = old {
                let system = std::mem::replace(&mut new.trial, old.trial.clone()).system;
                new.trial.system = system;
            }
            new
        };
        self.follow_up.earlier = earlier.into_iter().map(with_attempts).collect();
        Ok(())
    }

    /// Works until every question has its answer or cannot get one, or until a signal arrives.
    ///
    /// # Errors
    /// The rig itself failed.
    pub async fn run(&self, interrupts: &Interrupts) -> Result<Answers, Failure> {
        let (Request { jvm_options, jobs, baseline, .. }, followed) =
            (*self.request, &self.followed);
        let (mut follow_up, owner) =
            (self.follow_up.clone(), &Running { inquiry: self, interrupts });
        let jobs = Concurrency::of_flag(jobs);
        let turn =
            Turn { owner, followed, jvm_options, jobs, end: None, deadline: None, interrupts };
        while turn.take(&mut follow_up, Stage::Shrinking).await? {}
        if follow_up.is_finished() {
            clean(&followed.dir);
        }
        let facts = Facts {
            what_broke: &self.what_broke,
            system: &self.system,
            flags: jvm_flags(jvm_options).collect(),
            test_file: &followed.test_file(),
            same_baseline: baseline.filter(|_| self.is_own_baseline),
            has_commits: match &self.checkout {
                Err(reason) if follow_up.earlier.is_empty() => Err(reason),
                checkout => Ok(checkout.is_ok()),
            },
        };
        Ok(Answers::new(&follow_up, &facts))
    }
}

struct Running<'a> {
    inquiry: &'a Inquiry<'a>,
    interrupts: &'a Interrupts,
}

impl Owner for Running<'_> {
    async fn locate(&self, Tried { build, trial }: &Tried, which: Which) -> Result<String, String> {
        let Inquiry { checkout, kept, followed, .. } = self.inquiry;
        if let (Which::Earlier(_), Ok(checkout)) = (which, checkout) {
            return checkout.build(&trial.system, &followed.dir, self.interrupts).await;
        }
        match (verified(trial.system.clone(), build).await, kept.system_of(build)) {
            (Err(_), Some(copy)) => verified(copy, build).await,
            (found, _) => found,
        }
    }

    fn violation(&self, _: &FollowUp) -> Result<Located, Failure> {
        Ok(self.inquiry.violation.clone())
    }

    fn store(&self, follow_up: &FollowUp) -> Result<(), Failure> {
        Ok(write_json(&self.inquiry.dir().join(FILE), &FOLLOW_UP.stamp(follow_up))?)
    }
}

/// Returns the recorded plan of `input`, if it has one, and its violations.
fn violations_of(input: &Input) -> Result<(Option<Plan>, Vec<Finding>), Failure> {
    let Input { history, verdict, run_dir, .. } = input;
    if let Some(run) = run_dir {
        return Ok((Some(run.read_test()?.plan), all_findings(run)?));
    }
    let plan = history.plan.as_ref().and_then(|it| Plan::deserialize(it).ok()).map(Plan::portable);
    let is_invalid = verdict.valid == Validity::False;
    let found = is_invalid.then(|| diagnosed_violations(history, verdict, |_, _| None));
    let all = Finding::all(&found.unwrap_or_default(), &plan.clone().unwrap_or_default(), verdict);
    Ok((plan, all))
}

/// Returns the violation to follow up: the worst one of `tracked`, or else of the run. A fork's run can
/// have a defect of stock Kafka beside its own, so a known one comes last.
fn lead_of<'a>(
    input: &Input,
    violations: &'a [Finding],
    tracked: Option<&Tracked>,
) -> Option<&'a Finding> {
    let names = tracked.map(|it| it.merged.iter().chain([&it.name]).map(|it| DefectId::parse(it)));
    let target = Target { defects: names.into_iter().flatten().collect(), ..Target::default() };
    let diagnoses = diagnose(&input.history, &input.verdict);
    let is_known = excused(violations, is_known_in_any_version);
    let rank = |(it, is_known): &(&Finding, bool)| {
        // The summary names the first diagnosis. Without one, a crash goes before its symptoms.
        let position = diagnoses.iter().position(|own| own.cause == *it.name());
        let is_symptom = it.symptom_of.is_some() && it.diagnosis().is_none();
        let harm = (it.class, it.anomaly != LOST_WRITE);
        (*is_known, harm, is_symptom, position.unwrap_or(usize::MAX))
    };
    let own = violations.iter().zip(is_known).filter(|it| target.is_shown_by(it.0));
    own.min_by_key(rank).map(|it| it.0)
}

fn title_of(lead: &Finding) -> String {
    lead.name().cause().map_or_else(|| format!("It has {}", lead.anomaly), Cause::title)
}

/// Returns the value of `--system` for the failed build. A stored path is never started, unless this host
/// has run that very build.
fn own_system(
    request: &Request<'_>,
    input: &Input,
    plan: Option<&Plan>,
) -> Result<String, Failure> {
    let recorded = Build::recorded(&input.history);
    let release = || {
        let system = plan?.clone().portable().cluster;
        let is_named = SystemKind::ALL.contains(&system.system);
        let system = is_named.then(|| system.system_value())?;
        let is_same = |it: &Build| identify(&system).is_ok_and(|own| own.is_same(it));
        recorded.as_ref().is_some_and(is_same).then_some(system)
    };
    let found =
        request.systems.last().cloned().or_else(|| recorded.as_ref()?.locate()).or_else(release);
    found.ok_or_else(|| {
        let subject = request.subject;
        Failure::usage(format!(
            "this host does not know the build of {subject}; name it in --systems"
        ))
    })
}

fn dir_name(path: &Path, defect: &str) -> String {
    let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    digest(&format!("{}\n{defect}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_of_the_first_format_is_read_completely() {
        let stored: serde_json::Value = include_str!("follow-up-1.json").parse().unwrap();
        let follow_up: FollowUp = FOLLOW_UP.read(stored.clone()).unwrap();
        assert_eq!(serde_json::json!(FOLLOW_UP.stamp(&follow_up)), stored);
        let (_, culprit, _) = follow_up.boundary().unwrap();
        assert_eq!(culprit.build.label.as_deref(), Some("Change 5"));
    }
}
