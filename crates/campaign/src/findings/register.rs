//! The findings of all nights, and the changes that nights and users make to them.
//!
//! A cause describes how one run lost its writes, and a broken build loses them in several ways. The
//! causes in the test cases that a build has broken completely are therefore one finding, until
//! somebody accepts it. So are the defects that one run lists together, and those without a cause
//! that [resemble](Tracked::resembles) each other in one test case. Any other is a finding of its
//! own.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Class;
use checkers::LaneSignature;
use cluster::no_such;
use diagnosis::{Identified, are_related};
use rand::RngExt as _;
use rig::process::exit::Failure;
use serde::{Deserialize, Serialize};
use workloads::rng::stream;

use super::fingerprint::{Fingerprint, Run, most_specific, names_of, own_names};
use super::life::{Acceptance, Example, Stamp, State, Tracked};
use crate::known::{Issue, is_same_defect, names_mechanism};
use crate::result::{Finding, LOST_WRITE, Outcome, Rate, Release};

/// Returns eight hexadecimal digits that are the same on every host and in every release.
pub(crate) fn digest(text: &str) -> String {
    format!("{:08x}", stream(0, text).random::<u64>() >> 32)
}

fn id_of(system: &str, name: &str) -> String {
    digest(&format!("{system}\n{name}"))
}

/// Returns true if `text` has the form of a [`digest`].
pub(crate) fn is_digest(text: &str) -> bool {
    text.len() == 8 && text.bytes().all(|it| it.is_ascii_hexdigit())
}

/// The contents of `findings.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Register {
    findings: Vec<Tracked>,
    /// The accepted findings of tonight's known-issues files, which `findings` may lack.
    #[serde(skip)]
    pub(super) filed: Vec<Issue>,
}

impl Register {
    /// Returns the findings, most urgent first.
    pub(crate) fn findings(&self) -> Vec<&Tracked> {
        let mut findings = Vec::from_iter(&self.findings);
        findings.sort_by_key(|it| (it.state(), it.class));
        findings
    }

    /// Returns the finding to which the defect `name` on `system` belongs.
    pub(crate) fn of(&self, system: &str, name: &str) -> Option<&Tracked> {
        self.findings.iter().find(|it| it.system == system && it.has_name(name))
    }

    fn position_of(&self, system: &str, names: &[String]) -> Option<usize> {
        let find = |is_named: fn(&Tracked, &str) -> bool| {
            let is_own = |it: &Tracked, name| it.system == system && is_named(it, name);
            names.iter().find_map(|name| self.findings.iter().position(|it| is_own(it, name)))
        };
        find(Tracked::has_name).or_else(|| find(Tracked::has_relative))
    }

    /// Returns the name under which `finding` is reported, which differs after a merge.
    pub(crate) fn name_of(&self, system: &str, finding: &Finding) -> String {
        let position = self.position_of(system, &names_of(finding));
        position.map_or_else(|| finding.defect(), |at| self.findings[at].name.clone())
    }

    /// Returns the finding with this id, or the only one with this name.
    pub fn find(&self, text: &str) -> Result<&Tracked, Failure> {
        Ok(&self.findings[self.position(text)?])
    }

    pub(super) fn find_mut(&mut self, text: &str) -> Result<&mut Tracked, Failure> {
        let position = self.position(text)?;
        Ok(&mut self.findings[position])
    }

    fn position(&self, text: &str) -> Result<usize, Failure> {
        let is_named = |it: &Tracked| it.has_id(text) || it.has_name(text);
        let named: Vec<_> = self.findings.iter().enumerate().filter(|it| is_named(it.1)).collect();
        match named.as_slice() {
            [(position, _)] => Ok(*position),
            [] if self.findings.is_empty() => Err(Failure::usage(format!(
                "unknown finding `{text}`; no night in this results directory has had any; name another with --results"
            ))),
            [] => {
                let known = self.findings.iter().flat_map(|it| [&*it.id, &*it.name]);
                Err(Failure::usage(no_such("finding", text, known)))
            }
            several => {
                let ids = several.iter().map(|(_, it)| format!("{} on {}", it.id, it.system));
                let ids = ids.collect::<Vec<_>>().join(", ");
                Err(Failure::usage(format!("`{text}` names several findings; use an id: {ids}")))
            }
        }
    }

