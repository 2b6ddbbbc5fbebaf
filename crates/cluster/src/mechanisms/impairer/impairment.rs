//! Link impairment parameters and the decision for each packet, without I/O.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rand::{Rng, RngExt};
use serde::{Deserialize, Serialize};

/// Extra delay of a reordered packet. The configured delay is used if it is longer.
const REORDER_DELAY: Duration = Duration::from_millis(20);
/// Maximum queueing delay on a rate-limited link. Further packets are dropped, as by a router with
/// a full queue.
const MAX_BACKLOG: Duration = Duration::from_secs(2);

/// Parameters of a degraded link. Probabilities range from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Impairment {
    /// Fixed delay added to every packet.
    pub delay_ms: u32,
    /// Maximum additional random delay. It does not reorder packets.
    pub jitter_ms: u32,
    /// Probability that a packet is dropped.
    pub loss: f64,
    /// Probability that a packet is duplicated.
    pub duplicate: f64,
    /// Probability that a packet is held back so that later ones overtake it.
    pub reorder: f64,
    /// Probability that one bit of a packet is flipped, so that it fails the receiver's checksum.
    pub corrupt: f64,
    /// Bandwidth limit, or 0 for none.
    pub rate_kbit_per_s: u32,
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = Vec::new();
        let mut say = |there: bool, word: String| {
            if there {
                words.push(word);
            }
        };
        say(self.delay_ms > 0, format!("delay={}ms", self.delay_ms));
        say(self.jitter_ms > 0, format!("jitter={}ms", self.jitter_ms));
        for (name, share) in self.shares() {
            say(share > 0.0, format!("{name}={}%", share * 100.0));
        }
        say(self.rate_kbit_per_s > 0, format!("rate={}kbit", self.rate_kbit_per_s));
        f.write_str(&words.join(" "))
    }
}

impl FromStr for Impairment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut impairment = Self::default();
        for word in text.split_whitespace() {
            let wrong = || {
                format!(
                    "invalid impairment `{word}`; examples: delay=50ms, jitter=20ms, loss=5%, \
                     duplicate=2%, reorder=5%, corrupt=1%, rate=500kbit"
                )
            };
            let (name, value) = word.split_once('=').ok_or_else(wrong)?;
            let number = |unit: &str| value.strip_suffix(unit)?.parse::<u32>().ok();
            let share = || {
                let percent = value.strip_suffix('%')?.parse::<f64>().ok()?;
                (0.0..=100.0).contains(&percent).then_some(percent / 100.0)
            };
            match name {
                "delay" => impairment.delay_ms = number("ms").ok_or_else(wrong)?,
                "jitter" => impairment.jitter_ms = number("ms").ok_or_else(wrong)?,
                "rate" => impairment.rate_kbit_per_s = number("kbit").ok_or_else(wrong)?,
                "loss" => impairment.loss = share().ok_or_else(wrong)?,
                "duplicate" => impairment.duplicate = share().ok_or_else(wrong)?,
                "reorder" => impairment.reorder = share().ok_or_else(wrong)?,
                "corrupt" => impairment.corrupt = share().ok_or_else(wrong)?,
                _ => return Err(wrong()),
            }
        }
        if impairment == Self::default() {
            return Err("an impairment needs at least one nonzero parameter".into());
        }
        Ok(impairment)
    }
}

impl Impairment {
    /// Combines two impairments by taking the maximum of each field.
    pub(crate) fn with(self, other: &Self) -> Self {
        Self {
            delay_ms: self.delay_ms.max(other.delay_ms),
            jitter_ms: self.jitter_ms.max(other.jitter_ms),
            loss: self.loss.max(other.loss),
            duplicate: self.duplicate.max(other.duplicate),
            reorder: self.reorder.max(other.reorder),
            corrupt: self.corrupt.max(other.corrupt),
            rate_kbit_per_s: self.rate_kbit_per_s.max(other.rate_kbit_per_s),
        }
    }

    /// Returns true if loss, corruption or a rate limit can drop packets.
    pub(crate) fn is_lossy(&self) -> bool {
        self.loss > 0.0 || self.corrupt > 0.0 || self.rate_kbit_per_s > 0
    }

    /// Returns true if delay, jitter or a rate limit is configured.
    pub(crate) const fn is_late(&self) -> bool {
        self.delay_ms > 0 || self.jitter_ms > 0 || self.rate_kbit_per_s > 0
    }

    /// Returns the probabilities with their names.
    pub(crate) const fn shares(&self) -> [(&'static str, f64); 4] {
        [
            ("loss", self.loss),
            ("duplicate", self.duplicate),
            ("reorder", self.reorder),
            ("corrupt", self.corrupt),
        ]
    }

    /// Returns the smallest non-zero probability.
    pub(crate) fn least_share(&self) -> Option<f64> {
        self.shares().iter().map(|(_, share)| *share).filter(|share| *share > 0.0).reduce(f64::min)
    }
}

/// The decision for one packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The packet is dropped.
    Lost,
    /// The packet is forwarded.
    Forward {
        /// Release time, relative to the start of the impairment.
        at: Duration,
        /// Whether the packet is duplicated.
        twice: bool,
        /// Whether the packet is held back for reordering.
        overtaken: bool,
        /// Index of the bit to flip, from the start of the packet.
        wrong_bit: Option<usize>,
    },
}

