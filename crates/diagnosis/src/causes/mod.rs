//! The causes that a diagnosis can name. `table.rs` has one entry for each, from which diagnoses,
//! advice, candidate bugs, `replay` and the reference all take what they need.
//!
//! Causes form trees. A parent says only what its children have in common, so it is what a
//! diagnosis names when it lacks the evidence to choose among them.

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
    /// What broke, if the first sentence of its meaning does not say that briefly.
    title: Option<&'static str>,
    /// The more general cause, which is diagnosed with less evidence.
    pub parent: Option<Cause>,
    /// True if only the moment of an election distinguishes it from its siblings.
    is_circumstance: bool,
    /// True if it names a rule of replication, and not the defect or the fault that broke it.
    is_rule: bool,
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

    fn title(self, title: &'static str) -> Self {
        Self { title: Some(title), ..self }
    }

    fn replay(self, replay: Replay) -> Self {
        Self { replay, ..self }
    }

    fn parent(self, parent: Cause) -> Self {
        Self { parent: Some(parent), ..self }
    }

    fn circumstance_of(self, parent: Cause) -> Self {
        Self { is_circumstance: true, ..self.parent(parent) }
    }

    fn rule(self) -> Self {
        Self { is_rule: true, ..self }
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

    /// Iterates over this cause and its ancestors, the most general last.
    pub fn lineage(self) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self), |it| it.spec().parent)
    }

    /// Returns true if this cause is `general`, or one of its descendants.
    pub fn is_within(self, general: Self) -> bool {
        self.lineage().any(|it| it == general)
    }

    /// Returns the cause without the circumstances that differ between runs of one defect.
    #[must_use]
    pub(crate) fn defect(self) -> Self {
        self.spec().parent.filter(|_| self.spec().is_circumstance).unwrap_or(self)
    }

    /// Returns true if one defect can be diagnosed as either cause, depending on the evidence.
    pub fn is_related_to(self, other: Self) -> bool {
        self.is_within(other.defect()) || other.is_within(self.defect())
    }

    /// Says what broke, in one clause of plain text.
    pub fn title(self) -> String {
        let sentence = self.meaning().split(". ").next().unwrap_or_default();
        self.spec().title.unwrap_or(sentence).trim_end_matches('.').replace('`', "")
    }

    pub fn is_rule(self) -> bool {
        self.spec().is_rule
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}
