//! The mutants of lanes. Each is checked alone, with the permissions of its whole run.

pub(crate) mod early;
mod offsets;
mod records;
mod requests;

use std::collections::BTreeMap;

use checkers::Validity;
use checkers::{LaneReport, with_lane_checker};
use history::lane::{LaneValue, MIX};
use history::{At, History};
use libtest_mimic::Failed;

use self::requests::Lane;
use crate::{Fate, Tally, sample};

type Events = Vec<At<LaneValue>>;

/// The most records of a default run, in percent, that may be excused from a rule.
const MAX_EXCUSED_PERCENT: usize = 2;

/// An edited lane.
struct Mutant {
    events: Events,
    /// The rule of Kafka that allows the edit.
    rule: Option<&'static str>,
}

/// An edit of the record or the commit at a position in its [`Lane`].
#[derive(Clone, Copy)]
enum Candidate {
    Record(usize, &'static records::Edit),
    Offset(usize, &'static offsets::Edit),
}

pub(crate) fn mutate(text: &str, tally: &mut Tally) -> Result<(), Failed> {
    // The queue's events are most of a history, and no lane depends on them.
    let is_needed = |line: &&str| {
        !["send", "poll", "producer", "probe"]
            .iter()
            .any(|f| line.contains(&format!("\"f\":\"{f}\"")))
    };
    let needed: Vec<&str> = text.split_inclusive('\n').filter(is_needed).collect();
    let history = History::read(renumbered(&needed).as_bytes())?;
    let mut by_name: BTreeMap<&str, Events> = BTreeMap::new();
    for event in &history.lanes {
        by_name.entry(&event.value.lane).or_default().push(event.clone());
    }
    with_lane_checker(&history, diagnosis::lane_signature, |check| {
        let lanes: Vec<(Lane, LaneReport)> = by_name
            .into_values()
            .map(|events| (check(&events), Lane::new(events)))
            .map(|(report, lane)| (lane, report))
            .collect();
        check_unedited(&lanes)?;
        let (candidates, count) = sample(candidates(&lanes))?;
        let mutants = candidates.into_iter().filter_map(|(position, candidate)| {
            let (lane, unedited) = &lanes[position];
            Some((lane, unedited, candidate, candidate.apply(lane)?))
        });
        for (lane, unedited, candidate, mutant) in mutants.take(count) {
            let (edit, traffic, id) = candidate.describe(lane);
            let fate = if check(&mutant.events).valid != Validity::True {
                Fate::Noticed
            } else if let Some(rule) = mutant.rule {
                Fate::Allowed(rule)
            } else if u32::try_from(id).is_ok_and(|id| unedited.excused.contains(&id)) {
                Fate::Excused
            } else {
                Fate::Unexplained(format!("{id} of {}", unedited.name))
            };
            let is_mixed = unedited.name.starts_with(MIX);
            tally.add(if is_mixed { &unedited.name } else { traffic }, edit, fate);
        }
        Ok(())
    })
}

/// Gives the lines consecutive indices.
pub(crate) fn renumbered(lines: &[&str]) -> String {
    let rests = lines.iter().filter_map(|line| line.split_once(',')).enumerate();
    rests.flat_map(|(index, (_, rest))| [format!("{{\"index\":{index},"), rest.into()]).collect()
}

fn check_unedited(lanes: &[(Lane, LaneReport)]) -> Result<(), Failed> {
    if let Some((_, report)) = lanes.iter().find(|(_, it)| it.valid != Validity::True) {
        return Err(format!("an unedited lane is not valid: {report:?}").into());
    }
    let mixed = || lanes.iter().filter(|(_, it)| it.name.starts_with(MIX));
    let records: usize = mixed().map(|(lane, _)| lane.records.len()).sum();
    let excused: usize = mixed().map(|(_, it)| it.excused.len()).sum();
    if excused * 100 > records * MAX_EXCUSED_PERCENT {
        return Err(format!("{excused} of the mix's {records} records are excused").into());
    }
    Ok(())
}

fn candidates(lanes: &[(Lane, LaneReport)]) -> Vec<(usize, Candidate)> {
    let mut all = Vec::new();
    for (position, (lane, _)) in lanes.iter().enumerate() {
        for record in 0..lane.records.len() {
            all.extend(records::EDITS.iter().map(|it| (position, Candidate::Record(record, it))));
        }
        for commit in 0..lane.commits.len() {
            all.extend(offsets::EDITS.iter().map(|it| (position, Candidate::Offset(commit, it))));
        }
    }
    all
}

impl Candidate {
    /// Returns `None` if the edit does not apply, or changes no event.
    fn apply(self, lane: &Lane) -> Option<Mutant> {
        let mutant = match self {
            Self::Record(record, (_, edit)) => edit(lane, &lane.records[record]),
            Self::Offset(commit, (_, edit)) => edit(lane, &lane.commits[commit]),
        };
        mutant.filter(|it| it.events != lane.events)
    }

    /// Returns the edit, the kind of traffic, and the record's ID or the committed offset.
    fn describe(self, lane: &Lane) -> (&'static str, &'static str, i64) {
        match self {
            Self::Record(record, (edit, _)) => {
                let record = &lane.records[record];
                (edit, record.traffic(), record.sent.id.into())
            }
            Self::Offset(commit, (edit, _)) => (edit, "commits", lane.commits[commit].value.offset),
        }
    }
}
