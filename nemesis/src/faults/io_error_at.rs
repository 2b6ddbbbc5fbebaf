//! Fails or delays a single file system call.

use std::time::Duration;

use cluster::FileError;
use history::Effect;
use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;

use super::at_call::{AtCallArgs, CallAction, named};
use crate::fault::args::SharedArgs;
use crate::fault::form::{Matches, StepForm};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "io-error-at",
    heal_name: "start",
    sentence: "Fail (EIO, ENOSPC) or delay one call that creates, syncs, renames, truncates or \
        unlinks a file. Healed by restarting the node if it exited.",
    effects: &[Effect::DiskFull, Effect::DiskError, Effect::SlowDisk],
    needs: Needs::FileCalls,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[
        StepForm {
            pattern: "fail NODES CALL of FILE with ERROR [waiting LIMIT]",
            read: |args| {
                let call = named(args.word(0), args.word(1))?;
                let error = args.word(2).parse()?;
                AtCallArgs::read(args, call, CallAction::Fail(error))
            },
        },
        StepForm {
            pattern: "delay NODES CALL of FILE by TIME [waiting LIMIT]",
            read: |args| delays(args, CallAction::Delay),
        },
        StepForm {
            pattern: "begin-delay NODES CALL of FILE by TIME [waiting LIMIT]",
            read: |args| delays(args, CallAction::BeginDelay),
        },
    ],
    by_schedule: Some(|sampler| sampler.on_nodes(AtCallArgs::Sampled(sample_action))),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

/// Range of scheduled delays.
const DELAY_MS: std::ops::RangeInclusive<u64> = 100..=4_000;
/// Maximum delay. A longer one would make the step time out.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// Parses the arguments of `delay` and `begin-delay`.
fn delays(args: &Matches, action: fn(Duration) -> CallAction) -> Result<SharedArgs, String> {
    AtCallArgs::read(args, named(args.word(0), args.word(1))?, action(delay(args.word(2))?))
}

fn delay(text: &str) -> Result<Duration, String> {
    let delay = humantime::parse_duration(text).ok();
    let fitting = delay.filter(|delay| !delay.is_zero() && *delay <= MAX_DELAY);
    fitting.ok_or_else(|| format!("expected a duration of up to 60s such as 200ms, got `{text}`"))
}

fn sample_action(rng: &mut ChaCha8Rng) -> CallAction {
    match rng.random_range(0..3) {
        0 => CallAction::Fail(FileError::Eio),
        1 => CallAction::Fail(FileError::Enospc),
        _ => CallAction::Delay(Duration::from_millis(rng.random_range(DELAY_MS))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_rejects_zero_excessive_and_malformed_durations() {
        assert_eq!(delay("200ms"), Ok(Duration::from_millis(200)));
        for invalid in ["0s", "2", "2h", "soon"] {
            assert!(delay(invalid).unwrap_err().contains("200ms"), "{invalid}");
        }
    }
}
