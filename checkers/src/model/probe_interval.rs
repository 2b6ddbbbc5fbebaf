//! How often a run has planned to probe the replicas.

use history::History;

/// Returns the time between two probes, if the history has a plan that asks for any.
pub(crate) fn probe_interval_ns(history: &History) -> Option<u64> {
    let ms = history.plan.as_ref()?["probe_interval_ms"].as_u64()?;
    (ms > 0).then(|| ms.saturating_mul(1_000_000))
}
