//! Counts rounds, lanes and leads for the summary of a campaign.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use checkers::Validity;
use checkers::counted;
use report::plain_text::shell_path;
use serde::{Deserialize, Serialize};

use crate::reporting::{Item, Section};
use crate::result::JudgedLanes;
use crate::runner::Shard;

/// The length at which a summary truncates the leads. Its JSON is complete.
const MAX_LISTED_LEADS: usize = 10;

/// The results of rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tally {
    /// The faults were verified, most lanes were judged, and none has an open gap.
    pub(super) judged: u64,
    /// No fault took effect, or the point of the precise fault did not occur.
    pub(super) unreached: u64,
    pub(super) unknown: u64,
}

impl Tally {
    pub(super) const fn attempts(self) -> u64 {
        self.judged + self.unreached + self.unknown
    }

    pub(super) const fn add(&mut self, other: Self) {
        self.judged += other.judged;
        self.unreached += other.unreached;
        self.unknown += other.unknown;
    }
}

/// The results of generated lanes, without their reruns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LaneCounts {
    /// Valid or failed.
    pub(super) judged: u64,
    pub(super) unknown: u64,
    /// By signature, including known issues.
    pub(super) failed: BTreeMap<String, FailedLanes>,
    /// The counts in `failed` that are not the first signature of their lane.
    further_failures: u64,
}

impl LaneCounts {
    pub(super) fn of(lanes: &JudgedLanes) -> Self {
        let mut counts = Self::default();
        for lane in lanes.all() {
            let is_unknown = lane.valid == Validity::Unknown;
            counts.unknown += u64::from(is_unknown);
            counts.judged += u64::from(!is_unknown);
            for (position, failure) in lanes.failures_of(&lane.name).iter().enumerate() {
                counts.failed.entry(failure.check.clone()).or_default().lanes += 1;
                counts.further_failures += u64::from(position > 0);
            }
        }
        counts
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.judged += other.judged;
        self.unknown += other.unknown;
        self.further_failures += other.further_failures;
        for (signature, failed) in &other.failed {
            let sum = self.failed.entry(signature.clone()).or_default();
            sum.lanes += failed.lanes;
            sum.reduced = sum.reduced.take().into_iter().chain(failed.reduced.clone()).min();
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FailedLanes {
    pub(super) lanes: u64,
    /// The smallest scenario in which such a lane failed again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reduced: Option<Reduced>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Reduced {
    /// The number of the lane's steps.
    pub(super) steps: usize,
    pub(super) faults: String,
    pub(super) scenario: PathBuf,
}

/// A group of unexpected errors in the nodes' logs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lead {
    pub(super) count: u64,
    pub(super) example: String,
    /// The seed of the first session that logged it, and the faults of that round.
    pub(super) seed: u64,
    pub(super) faults: String,
}

/// The results of some sessions, and the state of the search after them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage {
    #[serde(flatten)]
    pub(super) tally: Tally,
    pub(super) lanes: LaneCounts,
    /// By the root exception and the message's template.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) leads: BTreeMap<String, Lead>,
    /// The classes of precise fault that this or an earlier campaign has judged.
    pub(super) covered: usize,
    /// The classes that traces have shown.
    pub(super) enumerated: usize,
    /// True if no other shard has those classes, so that the counts of shards add up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_own_classes: bool,
    /// The faults that the host could not set up and the avoided triggers, with the reasons.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) omitted: BTreeSet<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shard: Option<Shard>,
}

impl Coverage {
    pub(crate) const fn has_verdicts(&self) -> bool {
        self.tally.judged > 0
    }

    pub(super) fn add_lead(&mut self, name: String, lead: Lead) {
        self.leads.entry(name).and_modify(|it| it.count += lead.count).or_insert(lead);
    }

    pub(super) fn failed_lanes(&mut self, signature: &str) -> &mut FailedLanes {
        self.lanes.failed.entry(signature.to_owned()).or_default()
    }

    /// Updates the paths of a session whose directory was moved.
    pub(crate) fn relocate(&mut self, from: &Path, to: &Path) {
        for reduced in self.lanes.failed.values_mut().filter_map(|failed| failed.reduced.as_mut()) {
            if let Ok(relative) = reduced.scenario.strip_prefix(from) {
                reduced.scenario = to.join(relative);
            }
        }
    }

    /// Combines the results of sessions of one release, oldest first.
    pub(crate) fn combine<'a>(sessions: impl IntoIterator<Item = &'a Self>) -> Option<Self> {
        let (mut total, mut latest) = (Self::default(), BTreeMap::new());
        for one in sessions {
            total.tally.add(one.tally);
            latest.insert(one.shard, one);
            for (name, lead) in &one.leads {
                total.add_lead(name.clone(), lead.clone());
            }
            total.lanes.add(&one.lanes);
        }
        for one in latest.values() {
            let combine = if one.has_own_classes { usize::saturating_add } else { usize::max };
            total.covered = combine(total.covered, one.covered);
            total.enumerated = combine(total.enumerated, one.enumerated);
            total.omitted.extend(one.omitted.iter().cloned());
        }
        (!latest.is_empty()).then_some(total)
    }

    /// Lists the failed lanes and the leads. `scope` follows the titles.
    pub(crate) fn sections(&self, scope: &str) -> [Section; 2] {
        let failed = self.lanes.failed.iter().map(|(signature, failed)| {
            let item = Item::new(format!("{signature} x {}", failed.lanes));
            match &failed.reduced {
                Some(Reduced { steps, faults, scenario }) => item
                    .detail(format!("It recurs with {steps} steps and {faults}."))
                    .field("file", shell_path(scenario)),
                None => item,
            }
        });
        let mut leads = Vec::from_iter(&self.leads);
        leads.sort_by_key(|(_, lead)| Reverse(lead.count));
        let more = leads.len().saturating_sub(MAX_LISTED_LEADS);
        let leads = leads.into_iter().take(MAX_LISTED_LEADS).map(|(name, lead)| {
            let Lead { count, example, seed, faults } = lead;
            let item = Item::new(format!("{name} x {count}")).detail(example);
            item.field("first", format!("seed {seed}, {faults}"))
        });
        let more = (more > 0).then(|| Item::new(format!("and {more} more in the JSON summary")));
        let title = format!("unexpected errors in the nodes' logs{scope}");
        [
            Section::new(format!("failed lanes{scope}"), failed),
            Section::new(title, leads.chain(more)),
        ]
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Tally { judged, unreached, unknown } = self.tally;
        let rounds = counted(judged, "round");
        write!(f, "{rounds} of faults checked, {unreached} without effect, {unknown} unknown")?;
        let LaneCounts { judged, unknown, failed, further_failures } = &self.lanes;
        let failures: u64 = failed.values().map(|it| it.lanes).sum();
        let failed = failures.saturating_sub(*further_failures);
        let lanes = counted(*judged, "request sequence");
        write!(f, "; {lanes} checked ({failed} failed), {unknown} unknown")?;
        match self.leads.len() {
            0 => Ok(()),
            count => write!(f, "; {} of unexpected log error", counted(count as u64, "kind")),
        }
    }
}
