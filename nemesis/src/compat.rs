//! Deprecated names of renamed items.

#[deprecated(note = "use `NemesisRunner`")]
pub type Conductor = crate::NemesisRunner;

#[deprecated(note = "use `FaultSpec`")]
pub type FaultSummary = crate::FaultSpec;

#[deprecated(note = "use `FaultStep`")]
pub type Strike = crate::FaultStep;

#[deprecated(note = "use `HealStep`")]
pub type Undo = crate::HealStep;

#[deprecated(note = "use `HealTarget`")]
pub type Undone = crate::HealTarget;

#[deprecated(note = "use `HealedBy`")]
pub type UndoneBy = crate::HealedBy;

#[deprecated(note = "use `Selector`")]
pub type Who = crate::Selector;

#[deprecated(note = "use `FaultKind::all`")]
pub static CATALOG: &[&crate::FaultSpec] = crate::catalog::CATALOG;
