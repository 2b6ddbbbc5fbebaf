//! Records sessions against Apache Kafka and compares other clusters with the recording.

use std::ops::Range;
use std::time::Duration;

use cluster::deadline::Deadline;
use futures_util::StreamExt as _;
use futures_util::stream::iter;
use kafka_protocol::messages::ApiVersionsRequest;
use kafka_protocol::protocol::StrBytes;
use rand::seq::IndexedRandom as _;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use wire::versions::Versions;

use super::generator;
use super::player::Player;
use super::replay::{Exchange, is_deferred, replay};
use super::step::Step;
use crate::conformance::attempt::Attempt;
use crate::conformance::exchange::{WAIT_TIMEOUT, send};
use crate::conformance::observation::Abort;
use crate::shared::clock::now_ms;
use crate::shared::rng::stream;

/// The recorded cluster's `metadata.version` feature level, followed by one session per line.
const RECORDED: &str = include_str!("kafka.jsonl");
/// Number of sessions replayed per run.
const SESSIONS_PER_RUN: usize = 8;
/// A response is recorded once it has been stable for this long.
const SETTLED_AFTER: Duration = Duration::from_millis(200);
/// Number of recordings per session, each with different API versions. This covers all versions of
/// most requests. Responses that vary between recordings are not compared.
const RECORDINGS: u32 = 5;
/// Maximum number of concurrent sessions, which mostly wait.
const MAX_CONCURRENT_SESSIONS: usize = 60;
/// `ApiVersions` versions that report features.
const WITH_FEATURES: Versions = 3..=4;
const VERSION_CHECK: &str = "metadata-version";

/// A sequence of steps with their recorded responses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in super::super) struct Session(pub(super) Vec<Exchange>);

/// Returns the index and JSON line of each recorded session.
pub(super) fn lines() -> impl Iterator<Item = (usize, &'static str)> {
    RECORDED.lines().skip(1).enumerate()
}

pub(super) fn read((number, line): (usize, &str)) -> Option<(usize, Session)> {
    Some((number, serde_json::from_str(line).ok()?))
}

/// Samples the sessions for a run and returns them with their indexes.
pub(in super::super) fn chosen(seed: u64) -> Vec<(usize, Session)> {
    let lines: Vec<(usize, &str)> = lines().collect();
    let chosen = lines.sample(&mut stream(seed, "recorded sessions"), SESSIONS_PER_RUN);
    chosen.copied().filter_map(read).collect()
}

/// Skips the sessions on a Kafka release other than the recorded one, whose responses may differ.
pub(in super::super) async fn require_recorded_version(attempt: &mut Attempt) -> Result<(), Abort> {
    let recorded = RECORDED.lines().next().and_then(|line| line.parse().ok());
    match metadata_version(&attempt.any_broker()).await? {
        Some(version) if Some(version) != recorded => {
            let reason = format!("the sessions were not recorded with metadata.version {version}");
            Err(Abort::skipped(VERSION_CHECK, reason))
        }
        _ => attempt.code(VERSION_CHECK, "", None, 0),
    }
}

/// Returns the finalized `metadata.version` (KIP-584), if the cluster has that feature.
async fn metadata_version(bootstrap: &str) -> Result<Option<i16>, Abort> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("highwater"))
        .with_client_software_version(StrBytes::from_static_str("1"));
    let broker = bootstrap.split(',').next().unwrap_or_default();
    let response = send(VERSION_CHECK, broker, WITH_FEATURES, &request).await?;
    let mut features = response.finalized_features.iter();
    let version = features.find(|feature| feature.name.as_str() == "metadata.version");
    Ok(version.map(|version| version.max_version_level))
}

/// Replays a session up to the first mismatch, since later steps depend on earlier ones.
pub(in super::super) async fn play(
    attempt: &mut Attempt,
    (number, session): &(usize, Session),
) -> Result<(), Abort> {
    replay(&mut Player::new(attempt), *number, session.0.iter().enumerate()).await
}

/// Returns the response to record, repeating the request while the response may still change.
async fn settled_response(player: &mut Player<'_>, step: &Step) -> Option<String> {
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let mut previous = None;
    loop {
        let response = player.execute(step).await.ok();
        let is_settled = response.as_deref().is_some_and(|text| {
            response == previous || !(step.is_read_only() || is_deferred(text))
        });
        if is_settled || deadline.expiry().is_some() {
            return response;
        }
        previous = response;
        sleep(SETTLED_AFTER).await;
    }
}

/// Records the sessions for `seeds` against `bootstrap` (`host:port,…`), passing each output line
/// to `emit`.
pub async fn record(bootstrap: &str, seeds: Range<u64>, mut emit: impl FnMut(String)) {
    let version = metadata_version(bootstrap).await.ok().flatten();
    emit(version.unwrap_or_default().to_string());
    let base_ms = now_ms();
    let lines = iter(seeds).map(|seed| async move {
        let steps = generator::session(seed);
        let mut all: Vec<Vec<Option<String>>> = Vec::new();
        for number in 0..RECORDINGS {
            let rng = stream(seed, &format!("recording {number}"));
            // A unique name avoids state left by earlier recordings.
            let name = format!("highwater-record-{base_ms}-{seed}-{number}");
            let mut attempt = Attempt::new(name, bootstrap, rng).in_older_versions(number);
            let mut player = Player::new(&mut attempt);
            let mut responses = Vec::new();
            for step in &steps {
                responses.push(settled_response(&mut player, step).await);
            }
            all.push(responses);
        }
        let exchanges = steps.into_iter().enumerate().map(|(index, step)| {
            let mut actual = all.iter().map(|responses| responses[index].clone());
            let first = actual.next().flatten();
            (step, first.filter(|first| actual.all(|other| other.as_ref() == Some(first))))
        });
        let exchanges = exchanges.filter(|(step, actual)| actual.is_some() || !step.is_read_only());
        serde_json::to_string(&Session(exchanges.collect())).unwrap_or_default()
    });
    lines.buffered(MAX_CONCURRENT_SESSIONS).map(emit).collect::<()>().await;
}

/// Replays all sessions against `bootstrap` and describes each response that differs from the
/// recording.
pub async fn differences(bootstrap: &str) -> Vec<String> {
    let base_ms = now_ms();
    let sessions = iter(lines().filter_map(read)).map(|session| async move {
        let name = format!("highwater-compare-{base_ms}-{}", session.0);
        let rng = stream(session.0 as u64, "comparison");
        let mut attempt = Attempt::new(name, bootstrap, rng);
        attempt.watch_cluster().await;
        let result = play(&mut attempt, &session).await;
        let attempt = attempt.finish("session", result).await;
        let lines = attempt.unexpected().map(|entry| {
            format!("{}\n  kafka: {}\n  here:  {}", entry.subject, entry.expected, entry.actual)
        });
        lines.collect::<Vec<_>>()
    });
    let all: Vec<_> = sessions.buffered(MAX_CONCURRENT_SESSIONS).collect().await;
    all.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_recorded_session_parses_and_most_steps_have_responses() {
        let recorded: Vec<_> = lines().filter_map(read).collect();
        assert_eq!(recorded.len(), lines().count());
        for (number, session) in recorded {
            let actual = session.0.iter().filter(|(_, actual)| actual.is_some()).count();
            assert!(actual * 2 > session.0.len(), "session {number}: {actual} recorded responses");
        }
    }

    #[test]
    fn session_generation_is_deterministic_per_seed() {
        assert_eq!(generator::session(7), generator::session(7));
        assert_ne!(generator::session(7), generator::session(8));
    }
}
