//! Acceptances that are entries of a known-issues file, so that a team can commit and review them.
//!
//! The file is authoritative. Each night [adopts](Register::adopt) its entries anew, and an entry
//! applies even if the register has lost its finding. The register only adds what a file cannot
//! know: that a finding was fixed after its acceptance, or has appeared in a test case that passed
//! on the previous build.

use std::path::Path;

use diagnosis::DefectId;
use rig::process::exit::Failure;

use super::fingerprint::{Fingerprint, most_specific};
use super::life::{Acceptance, State, Tracked};
use super::register::Register;
use crate::known::{Accepted, Issue, edit};

impl Register {
    /// Replaces the filed acceptances of the systems that `is_tested` selects with those of `issues`.
    pub(crate) fn adopt(&mut self, issues: &[Issue], is_tested: impl Fn(&str) -> bool) {
        let mut filed: Vec<_> = issues.iter().filter(|it| it.accepted.is_some()).cloned().collect();
        for tracked in self.findings_mut().filter(|it| is_tested(&it.system)) {
            filed.retain(|issue| tracked.part_of(issue).is_none_or(|it| !tracked.has_ended(it)));
            tracked.adopt(&filed);
        }
        self.filed = filed;
    }

    /// Iterates over what is filed for `system` on `day`, of the findings whose IDs `is_wanted` selects.
    pub(super) fn filed_on(
        &self,
        system: &str,
        day: &str,
        is_wanted: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = Fingerprint> {
        let applies = move |issue: &&Issue| {
            issue.expires.is_some_and(|it| !it.is_before(day))
                && issue.accepted.iter().any(|it| it.system == system && is_wanted(&it.finding))
        };
        self.filed.iter().filter(applies).filter_map(Fingerprint::of_issue)
    }

    /// Moves the acceptance of `finding` to the known-issues file at `path`.
    pub(crate) fn file(&mut self, finding: &str, path: &Path) -> Result<(), Failure> {
        let tracked = self.find_mut(finding)?;
        tracked.filed = tracked.acceptance.take();
        let entries = tracked.entries();
        let covered: Vec<_> = entries.iter().map(scope_of).collect();
        // Other entries may come from nights that this register lacks.
        let is_renewed =
            |it: &Issue| tracked.part_of(it).is_some() && covered.contains(&scope_of(it));
        edit(path, is_renewed, &entries).map(drop)
    }

    /// Removes the entries of `finding` from the known-issues file at `path`, or only those of its
    /// `defect`. Returns true if it had any.
    pub(crate) fn unfile(
        &self,
        finding: &str,
        defect: Option<&str>,
        path: &Path,
    ) -> Result<bool, Failure> {
        let tracked = self.find(finding)?;
        let is_removed = |issue: &Issue| {
            tracked.part_of(issue).is_some()
                && defect.zip(Fingerprint::of_issue(issue)).is_none_or(|(a, b)| a == b.defect)
        };
        Ok(edit(path, is_removed, &[])? > 0)
    }
}

/// Returns what `issue` covers, apart from its records.
fn scope_of(issue: &Issue) -> Option<Fingerprint> {
    Fingerprint::of_issue(issue).map(Fingerprint::without_harm)
}

impl Tracked {
    /// Returns the table of `issue`, if that accepts this finding.
    fn part_of<'a>(&self, issue: &'a Issue) -> Option<&'a Accepted> {
        issue.accepted.as_ref().filter(|it| it.system == self.system && self.has_id(&it.finding))
    }

    fn has_ended(&self, accepted: &Accepted) -> bool {
        self.nights.iter().any(|it| it.state == State::Fixed && it.stamp.begun_at > accepted.night)
    }

    /// Records its entries among `issues` as `findings accept` would have in this register.
    fn adopt(&mut self, issues: &[Issue]) {
        let own: Vec<_> = issues.iter().filter(|it| self.part_of(it).is_some()).collect();
        let begun: Vec<_> = own.iter().flat_map(|it| &it.accepted).map(|it| &it.night).collect();
        for night in self.nights.iter_mut().filter(|it| it.state != State::Fixed) {
            if begun.contains(&&night.stamp.begun_at) {
                night.state = State::Accepted;
            }
        }
        let last = own.iter().max_by_key(|it| it.expires);
        let filed = last.and_then(|it| {
            Some(Acceptance {
                fingerprints: own.iter().copied().filter_map(Fingerprint::of_issue).collect(),
                reason: Some(it.link.clone()).filter(|link| *link != self.link(None)),
                until: it.expires?,
                baseline: None,
            })
        });
        let was_filed = std::mem::replace(&mut self.filed, filed).is_some();
        if was_filed && self.acceptances().next().is_none() && self.state() == State::Accepted {
            self.set_state(State::Ongoing);
        }
    }

    /// Returns the entries of its filed acceptance.
    fn entries(&self) -> Vec<Issue> {
        let Some(Acceptance { fingerprints, reason, until, .. }) = &self.filed else {
            return Vec::new();
        };
        let accepted = Accepted {
            finding: self.id.clone(),
            system: self.system.clone(),
            night: self.nights.last().map_or_default(|it| it.stamp.begun_at.clone()),
            ..Accepted::default()
        };
        let issue = Issue::new(&self.release, DefectId::default(), self.link(reason.as_deref()));
        let issue = Issue {
            title: Some(self.headline()),
            expires: Some(*until),
            accepted: Some(accepted),
            ..issue.for_any_version()
        };
        most_specific(fingerprints).map(|it| it.restrict(&issue)).collect()
    }
}