    /// Returns true if an acceptance covers `finding` of `run` in the night `tonight`.
    ///
    /// None covers a violation of safety in a test case that passed on the previous build, until it has
    /// been accepted there. A random test case can pass by chance, so it needs that only once.
    pub(crate) fn accepts(
        &self,
        system: &str,
        tonight: &Stamp,
        run: &Run<'_>,
        finding: &Finding,
    ) -> bool {
        let is_regression = run.passed_before && finding.violates_safety();
        let build = run.seed.is_none().then_some(tonight.build.as_str());
        let own = self.findings.iter().filter(|it| it.system == system);
        let own: Vec<_> =
            own.filter(|it| !is_regression || it.was_accepted_in(run.case, build)).collect();
        let acceptances = own.iter().filter_map(|it| it.acceptance.as_ref());
        let acceptances = acceptances.filter(|it| !it.until.is_before(tonight.day()));
        let may_apply = |id: &str| !is_regression || own.iter().any(|it| it.has_id(id));
        acceptances.flat_map(|it| most_specific(&it.fingerprints)).any(|it| it.covers(finding, run))
            || self.filed_on(system, tonight.day(), may_apply).any(|it| it.covers(finding, run))
    }

    /// Returns true if another passing run of `case` would help to show that a finding is fixed.
    pub(crate) fn needs_runs(&self, tonight: &Stamp, case: &str, passed: u32) -> bool {
        self.findings.iter().any(|finding| finding.needs_runs(tonight, case, passed))
    }

