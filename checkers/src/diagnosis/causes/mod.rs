//! The causes that a diagnosis can name. `table.rs` has one entry for each, from which diagnoses,
//! advice, candidate bugs, `replay` and the reference all take what they need.

mod table;

use std::fmt;
use std::sync::LazyLock;

pub use self::table::Cause;

/// The prefixes of causes among which the timing of a run decides.
pub const FAMILIES: [&str; 2] = ["acks-1", "application"];

/// Returns the family of `cause`, or `cause` itself if it has none.
pub fn family_of(cause: &str) -> &str {
    cause.split('.').next().filter(|prefix| FAMILIES.contains(prefix)).unwrap_or(cause)
}

/// A way in which a config weakens durability.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weakness {
    /// `acks` is 0 or 1.
    LeaderAcks,
    UncleanElections,
    /// The replication factor or `min.insync.replicas` is 1.
    SingleCopy,
    /// `flush.messages` is not 1.
    DeferredFlush,
    /// Retention relies on the timestamps that producers set.
    ProducerTimestamps,
}

/// The hypothesis with which `replay` reproduces a cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Replay {
    /// The scenario of a known bug with this cause, or else the outages in the broker logs.
    #[default]
    AsLogged,
    IsolatedLeader,
    UncleanElection,
    PowerLoss,
    ReplacedDisk,
    Outage(Outage),
}

/// An unhealthy state that a correct cluster also enters under faults. It is not an anomaly, so
/// `replay` looks for the state itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    Offline,
    UnderMinIsr,
    StuckFollower,
    FailedDisk,
    OvertakenConsumer,
}

/// The properties of a [`Cause`].
#[derive(Default)]
pub struct CauseSpec {
    /// Its preconditions. A run cites the lines of the user's config files that meet them.
    pub permitted_by: &'static [Weakness],
    /// The configs that `explain` suggests changing if broker files show the cause.
    pub advice: &'static [Weakness],
    /// A remedy other than a config, in complete sentences.
    pub remedy: Option<&'static str>,
    pub replay: Replay,
    /// The more precise causes that a recorded run reports where broker logs show this one.
    pub refined_by: Vec<Cause>,
    /// The ends of the links of Kafka bugs that have no cause of their own and appear as this one.
    pub bugs: &'static [&'static str],
    /// Its aliases: the signature that a failure of each rule of lanes has with this cause.
    pub lanes: &'static [&'static str],
}

impl CauseSpec {
    fn permitted_by(self, permitted_by: &'static [Weakness]) -> Self {
        Self { permitted_by, ..self }
    }

    fn advice(self, advice: &'static [Weakness]) -> Self {
        Self { advice, ..self }
    }

    fn remedy(self, remedy: &'static str) -> Self {
        Self { remedy: Some(remedy), ..self }
    }

    fn replay(self, replay: Replay) -> Self {
        Self { replay, ..self }
    }

    fn refined_by(mut self, causes: &[Cause]) -> Self {
        self.refined_by.extend(causes);
        self
    }

    fn lanes(self, lanes: &'static [&'static str]) -> Self {
        Self { lanes, ..self }
    }

    fn bugs(self, bugs: &'static [&'static str]) -> Self {
        Self { bugs, ..self }
    }
}

impl Cause {
    pub fn spec(self) -> &'static CauseSpec {
        static SPECS: LazyLock<Vec<CauseSpec>> =
            LazyLock::new(|| Cause::ALL.iter().map(|cause| cause.build_spec()).collect());
        &SPECS[self as usize]
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}
