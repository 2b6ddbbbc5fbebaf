//! Measures a link's impairment with UDP probes from the sender's namespace to the receiver's. Both
//! ends use the same clock.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::net::UdpSocket;
use tokio::time::{sleep, timeout_at};

use crate::mechanisms::impairer::Impairment;

/// Minimum and maximum number of datagrams per measurement.
const MIN_PROBES: u32 = 40;
const MAX_PROBES: u32 = 500;
/// Expected number of occurrences of the rarest effect in one measurement.
const EXPECTED: f64 = 6.0;
/// Interval between datagrams.
const PROBE_INTERVAL: Duration = Duration::from_millis(2);
/// A link counts as rate-limited up to this multiple of the configured rate.
const RATE_TOLERANCE: f64 = 1.3;
/// Time to wait for late datagrams, in addition to the configured delay.
const RECEIVE_TIMEOUT: Duration = Duration::from_millis(300);
/// Time to wait for duplicates after every datagram has arrived.
const DUPLICATE_WAIT: Duration = Duration::from_millis(50);
/// Payload size: a sequence number, the send time and padding.
const BYTES: usize = 200;
/// Size of the IP and UDP headers.
const HEADERS: u32 = 28;

/// The result of a link measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Measured {
    /// Datagrams sent.
    pub sent: u32,
    /// Datagrams that arrived at least once.
    pub arrived: u32,
    /// Duplicates received.
    pub again: u32,
    /// Datagrams that arrived out of order.
    pub overtaken: u32,
    /// Median one-way latency.
    pub delay_ms: f64,
    /// Difference between the 90th and 10th percentile latency.
    pub spread_ms: f64,
    /// Throughput, measured only if a rate limit is configured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kbit_per_s: Option<f64>,
}

impl Measured {
    /// Describes how the measurement contradicts the configured impairment, or returns `None` if it
    /// matches.
    pub fn differs(&self, configured: &Impairment) -> Option<String> {
        if self.arrived == 0 && configured.loss < 1.0 {
            return Some("no probe packets arrived".into());
        }
        if self.arrived == self.sent && (configured.loss > 0.0 || configured.corrupt > 0.0) {
            return Some(format!("none of {} probe packets was lost", self.sent));
        }
        if self.arrived < self.sent && !configured.is_lossy() {
            return Some(format!(
                "{} of {} probe packets were lost",
                self.sent - self.arrived,
                self.sent
            ));
        }
        if configured.duplicate > 0.0 && self.again == 0 {
            return Some("no probe packet was duplicated".into());
        }
        if configured.reorder > 0.0 && self.overtaken == 0 {
            return Some("no probe packet was reordered".into());
        }
        if self.arrived > 0 && self.delay_ms < f64::from(configured.delay_ms) {
            return Some(format!("the latency is only {:.1} ms", self.delay_ms));
        }
        let most = f64::from(configured.rate_kbit_per_s) * RATE_TOLERANCE;
        if let Some(rate) = self.kbit_per_s.filter(|rate| *rate > most) {
            return Some(format!("the throughput of {rate:.0} kbit/s exceeds the limit"));
        }
        if self.arrived > 0
            && configured.jitter_ms > 0
            && self.spread_ms < f64::from(configured.jitter_ms) * 0.2
        {
            return Some(format!("the jitter is only {:.1} ms", self.spread_ms));
        }
        None
    }

    /// Describes any degradation that remains after `removed` was removed and that `left`, the
    /// impairment of other active faults, does not explain.
    pub(in crate::faults::network) fn still(
        &self,
        removed: &Impairment,
        left: &Impairment,
    ) -> Option<String> {
        if self.arrived < self.sent && !left.is_lossy() {
            return Some(format!(
                "{} of {} probe packets are still lost",
                self.sent - self.arrived,
                self.sent
            ));
        }
        if self.again > 0 && left.duplicate == 0.0 {
            return Some(format!("{} probe packets are still duplicated", self.again));
        }
        if self.overtaken > 0 && left.reorder == 0.0 {
            return Some(format!("{} probe packets are still reordered", self.overtaken));
        }
        if left.is_late() || self.arrived == 0 {
            return None;
        }
        // A busy host also adds latency, so only require the median to fall below the removed
        // delay.
        let least = match (removed.delay_ms, removed.jitter_ms) {
            (0, jitter) => f64::from(jitter) / 4.0,
            (delay, _) => f64::from(delay),
        };
        if least > 0.0 && self.delay_ms >= least {
            return Some(format!("the latency is still {:.1} ms", self.delay_ms));
        }
        let most = f64::from(removed.rate_kbit_per_s) * RATE_TOLERANCE;
        let slow = self.kbit_per_s.filter(|rate| *rate <= most);
        slow.map(|rate| format!("the throughput is still only {rate:.0} kbit/s"))
    }
}

