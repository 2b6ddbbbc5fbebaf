//! Measures the time from killing a leader (SIGKILL) to the partition's next acknowledged send.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::bench::{Beacon, BenchTopic};
use cluster::probe::{self, View};
use cluster::{Cluster, NodeName, NodeSpec};
use history::Key;
use report::statistics::spread;
use serde::Serialize;
use serde_json::json;
use tokio::time::sleep;
use tracing::info;

use super::metric::{TIME_TO_LEADER_MS, TIME_TO_OK_MS};
use super::record::Numbers;
use super::schedule::{CONTROLLER, LEADER};

/// Time allowed for the partition to acknowledge a send.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed for a killed broker to rejoin all its ISRs.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(120);
/// Time allowed for finding a suitable leader to kill.
const SELECTION_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The kind of leader to kill.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Victim {
    /// A partition leader that is not the active controller.
    Leader,
    /// A partition leader that is also the active controller, so the quorum must fail over first.
    Controller,
}

impl Victim {
    const fn case(self) -> &'static str {
        match self {
            Self::Leader => LEADER,
            Self::Controller => CONTROLLER,
        }
    }
}

/// Returns a trial's targets in order. The controller is last, so that the quorum is stable for the
/// earlier kills.
fn victims(kills: u32) -> impl Iterator<Item = Victim> {
    (1..=kills).map(
        move |kill| {
            if kill == kills && kills > 1 { Victim::Controller } else { Victim::Leader }
        },
    )
}

/// Kills leaders of the existing `topic` one at a time, restarting each and waiting for full ISRs
/// before the next. Returns the results by case.
pub(super) async fn failover(
    cluster: &Cluster,
    topic: &BenchTopic,
    kills: u32,
) -> BTreeMap<String, Result<Numbers, String>> {
    let mut taken: BTreeMap<Victim, Vec<Failover>> = BTreeMap::new();
    let mut failed: Option<String> = None;
    let mut failures: BTreeMap<Victim, String> = BTreeMap::new();
    for victim in victims(kills) {
        let killed = match &failed {
            Some(reason) => Err(format!("an earlier kill failed: {reason}")),
            None => kill_once(cluster, topic, victim).await,
        };
        match killed {
            Ok(failover) => {
                info!(
                    "{} killed ({}): {:.0} ms until the next ok send",
                    failover.node,
                    victim.case(),
                    failover.time_to_ok_ms
                );
                taken.entry(victim).or_default().push(failover);
            }
            Err(reason) => {
                failures.entry(victim).or_insert_with(|| reason.clone());
                failed.get_or_insert(reason);
            }
        }
    }
    [Victim::Leader, Victim::Controller]
        .into_iter()
        .filter_map(|victim| {
            let kills = taken.remove(&victim).unwrap_or_default();
            let result = match failures.remove(&victim) {
                Some(reason) => Err(reason),
                None => numbers(&kills)?,
            };
            Some((victim.case().to_owned(), result))
        })
        .collect()
}

/// The timings of one leader kill.
#[derive(Clone, Debug, PartialEq, Serialize)]
struct Failover {
    node: NodeName,
    /// The partition that the node led.
    key: Key,
    /// Time from the signal to the first acknowledgement of a send made after the process exited.
    time_to_ok_ms: f64,
    /// Time from the signal until a broker reported a new leader. Excludes the client's metadata
    /// refresh and retry.
    time_to_leader_ms: f64,
    /// Time from the first acknowledgement until the node rejoined all its ISRs.
    back_at_full_isr_ms: f64,
}

/// Returns the median timings, with each kill as details, or `None` if there were no kills.
fn numbers(failovers: &[Failover]) -> Option<Result<Numbers, String>> {
    let median = |pick: fn(&Failover) -> f64| {
        let times: Vec<f64> = failovers.iter().map(pick).collect();
        spread(&times).map(|spread| spread.median)
    };
    let values = [
        (TIME_TO_OK_MS, median(|failover| failover.time_to_ok_ms)?),
        (TIME_TO_LEADER_MS, median(|failover| failover.time_to_leader_ms)?),
    ];
    Some(Ok(Numbers::new(values).with(json!({ "kills": failovers }))))
}

async fn kill_once(
    cluster: &Cluster,
    topic: &BenchTopic,
    victim: Victim,
) -> Result<Failover, String> {
    let keys: Vec<Key> =
        (0..topic.partitions).map(|number| Key::new(&topic.name, number)).collect();
    cluster.await_partitions(&keys, REJOIN_TIMEOUT).await?;
    let (partition, node) = await_choice(cluster, &keys, victim).await?;
    let key = Key::new(&topic.name, partition);
    let words = |error: client::bench::BenchError| error.to_string();
    let beacon = Beacon::idempotent(topic.clone(), partition).await.map_err(words)?;
    beacon.next_ok(Instant::now(), OUTAGE_TIMEOUT).await.map_err(words)?;
    let killed = Instant::now();
    cluster.kill(node).await.map_err(|error| error.to_string())?;
    // Only sends made after the exit prove a failover. The response to an earlier one may already
    // have been in flight.
    let gone = Instant::now();
    let (acknowledged, led) =
        tokio::join!(beacon.next_ok(gone, OUTAGE_TIMEOUT), next_leader(cluster, &key, node));
    drop(beacon);
    cluster.start(node).await.map_err(|error| error.to_string())?;
    let (acknowledged, led) = (acknowledged.map_err(words)?, led?);
    probe::await_brokers(cluster.nodes(), REJOIN_TIMEOUT).await?;
    cluster.await_partitions(&keys, REJOIN_TIMEOUT).await?;
    let ms = |time: Duration| time.as_secs_f64() * 1000.0;
    Ok(Failover {
        node,
        key,
        time_to_ok_ms: ms(acknowledged - killed),
        time_to_leader_ms: ms(led - killed),
        back_at_full_isr_ms: ms(acknowledged.elapsed()),
    })
}

