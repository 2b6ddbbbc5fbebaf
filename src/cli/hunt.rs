//! The command line of `highwater hunt`.

use std::time::Duration;

use campaign::Shard;
use clap::Args;

use super::TestArgs;
use super::findings::FindingsArgs;
use super::size::size;

/// Arguments of `hunt`.
#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    /// Time limit of the hunt.
    ///
    /// Runs and reruns that have not ended by then are stopped, and checked as far as they got.
    #[arg(long, default_value = "10m", value_name = "TIME", value_parser = rig::plan::syntax::durations::duration, help_heading = "Campaign")]
    pub(crate) budget: Duration,
    /// Maximum number of concurrent runs.
    ///
    /// Lowered under CPU pressure. Defaults to 2.5 per CPU, or one per four CPUs for Kafka, and
    /// to at least two clusters for rounds.
    #[arg(long, value_name = "N", help_heading = "Campaign", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Fraction of the time for random runs; rounds of lanes get the rest.
    ///
    /// Defaults to 0.15, or to 1 if a flag chooses the workload, the faults or the cluster's shape.
    #[arg(long, value_name = "SHARE", value_parser = share, help_heading = "Campaign")]
    pub(crate) random_share: Option<f64>,
    /// Stop after this many distinct findings.
    ///
    /// Unconfirmed findings do not count.
    #[arg(long, value_name = "N", help_heading = "Campaign", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) stop_at: Option<u16>,
    /// Disk quota for this hunt's runs that did not pass.
    ///
    /// The first run of each finding is evicted last.
    #[arg(long, default_value = "2GiB", value_name = "SIZE", value_parser = size, help_heading = "Campaign")]
    pub(crate) keep: u64,
    /// Run only every Nth seed, starting with the Ith.
    ///
    /// Give all N shards the same --seed.
    #[arg(long, value_name = "I/N", help_heading = "Campaign")]
    pub(crate) shard: Option<Shard>,
    #[command(flatten)]
    pub(crate) findings: FindingsArgs,
    #[command(flatten)]
    pub(crate) test: TestArgs,
}

fn share(text: &str) -> Result<f64, &'static str> {
    let share = text.parse().ok().filter(|share| (0.0..=1.0).contains(share));
    share.ok_or("expected a number from 0 to 1")
}
