//! The flags for replica probes.

use std::time::Duration;

use clap::Args;

use crate::plan::durations::millis_or_zero;
use crate::plan::probing::{Probing, default_jitter_percent};
use crate::process::exit::Failure;

/// Replica probe options.
#[derive(Debug, Args)]
pub(crate) struct ProbingArgs {
    /// Interval between replica state probes.
    ///
    /// The replica state checkers depend on these probes. Use 0s to disable them. Defaults to 1s,
    /// or 500ms in scenarios.
    #[arg(long, value_name = "TIME", value_parser = crate::plan::durations::duration, help_heading = "Run")]
    pub(crate) probe_interval: Option<Duration>,
    /// Maximum random variation of the probe interval.
    ///
    /// Keeps probes from synchronizing with broker timers.
    #[arg(long, default_value_t = default_jitter_percent(), value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100), help_heading = "Run")]
    pub(crate) probe_jitter: u8,
}

impl Probing {
    /// Validates the flags.
    pub(crate) fn from_args(
        args: &ProbingArgs,
        default_interval: Duration,
    ) -> Result<Self, Failure> {
        let interval = args.probe_interval.unwrap_or(default_interval);
        Ok(Self {
            interval_ms: millis_or_zero("--probe-interval", interval)?,
            jitter_percent: args.probe_jitter,
        })
    }
}