    /// Records a night's `runs` on one system. Without `is_finished`, they cannot show a fix.
    pub(crate) fn observe(
        &mut self,
        (system, release): (&str, &Release),
        stamp: &Stamp,
        runs: &[Run<'_>],
        is_finished: bool,
    ) {
        let mut open: Vec<_> = runs
            .iter()
            .flat_map(|run| run.assessment.open_findings().map(move |it| (run, it)))
            .collect();
        open.sort_by_key(|(run, it)| {
            let stage = (it.symptom_of.is_some() && !it.is_companion(), it.is_companion());
            let is_attempt = run.attempt_of.is_some();
            (stage, it.anomaly != LOST_WRITE, is_attempt, run.seed.is_some(), run.took_ms)
        });
        let positions = open.iter().filter_map(|(_, it)| self.position_of(system, &names_of(it)));
        for position in positions.collect::<BTreeSet<_>>() {
            self.findings[position].start_over_if_settled();
        }
        for (run, finding) in open {
            // A run that was stopped shows the cause of a loss, but cannot prove the loss.
            let is_loss = finding.anomaly == LOST_WRITE
                || (finding.class == Class::Safety && finding.diagnosis().is_some());
            let is_regression = run.has_regressed && is_loss;
            self.add((system, release), is_regression.then_some(&stamp.build), run, finding);
        }
        for position in 0..self.findings.len() {
            let is_own = |it: &Finding| self.position_of(system, &names_of(it)) == Some(position);
            let shows = |run: &Run<'_>| run.assessment.violations().any(is_own);
            let is_open = runs.iter().any(|run| run.assessment.open_findings().any(is_own));
            let tracked = &self.findings[position];
            if tracked.system != system {
                continue;
            }
            let mut known_cases: BTreeSet<&str> = tracked.evidence().into_keys().collect();
            known_cases.extend(runs.iter().filter(|run| shows(run)).map(|run| run.case));
            let mut cases: BTreeMap<String, Rate> = BTreeMap::new();
            for run in runs.iter().filter(|run| known_cases.contains(run.case)) {
                // Another failure may have kept a run from reaching this defect.
                let has_passed = matches!(run.outcome, Outcome::Passed | Outcome::Known);
                let is_own_test = run.attempt_of.is_none_or(|id| tracked.has_id(id));
                if shows(run) || (has_passed && is_own_test && is_finished) {
                    *cases.entry(run.case.to_owned()).or_default() +=
                        Rate { hits: shows(run).into(), runs: 1 };
                }
            }
            self.findings[position].observe(stamp, cases, is_open);
        }
    }

    fn add(
        &mut self,
        (system, release): (&str, &Release),
        regressed_in: Option<&String>,
        run: &Run<'_>,
        finding: &Finding,
    ) {
        let (names, name) = if finding.is_companion() {
            (own_names(finding), finding.own_name())
        } else {
            (names_of(finding), finding.defect())
        };
        let example = Example {
            run: finding.evidence(&run.dir),
            command: finding.lane_run.is_none().then(|| run.command.to_owned()),
            text: finding.example.clone(),
            size: (
                finding.anomaly != LOST_WRITE,
                run.seed.is_some() && !finding.is_of_reduced_lane(),
                // An attempt repeats a run that is already an example.
                if run.attempt_of.is_some() { u64::MAX - 1 } else { run.took_ms },
            ),
            ..Example::default()
        };
        let listed = run.assessment.open_findings().filter(|it| it.is_companion());
        let pairs = listed.map(|it| [it.own_name(), it.defect()]);
        let partners: Vec<_> = pairs.filter(|it| it.contains(&name)).flatten().collect();
        let is_related = |it: &Tracked| {
            let is_same_regression =
                regressed_in.is_some() && it.regressed_in.as_ref() == regressed_in;
            it.system == system
                && it.may_include(&name)
                && (is_same_regression
                    || partners.iter().any(|partner| it.has_name(partner))
                    || it.resembles(finding, run.case))
        };
        let position = self.position_of(system, &names).or_else(|| {
            let position = self.findings.iter().position(is_related)?;
            self.findings[position].merged.insert(name.clone());
            Some(position)
        });
        // It may be there under a related cause, or under its label. Its symptoms
        // name its own cause.
        if let Some(position) = position.filter(|_| finding.is_diagnosed())
            && self.of(system, &name).is_none()
        {
            self.findings[position].merged.insert(name.clone());
        }
        let position = position.unwrap_or_else(|| {
            self.findings.push(Tracked {
                id: id_of(system, &name),
                system: system.to_owned(),
                release: release.clone(),
                name,
                merged: BTreeSet::new(),
                separate: BTreeSet::new(),
                regressed_in: regressed_in.cloned(),
                class: finding.class,
                anomalies: BTreeSet::new(),
                fingerprints: BTreeSet::new(),
                example: example.clone(),
                acceptance: None,
                filed: None,
                is_announced: false,
                follow_up: None,
                nights: Vec::new(),
            });
            self.findings.len() - 1
        });
        let tracked = &mut self.findings[position];
        tracked.release = release.clone();
        tracked.class = tracked.class.min(finding.class);
        tracked.anomalies.insert(finding.anomaly.clone());
        let fingerprint = Fingerprint::of(finding, run);
        if let Some(fingerprint) = fingerprint.clone() {
            fingerprint.add_to(&mut tracked.fingerprints);
        }
        let is_same_run = example.run == tracked.example.run;
        let is_smaller = example.size < tracked.example.size;
        if is_smaller {
            let former = std::mem::replace(&mut tracked.example, example);
            tracked
                .example
                .fingerprints
                .extend(former.fingerprints.into_iter().filter(|_| is_same_run));
        }
        if let Some(fingerprint) = fingerprint.filter(|_| is_smaller || is_same_run) {
            fingerprint.add_to(&mut tracked.example.fingerprints);
        }
        if finding.is_companion() {
            self.join(system, position, finding.defect());
        }
    }

    /// Merges the finding at `position` and that of the defect `name` into the older of the two.
    fn join(&mut self, system: &str, position: usize, name: String) {
        let other = self.position_of(system, &[name]).unwrap_or(position);
        let (older, newer) = (position.min(other), position.max(other));
        let may_include = |a: usize, b: usize| self.findings[a].may_include(&self.findings[b].name);
        if older != newer && may_include(older, newer) && may_include(newer, older) {
            let newer = self.findings.remove(newer);
            self.findings[older].absorb(newer);
        }
    }

    /// Notes that a webhook has received the findings with these ids, or their fixes.
    pub fn announce(&mut self, ids: &[String]) {
        for tracked in self.findings.iter_mut().filter(|it| ids.contains(&it.id)) {
            tracked.is_announced = tracked.state() != State::Fixed;
        }
    }

    /// Returns the findings in the order in which they appeared.
    pub(crate) fn findings_mut(&mut self) -> impl Iterator<Item = &mut Tracked> {
        self.findings.iter_mut()
    }

    /// Accepts the occurrences that the finding has had so far, up to the day `until`.
    pub(crate) fn accept(
        &mut self,
        finding: &str,
        reason: Option<String>,
        until: &str,
    ) -> Result<&Tracked, Failure> {
        let until = until.parse().map_err(|error| Failure::usage(format!("--until: {error}")))?;
        let position = self.position(finding)?;
        let tracked = &mut self.findings[position];
        if tracked.state() == State::Fixed {
            return Err(Failure::usage(format!("finding {} is fixed", tracked.id)));
        }
        let reason = reason.or_else(|| tracked.acceptances().find_map(|it| it.reason.clone()));
        let fingerprints = tracked.fingerprints.clone();
        tracked.acceptance = Some(Acceptance { fingerprints, reason, until, baseline: None });
        tracked.set_state(State::Accepted);
        Ok(tracked)
    }

    /// Withdraws the acceptance of a finding. `was_filed` says that a known-issues file had one.
    pub(crate) fn reopen(&mut self, finding: &str, was_filed: bool) -> Result<&Tracked, Failure> {
        let position = self.position(finding)?;
        let tracked = &mut self.findings[position];
        if tracked.acceptance.take().or(tracked.filed.take()).is_none() && !was_filed {
            return Err(Failure::usage(format!(
                "finding {} has no acceptance to withdraw; to reopen a known issue, remove it from \
                 its file",
                tracked.id
            )));
        }
        tracked.set_state(if tracked.nights.len() > 1 { State::Ongoing } else { State::New });
        Ok(tracked)
    }

    /// Reports `duplicate` as a part of the finding `into` from now on.
    pub fn merge(&mut self, duplicate: &str, into: &str) -> Result<&Tracked, Failure> {
        let (from, to) = (self.position(duplicate)?, self.position(into)?);
        if from == to || self.findings[from].system != self.findings[to].system {
            return Err(Failure::usage("expected two different findings on the same system"));
        }
        let duplicate = self.findings.remove(from);
        let tracked = &mut self.findings[to - usize::from(from < to)];
        tracked.absorb(duplicate);
        Ok(tracked)
    }

    /// Removes the defect `name` from the finding into which it was merged, and from its acceptance.
    pub(crate) fn split(&mut self, name: &str) -> Result<&Tracked, Failure> {
        let position = self.position(name)?;
        let tracked = &mut self.findings[position];
        if !tracked.merged.remove(name) {
            let merged = tracked.merged.iter().map(String::as_str);
            return Err(Failure::usage(match merged.len() {
                0 => format!("nothing has been merged into finding {}", tracked.id),
                _ => no_such("merged finding", name, merged),
            }));
        }
        // The example may be a run of that defect, and so may the attempts.
        tracked.example.expire();
        tracked.follow_up = None;
        // Otherwise the next night would merge them again.
        tracked.separate.insert(name.to_owned());
        let accepted = tracked.acceptance.iter_mut().chain(&mut tracked.filed);
        let accepted = accepted.map(|it| &mut it.fingerprints);
        for fingerprints in accepted.chain([&mut tracked.fingerprints]) {
            fingerprints.retain(|it| it.defect != name);
        }
        Ok(tracked)
    }

    /// Returns the failures of lanes that are accepted in `case` of `system`, so that no session spends
    /// time on reducing them. The issues apply to every version.
    pub(crate) fn lane_issues(&self, system: &str, case: &str) -> Vec<Issue> {
        let own = self.findings.iter().filter(|it| it.system == system);
        let issues = own.flat_map(|it| it.issues(Some(case)));
        let of_lanes = issues.filter(|issue| issue.signature.starts_with(LaneSignature::PREFIX));
        of_lanes.map(Issue::for_any_version).collect()
    }
}

impl Tracked {
    /// Returns true for its own id, and for that of a finding that was merged into it.
    pub(crate) fn has_id(&self, id: &str) -> bool {
        self.id == id || self.merged.iter().any(|name| id_of(&self.system, name) == id)
    }

