//! Confirms each new difference in a rerun, and shrinks its lane.
//!
//! A difference that a slow response caused does not recur, and stays undecided. The reruns start a
//! cluster of each system, so all differences share them: each contributes its next candidates, and
//! equal candidates run once.
//!
//! The candidates depend only on the earlier results, so `--resume` and `--stored` find the same runs.

use history::lane::{LanePlan, Step};
use nemesis::{Action, Program, parse_steps};
use rig::process::exit::Failure;
use rig::scenario::Scenario;
use tracing::info;

use super::super::deliberate::Deliberate;
use super::super::outcome::Outcome;
use super::super::play::Player;
use super::super::side::{Side, names};
use super::groups::{Group, Responses, Shrunk};
use super::lane::{Found, Key};
use super::requests::request_lines;
use super::rounds::LANES_PER_ROUND;
use super::stored::compare_lanes;
use crate::rounds::Shrinker;
use crate::runner::write_file;

type Phases = Vec<Vec<Step>>;

/// The number of lanes in which a difference gets a chance to recur.
const WITNESSES: usize = 3;
/// The most runs on each system that shrink the differences of one kind of scenario.
const MAX_SHRINKING_RUNS: usize = 6;
/// Candidates are shorter than generated lanes.
const LANES_PER_RUN: usize = 2 * LANES_PER_ROUND;

pub(in super::super) struct Reduction<'a> {
    sides: [&'a Side; 2],
    scenarios: &'a [Scenario],
    deliberate: &'a Deliberate,
    /// The number of reruns so far.
    runs: usize,
}

