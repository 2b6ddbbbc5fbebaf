//! Client-side time series: operation outcomes, send latency and consumer lag.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use diagnosis::transaction_log::is_transaction;
use history::source::Origin;
use history::{History, Outcome};
use serde::Serialize;

/// Maximum number of time buckets, chosen for the resolution of a wide screen.
const MAX_BUCKETS: u64 = 1_000;
const MIN_BUCKET_NS: u64 = 100_000_000;

/// Time series with one value per bucket.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Rates {
    /// Midpoint of each bucket, in seconds since the start of the run.
    pub(super) t: Vec<f64>,
    /// Successful operations per second.
    pub(super) ok: Vec<f64>,
    pub(super) fail: Vec<f64>,
    pub(super) info: Vec<f64>,
    /// Median latency of the acknowledged sends that started in the bucket, in milliseconds.
    pub(super) p50: Vec<Option<f64>>,
    pub(super) p99: Vec<Option<f64>>,
    pub(super) max: Vec<Option<f64>>,
    /// Number of acknowledged records not yet consumed at the end of the bucket.
    pub(super) unread: Vec<u64>,
    /// Time since the oldest unconsumed record was acknowledged.
    pub(super) unread_ms: Vec<f64>,
}

/// A division of the run into time buckets of equal width.
#[derive(Clone, Copy, Debug)]
struct Buckets {
    width_ns: u64,
    count: usize,
}

impl Buckets {
    fn of(duration_ns: u64) -> Self {
        let width_ns = (duration_ns / MAX_BUCKETS).max(MIN_BUCKET_NS);
        let count = usize::try_from(duration_ns / width_ns).unwrap_or(0) + 1;
        Self { width_ns, count }
    }

    fn at(self, time_ns: u64) -> usize {
        usize::try_from(time_ns / self.width_ns).unwrap_or(usize::MAX).min(self.count - 1)
    }

    fn end_ns(self, bucket: usize) -> u64 {
        (bucket as u64 + 1) * self.width_ns
    }
}

/// Computes the time series over all client operations.
pub(super) fn rates(history: &History) -> Rates {
    let buckets = Buckets::of(history.duration_ns);
    let width_s = buckets.width_ns as f64 / 1e9;
    let mut counts = vec![[0_u32; 3]; buckets.count];
    let mut latencies: Vec<Vec<u64>> = vec![Vec::new(); buckets.count];
    for (id, op) in (0..).zip(&history.operations) {
        // The sends of an outage end together, which would plot as a spike far above the load.
        let at = buckets.at(if op.sends > 0 { op.invoked_ns } else { op.completed_ns });
        let ended = match op.outcome {
            Outcome::Ok => 0,
            Outcome::Fail => 1,
            Outcome::Info | Outcome::Open => 2,
        };
        counts[at][ended] += 1;
        let is_timed = !history.source.origin(op.invoked).has(Origin::UNTIMED);
        if is_timed && op.sends > 0 && op.outcome == Outcome::Ok && !is_transaction(history, id) {
            latencies[at].push(op.completed_ns.saturating_sub(op.wanted_ns));
        }
    }
    let mut rates = Rates::default();
    for (bucket, ([ok, fail, info], latencies)) in
        counts.into_iter().zip(&mut latencies).enumerate()
    {
        latencies.sort_unstable();
        let middle_ns = buckets.end_ns(bucket) - buckets.width_ns / 2;
        rates.t.push(rounded(middle_ns as f64 / 1e9));
        rates.ok.push(rounded(f64::from(ok) / width_s));
        rates.fail.push(rounded(f64::from(fail) / width_s));
        rates.info.push(rounded(f64::from(info) / width_s));
        let quantile = |percent: usize| {
            let rank = (latencies.len() * percent).div_ceil(100).saturating_sub(1);
            latencies.get(rank).map(|ns| rounded(*ns as f64 / 1e6))
        };
        rates.p50.push(quantile(50));
        rates.p99.push(quantile(99));
        rates.max.push(quantile(100));
    }
    (rates.unread, rates.unread_ms) = unread(history, buckets);
    rates
}