/// Returns the number of datagrams needed to verify the impairment.
fn datagrams(configured: &Impairment) -> u32 {
    let needed = configured.least_share().map_or(0.0, |share| EXPECTED / share);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "positive and capped below 2^31"
    )]
    let needed = needed.ceil().min(f64::from(MAX_PROBES)) as u32;
    needed.clamp(MIN_PROBES, MAX_PROBES)
}

/// Sends datagrams from one socket to the other and summarizes their arrival.
pub(super) async fn measure(
    from: &UdpSocket,
    to: &UdpSocket,
    configured: &Impairment,
) -> io::Result<Measured> {
    let target = to.local_addr()?;
    let count = datagrams(configured);
    let started_at = Instant::now();
    // Send faster than the rate limit, but without overflowing the backlog.
    let wire_bits = (u32::try_from(BYTES).unwrap_or(u32::MAX) + HEADERS) * 8;
    let space = match configured.rate_kbit_per_s {
        0 => PROBE_INTERVAL,
        rate => Duration::from_micros(u64::from(wire_bits) * 600 / u64::from(rate)),
    };
    let late = space * count
        + Duration::from_millis(
            (u64::from(configured.delay_ms) + u64::from(configured.jitter_ms)) * 2,
        );
    let sending = async {
        let mut pace = tokio::time::interval(space);
        for number in 0..count {
            pace.tick().await;
            let mut datagram = vec![0; BYTES];
            datagram.splice(..4, number.to_be_bytes());
            let now = u64::try_from(started_at.elapsed().as_nanos()).unwrap_or(u64::MAX);
            datagram.splice(4..12, now.to_be_bytes());
            // Ignore a send error, so that the datagram is counted as lost.
            let _ = from.send_to(&datagram, target).await;
        }
        // Start the timeout after the last send, which may be much delayed on a busy host.
        sleep(late + RECEIVE_TIMEOUT).await;
    };
    let mut arrivals = Vec::new();
    tokio::select! {
        () = sending => {}
        () = receive(to, started_at, count, &mut arrivals) => {}
    }
    let mut measured = summary(count, &arrivals);
    if configured.rate_kbit_per_s > 0
        && let [(_, _, first), .., (_, _, last)] = arrivals.as_slice()
    {
        let bits = f64::from(wire_bits) * (arrivals.len() - 1) as f64;
        let seconds = last.saturating_sub(*first).as_secs_f64().max(1e-6);
        measured.kbit_per_s = Some((bits / seconds / 1_000.0).round());
    }
    Ok(measured)
}

/// A datagram's sequence number, latency and arrival time.
type Arrival = (u32, Duration, Duration);

/// Records datagrams in arrival order until all `count` have arrived and the wait for duplicates is
/// over.
async fn receive(to: &UdpSocket, started_at: Instant, count: u32, arrivals: &mut Vec<Arrival>) {
    let mut until = None;
    let mut missing: BTreeSet<u32> = (0..count).collect();
    let mut buffer = [0; BYTES];
    loop {
        let received = to.recv(&mut buffer);
        let received = match until {
            None => received.await,
            Some(until) => match timeout_at(until, received).await {
                Ok(received) => received,
                Err(_) => return,
            },
        };
        // Ignore ICMP port unreachable errors caused by earlier sends.
        let Ok(length) = received else { continue };
        let now = started_at.elapsed();
        let number = buffer.first_chunk().map(|bytes| u32::from_be_bytes(*bytes));
        let sent = buffer.get(4..).and_then(|rest| rest.first_chunk());
        let sent = sent.map(|bytes| Duration::from_nanos(u64::from_be_bytes(*bytes)));
        if let (BYTES, Some(number), Some(sent)) = (length, number, sent)
            && number < count
        {
            arrivals.push((number, now.saturating_sub(sent), now));
            if missing.remove(&number) && missing.is_empty() {
                until = Some(tokio::time::Instant::now() + DUPLICATE_WAIT);
            }
        }
    }
}

