//! Randomizes the shapes of records, and adds the codec that the other choices lack. Each choice
//! has its own random stream, so that it does not change a seed's other choices.
//!
//! A run has one value size up to 200 kB, or `--vary-records`, which goes up to 990 kB unless the
//! run has episodes or small segments.

use history::lane::Codec;

use super::choice::Choice;
use super::configs::HIGH_LATENCY_LAG;
use super::draw::Draw;
use super::load::{MAX_EPISODE_VALUE_BYTES, is_large};
use crate::plan::syntax::scope::Scope;
use crate::plan::validate::MAX_VARIED_BYTES;

/// Parts of the names of configs that a record of [`MAX_VARIED_BYTES`] may exceed.
const SIZE_LIMITS: [&str; 5] = [
    "segment.bytes",
    "max.message.bytes",
    "message.max.bytes",
    "max.request.size",
    "retention.bytes",
];

impl Draw<'_> {
    pub(super) fn records(&mut self) {
        if self.happens("zstd producers", 0.2) {
            self.add_default(Choice::Compression(Codec::Zstd));
        }
        if self.happens("zstd topics", 0.08) {
            self.add_default(Choice::Config(Scope::Topic, ("compression.type", "zstd")));
        }
        if self.has(is_large) {
            // Each large record would roll a small segment, which makes crash recovery slow.
            self.remove(|choice| choice.is_config(&["segment.bytes"]));
        }
        let has_episodes = self.chose_episodes();
        let has_fixed_size = self.given.producer.value_bytes.is_some()
            || self.has(|choice| matches!(choice, Choice::ValueBytes(_)));
        let (lag_config, lag_ms) = HIGH_LATENCY_LAG;
        let has_high_latency = self.given.config(Scope::System, lag_config) == Some(lag_ms)
            || self.choices.contains(&Choice::Config(Scope::System, HIGH_LATENCY_LAG));
        // Followers on high-latency links keep up only with the smallest records.
        if has_fixed_size
            || (has_episodes && has_high_latency)
            || !self.happens("record shapes", if has_episodes { 0.6 } else { 0.9 })
        {
            return;
        }
        let is_limited = self.is_given_config_like(&SIZE_LIMITS)
            || self.has(|choice| match choice {
                Choice::Config(_, (name, _)) => SIZE_LIMITS.iter().any(|part| name.contains(part)),
                _ => false,
            });
        let bytes =
            if has_episodes || is_limited { MAX_EPISODE_VALUE_BYTES } else { MAX_VARIED_BYTES };
        self.add(Choice::VaryRecords(bytes));
    }
}