/// The packet scheduler of an impaired link.
pub(super) struct LinkModel<R> {
    impairment: Impairment,
    rng: R,
    /// Time at which the link finishes sending its backlog, relative to the start of the
    /// impairment.
    free_at: Duration,
    /// Release time of the last packet that was not reordered.
    last_at: Duration,
}

impl<R: Rng> LinkModel<R> {
    pub(super) const fn new(impairment: Impairment, rng: R) -> Self {
        Self { impairment, rng, free_at: Duration::ZERO, last_at: Duration::ZERO }
    }

    /// Decides how to treat a packet that arrives at `now`, relative to the start of the
    /// impairment. The first `header_bytes` are never corrupted, because that could misroute the
    /// packet.
    pub(super) fn decision(
        &mut self,
        bytes: usize,
        header_bytes: usize,
        now: Duration,
    ) -> Decision {
        let Impairment { delay_ms, jitter_ms, loss, duplicate, reorder, corrupt, .. } =
            self.impairment;
        if self.rng.random_bool(loss) {
            return Decision::Lost;
        }
        let Some(sent_at) = self.sent_at(bytes, now) else { return Decision::Lost };
        let delay = Duration::from_millis(delay_ms.into());
        let jitter = Duration::from_millis(jitter_ms.into()).mul_f64(self.rng.random::<f64>());
        let mut at = (sent_at + delay + jitter).max(self.last_at);
        let overtaken = self.rng.random_bool(reorder);
        if overtaken {
            at += delay.max(REORDER_DELAY);
        } else {
            self.last_at = at;
        }
        let wrong_bit = (bytes > header_bytes && self.rng.random_bool(corrupt))
            .then(|| self.rng.random_range(header_bytes * 8..bytes * 8));
        Decision::Forward { at, twice: self.rng.random_bool(duplicate), overtaken, wrong_bit }
    }

    /// Returns the time at which a packet finishes transmission, or `None` if the backlog is full.
    fn sent_at(&mut self, bytes: usize, now: Duration) -> Option<Duration> {
        let rate = self.impairment.rate_kbit_per_s;
        if rate == 0 {
            return Some(now);
        }
        let begin = self.free_at.max(now);
        if begin.saturating_sub(now) > MAX_BACKLOG {
            return None;
        }
        let micros = (bytes as u64) * 8_000 / u64::from(rate);
        self.free_at = begin + Duration::from_micros(micros);
        Some(self.free_at)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn model(text: &str) -> LinkModel<ChaCha8Rng> {
        LinkModel::new(text.parse().unwrap(), ChaCha8Rng::seed_from_u64(3))
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn impairment_round_trips_and_invalid_input_is_rejected() {
        for text in ["delay=50ms jitter=20ms", "loss=5% corrupt=0.5%", "reorder=3% rate=500kbit"] {
            let read: Impairment = text.parse().unwrap();
            assert_eq!(read.to_string(), text);
        }
        for text in ["", "loss=0%", "loss=101%", "delay=5", "delay=-5ms", "speed=3ms", "loss"] {
            assert!(text.parse::<Impairment>().is_err(), "{text}");
        }
    }

    #[test]
    fn delay_and_jitter_preserve_packet_order() {
        let mut model = model("delay=50ms jitter=40ms");
        let mut last = Duration::ZERO;
        for step in 0..200 {
            let Decision::Forward { at, twice: false, overtaken: false, wrong_bit: None } =
                model.decision(100, 20, ms(step))
            else {
                panic!("the packet should only be delayed")
            };
            assert!(at >= last && at >= ms(step + 50) && at <= ms(200 + 90));
            last = at;
        }
    }

    #[test]
    fn observed_frequencies_match_configured_probabilities() {
        let mut model = model("loss=20% duplicate=30% reorder=10% corrupt=5%");
        let (mut lost, mut twice, mut overtaken, mut wrong) = (0, 0, 0, 0);
        for _ in 0..10_000 {
            match model.decision(100, 40, ms(1)) {
                Decision::Lost => lost += 1,
                Decision::Forward { twice: t, overtaken: o, wrong_bit, .. } => {
                    twice += u32::from(t);
                    overtaken += u32::from(o);
                    wrong += u32::from(wrong_bit.is_some());
                    assert!(wrong_bit.is_none_or(|bit| (320..800).contains(&bit)));
                }
            }
        }
        let near = |count: u32, share: f64| (f64::from(count) / 10_000.0 - share).abs() < 0.02;
        assert!(near(lost, 0.2) && near(twice, 0.24) && near(overtaken, 0.08) && near(wrong, 0.04));
    }

    #[test]
    fn rate_limit_paces_packets_and_drops_excess_backlog() {
        // 1000 bytes at 80 kbit a second take 100 ms.
        let mut model = model("rate=80kbit");
        let at = |decision| match decision {
            Decision::Forward { at, .. } => Some(at),
            Decision::Lost => None,
        };
        assert_eq!(at(model.decision(1_000, 20, ms(0))), Some(ms(100)));
        assert_eq!(at(model.decision(1_000, 20, ms(0))), Some(ms(200)));
        assert_eq!(at(model.decision(1_000, 20, ms(1_000))), Some(ms(1_100)));
        let sent = (0..100).filter_map(|_| at(model.decision(1_000, 20, ms(1_000)))).count();
        assert_eq!(sent, 20);
    }
}
