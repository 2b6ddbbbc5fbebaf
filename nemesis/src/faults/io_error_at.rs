//! Fails or delays a single file system call.

use std::time::Duration;

use cluster::FileError;
use history::Effect;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::at_call::{AtCalls, Strike, named};
use crate::form::{Maker, Places, StepForm, makes};
use crate::spec::{FaultSpec, HealedBy, LastResort, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "io-error-at",
    heal_name: "start",
    sentence: "Fail (EIO, ENOSPC) or delay one call that creates, syncs, renames, truncates or \
        unlinks a file (namespaces only). Healed by restarting the node if it exited.",
    effects: &[Effect::DiskFull, Effect::DiskError, Effect::SlowDisk],
    needs: Needs::FileCalls,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes,
    steps: &[
        StepForm {
            pattern: "fail NODES CALL of FILE with ERROR",
            read: |places| {
                let call = named(places.word(0), places.word(1))?;
                let error = places.word(2).parse()?;
                let named = (call, Strike::Fail(error));
                makes(|step| AtCalls::new(step.nodes(), Some(named), draw, step.seed))
            },
        },
        StepForm {
            pattern: "delay NODES CALL of FILE by TIME",
            read: |places| delays(places, Strike::Delay),
        },
        StepForm {
            pattern: "begin-delay NODES CALL of FILE by TIME",
            read: |places| delays(places, Strike::BeginDelay),
        },
    ],
    by_schedule: Some(|schedule| {
        let nodes = schedule.nodes()?;
        Ok(Box::new(AtCalls::new(nodes, None, draw, schedule.rng.random())))
    }),
    last_resort: LastResort::WholeCluster,
};

/// Range of scheduled delays.
const DELAY_MS: std::ops::RangeInclusive<u64> = 100..=4_000;
/// Maximum delay. A longer one would make the step time out.
const LONGEST_DELAY: Duration = Duration::from_secs(60);

/// Parses the arguments of `delay` and `begin-delay`.
fn delays(places: &Places, strike: fn(Duration) -> Strike) -> Result<Maker, String> {
    let named = (named(places.word(0), places.word(1))?, strike(delay(places.word(2))?));
    makes(|step| AtCalls::new(step.nodes(), Some(named), draw, step.seed))
}

fn delay(text: &str) -> Result<Duration, String> {
    let delay = humantime::parse_duration(text).ok();
    let fitting = delay.filter(|delay| !delay.is_zero() && *delay <= LONGEST_DELAY);
    fitting.ok_or_else(|| format!("expected a duration of up to 60s such as 200ms, got `{text}`"))
}

fn draw(rng: &mut ChaCha8Rng) -> Strike {
    match rng.random_range(0..3) {
        0 => Strike::Fail(FileError::Eio),
        1 => Strike::Fail(FileError::Enospc),
        _ => Strike::Delay(Duration::from_millis(rng.random_range(DELAY_MS))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_rejects_zero_excessive_and_malformed_durations() {
        assert_eq!(delay("200ms"), Ok(Duration::from_millis(200)));
        for wrong in ["0s", "2", "2h", "soon"] {
            assert!(delay(wrong).unwrap_err().contains("200ms"), "{wrong}");
        }
    }
}
