//! Warm-up before a measurement. A JVM keeps getting faster while it JIT-compiles hot code.

use std::time::{Duration, Instant};

use cluster::Cluster;
use tracing::{info, warn};

use super::cpu::Compilers;

/// Duration of one warm-up sample.
pub(super) const LOOK: Duration = Duration::from_secs(2);
/// Number of consecutive samples without improvement that indicate a steady state.
const LOOKS: usize = 3;
/// Speedup factor that a sample must exceed to count as an improvement.
const FASTER_BY: f64 = 1.03;
/// JIT compiler usage, in CPUs, above which warm-up continues.
const COMPILING: f64 = 0.1;
/// Maximum warm-up time.
const AT_MOST: Duration = Duration::from_secs(240);

/// The value of `--warm-up`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarmUp {
    /// A fixed duration.
    For(Duration),
    /// Until performance stops improving.
    UntilSteady,
}

impl WarmUp {
    /// Parses a duration such as `3s`, or `auto`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.trim().eq_ignore_ascii_case("auto") {
            return Ok(Self::UntilSteady);
        }
        rig::plan::syntax::durations::duration(text)
            .map(Self::For)
            .map_err(|error| format!("{error}; or auto"))
    }
}

/// Returns true if the sampled `rates`, oldest first, have stopped improving.
fn is_steady(rates: &[f64]) -> bool {
    let Some(last) = rates.len().checked_sub(LOOKS).filter(|before| *before > 0) else {
        return false;
    };
    let best = |rates: &[f64]| rates.iter().copied().fold(0.0, f64::max);
    best(&rates[last..]) <= best(&rates[..last]) * FASTER_BY
}

/// Calls `look` until its rate is steady and the JIT compilers are idle, or [`AT_MOST`] elapses.
/// `what` names the rate in log messages.
///
/// # Errors
/// Propagates the first error from `look`.
pub(super) async fn until_steady(
    what: &str,
    cluster: &Cluster,
    mut look: impl AsyncFnMut() -> Result<f64, String>,
) -> Result<(), String> {
    let mut compilers = Compilers::of(cluster).await;
    let begun = Instant::now();
    let mut rates = Vec::new();
    let mut compiling = f64::INFINITY;
    while !is_steady(&rates) || compiling > COMPILING {
        if begun.elapsed() > AT_MOST {
            warn!(
                "{what} did not reach a steady state within {} s (JIT compilation: {compiling:.1} CPUs); measuring anyway",
                AT_MOST.as_secs()
            );
            return Ok(());
        }
        rates.push(look().await?);
        compiling = compilers.busy();
    }
    let last = &rates[rates.len().saturating_sub(8)..];
    let formatted: Vec<String> = last.iter().map(|rate| format!("{rate:.1}")).collect();
    info!("{what}: steady after {:.0} s ({})", begun.elapsed().as_secs_f64(), formatted.join(", "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_steady_after_three_samples_without_improvement() {
        assert!(!is_steady(&[]));
        assert!(!is_steady(&[10.0, 10.0, 10.0]));
        assert!(is_steady(&[10.0, 10.0, 10.1, 9.0]));
        assert!(!is_steady(&[10.0, 12.0, 14.0, 14.1]));
        assert!(!is_steady(&[10.0, 12.0, 14.0, 14.1, 14.2]));
        assert!(is_steady(&[10.0, 12.0, 14.0, 14.1, 14.2, 13.9]));
    }

    #[test]
    fn warm_up_parses_auto_and_durations() {
        assert_eq!(WarmUp::parse("Auto"), Ok(WarmUp::UntilSteady));
        assert_eq!(WarmUp::parse("3s"), Ok(WarmUp::For(Duration::from_secs(3))));
        assert!(WarmUp::parse("soon").unwrap_err().contains("auto"));
    }
}
