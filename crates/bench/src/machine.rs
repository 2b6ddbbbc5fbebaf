//! Host properties that affect benchmark results, and helpers for reading `/proc`.

use std::fs;
use std::thread::available_parallelism;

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
        let read = |file: &str| fs::read_to_string(file).unwrap_or_default();
        let memory_kib = field(&read("/proc/meminfo"), "MemTotal").and_then(kib);
        Self {
            cores: available_parallelism().map_or(0, usize::from),
            cpu_model: field(&read("/proc/cpuinfo"), "model name").unwrap_or("unknown").to_owned(),
            memory_mib: memory_kib.unwrap_or_default() / 1024,
            kernel: format!(
                "{} {} {}",
                read("/proc/sys/kernel/ostype").trim(),
                read("/proc/sys/kernel/osrelease").trim(),
                std::env::consts::ARCH
            ),
            driver_build: if cfg!(debug_assertions) { "debug" } else { "release" },
        }
    }
}

/// Returns the one-minute load average, or -1 if it is unavailable.
pub(crate) fn load_1min() -> f64 {
    let text = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().and_then(|word| word.parse().ok()).unwrap_or(-1.0)
}

/// Returns the value of the first `name: value` line in the text of a `/proc` file.
pub(super) fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines()
        .filter_map(|line| line.split_once(':'))
        .find(|(key, _)| key.trim() == name)
        .map(|(_, value)| value.trim())
}

/// Parses a size such as `123 kB`.
pub(super) fn kib(value: &str) -> Option<u64> {
    value.strip_suffix("kB")?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_field_lookup_matches_whole_name() {
        let text = "VmRSSx:\t 1 kB\nVmRSS:\t  2048 kB\nmodel name\t: Some CPU @ 2: GHz\n";
        assert_eq!(field(text, "VmRSS").and_then(kib), Some(2048));
        assert_eq!(field(text, "model name"), Some("Some CPU @ 2: GHz"));
        assert_eq!(field(text, "Pss"), None);
        assert_eq!(kib("12"), None);
    }

    #[test]
    fn this_machine_has_cores_and_memory() {
        let machine = Machine::this();
        assert!(machine.cores > 0 && machine.memory_mib > 0, "{machine:?}");
        assert!(load_1min() >= 0.0);
    }
}
