//! Randomizes the shapes of records, and adds the codec that the other choices lack. Each choice
//! has its own random stream, so that it does not change a seed's other choices.
//!
//! A run has one value size up to 200 kB, or `--vary-records`, which goes up to 990 kB unless the
//! run has incidents or small segments.

use rand::RngExt as _;
use workloads::rng::stream;

use super::{Draw, HIGH_LATENCY_LAG, MAX_INCIDENT_VALUE_BYTES, has_flag};
use crate::plan::flag::GivenFlag;
use crate::plan::validate::MAX_VARIED_BYTES;

/// Parts of the names of configs that a record of [`MAX_VARIED_BYTES`] may exceed.
const SIZE_LIMITS: [&str; 5] = [
    "segment.bytes",
    "max.message.bytes",
    "message.max.bytes",
    "max.request.size",
    "retention.bytes",
];

impl Draw {
    pub(super) fn records(&mut self, seed: u64, incidents: bool, given: &[GivenFlag]) {
        let happens =
            |name: &str, share| stream(seed, &format!("swarm, {name}")).random_bool(share);
        if !has_flag(&self.drawn, "compression") && happens("zstd producers", 0.2) {
            self.flag("compression", "zstd");
        }
        if !self.has_setting("compression.type") && happens("zstd topics", 0.08) {
            self.flag("topic-config", "compression.type=zstd");
        }
        let flags = || self.drawn.iter().chain(given);
        let values = || flags().flat_map(|flag| &flag.values);
        let has_incidents = incidents || values().any(|value| value == "incidents");
        // Followers on high-latency links keep up only with the smallest records.
        if flags().any(|flag| flag.name == "value-bytes")
            || (has_incidents && values().any(|value| value == HIGH_LATENCY_LAG))
            || !happens("record shapes", if has_incidents { 0.6 } else { 0.9 })
        {
            return;
        }
        let is_limited = values().any(|value| SIZE_LIMITS.iter().any(|name| value.contains(name)));
        let bytes =
            if has_incidents || is_limited { MAX_INCIDENT_VALUE_BYTES } else { MAX_VARIED_BYTES };
        self.flag("vary-records", &bytes.to_string());
    }
}
