//! The description of a session, which a campaign passes to a child process.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rig::plan::Plan;
use rig::plan::syntax::durations::as_millis;
use rig::process::exit::Failure;
use rig::store::read_json;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::aims::Aims;
use super::avoid::avoids_triggers;
use super::claims::Claims;
use crate::known::KnownIssues;
use crate::migrate::SESSION;
use crate::result::Release;
use crate::runner::{Job, Timeout, store_plan};
use crate::stored_file;

/// The longest that the last round and its reductions may take, in recovery limits.
const MAX_OVERTIME: u32 = 12;

/// The rounds to run on one cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Session {
    /// The cluster and the seed.
    pub base: Plan,
    pub(crate) goal: Goal,
    /// A round other than the first starts only if it is expected to end within this time.
    pub(crate) budget: Duration,
    /// The same for the rounds that reduce a failure.
    pub(crate) limit: Duration,
    pub(crate) known: KnownIssues,
    /// The earlier attempts at each class of precise fault.
    pub(super) attempts: BTreeMap<String, u64>,
    /// What earlier sessions have covered.
    pub(super) aims: Aims,
    /// True if every round is aimed.
    pub(super) tries_episodes: bool,
    /// `None` if failures are only rerun, and not shrunk.
    pub(super) claims: Option<Claims>,
    /// No further failure is shrunk once reductions have taken this long.
    pub(super) reduction_budget: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Goal {
    AllFindings,
    /// End after the first confirmed finding that is not a known issue.
    FirstFinding,
    /// Run only the base plan, which is a round.
    Repeat,
}

impl Session {
    /// Creates a session that knows of no other.
    pub(crate) fn new(base: Plan, goal: Goal, budget: Duration, known: KnownIssues) -> Self {
        let limit = budget + Duration::from_millis(base.recovery_limit_ms) * MAX_OVERTIME;
        Self {
            base,
            goal,
            budget,
            limit,
            known,
            attempts: BTreeMap::new(),
            aims: Aims::default(),
            tries_episodes: false,
            claims: None,
            reduction_budget: limit,
        }
    }

    /// Returns the topic configs that the lanes of this cluster do not set.
    pub(super) fn avoided_configs(&self) -> BTreeSet<&str> {
        let configs = self.known.avoided_configs(&Release::of(&self.base.cluster));
        if avoids_triggers(self.base.seed) { configs } else { BTreeSet::new() }
    }

    /// Returns the session in `file`, unless it holds something else.
    pub fn read(file: &Path) -> Result<Option<Self>, Failure> {
        let is_session = read_json::<Value>(file).is_ok_and(|it| it.get("goal").is_some());
        is_session.then(|| stored_file::read(SESSION, file)).transpose()
    }

    /// Stores the session in `dir`, and returns the job that runs it.
    pub(crate) fn job(&self, dir: PathBuf) -> Result<Job, Failure> {
        let args = vec!["test".to_owned(), store_plan(&json!(SESSION.stamp(self)), &dir)?];
        let timeout = Timeout::expecting(as_millis(self.limit));
        Ok(Job { is_session: true, ..Job::new(args, dir, timeout) })
    }
}
