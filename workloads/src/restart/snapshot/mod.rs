//! Snapshots of durable cluster state: topics, configs, users, groups and logs. The state must be
//! unchanged after a full restart or a failover, regardless of leadership.

mod groups;
mod logs;
mod metadata;

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::deadline::{Deadline, timeout};
use cluster::probe::{Dialogue as Connection, ProbeError};
use history::Expiry;
use history::conformance::{AttemptValue, Observation, Outcome};
use tokio::time::sleep;

use self::logs::Log;
use self::metadata::Topics;
use crate::conformance::attempt::Attempt;
use crate::conformance::observation::{Abort, pending, values};
use crate::protocol::brokers::TopicPartition;
use crate::rng::stream;

/// Timeout for all snapshot requests on one broker connection.
const SURVEY_LIMIT: Duration = Duration::from_secs(10);
/// Interval between snapshots, so that state that is still changing shows up as a difference.
const BETWEEN_SURVEYS: Duration = Duration::from_millis(300);

const BROKERS: &str = "brokers";
const GROUP_STATE: &str = "group-state";
const SNAPSHOT: &str = "snapshot";

/// One piece of cluster state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Item {
    check: &'static str,
    /// The topic or group, if any.
    subject: String,
    /// The broker, for state of which each broker has its own copy.
    copy_of: Option<String>,
}

/// A value reported by a broker, formatted as text.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Said {
    /// The broker's `host:port`.
    by: String,
    told: String,
    must: Must,
}

/// The requirement that a baseline value places on later snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Must {
    /// The same value must eventually be reported again.
    Stay,
    /// No other value may be reported, even temporarily.
    StayAllTheTime,
    /// No requirement. The value is only compared with an earlier baseline.
    Nothing,
}

impl Said {
    fn new(by: &str, told: String) -> Self {
        Self { by: by.to_owned(), told, must: Must::Stay }
    }
}

/// A snapshot of durable cluster state, collected from all brokers.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    said: BTreeMap<Item, Said>,
    logs: BTreeMap<TopicPartition, Log>,
}

impl Snapshot {
    /// Takes the baseline: the state that is equal in two consecutive snapshots. On failure,
    /// returns the event to record.
    pub(crate) async fn baseline(bootstrap: &str, budget: Duration) -> Result<Self, AttemptValue> {
        let deadline = Deadline::after(budget);
        loop {
            let attempt = watch(bootstrap).await;
            match Self::steady(&attempt, bootstrap).await {
                Ok(survey) => return Ok(survey),
                Err(abort) if deadline.expiry().is_some() => {
                    return Err(attempt.finish("baseline", Err(abort)).await);
                }
                Err(_) => sleep(BETWEEN_SURVEYS).await,
            }
        }
    }

    async fn steady(attempt: &Attempt, bootstrap: &str) -> Result<Self, Abort> {
        attempt.await_metadata().await?;
        let mut steady = snapshot(bootstrap, None).await?;
        sleep(BETWEEN_SURVEYS).await;
        let again = snapshot(bootstrap, Some(&steady)).await?;
        // A fenced or lagging broker reports stale state in both snapshots.
        if let Some(disturbance) = attempt.cluster_disturbance().await {
            let actual = Outcome::Retriable(disturbance.to_string());
            return Err(Abort::new(SNAPSHOT, &attempt.anybody(), actual));
        }
        steady.said.retain(|item, before| again.said.get(item) == Some(before));
        steady.logs.retain(|place, before| {
            let is_equal = |now: &Log| {
                now.is_committed() && all_match(&before.compare(now, place, &Since::Moment))
            };
            again.logs.get(place).is_some_and(is_equal)
        });
        Ok(steady)
    }

    /// Takes snapshots until one equals this baseline or the budget is spent.
    pub(crate) async fn verify(
        &self,
        bootstrap: &str,
        since: &Since,
        budget: Duration,
    ) -> AttemptValue {
        let bootstrap = since.there(bootstrap);
        let observe =
            async || Ok::<_, Abort>(self.compare(&snapshot(&bootstrap, Some(self)).await?, since));
        let deadline = Deadline::after(budget);
        let mut first = None;
        let (mut result, expiry) = loop {
            let result = observe().await;
            first = first.or_else(|| result.as_ref().ok().cloned());
            if result.as_deref().is_ok_and(all_match) {
                break (result, None);
            }
            if let Some(expiry) = deadline.expiry() {
                break (result, Some(expiry));
            }
            sleep(BETWEEN_SURVEYS).await;
        };
        let mut attempt = watch(&bootstrap).await;
        if expiry.is_some() {
            // Only a snapshot after the deadline and after a barrier is evidence.
            result = match attempt.await_metadata().await {
                Ok(()) => observe().await,
                Err(abort) => Err(abort),
            };
        }
        // Members that wrongly reappear in a group expire again, so the first snapshot counts.
        for seen in first.into_iter().flatten().filter(|seen| seen.check == GROUP_STATE) {
            attempt.observe(seen);
        }
        for seen in result.unwrap_or_else(|abort| vec![*abort.0]) {
            attempt.observe(match expiry {
                Some(expiry @ Expiry::HardLimit) if seen.is_unexpected() => pending(seen, expiry),
                _ => seen,
            });
        }
        // After a restart, the recovery checker decides whether the cluster is available.
        let (suite, expiry) = match since {
            Since::Takeover(_) => ("failover", expiry),
            _ => ("restart", None),
        };
        AttemptValue { one_shot: true, expiry, ..attempt.finish(suite, Ok(())).await }
    }