impl<'a> Reduction<'a> {
    pub(in super::super) const fn new(
        sides: [&'a Side; 2],
        scenarios: &'a [Scenario],
        deliberate: &'a Deliberate,
    ) -> Self {
        Self { sides, scenarios, deliberate, runs: 0 }
    }

    pub(in super::super) async fn reduce(
        &mut self,
        responses: &mut Responses,
        player: &mut Player,
    ) -> Result<(), Failure> {
        for index in 0..self.scenarios.len() {
            let is_alike = |other: &usize| self.is_alike(index, *other);
            if (0..index).any(|it| is_alike(&it)) {
                continue;
            }
            let mut open = Vec::new();
            for (number, group) in (1..).zip(&mut responses.groups) {
                let own = group.found.iter().filter(|it| is_alike(&it.0));
                let mut lanes: Vec<Phases> = own.map(|it| it.1.prefix.phases.clone()).collect();
                lanes.sort_by_key(|it| (it.len(), length(it)));
                lanes.truncate(WITNESSES);
                if group.outcome == Outcome::Undecided && !group.key.is_undecided() {
                    open.push((number, group, lanes));
                }
            }
            self.reduce_on(index, open, player).await?;
        }
        Ok(())
    }

    /// Returns true if two scenarios differ only in their names and lanes.
    fn is_alike(&self, one: usize, other: usize) -> bool {
        let bare = |it: &Scenario| Scenario { name: String::new(), lane: Vec::new(), ..it.clone() };
        bare(&self.scenarios[one]) == bare(&self.scenarios[other])
    }

    /// Reduces groups, which have a number and witnesses, on the cluster of scenario `index`.
    async fn reduce_on(
        &mut self,
        index: usize,
        open: Vec<(usize, &mut Group, Vec<Phases>)>,
        player: &mut Player,
    ) -> Result<(), Failure> {
        let wanted: Vec<_> = open.iter().map(|it| (&it.1.key, it.2.clone())).collect();
        let results = self.attempt(index, &wanted, usize::MAX, player).await?;
        let mut confirmed = Vec::new();
        for ((number, group, lanes), recurred) in open.into_iter().zip(results) {
            if let Some((lane, _)) = lanes.into_iter().zip(recurred).find(|it| it.1) {
                group.outcome = Outcome::Different;
                confirmed.push((number, group, Shrinker::new(lane, Step::simpler)));
            }
        }
        let limit = self.runs + MAX_SHRINKING_RUNS;
        while confirmed.iter().any(|it| !it.2.is_done()) {
            let wanted: Vec<_> =
                confirmed.iter().map(|it| (&it.1.key, it.2.candidates())).collect();
            let results = self.attempt(index, &wanted, limit, player).await?;
            for ((_, _, shrinker), failed) in confirmed.iter_mut().zip(results) {
                shrinker.advance(&failed);
            }
        }
        for (number, group, shrinker) in confirmed {
            let (Key { api, field, values }, phases) = (&group.key, shrinker.finish());
            let (steps, [one, other]) = (length(&phases), self.sides.map(|side| &side.name));
            let requests = request_lines(&phases);
            let lane = vec![LanePlan { name: "a".to_owned(), compared: true, phases }];
            let scenario = Scenario {
                title: format!("{field} of {api}"),
                about: format!("It is {} on {one}, and {} on {other}.", values[0], values[1]),
                steps: steps_for(&self.scenarios[index].steps, &lane)?,
                lane,
                ..self.scenarios[index].clone()
            };
            let file = self.sides[1].dir.join(format!("difference-{number}.toml"));
            write_file(&file, &scenario.to_toml()?)?;
            group.scenario = Some(Shrunk { file, steps, requests });
        }
        Ok(())
    }

    /// Returns whether each candidate has the difference that it is wanted for. The results end
    /// before the first candidate that does not fit into the reruns up to `limit`.
    async fn attempt(
        &mut self,
        index: usize,
        wanted: &[(&Key, Vec<Phases>)],
        limit: usize,
        player: &mut Player,
    ) -> Result<Vec<Vec<bool>>, Failure> {
        let mut distinct: Vec<&Phases> = Vec::new();
        for candidate in wanted.iter().flat_map(|it| &it.1) {
            if !distinct.contains(&candidate) {
                distinct.push(candidate);
            }
        }
        let mut found: Vec<Vec<Key>> = Vec::new();
        for chunk in distinct.chunks(LANES_PER_RUN).take(limit.saturating_sub(self.runs)) {
            found.extend(self.play(index, chunk, player).await?);
        }
        let has = |key, candidate| {
            let (_, keys) = distinct.iter().zip(&found).find(|it| *it.0 == candidate)?;
            Some(keys.contains(key))
        };
        let results =
            wanted.iter().map(|(key, all)| all.iter().map_while(|it| has(*key, it)).collect());
        Ok(results.collect())
    }

    /// Runs `candidates` on both systems, and returns the new differences of each.
    async fn play(
        &mut self,
        index: usize,
        candidates: &[&Phases],
        player: &mut Player,
    ) -> Result<Vec<Vec<Key>>, Failure> {
        self.runs += 1;
        let lanes = (0..).zip(candidates).map(|(number, phases)| LanePlan {
            name: format!("c{number:03}"),
            compared: true,
            phases: (*phases).clone(),
        });
        let lanes: Vec<_> = lanes.collect();
        let steps = steps_for(&self.scenarios[index].steps, &lanes)?;
        let plans = self.sides.map(|side| {
            let mut plan = side.plans[index].clone();
            (plan.name, plan.lanes) = (format!("rerun-{}", self.runs), lanes.clone());
            plan.scenario.iter_mut().for_each(|it| it.steps.clone_from(&steps));
            plan
        });
        let runs = self.sides.into_iter().zip(plans.clone());
        let missing: Vec<_> = runs.filter(|(side, plan)| side.needs_run(plan)).collect();
        if player.can_play() && !missing.is_empty() {
            info!("lanes that confirm or shrink a difference: {}", lanes.len());
            player.play(&missing).await?;
        }
        let compared = compare_lanes(self.sides, plans.each_ref())?.unwrap_or_default().0;
        let systems = names(self.sides, index);
        let mut keys: Vec<Vec<Key>> = Vec::new();
        for mut lane in compared {
            lane.found.retain(|it| self.deliberate.response_reason(systems, it).is_none());
            let parts = lane.found.into_iter().flat_map(Found::by_signature);
            keys.push(parts.map(|it| it.key).collect());
        }
        keys.resize(lanes.len(), Vec::new());
        Ok(keys)
    }
}

fn length(phases: &Phases) -> usize {
    phases.iter().map(Vec::len).sum()
}

/// Removes the steps after the last phase of `lanes`, if there is a later phase.
fn steps_for(steps: &str, lanes: &[LanePlan]) -> Result<String, Failure> {
    let mut steps = parse_steps(steps).map_err(Failure::bad_data)?;
    let phases = lanes.iter().map(|lane| lane.phases.len()).max().unwrap_or(0);
    let position = |phase| {
        steps.iter().position(|it| matches!(it.action, Action::Lanes(own, _) if own == phase))
    };
    if let Some(last) = position(phases).and(position(phases.saturating_sub(1))) {
        steps.truncate(last + 1);
    }
    Ok(Program { steps }.to_string())
}
