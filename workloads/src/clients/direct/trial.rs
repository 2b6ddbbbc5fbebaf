//! Tries the requests of the closing writes and final reads on a healthy cluster, and finds the
//! shortest wait with which its brokers serve a Fetch request.

use std::time::Duration;

use bytes::Bytes;
use cluster::deadline::Deadline;
use history::client_error::ErrorCode;
use history::conformance::{AttemptValue, CONFIRMING_ATTEMPTS, Observation, Outcome};
use wire::TopicPartition;
use wire::records::Payload;
use wire::requests::{self, EARLIEST, Target};

use super::brokers::{check, leader};
use super::consumer::{MAX_BYTES, MAX_WAIT_MS, fetch_partition, list_offset};
use super::producer::write;
use crate::shared::clock::now_ms;
use crate::shared::setback::Setback;

const TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF: Duration = Duration::from_millis(100);
/// A probe sends four requests within its timeout, which rules out a longer wait.
const WAITS_MS: [i32; 3] = [0, 50, 250];

/// What a cluster does with a Fetch request that must return at once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PromptFetches {
    /// The `max_wait_ms` that such a request needs.
    pub wait_ms: i32,
    /// The responses to requests without a wait, for the conformance checker.
    pub attempts: Vec<AttemptValue>,
}

/// The response to a Fetch request for a record that exists, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Served {
    NoPartition,
    NoRecord,
    Record,
}

/// Writes a record to the first partition of `topic`, and reads it back.
///
/// # Errors
/// Names the request that kept failing, and its last response. Only the write can be refused, because
/// an acknowledged record must be readable.
pub async fn try_direct_client(bootstrap: &str, topic: &str) -> Result<PromptFetches, Setback> {
    let tp = &(topic.to_owned(), 0);
    let value = Some(Bytes::from_static(b"trial"));
    let record = Payload { key: None, value, time_ms: now_ms(), headers: [].into() };
    persist("Produce", || write(bootstrap, tp, record.clone())).await?;
    read_back(bootstrap, tp).await.map_err(|it| Setback::Failed(it.to_string()))
}

async fn read_back(bootstrap: &str, tp: &TopicPartition) -> Result<PromptFetches, Setback> {
    let address = &persist("Metadata", || leader(bootstrap, tp)).await?;
    let start = persist("ListOffsets", || list_offset(address, tp, EARLIEST)).await?;
    persist("Fetch", || async move {
        match fetch(address, tp, start, (MAX_WAIT_MS, 1)).await? {
            Served::Record => Ok(()),
            Served::NoRecord => Err("no record, although one was acknowledged".to_owned()),
            Served::NoPartition => Err("a response without the partition".to_owned()),
        }
    })
    .await?;
    let mut responses = Vec::new();
    for wait_ms in WAITS_MS {
        let mut served = Vec::new();
        for _ in 0..CONFIRMING_ATTEMPTS {
            served.push(fetch(address, tp, start, (wait_ms, 0)).await.ok());
        }
        let is_enough = served.iter().all(|it| *it == Some(Served::Record));
        responses.push((wait_ms, served));
        if is_enough {
            break;
        }
    }
    Ok(conclude(address, &responses))
}

/// Chooses the shortest wait among those with the best responses. `None` is a request that failed.
fn conclude(address: &str, responses: &[(i32, Vec<Option<Served>>)]) -> PromptFetches {
    let best = responses.iter().rev().max_by_key(|(_, served)| served.iter().copied().min());
    let without_wait = responses.iter().filter(|it| it.0 == 0).flat_map(|it| &it.1);
    let without_wait: Vec<Served> = without_wait.copied().flatten().collect();
    // Anything less proves neither a violation nor its absence.
    let is_consistent = without_wait.len() == CONFIRMING_ATTEMPTS
        && [true, false]
            .iter()
            .any(|omits| without_wait.iter().all(|it| (*it == Served::NoPartition) == *omits));
    let attempts = (1..).zip(without_wait).filter(|_| is_consistent).map(|(attempt, served)| {
        let expected = Outcome::Value("the requested partition".to_owned());
        let actual = match served {
            Served::NoPartition => Outcome::Value("a response without it".to_owned()),
            _ => expected.clone(),
        };
        let (check, subject) = ("fetch-without-wait".into(), "Fetch with max_wait_ms 0".into());
        let observation = Observation { check, subject, broker: address.into(), expected, actual };
        let (suite, observations) = ("discovery".to_owned(), vec![observation]);
        AttemptValue { suite, attempt, observations, ..AttemptValue::default() }
    });
    PromptFetches { wait_ms: best.map_or(0, |it| it.0), attempts: attempts.collect() }
}

async fn fetch(
    address: &str,
    tp: &TopicPartition,
    offset: i64,
    (max_wait_ms, min_bytes): (i32, i32),
) -> Result<Served, String> {
    let request = requests::fetch(&[Target::unfenced(tp).at(offset)], MAX_BYTES)
        .with_max_wait_ms(max_wait_ms)
        .with_min_bytes(min_bytes);
    let Some(data) = fetch_partition(address, &request).await? else {
        return Ok(Served::NoPartition);
    };
    check(data.error_code)?;
    Ok(if data.records.is_some_and(|it| !it.is_empty()) {
        Served::Record
    } else {
        Served::NoRecord
    })
}

/// Repeats a request to `api` until it succeeds, because a new topic may not be ready yet.
async fn persist<T, F: Future<Output = Result<T, String>>>(
    api: &str,
    request: impl Fn() -> F,
) -> Result<T, Setback> {
    let deadline = Deadline::after(TIMEOUT);
    loop {
        let setback = match request().await {
            Ok(value) => return Ok(value),
            Err(error) if ErrorCode::of(&error) == Some(ErrorCode::Unsupported) => {
                Setback::Refused(format!("{api} got {error}"))
            }
            Err(error) => Setback::of_code(api, &error),
        };
        if setback.is_refusal() || deadline.expiry().is_some() {
            return Err(setback);
        }
        tokio::time::sleep(BACKOFF).await;
    }
}

#[cfg(test)]
mod tests {
    use super::Served::{NoPartition, NoRecord, Record};
    use super::*;

    #[test]
    fn shortest_wait_with_the_best_responses_is_chosen_and_only_an_omission_is_unexpected() {
        for (served, wait_ms, unexpected) in [
            (&[Record][..], 0, 0),
            (&[NoPartition, Record], 50, 3),
            (&[NoRecord, NoRecord, Record], 250, 0),
            (&[NoRecord, NoRecord, NoRecord], 0, 0),
            (&[NoPartition, NoRecord, NoRecord], 50, 3),
        ] {
            let responses = WAITS_MS.into_iter().zip(served.iter().map(|it| vec![Some(*it); 3]));
            let result = conclude("n1", &responses.collect::<Vec<_>>());
            let count = result.attempts.iter().flat_map(AttemptValue::unexpected).count();
            assert_eq!((result.wait_ms, count), (wait_ms, unexpected), "{served:?}");
        }
    }

    #[test]
    fn single_omission_is_no_evidence() {
        let responses = [(0, vec![Some(Record), Some(Record), Some(NoPartition)])];
        assert_eq!(conclude("n1", &responses).attempts, []);
    }
}
