//! The checker names and check IDs that a verdict's summaries look up.

pub const APPLICATION: &str = "application";
pub(crate) const CLIENT_DRIVER: &str = "client-driver";
pub(crate) const EXPOSURE: &str = "exposure";
pub(crate) const IDLE_GROUPS: &str = "idle-groups";
pub(crate) const TXN_OUTCOMES: &str = "txn-outcomes";
pub(crate) const VISIBILITY: &str = "visibility";

pub(crate) const APPLICATION_EXPOSURE: &str = "application.exposure";
/// The check that is skipped, with the reason, unless the history has all decisions of the controller.
pub const DECISIONS_COMPLETE: &str = "decisions.complete";
/// A checker, and the start of the IDs of its checks.
pub(crate) const OBLIGATIONS: &str = "obligations";
/// The check that a history without a plan lists as skipped, in place of the obligations.
pub const OBLIGATIONS_PLAN: &str = "obligations.plan";
pub(crate) const LIBRARY_READS: &str = "recovery.library-reads";
pub(crate) const LIBRARY_WRITES: &str = "recovery.library-writes";
pub(crate) const REFERENCE: &str = "application.reference";
pub(crate) const PRODUCER_ERRORS: &str = "records.producer-errors";
/// The check that is inconclusive if the brokers cannot run all steps of a scenario.
pub const SCENARIO_STEPS: &str = "coverage.scenario-steps";
pub(crate) const TRIALS: &str = "coverage.trials";
pub(crate) const WRITES: &str = "coverage.writes";
pub(crate) const RAW_FETCH: &str = "raw-fetch";
