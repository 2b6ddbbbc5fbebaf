//! Snapshots of durable cluster state: topics, configs, users, groups and logs. The state must be
//! unchanged after a full restart or a failover, regardless of leadership.

mod groups;
mod logs;
mod metadata;

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::deadline::{Deadline, timeout};
use history::Expiry;
use history::conformance::{AttemptValue, Observation, Outcome};
use tokio::time::sleep;
use wire::{Connection, TopicPartition, WireError};

use self::logs::Log;
use self::metadata::Topics;
use crate::conformance::attempt::Attempt;
use crate::conformance::observation::{Abort, pending, values};
use crate::shared::rng::stream;

/// Timeout for all snapshot requests on one broker connection.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between snapshots, so that state that is still changing shows up as a difference.
const SNAPSHOT_INTERVAL: Duration = Duration::from_millis(300);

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
struct Reported {
    /// The broker's `host:port`.
    broker: String,
    value: String,
    requirement: Requirement,
}

/// The requirement that a baseline value places on later snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Requirement {
    /// The same value must eventually be reported again.
    Eventually,
    /// No other value may be reported, even temporarily.
    Always,
    /// No requirement. The value is only compared with an earlier baseline.
    Unconstrained,
}

impl Reported {
    fn new(broker: &str, value: String) -> Self {
        Self { broker: broker.to_owned(), value, requirement: Requirement::Eventually }
    }
}