    /// Pairs each value that must be preserved with its value in a later snapshot.
    fn compare(&self, now: &Self, since: &Since) -> Vec<Observation> {
        let mut observations = Vec::new();
        for (item, before) in &self.said {
            if item.copy_of.as_ref().is_some_and(|broker| since.lacks(broker))
                || matches!(since, Since::Takeover(_)) && item.check == BROKERS
            {
                continue;
            }
            let now = now.said.get(item);
            let is_required = match before.must {
                Must::Stay => true,
                // The coordinator may delete an empty group.
                Must::StayAllTheTime => now.is_some_and(|now| now.told != "Dead"),
                Must::Nothing => false,
            };
            if is_required {
                let actual = now.map_or("nothing", |now| &now.told);
                let seen = values(item.check, &now.unwrap_or(before).by, &before.told, actual);
                observations.push(Observation { subject: item.subject.clone(), ..seen });
            }
        }
        for (place, before) in &self.logs {
            // A missing topic shows in the metadata.
            let Some(now) = now.logs.get(place) else { continue };
            observations.extend(before.compare(now, place, since));
        }
        observations
    }
}

fn all_match(observations: &[Observation]) -> bool {
    !observations.iter().any(Observation::is_unexpected)
}

async fn watch(bootstrap: &str) -> Attempt {
    // Snapshots always use the newest API versions, so the random stream has no effect.
    let mut attempt = Attempt::new(String::new(), bootstrap, stream(0, SNAPSHOT));
    attempt.watch_cluster().await;
    attempt
}

/// The event between two snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Since {
    /// No fault was injected.
    Moment,
    /// All nodes were shut down cleanly and restarted.
    Stop,
    /// All nodes were killed and restarted.
    Kill,
    /// The broker at this address was killed and is still down.
    Takeover(String),
}

impl Since {
    /// Returns `bootstrap` without the broker that is down.
    pub(crate) fn there(&self, bootstrap: &str) -> String {
        bootstrap.split(',').filter(|by| !self.lacks(by)).collect::<Vec<_>>().join(",")
    }

    /// Returns true if broker `by` is down.
    fn lacks(&self, by: &str) -> bool {
        matches!(self, Self::Takeover(away) if away == by)
    }
}

/// Takes one snapshot. If `before` is given, queries the end offsets of its leader epochs instead
/// of the current ones.
async fn snapshot(bootstrap: &str, before: Option<&Snapshot>) -> Result<Snapshot, Abort> {
    let mut survey = Snapshot::default();
    let mut topics = Topics::default();
    for by in bootstrap.split(',') {
        within(by, async {
            let mut connection = Connection::open_at(by.to_owned()).await?;
            topics = metadata::ask(&mut connection, by, before.is_none(), &mut survey.said).await?;
            groups::ask(&mut connection, by, &mut survey.said).await
        })
        .await?;
    }
    for (by, led) in topics.by_leader() {
        let logs = within(&by, async {
            let mut connection = Connection::open_at(by.clone()).await?;
            logs::ask(&mut connection, &by, led, before.map(|before| &before.logs)).await
        });
        survey.logs.extend(logs.await?);
    }
    Ok(survey)
}

async fn within<T>(
    by: &str,
    exchange: impl Future<Output = Result<T, ProbeError>>,
) -> Result<T, Abort> {
    let result = timeout(SURVEY_LIMIT, Box::pin(exchange)).await;
    let result = result.map_err(|expiry| Abort::new(SNAPSHOT, by, Outcome::Timeout(expiry)))?;
    result.map_err(|error| Abort::from_error(SNAPSHOT, by, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn survey(items: &[(&'static str, Option<&str>, &str, Must)]) -> Snapshot {
        let said = items.iter().map(|&(check, copy_of, value, must)| {
            let item = Item { check, subject: String::new(), copy_of: copy_of.map(str::to_owned) };
            (item, Said { must, ..Said::new("n1:9092", value.to_owned()) })
        });
        Snapshot { said: said.collect(), logs: BTreeMap::new() }
    }

    #[test]
    fn only_state_that_must_be_preserved_is_compared() {
        let before = survey(&[
            ("users", Some("n1:9092"), "a", Must::Stay),
            (BROKERS, Some("n2:9092"), "1, 2", Must::Stay),
            (GROUP_STATE, None, "Empty", Must::StayAllTheTime),
            ("topic", None, "reassigning", Must::Nothing),
        ]);
        let changed = |now: &Snapshot, since: &Since| {
            let all = before.compare(now, since).into_iter();
            all.filter(Observation::is_unexpected).map(|one| one.check).collect::<Vec<_>>()
        };
        let takeover = Since::Takeover("n1:9092".to_owned());
        assert_eq!(changed(&Snapshot::default(), &Since::Kill), [BROKERS, "users"]);
        assert_eq!(changed(&Snapshot::default(), &takeover), [""; 0]);
        let rejoined = survey(&[(GROUP_STATE, None, "Stable", Must::Nothing)]);
        assert_eq!(changed(&rejoined, &takeover), [GROUP_STATE]);
    }
}
