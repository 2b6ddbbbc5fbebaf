//! Per-system timings and limits for campaigns and randomized runs. No checker depends on them.

/// The cost of running a system, and the configs that `--swarm` may choose for it.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties of a system")]
pub struct Tuning {
    /// `--recovery-limit` of a campaign's short runs.
    pub recovery_limit: &'static str,
    /// Estimated duration of a campaign's short run, used until one has been measured.
    pub typical_run_ms: u64,
    /// The time in which the default run completes each of its episodes once.
    pub all_episodes_ms: u64,
    /// CPU to reserve for one run, as a percentage of one core.
    pub cpu_percent: usize,
    /// True if nodes never pause long enough to miss a session timeout of one second.
    pub(crate) tolerates_short_timeouts: bool,
    /// True if nodes need their first minute to reach their speed, so that a short run needs a light load.
    pub(crate) starts_slowly: bool,
    /// True if pipelined producers can continue after all nodes restart at once.
    pub(crate) resumes_pipelined_producers: bool,
    /// True if a run may power off a single node without enabling fsync.
    pub(crate) tolerates_unsynced_power_off: bool,
    /// The broker config that syncs each write before it is acknowledged.
    pub(crate) fsync_config: (&'static str, &'static str),
    /// Names of the non-Kafka broker configs that may be randomized.
    pub(crate) extension_configs: &'static [&'static str],
    /// The configs that pace background work, and that the in-repo broker's table lacks.
    pub(crate) background_configs: &'static [&'static str],
}

impl Tuning {
    /// Values that suit a cluster of three to five JVMs.
    pub(crate) const CONSERVATIVE: Self = Self {
        recovery_limit: "60s",
        typical_run_ms: 75_000,
        all_episodes_ms: 240_000,
        cpu_percent: 400,
        tolerates_short_timeouts: false,
        starts_slowly: false,
        resumes_pipelined_producers: false,
        tolerates_unsynced_power_off: false,
        fsync_config: ("log.flush.interval.messages", "1"),
        extension_configs: &[],
        background_configs: &[],
    };

    pub(crate) fn has_extension(&self, name: &str) -> bool {
        self.extension_configs.contains(&name)
    }
}