/// Rounds to three decimal places, which exceeds the resolution of a chart.
pub(super) fn rounded(value: f64) -> f64 {
    (value * 1000.0).round() / 1000.0
}

/// Returns the number of unconsumed records and the age of the oldest at the end of each bucket.
fn unread(history: &History, buckets: Buckets) -> (Vec<u64>, Vec<f64>) {
    let mut waits: Vec<(u64, u64)> = Vec::new();
    for log in &history.logs {
        let read = history.first_reads(log);
        for sent in &log.sends {
            let op = history.op(sent.op);
            if op.outcome == Outcome::Ok {
                let read = read.get(&sent.value).copied().unwrap_or(u64::MAX);
                if read > op.completed_ns {
                    waits.push((op.completed_ns, read));
                }
            }
        }
    }
    waits.sort_unstable();
    let mut next = waits.into_iter().peekable();
    // Min-heaps of the unconsumed records, by read time and by acknowledgement time.
    let mut open: BinaryHeap<Reverse<(u64, u64)>> = BinaryHeap::new();
    let mut oldest: BinaryHeap<Reverse<(u64, u64)>> = BinaryHeap::new();
    let (mut counts, mut ages) = (Vec::new(), Vec::new());
    for bucket in 0..buckets.count {
        let now = buckets.end_ns(bucket);
        while let Some((acknowledged, read)) = next.next_if(|(acknowledged, _)| *acknowledged < now)
        {
            open.push(Reverse((read, acknowledged)));
            oldest.push(Reverse((acknowledged, read)));
        }
        while open.peek().is_some_and(|Reverse((read, _))| *read <= now) {
            open.pop();
        }
        while oldest.peek().is_some_and(|Reverse((_, read))| *read <= now) {
            oldest.pop();
        }
        counts.push(open.len() as u64);
        let age = oldest.peek().map_or(0, |Reverse((acknowledged, _))| now - acknowledged);
        ages.push(rounded(age as f64 / 1e6));
    }
    (counts, ages)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(index: u64, ms: u64, rest: &str) -> String {
        format!("{{\"index\":{index},\"time\":{},{rest}}}\n", ms * 1_000_000)
    }

    #[test]
    fn send_counts_in_the_bucket_in_which_it_started() {
        let send =
            |kind| format!(r#""process":0,"type":"{kind}","f":"send","value":[["send","t-0",1]]"#);
        let text = event(0, 10, &send("invoke")) + &event(1, 250, &send("info"));
        assert_eq!(rates(&History::read(text.as_bytes()).unwrap()).info, [10.0, 0.0, 0.0]);
    }

    #[test]
    fn buckets_report_outcomes_latencies_and_consumer_lag() {
        let text = [
            event(0, 10, r#""process":0,"type":"invoke","f":"send","value":[["send","t-0",1]]"#),
            event(1, 30, r#""process":0,"type":"ok","f":"send","value":[["send","t-0",[0,1]]]"#),
            event(2, 110, r#""process":0,"type":"invoke","f":"send","value":[["send","t-0",2]]"#),
            event(3, 150, r#""process":0,"type":"fail","f":"send","value":[["send","t-0",2]]"#),
            event(4, 240, r#""process":1,"type":"invoke","f":"poll","value":[["poll"]]"#),
            event(
                5,
                250,
                r#""process":1,"type":"ok","f":"poll","value":[["poll",{"t-0":[[0,1]]}]]"#,
            ),
        ]
        .concat();
        let rates = rates(&History::read(text.as_bytes()).unwrap());
        assert_eq!(rates.t, [0.05, 0.15, 0.25]);
        assert_eq!((rates.ok, rates.fail), (vec![10.0, 0.0, 10.0], vec![0.0, 10.0, 0.0]));
        assert_eq!(rates.p99, [Some(20.0), None, None]);
        assert_eq!(rates.unread, [1, 1, 0]);
        assert_eq!(rates.unread_ms, [70.0, 170.0, 0.0]);
    }
}
