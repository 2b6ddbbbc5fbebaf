//! Host properties that affect benchmark results.

use std::thread::available_parallelism;

use nix::sys::utsname::uname;
use procfs::{CpuInfo, Current as _, LoadAverage, Meminfo};
use serde::Serialize;

/// The host and the driver's build profile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Machine {
    /// CPUs available to this process.
    pub(crate) cores: usize,
    /// Model name from `/proc/cpuinfo`.
    pub(crate) cpu_model: String,
    /// Total memory.
    pub(crate) memory_mib: u64,
    /// Name, release and architecture.
    pub kernel: String,
    /// `release` or `debug`. An unoptimized driver can itself be the bottleneck.
    pub(crate) driver_build: &'static str,
}

impl Machine {
    /// Describes the current host.
    pub(crate) fn this() -> Self {
        let cpu_model = CpuInfo::current().ok().and_then(|it| Some(it.model_name(0)?.to_owned()));
        let kernel =
            uname().map(|it| format!("{} {}", it.sysname().display(), it.release().display()));
        Self {
            cores: available_parallelism().map_or(0, usize::from),
            cpu_model: cpu_model.unwrap_or_else(|| "unknown".to_owned()),
            memory_mib: Meminfo::current().map_or(0, |memory| memory.mem_total >> 20),
            kernel: format!("{} {}", kernel.unwrap_or_default(), std::env::consts::ARCH),
            driver_build: if cfg!(debug_assertions) { "debug" } else { "release" },
        }
    }
}

/// Returns the one-minute load average, or -1 if it is unavailable.
pub(crate) fn load_1min() -> f64 {
    // The kernel reports two decimals, to which an `f32` would add noise.
    LoadAverage::current().map_or(-1.0, |load| (f64::from(load.one) * 100.0).round() / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_has_cores_and_memory() {
        let machine = Machine::this();
        assert!(machine.cores > 0 && machine.memory_mib > 0, "{machine:?}");
        assert!(load_1min() >= 0.0);
    }
}