/// A snapshot of durable cluster state, collected from all brokers.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    items: BTreeMap<Item, Reported>,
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
                Ok(snapshot) => return Ok(snapshot),
                Err(abort) if deadline.expiry().is_some() => {
                    return Err(attempt.finish("baseline", Err(abort)).await);
                }
                Err(_) => sleep(SNAPSHOT_INTERVAL).await,
            }
        }
    }

    async fn steady(attempt: &Attempt, bootstrap: &str) -> Result<Self, Abort> {
        attempt.await_metadata().await?;
        let mut steady = take_snapshot(bootstrap, None).await?;
        sleep(SNAPSHOT_INTERVAL).await;
        let again = take_snapshot(bootstrap, Some(&steady)).await?;
        // A fenced or lagging broker reports stale state in both snapshots.
        if let Some(disturbance) = attempt.cluster_disturbance().await {
            let actual = Outcome::Retriable(disturbance.to_string());
            return Err(Abort::new(SNAPSHOT, &attempt.any_broker(), actual));
        }
        steady.items.retain(|item, before| again.items.get(item) == Some(before));
        steady.logs.retain(|tp, before| {
            let is_equal = |now: &Log| {
                now.is_committed() && all_match(&before.compare(now, tp, &Since::Moment))
            };
            again.logs.get(tp).is_some_and(is_equal)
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
        let observe = async || {
            Ok::<_, Abort>(self.compare(&take_snapshot(&bootstrap, Some(self)).await?, since))
        };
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
            sleep(SNAPSHOT_INTERVAL).await;
        };
        let mut attempt = watch(&bootstrap).await;
        if expiry.is_some() {
            // Take a final snapshot after a metadata barrier, since earlier differences may only be
            // propagation delay.
            result = match attempt.await_metadata().await {
                Ok(()) => observe().await,
                Err(abort) => Err(abort),
            };
        }
        // Also record the group states of the first snapshot, because members that wrongly
        // reappeared may have expired since.
        for seen in first.into_iter().flatten().filter(|seen| seen.check == GROUP_STATE) {
            attempt.observe(seen);
        }
        for seen in result.unwrap_or_else(|abort| vec![*abort.0]) {
            attempt.observe(match expiry {
                Some(expiry @ Expiry::HardLimit) if seen.is_unexpected() => pending(seen, expiry),
                _ => seen,
            });
        }
        // Report an expired deadline only for a failover. After a restart, the recovery checker
        // decides whether the cluster is available.
        let (suite, expiry) = match since {
            Since::Takeover(_) => ("failover", expiry),
            _ => ("restart", None),
        };
        AttemptValue { one_shot: true, expiry, ..attempt.finish(suite, Ok(())).await }
    }

    /// Pairs each value that must be preserved with its value in a later snapshot.
    fn compare(&self, now: &Self, since: &Since) -> Vec<Observation> {
        let mut observations = Vec::new();
        for (item, before) in &self.items {
            if item.copy_of.as_ref().is_some_and(|broker| since.is_down(broker))
                || matches!(since, Since::Takeover(_)) && item.check == BROKERS
            {
                continue;
            }
            let now = now.items.get(item);
            let is_required = match before.requirement {
                Requirement::Eventually => true,
                // The coordinator may delete an empty group.
                Requirement::Always => now.is_some_and(|now| now.value != "Dead"),
                Requirement::Unconstrained => false,
            };
            if is_required {
                let actual = now.map_or("nothing", |now| &now.value);
                let seen = values(item.check, &now.unwrap_or(before).broker, &before.value, actual);
                observations.push(Observation { subject: item.subject.clone(), ..seen });
            }
        }
        for (tp, before) in &self.logs {
            // Skip a missing log: the metadata comparison already reports a missing topic.
            let Some(now) = now.logs.get(tp) else { continue };
            observations.extend(before.compare(now, tp, since));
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
        bootstrap.split(',').filter(|broker| !self.is_down(broker)).collect::<Vec<_>>().join(",")
    }

    /// Returns true if `broker` is down.
    fn is_down(&self, broker: &str) -> bool {
        matches!(self, Self::Takeover(down) if down == broker)
    }
}

/// Takes one snapshot. If `before` is given, queries the end offsets of its leader epochs instead
/// of the current ones.
async fn take_snapshot(bootstrap: &str, before: Option<&Snapshot>) -> Result<Snapshot, Abort> {
    let mut snapshot = Snapshot::default();
    let mut topics = Topics::default();
    for broker in bootstrap.split(',') {
        with_timeout(broker, async {
            let mut connection = Connection::open(broker).await?;
            topics =
                metadata::collect(&mut connection, broker, before.is_none(), &mut snapshot.items)
                    .await?;
            groups::collect(&mut connection, broker, &mut snapshot.items).await
        })
        .await?;
    }
    for (broker, led) in topics.by_leader() {
        let logs = with_timeout(&broker, async {
            let mut connection = Connection::open(&broker).await?;
            logs::collect(&mut connection, &broker, led, before.map(|before| &before.logs)).await
        });
        snapshot.logs.extend(logs.await?);
    }
    Ok(snapshot)
}

async fn with_timeout<T>(
    broker: &str,
    exchange: impl Future<Output = Result<T, WireError>>,
) -> Result<T, Abort> {
    let result = timeout(SNAPSHOT_TIMEOUT, Box::pin(exchange)).await;
    let result = result.map_err(|expiry| Abort::new(SNAPSHOT, broker, Outcome::Timeout(expiry)))?;
    result.map_err(|error| Abort::from_error(SNAPSHOT, broker, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(items: &[(&'static str, Option<&str>, &str, Requirement)]) -> Snapshot {
        let items = items.iter().map(|&(check, copy_of, value, requirement)| {
            let item = Item { check, subject: String::new(), copy_of: copy_of.map(str::to_owned) };
            (item, Reported { requirement, ..Reported::new("n1:9092", value.to_owned()) })
        });
        Snapshot { items: items.collect(), logs: BTreeMap::new() }
    }

    #[test]
    fn only_state_that_must_be_preserved_is_compared() {
        let before = snapshot(&[
            ("users", Some("n1:9092"), "a", Requirement::Eventually),
            (BROKERS, Some("n2:9092"), "1, 2", Requirement::Eventually),
            (GROUP_STATE, None, "Empty", Requirement::Always),
            ("topic", None, "reassigning", Requirement::Unconstrained),
        ]);
        let changed = |now: &Snapshot, since: &Since| {
            let all = before.compare(now, since).into_iter();
            all.filter(Observation::is_unexpected).map(|entry| entry.check).collect::<Vec<_>>()
        };
        let takeover = Since::Takeover("n1:9092".to_owned());
        assert_eq!(changed(&Snapshot::default(), &Since::Kill), [BROKERS, "users"]);
        assert_eq!(changed(&Snapshot::default(), &takeover), [""; 0]);
        let rejoined = snapshot(&[(GROUP_STATE, None, "Stable", Requirement::Unconstrained)]);
        assert_eq!(changed(&rejoined, &takeover), [GROUP_STATE]);
    }
}