fn summary(sent: u32, arrivals: &[Arrival]) -> Measured {
    let mut times: BTreeMap<u32, u32> = BTreeMap::new();
    let (mut highest, mut overtaken) = (None, 0);
    for (number, ..) in arrivals {
        let again = times.entry(*number).or_default();
        *again += 1;
        if *again == 1 && highest.is_some_and(|highest| *number < highest) {
            overtaken += 1;
        }
        highest = highest.max(Some(*number));
    }
    let mut took: Vec<f64> =
        arrivals.iter().map(|(_, took, _)| took.as_secs_f64() * 1_000.0).collect();
    took.sort_by(f64::total_cmp);
    let at = |tenths: usize| took.get(took.len() * tenths / 10).copied().unwrap_or_default();
    let rounded = |ms: f64| (ms * 100.0).round() / 100.0;
    Measured {
        sent,
        arrived: u32::try_from(times.len()).unwrap_or(u32::MAX),
        again: times.values().map(|count| count - 1).sum(),
        overtaken,
        delay_ms: rounded(at(5)),
        spread_ms: rounded(at(9) - at(1)),
        kbit_per_s: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrivals(numbers: &[u32], ms: u64) -> Vec<Arrival> {
        let took = Duration::from_millis(ms);
        numbers.iter().map(|number| (*number, took, took)).collect()
    }

    fn differs(configured: &str, measured: &Measured) -> bool {
        measured.differs(&configured.parse().unwrap()).is_some()
    }

    #[test]
    fn loss_duplication_and_reordering_are_counted() {
        let seen = summary(6, &arrivals(&[0, 2, 1, 2, 5], 7));
        assert_eq!((seen.sent, seen.arrived, seen.again, seen.overtaken), (6, 4, 1, 1));
        assert!((seen.delay_ms - 7.0).abs() < 0.1);
        for configured in ["loss=10%", "loss=10% duplicate=5%", "loss=10% delay=7ms", "corrupt=5%"]
        {
            assert!(!differs(configured, &seen), "{configured}");
        }
        for configured in ["delay=5ms", "loss=10% delay=9ms", "loss=10% jitter=5ms"] {
            assert!(differs(configured, &seen), "{configured}");
        }
    }

    #[test]
    fn missing_impairment_effect_is_reported() {
        let seen = summary(3, &arrivals(&[0, 1, 2], 0));
        for configured in ["loss=10%", "corrupt=10%", "duplicate=5%", "reorder=5%", "delay=1ms"] {
            assert!(differs(configured, &seen), "{configured}");
        }
        assert!(differs("loss=10%", &summary(3, &[])));
        assert!(!differs("loss=100%", &summary(3, &[])));
        assert!(!differs("rate=100kbit", &Measured { kbit_per_s: Some(110.0), ..seen }));
        assert!(differs("rate=100kbit", &Measured { kbit_per_s: Some(210.0), ..seen }));
    }

    #[test]
    fn link_is_healed_if_other_faults_explain_remaining_effects() {
        let still = |seen: &Measured, removed: &str, left: &str| {
            let left = if left.is_empty() { Impairment::default() } else { left.parse().unwrap() };
            seen.still(&removed.parse().unwrap(), &left).is_some()
        };
        let good = summary(4, &arrivals(&[0, 1, 2, 3], 3));
        for removed in
            ["loss=10% duplicate=5% reorder=5%", "delay=5ms", "jitter=20ms", "rate=9kbit"]
        {
            assert!(!still(&good, removed, ""), "{removed}");
        }
        assert!(still(&good, "delay=2ms", "") && still(&good, "jitter=10ms", ""));
        assert!(!still(&good, "delay=2ms", "delay=1ms"));
        let bad = summary(4, &arrivals(&[0, 2, 1, 1], 3));
        assert!(still(&bad, "loss=10%", "") && still(&bad, "loss=10%", "corrupt=1%"));
        assert!(!still(&bad, "loss=10%", "corrupt=1% duplicate=1% reorder=1%"));
        let of_rate = |kbit_per_s| Measured { kbit_per_s: Some(kbit_per_s), ..good };
        assert!(still(&of_rate(105.0), "rate=100kbit", ""));
        assert!(!still(&of_rate(160.0), "rate=100kbit", ""));
    }

    #[test]
    fn sample_size_grows_as_probability_falls() {
        let of = |text: &str| datagrams(&text.parse().unwrap());
        assert_eq!((of("delay=5ms"), of("loss=5%"), of("loss=0.1%")), (40, 120, 500));
    }
}