/// Waits until a surviving broker reports a leader of `key` other than `dead`.
async fn next_leader(cluster: &Cluster, key: &Key, dead: NodeName) -> Result<Instant, String> {
    let alive: Vec<NodeSpec> =
        cluster.nodes().iter().filter(|node| node.name != dead).cloned().collect();
    let begun = Instant::now();
    loop {
        let view = probe::cluster_view(&alive, std::slice::from_ref(key)).await;
        let leader = view.keys.get(key).and_then(|seen| seen.leader);
        if leader.is_some_and(|leader| leader != dead) {
            return Ok(Instant::now());
        }
        if begun.elapsed() > OUTAGE_TIMEOUT {
            return Err(format!(
                "no broker reported a new leader of {key} within {} s",
                OUTAGE_TIMEOUT.as_secs()
            ));
        }
        sleep(CONNECTION_CHECK_INTERVAL).await;
    }
}

async fn await_choice(
    cluster: &Cluster,
    keys: &[Key],
    victim: Victim,
) -> Result<(i32, NodeName), String> {
    let begun = Instant::now();
    loop {
        let view = probe::cluster_view(cluster.nodes(), keys).await;
        match choose(&view, keys, victim) {
            Ok(choice) => return Ok(choice),
            Err(reason) if begun.elapsed() > SELECTION_TIMEOUT => return Err(reason),
            Err(_) => sleep(CONNECTION_CHECK_INTERVAL).await,
        }
    }
}

/// Returns the index and leader of the first partition whose leader matches `victim`.
fn choose(view: &View, keys: &[Key], victim: Victim) -> Result<(i32, NodeName), String> {
    let Some(controller) = view.controller else {
        return Err("no node reports an active controller".to_owned());
    };
    keys.iter()
        .find_map(|key| {
            let leader = view.keys.get(key)?.leader?;
            let fits = (leader == controller) == (victim == Victim::Controller);
            fits.then_some((key.split()?.1, leader))
        })
        .ok_or_else(|| {
            let which = if victim == Victim::Controller { "the" } else { "a node other than the" };
            format!(
                "no partition of the topic is led by {which} controller, {controller}; more \
                 --partitions help"
            )
        })
}

#[cfg(test)]
mod tests {
    use cluster::probe::PartitionView;

    use super::*;

    fn view(controller: Option<u32>, leaders: &[u32]) -> (View, Vec<Key>) {
        let keys: Vec<Key> = (0..).take(leaders.len()).map(|n| Key::new("t", n)).collect();
        let seen = keys.iter().cloned().zip(leaders.iter().map(|id| PartitionView {
            leader: Some(NodeName::new(*id)),
            ..PartitionView::default()
        }));
        let view = View {
            controller: controller.map(NodeName::new),
            keys: seen.collect(),
            ..View::default()
        };
        (view, keys)
    }

    #[test]
    fn controller_is_killed_last_and_only_with_multiple_kills() {
        let actual = |kills| victims(kills).map(Victim::case).collect::<Vec<_>>();
        assert_eq!(actual(3), [LEADER, LEADER, CONTROLLER]);
        assert_eq!(actual(1), [LEADER]);
        assert_eq!(actual(0), [""; 0]);
    }

    #[test]
    fn target_choice_distinguishes_controller_from_other_leaders() {
        let (seen, keys) = view(Some(2), &[2, 3, 1]);
        assert_eq!(choose(&seen, &keys, Victim::Leader), Ok((1, NodeName::new(3))));
        assert_eq!(choose(&seen, &keys, Victim::Controller), Ok((0, NodeName::new(2))));
        let (seen, keys) = view(Some(1), &[2, 3]);
        let reason = choose(&seen, &keys, Victim::Controller).unwrap_err();
        assert!(reason.contains("led by the controller, n1"), "{reason}");
        let (seen, keys) = view(None, &[2, 3]);
        assert!(choose(&seen, &keys, Victim::Leader).unwrap_err().contains("no node reports"));
    }

    #[test]
    fn failover_result_is_median_of_kills_or_none() {
        let failovers = [3.0, 1.0, 2.0].map(|ms| Failover {
            node: NodeName::new(1),
            key: Key::new("t", 0),
            time_to_ok_ms: ms,
            time_to_leader_ms: ms / 2.0,
            back_at_full_isr_ms: 9.0,
        });
        let numbers = numbers(&failovers).unwrap().unwrap();
        let actual =
            [TIME_TO_OK_MS, TIME_TO_LEADER_MS].map(|name| numbers.values[name].to_string());
        assert_eq!(actual, ["2", "1"]);
        assert_eq!(numbers.details["kills"][1]["time_to_ok_ms"], 1.0);
        assert_eq!(numbers.details["kills"][2]["node"], "n1");
        assert!(super::numbers(&[]).is_none());
    }
}
