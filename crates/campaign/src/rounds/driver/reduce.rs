//! Reruns a failed lane without the others, and saves the smallest scenario in which it fails.
//!
//! The reruns use the session's cluster. They remove faults first, because a round without faults
//! takes a fraction of the time, and then [steps](super::super::shrink).
//!
//! A rerun has several copies of the lane. Their names give them different coordinators, and the
//! controller places their replicas differently, so a fault meets each in another role.

use std::fs;
use std::time::{Duration, Instant};

use history::lane::{LanePlan, Step};
use rig::plan::Plan;
use rig::plan::options::rounds::RoundFaults;
use rig::scenario::Scenario;
use tracing::info;

use super::super::coverage::Reduced;
use super::super::shrink::shrink;
use super::{Driver, Played, Stop, faults_of};
use crate::result::ALONE;
use crate::runner::{SCENARIO_FILE, write_file};

const COPIES: usize = 6;

/// The failure to reproduce.
struct Target<'a> {
    signature: &'a str,
    lane: &'a str,
}

/// The round of some candidates.
struct Attempt {
    plan: Plan,
    played: Played,
    /// Whether each candidate failed with the target's signature.
    failed: Vec<bool>,
}

impl Driver<'_, '_> {
    /// Reduces the failure of `lane` under `faults`, unless it is known or was reduced before.
    pub(super) async fn reduce(
        &mut self,
        signature: &str,
        lane: &LanePlan,
        faults: &RoundFaults,
    ) -> Result<(), Stop> {
        let (session, target) = (self.session, &Target { signature, lane: &lane.name });
        let Some(found) = self.report.failures.get(signature) else { return Ok(()) };
        if found.is_known || !self.has_time(session.limit) {
            return Ok(());
        }
        let Some(claims) = &session.claims else {
            if !self.has_reached_goal() {
                self.recurs(target, &lane.phases, faults).await?;
            }
            return Ok(());
        };
        if !claims.claim(signature) {
            return Ok(());
        }
        if self.report.reduction_time >= session.reduction_budget {
            if !found.is_confirmed() && !self.recurs(target, &lane.phases, faults).await? {
                claims.release(signature);
            }
            return Ok(());
        }
        info!("reducing {} for {signature}", lane.name);
        let Some(faults) = self.fewest_faults(target, &lane.phases, faults).await? else {
            claims.release(signature);
            return Ok(());
        };
        let allowed = Duration::from_millis(session.base.cluster.system.tuning().typical_run_ms);
        let (deadline, first) = (self.start.elapsed() + allowed, self.played);
        let fails = async |candidates| -> Result<Vec<bool>, Stop> {
            // The second round tests whether the result of the first was luck.
            let is_due = self.played < first + 2 || self.start.elapsed() < deadline;
            let attempt =
                if is_due { self.attempt(target, candidates, &faults).await? } else { None };
            Ok(attempt.map_or_default(|it| it.failed))
        };
        let phases = shrink(lane.phases.clone(), Step::simpler, fails).await?;
        if phases != lane.phases {
            self.recurs(target, &phases, &faults).await?;
        }
        Ok(())
    }

    /// Tries no fault, then each part of `faults` alone, and then all of them.
    async fn fewest_faults(
        &mut self,
        target: &Target<'_>,
        phases: &[Vec<Step>],
        faults: &RoundFaults,
    ) -> Result<Option<RoundFaults>, Stop> {
        let episodes = 0..self.plan(faults)?.round.episodes().count();
        let only = |kept: Option<usize>| RoundFaults {
            omitted: episodes.clone().filter(|it| Some(*it) != kept).collect(),
            precise: None,
            ..*faults
        };
        let mut choices = vec![only(None)];
        choices.extend(episodes.clone().map(|episode| only(Some(episode))));
        choices.push(faults.clone());
        choices.dedup();
        for choice in choices {
            if self.recurs(target, phases, &choice).await? {
                return Ok(Some(choice));
            }
        }
        Ok(None)
    }

    /// Runs copies of one lane. If any fails, that round becomes the evidence of the finding.
    async fn recurs(
        &mut self,
        target: &Target<'_>,
        phases: &[Vec<Step>],
        faults: &RoundFaults,
    ) -> Result<bool, Stop> {
        let attempt = self.attempt(target, vec![phases.to_vec(); COPIES], faults).await?;
        let Some(Attempt { mut plan, played, failed }) = attempt else { return Ok(false) };
        let Some(failure) =
            played.lanes.failures().into_iter().find(|it| it.check == target.signature)
        else {
            return Ok(false);
        };
        let run = self.keep(ALONE, &played)?;
        let (file, finding) = (self.dir.join(&run).join(SCENARIO_FILE), self.finding(failure, run));
        let failures = failed.iter().filter(|it| **it).count();
        plan.lanes.truncate(1);
        let mut scenario = Scenario::of(&plan);
        scenario.lane_copies = u32::try_from(COPIES).ok().filter(|_| failures < COPIES);
        scenario.title = format!("{} on {}", target.signature, plan.cluster.label());
        scenario.about =
            format!("{failures} of {COPIES} copies of this lane failed: {}", finding.example);
        write_file(&file, &scenario.to_toml()?)?;
        let steps = plan.lanes.iter().map(LanePlan::step_count).sum();
        let reduced = Reduced { steps, faults: faults_of(&plan), scenario: file };
        let larger = self.report.coverage.failed_lanes(target.signature).reduced.replace(reduced);
        self.report
            .failures
            .entry(target.signature.to_owned())
            .and_modify(|it| it.finding = finding);
        self.report.write(&self.dir)?;
        if let Some(dir) = larger.as_ref().and_then(|it| it.scenario.parent()) {
            let _ = fs::remove_dir_all(dir);
        }
        Ok(true)
    }

    /// Runs `candidates` as one round. Returns `None` if there are none, or no time is left.
    async fn attempt(
        &mut self,
        target: &Target<'_>,
        candidates: Vec<Vec<Vec<Step>>>,
        faults: &RoundFaults,
    ) -> Result<Option<Attempt>, Stop> {
        if candidates.is_empty() || !self.has_time(self.session.limit) {
            return Ok(None);
        }
        let name = |index| format!("{}r{}c{index:02}", target.lane, self.played);
        let lanes = candidates.into_iter().enumerate();
        let lanes = lanes.map(|(index, mut phases)| {
            // No later round continues a copy.
            for steps in &mut phases {
                steps.retain(|it| *it != Step::Keep);
            }
            LanePlan { name: name(index), compared: false, phases }
        });
        let plan = self.plan(faults)?.with_lanes(lanes.collect());
        let start = Instant::now();
        let played = self.play(&plan, false).await?;
        self.report.reduction_time += start.elapsed();
        let played = self.conclude(played)?;
        let fails = |lane: &LanePlan| {
            played.lanes.failures_of(&lane.name).iter().any(|it| it.check == target.signature)
        };
        Ok(Some(Attempt { failed: plan.lanes.iter().map(fails).collect(), plan, played }))
    }
}
