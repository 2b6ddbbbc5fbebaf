//! Finds out what lanes can do on a healthy cluster, by doing it.
//!
//! The metadata requests that all lanes share come first (`metadata.rs`). One lane then performs each
//! kind of traffic once (`features.rs`). A request that does not succeed was either refused or has
//! failed (`responses.rs`).
//!
//! Invariants:
//!
//! - That lane is recorded and closed like any other, so the checkers judge its responses, and the
//!   ledger has its records. The trial only looks at error codes.
//! - Lanes do without a kind of traffic only if it was refused.
//! - Every failure is in [`LaneTrial::failures`], even if no later lane meets it.

mod features;
mod metadata;
mod responses;

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use history::Record;
use history::lane::{LaneEvent, LanePlan};
use tokio::sync::Mutex;

use super::brokers::Brokers;
use super::lane::Lane;
use super::survey::survey;
use crate::shared::journal::Journal;
use crate::shared::lane_support::LaneSupport;
use crate::shared::live::LiveStats;
use crate::shared::setback::Setback;
use crate::workload::Recovered;

/// How long a request may fail with errors that a retry can cure. A coordinator starts on first use.
const TIMEOUT: Duration = Duration::from_secs(15);
/// No lane of a scenario has an underscore in its name.
const LANE: &str = "startup_trial";
/// The name in [`LaneTrial::failures`] of what every lane needs.
const BASICS: &str = "lanes";

type Failures = BTreeMap<&'static str, String>;

/// The result of the trial.
#[derive(Clone, Debug)]
pub struct LaneTrial {
    /// What lanes can use, or a request without which none can run, with its response.
    pub support: Result<LaneSupport, String>,
    /// The features that failed although they were not refused, each with the reason.
    pub failures: BTreeMap<&'static str, String>,
}

/// The lane of the trial, which the run must close after its last fault.
pub struct TrialLane {
    lane: Arc<Mutex<Lane>>,
    /// True if the brokers refuse the requests of the closing too.
    is_refused: bool,
}

impl TrialLane {
    /// Reads the lane's records back from the healed cluster.
    pub async fn close(&self, timeout: Duration) {
        let mut lane = Arc::clone(&self.lane).lock_owned().await;
        let brokers = Arc::clone(&lane.brokers);
        if self.is_refused {
            lane.record(LaneEvent::Closing);
        } else {
            let recovered = Recovered {
                timeout,
                retention_timeout: None,
                has_stuck_consumers: false,
                precedes_restart: false,
            };
            lane.witness().watch(lane.close(recovered)).await;
        }
        survey(&brokers, slice::from_mut(&mut lane), timeout).await;
        lane.record(LaneEvent::Finished);
    }
}

/// Tries the requests of lanes on the healthy cluster at `bootstrap`.
pub async fn try_lanes(
    recorder: Arc<dyn Record>,
    bootstrap: &str,
    is_plain: bool,
) -> (LaneTrial, Option<TrialLane>) {
    let journal = Arc::new(Journal::new(recorder, LiveStats::new(&[]).into()));
    let support = LaneSupport { is_tried: true, ..LaneSupport::complete(is_plain) };
    let mut brokers = Brokers::discover(journal, bootstrap, Arc::new(support)).await;
    brokers.set_healed();
    let mut failures = Failures::new();
    if let Err(reason) = Box::pin(metadata::try_all(&mut brokers, &mut failures)).await {
        return (LaneTrial { support: Err(reason), failures }, None);
    }
    let plan = LanePlan { name: LANE.to_owned(), compared: false, phases: Vec::new() };
    let brokers = Arc::new(brokers);
    let lane = Arc::new(Mutex::new(Lane::start(&brokers, &plan, 0, None)));
    let mut locked = Arc::clone(&lane).lock_owned().await;
    survey(&brokers, slice::from_mut(&mut locked), Duration::ZERO).await;
    let tried = locked.witness().watch(locked.try_features(&mut failures)).await;
    let support = tried.map(|()| LaneSupport::clone(&locked.brokers.support));
    let lane = TrialLane { lane, is_refused: support.is_err() };
    (LaneTrial { support, failures }, Some(lane))
}

/// Adds `setback` to `failures` unless it is a refusal, and returns its reason.
fn note(failures: &mut Failures, name: &'static str, setback: &Setback) -> String {
    if let Setback::Failed(reason) = setback {
        failures.insert(name, reason.clone());
    }
    setback.to_string()
}
