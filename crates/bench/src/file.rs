//! The format of `bench.json`: the raw results of every trial, and the conditions of the run.

use std::collections::BTreeMap;

use serde::Serialize;

use super::machine::Machine;
use super::plan::BenchPlan;
use super::record::{SystemFacts, TurnRecord};
use super::summary::Row;

/// The contents of `bench.json`.
#[derive(Clone, Debug, Serialize)]
pub struct BenchFile {
    pub plan: BenchPlan,
    /// UTC, RFC 3339.
    pub started_at: String,
    /// UTC, RFC 3339. Updated after each trial.
    pub(crate) ended_at: String,
    /// Whether the run was interrupted, leaving trials missing.
    pub interrupted: bool,
    pub machine: Machine,
    /// Versions of the driver, librdkafka and Java.
    pub versions: BTreeMap<String, String>,
    /// librdkafka config, by load generator.
    pub(crate) client_settings: BTreeMap<String, BTreeMap<String, String>>,
    /// Version and config of each system's first cluster.
    pub systems: BTreeMap<String, SystemFacts>,
    /// All trials, in order.
    pub(crate) turns: Vec<TurnRecord>,
    /// Metrics aggregated over the trials.
    pub summary: Vec<Row>,
}
