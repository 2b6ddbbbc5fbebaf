//! The signatures that identify the failures of lanes: `lane.RULE`, or `lane.RULE.CONTEXT`.

use std::fmt;

use super::rule::Rule;
use crate::verdict::anomaly::AnomalyKind;

/// The rules that state for a lane what their anomaly states for the other workloads.
const SHARED_RULES: &[Rule] = &[
    Rule::AboveHighWatermark,
    Rule::AlteredRecord,
    Rule::DivergentFollower,
    Rule::DuplicateRecord,
    Rule::EndRegressed,
    Rule::ForeignRecord,
    Rule::HiddenRecord,
    Rule::LostOffset,
    Rule::MisplacedRecord,
    Rule::PassedTransaction,
    Rule::StableRegressed,
    Rule::UncommittedRecord,
    Rule::UnorderedRead,
    Rule::UnstableRecord,
    Rule::VanishedRecord,
    Rule::WrongOffset,
];

/// Identifies a failure without names, offsets or nodes, so that it is the same in another run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LaneSignature {
    pub rule: Rule,
    /// The end of its cause's alias, or else a description of the lane (`contexts.rs`).
    pub(crate) context: Option<String>,
}

impl LaneSignature {
    pub const PREFIX: &str = "lane.";

    /// Returns `None` if `id` has no known rule.
    pub fn parse(id: &str) -> Option<Self> {
        let mut parts = id.strip_prefix(Self::PREFIX)?.splitn(2, '.');
        let name = parts.next()?;
        let rule = *Rule::ALL.iter().find(|it| it.name() == name)?;
        Some(Self { rule, context: parts.next().map(str::to_owned) })
    }

    /// Omits the context. Unless the signature is the alias of a cause, that only describes the
    /// lane, and so differs between failures of one defect.
    #[must_use]
    pub fn without_description(self) -> Self {
        Self { context: None, ..self }
    }

    /// Returns the anomaly, if the signature says no more than that.
    pub fn shared_anomaly(&self) -> Option<AnomalyKind> {
        (self.context.is_none() && SHARED_RULES.contains(&self.rule)).then(|| self.rule.anomaly())
    }
}

impl fmt::Display for LaneSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", Self::PREFIX, self.rule.name())?;
        self.context.as_ref().map_or(Ok(()), |context| write!(f, ".{context}"))
    }
}
