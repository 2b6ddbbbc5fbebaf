//! The `Checker` type and its constructors.

use history::{Capability, History};

use crate::checks::findings::Findings;
use crate::model::order::{Orders, PartitionOrder};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::ledger::Ledger;

/// A checker's entry point. The variant determines which input the checker receives.
pub(crate) enum Scope {
    /// One partition. Partitions are checked in parallel.
    Partition(fn(&PartitionOrder<'_>, &mut Findings)),
    /// All partitions.
    Orders(fn(&Orders<'_>, &History, &mut Findings)),
    /// The lanes. The registry runs their checker, which also needs the recognizers of the
    /// diagnosis.
    Lanes,
    /// The ledger, as filled in by the checkers listed before this one.
    Ledger(fn(&Ledger, &History, &mut Findings)),
}

/// A checker's entry point and metadata.
pub(crate) struct Checker {
    /// The name used in verdicts.
    pub(crate) name: &'static str,
    /// The anomalies that the checker can report.
    pub(crate) anomalies: &'static [AnomalyKind],
    pub(crate) scope: Scope,
    /// True if the checker uses observer events rather than client operations.
    pub(crate) is_gray_box: bool,
    /// A capability without which the checker is skipped.
    pub(crate) requires: Option<Capability>,
    /// The events that the checker needs, if a broker can keep the rig from getting them.
    pub(crate) input: Option<Input>,
    /// The checks that every run with a plan lists, even if this checker has nothing to evaluate.
    pub(crate) listed: &'static [Listed],
}

/// The id and class of a check, and the reason why a run can lack a result for it.
pub(crate) type Listed = (&'static str, Class, &'static str);

/// A description of some events, and whether a history has any.
pub(crate) type Input = (&'static str, fn(&History) -> bool);

impl Checker {
    /// Restricts the checker to systems that have `capability`.
    pub(crate) const fn requiring(self, capability: Capability) -> Self {
        Self { requires: Some(capability), ..self }
    }

    /// Declares that the checker has nothing to check unless `is_present` finds `events`.
    pub(crate) const fn reading(
        self,
        events: &'static str,
        is_present: fn(&History) -> bool,
    ) -> Self {
        Self { input: Some((events, is_present)), ..self }
    }

    /// Declares the checks that every run with a plan lists.
    pub(crate) const fn listing(self, listed: &'static [Listed]) -> Self {
        Self { listed, ..self }
    }

    /// Describes the input that the history lacks. On a built-in system the rig's mechanisms work, so
    /// only an option can remove an input, and the user knows that.
    pub(crate) fn missing_input(&self, history: &History) -> Option<String> {
        let (events, is_present) = self.input.filter(|_| history.discovery.is_some())?;
        (!is_present(history)).then(|| format!("the history has no {events}"))
    }

    /// Returns the reason why the checker does not apply to the history's system, if any.
    pub(crate) fn skip_reason(&self, history: &History) -> Option<String> {
        let (system, required) = history.system.as_ref().zip(self.requires)?;
        (!system.capabilities.contains(&required))
            .then(|| format!("{} does not have the capability {required}", system.name))
    }
}

/// Defines a checker that runs on each partition independently.
pub(crate) const fn per_partition(
    name: &'static str,
    anomalies: &'static [AnomalyKind],
    check: fn(&PartitionOrder<'_>, &mut Findings),
) -> Checker {
    Checker {
        name,
        anomalies,
        scope: Scope::Partition(check),
        is_gray_box: false,
        requires: None,
        input: None,
        listed: &[],
    }
}

/// Defines a checker that runs once on the whole history.
pub(crate) const fn overall(
    name: &'static str,
    anomalies: &'static [AnomalyKind],
    check: fn(&Orders<'_>, &History, &mut Findings),
) -> Checker {
    Checker {
        name,
        anomalies,
        scope: Scope::Orders(check),
        is_gray_box: false,
        requires: None,
        input: None,
        listed: &[],
    }
}

/// Defines a checker that relies on observer or nemesis events.
pub(crate) const fn gray_box(
    name: &'static str,
    anomalies: &'static [AnomalyKind],
    check: fn(&Orders<'_>, &History, &mut Findings),
) -> Checker {
    Checker {
        name,
        anomalies,
        scope: Scope::Orders(check),
        is_gray_box: true,
        requires: None,
        input: None,
        listed: &[],
    }
}
