//! Compares the lanes of stored runs.

use std::collections::BTreeMap;
use std::fs::File;

use anyhow::Context as _;
use checkers::Validity;
use history::History;
use history::lane::{ApiVersions, LaneEvent, Request, Write};
use rig::plan::Plan;
use rig::process::exit::Failure;
use rig::store::RunDir;

use super::super::deliberate::Deliberate;
use super::super::side::{Side, names};
use super::groups::Responses;
use super::lane::{LaneComparison, LaneVerdict, Recorded, compare_lane};
use crate::result::JudgedLanes;

/// Compares the lanes of all scenarios. Returns `None` if no compared lane ran on both systems.
pub(in super::super) fn compare_responses(
    sides: [&Side; 2],
    deliberate: &Deliberate,
) -> Result<Option<Responses>, Failure> {
    let mut all = Responses::new(sides.map(|side| side.name.clone()));
    for index in 0..sides[0].plans.len() {
        let plans = sides.map(|side| &side.plans[index]);
        let Some((lanes, versions)) = compare_lanes(sides, plans)? else { continue };
        all.versions = versions;
        for lane in lanes {
            all.add(index, lane, |found| deliberate.response_reason(names(sides, index), found));
        }
    }
    Ok(Some(all).filter(|it| it.lanes > 0))
}

type Compared = (Vec<LaneComparison>, [ApiVersions; 2]);

/// Returns the result of each compared lane of `plans`, unless a side has no finished run.
pub(super) fn compare_lanes(
    sides: [&Side; 2],
    plans: [&Plan; 2],
) -> Result<Option<Compared>, Failure> {
    let lanes = || plans[0].lanes.iter().filter(|lane| lane.compared);
    let stored = |side: usize| sides[side].stored(plans[side]).filter(|_| lanes().next().is_some());
    let [Some(one), Some(other)] = [0, 1].map(stored) else { return Ok(None) };
    let (Some(one), Some(other)) = (read(&one)?, read(&other)?) else { return Ok(None) };
    let mut runs = [one.0, other.0];
    let compared = lanes().map(|lane| {
        compare_lane(lane, runs.each_mut().map(|run| run.remove(&lane.name).unwrap_or_default()))
    });
    Ok(Some((compared.collect(), [one.1, other.1])))
}

fn read(run: &RunDir) -> anyhow::Result<Option<(BTreeMap<String, Recorded>, ApiVersions)>> {
    let Some(verdict) = run.read_verdict()? else { return Ok(None) };
    let history = File::open(run.history()).map_err(Into::into).and_then(History::read);
    let history = history.with_context(|| format!("cannot read {}", run.history().display()))?;
    let (mut lanes, mut versions) = (BTreeMap::<String, Recorded>::new(), ApiVersions::new());
    for event in &history.lanes {
        let lane = lanes.entry(event.value.lane.clone()).or_default();
        match &event.value.event {
            LaneEvent::Responses(step) => lane.steps.push(step.clone()),
            LaneEvent::ApiVersions(advertised) => versions.clone_from(advertised),
            LaneEvent::Write(Write { request: Request::Produce(batch), .. }) => {
                for record in &batch.records {
                    lane.sent_times.entry(record.time_ms).or_insert(record.id);
                }
            }
            _ => {}
        }
    }
    let judged = JudgedLanes::new(&verdict);
    for lane in judged.all() {
        let checks = judged.failures_of(&lane.name).into_iter().map(|it| it.check.clone());
        lanes.entry(lane.name.clone()).or_default().verdict = Some(match lane.valid {
            Validity::True => LaneVerdict::Valid,
            Validity::Unknown => LaneVerdict::Unknown,
            Validity::False => LaneVerdict::Failed(checks.collect()),
        });
    }
    Ok(Some((lanes, versions)))
}
