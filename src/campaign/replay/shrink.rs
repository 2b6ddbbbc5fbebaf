//! Delta debugging of a scenario: removes parts as long as the anomaly reproduces often enough.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tracing::info;

use super::attempts::{Attempts, Tally};
use super::reduce::smaller;
use super::convert::toml;
use crate::process::exit::Failure;
use crate::process::interrupt::Interrupts;
use crate::run::store::write_json;
use crate::scenario::Scenario;

/// The parameters of a minimization.
#[derive(Clone, Debug)]
pub(crate) struct Shrink {
    /// The attempts to run for each candidate.
    pub(crate) attempts: Attempts,
    /// Number of attempts that must reproduce the anomaly.
    pub(crate) needed: u32,
    /// Time after which no new candidate starts.
    pub(crate) budget: Duration,
    /// Directory for the candidates' runs and the resumable search state.
    pub(crate) dir: PathBuf,
}

/// The search state, stored as `shrink.json`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Known {
    /// TOML source of the smallest scenario that reproduced the anomaly.
    best: Option<String>,
    /// Whether each tested candidate reproduced the anomaly, by TOML source.
    tried: BTreeMap<String, bool>,
}

/// Minimizes `whole`. Returns `None` if `whole` itself does not reproduce the anomaly.
pub(crate) async fn shrink(
    wanted: &Shrink,
    whole: Scenario,
    interrupts: &Interrupts,
) -> Result<Option<Scenario>, Failure> {
    let begun = Instant::now();
    let place = wanted.dir.join("shrink.json");
    let mut known: Known = fs::read(&place)
        .ok()
        .and_then(|text| serde_json::from_slice(&text).ok())
        .unwrap_or_default();
    let stored = known.best.as_ref().and_then(|text| Scenario::parse("smallest", text).ok());
    let mut best = if let Some(best) = stored {
        info!("going on where the last start ended: {} steps", best.steps.lines().count());
        best
    } else if shows(wanted, &whole, &mut known, interrupts).await? {
        whole
    } else {
        return Ok(None);
    };
    keep(&place, &mut known, &best)?;
    // A reduction that failed once rarely succeeds later, so retry it only after all others.
    let mut refused: BTreeSet<String> = BTreeSet::new();
    loop {
        let (again, first): (Vec<_>, Vec<_>) =
            smaller(&best).into_iter().partition(|(what, _)| refused.contains(what));
        let mut next = None;
        for (what, candidate) in first.into_iter().chain(again) {
            if interrupts.is_stopped() || begun.elapsed() > wanted.budget {
                info!("stopped; the next start goes on from here");
                return Ok(Some(best));
            }
            let is_new = !known.tried.contains_key(&toml(&candidate));
            let is_back = shows(wanted, &candidate, &mut known, interrupts).await?;
            if is_new && !interrupts.is_stopped() {
                info!("without {what}: {}", if is_back { "it comes back" } else { "it does not" });
            }
            if is_back {
                next = Some(candidate);
                break;
            }
            refused.insert(what);
        }
        let Some(smaller) = next else { return Ok(Some(best)) };
        best = smaller;
        info!("{} steps are left", best.steps.lines().count());
        keep(&place, &mut known, &best)?;
    }
}

fn keep(place: &Path, known: &mut Known, best: &Scenario) -> Result<(), Failure> {
    known.best = Some(toml(best));
    write_json(place, known).map_err(Failure::from)
}

/// Returns true if `scenario` reproduces the anomaly. Caches the result in `known`.
async fn shows(
    wanted: &Shrink,
    scenario: &Scenario,
    known: &mut Known,
    interrupts: &Interrupts,
) -> Result<bool, Failure> {
    let text = toml(scenario);
    if let Some(result) = known.tried.get(&text) {
        return Ok(*result);
    }
    let dir = wanted.dir.join(format!("candidate-{}", known.tried.len()));
    let attempts = wanted.attempts.of(scenario, &dir)?;
    let (most, needed) = (attempts.most, wanted.needed);
    let decided = |tally: Tally| tally.back >= needed || tally.judged - tally.back > most - needed;
    let tally = attempts.run(&dir, interrupts, decided).await?;
    let result = tally.back >= needed;
    if !interrupts.is_stopped() {
        known.tried.insert(text, result);
    }
    if !result {
        // Keep only the runs of successful candidates, to save disk space.
        let _ = fs::remove_dir_all(&dir);
    }
    Ok(result)
}