    /// Returns true if the cause `name` can be another diagnosis of one that the finding has had.
    fn has_relative(&self, name: &str) -> bool {
        let mut causes = most_specific(&self.fingerprints).filter_map(Fingerprint::cause);
        !self.separate.contains(name) && causes.any(|it| is_same_defect(it, name))
    }

    /// Returns true if neither `finding` nor this one has a cause, and nothing but the samples and the
    /// timing of a run in `case` distinguishes them.
    fn resembles(&self, finding: &Finding, case: &str) -> bool {
        let has_cause = self.fingerprints.iter().any(|it| it.cause().is_some());
        !(has_cause || finding.is_diagnosed() || names_mechanism(&self.name))
            && self.anomalies.iter().any(|it| are_related(it, &finding.anomaly))
            && finding.violates_safety()
            && self.fingerprints.iter().any(|it| it.case.as_deref() == Some(case))
    }

    /// Returns the `link` of its known issues.
    pub(super) fn link(&self, reason: Option<&str>) -> String {
        let reason = reason.filter(|it| !it.trim().is_empty());
        reason.map_or_else(|| format!("finding {}", self.id), str::to_owned)
    }

    /// Returns the known issues that cover the accepted occurrences, as far as any can. With `case`,
    /// omits those that are accepted only in others.
    pub(super) fn issues(&self, case: Option<&str>) -> Vec<Issue> {
        let Some(Acceptance { fingerprints, reason, until, .. }) = self.acceptances().next() else {
            return Vec::new();
        };
        let link = self.link(reason.as_deref());
        let issue = |fingerprint: &Fingerprint| {
            let mut issue = Issue::new(&self.release, fingerprint.signature.clone()?, link.clone());
            issue.anomaly.clone_from(&fingerprint.anomaly);
            issue.expires = Some(*until);
            Some(issue)
        };
        let applies = |it: &&Fingerprint| case.zip(it.case.as_deref()).is_none_or(|(a, b)| a == b);
        let mut issues =
            most_specific(fingerprints).filter(applies).filter_map(issue).collect::<Vec<_>>();
        issues.dedup();
        issues
    }
}
