//! Finds the value of a field at a checkpoint, and for how long it had been stable.
//!
//! Only samples from after the last step that acted on the cluster count, and the value must come
//! from the checkpoint itself. A value has *settled* once it has outlasted whatever could change it
//! without another step: a Fetch request for the high watermark, and the brokers' timers otherwise.

use std::time::Duration;

use rig::scenario::states::PENDING_QUIET_TIME;
use serde_json::Value as Json;

use super::timeline::Checkpoint;

/// The time after which a high watermark has settled, under the same leader and ISR.
pub(super) const FETCH_TIME: Duration = Duration::from_secs(2);
/// The least time after which any other value has settled. It covers a retried transaction marker.
pub(super) const MIN_TIMER: Duration = Duration::from_secs(10);
/// The most time that counts between two samples, so that a stalled host settles no value.
const MAX_GAP: Duration = Duration::from_millis(500);
/// The maximum age of the last sample at the end of a checkpoint.
const MAX_AGE_NS: u64 = 1_500_000_000;

/// Returns the time within which the timers of nodes with these configs change a leader or an ISR.
pub(super) fn timer_of(configs_by_node: &Json) -> Duration {
    let nodes = configs_by_node.as_object().into_iter().flat_map(|nodes| nodes.values());
    let timers = nodes.map(|configs| {
        let time = |name: &str, default_ms| {
            let ms = configs[name].as_str().and_then(|ms| ms.parse::<u32>().ok());
            Duration::from_millis(ms.unwrap_or(default_ms).into())
        };
        // Kafka checks its followers at half of the maximum lag.
        let lag = time("replica.lag.time.max.ms", 30_000) * 3 / 2;
        lag.max(time("broker.session.timeout.ms", 9_000)) + FETCH_TIME
    });
    timers.fold(MIN_TIMER, Duration::max)
}

/// One sample of a field.
#[derive(Clone, Debug)]
pub(super) struct Point {
    pub(super) requested_ns: u64,
    pub(super) received_ns: u64,
    /// `None` if the leader did not respond.
    pub(super) value: Option<String>,
    /// True if the value is an error code in place of an offset.
    pub(super) is_error: bool,
    /// The fields on which this one depends. The same value in another context has not been stable.
    pub(super) context: String,
}

/// Consecutive samples with the same value and context.
#[derive(Clone, Copy)]
pub(super) struct Plateau<'a> {
    pub(super) point: &'a Point,
    pub(super) duration: Duration,
}

/// The samples of one field of one run, from the last step that acted until a checkpoint.
pub(super) struct Period<'a> {
    plateaus: Vec<Plateau<'a>>,
    pub(super) last: Plateau<'a>,
    /// False if the checkpoint timed out while this value was changing.
    pub(super) is_stable: bool,
}

impl<'a> Period<'a> {
    /// Returns `None` if `checkpoint` has no sample. `points` are ordered by their requests.
    pub(super) fn new(points: &'a [Point], acted_ns: u64, checkpoint: Checkpoint) -> Option<Self> {
        let from_ns = acted_ns.min(checkpoint.start_ns);
        let is_within =
            |it: &&Point| it.requested_ns >= from_ns && it.received_ns <= checkpoint.end_ns;
        let points: Vec<&Point> = points.iter().filter(is_within).collect();
        let newest = points.last()?;
        if newest.requested_ns < checkpoint.start_ns
            || checkpoint.end_ns - newest.received_ns > MAX_AGE_NS
        {
            return None;
        }
        let gap = |pair: &[&Point]| {
            Duration::from_nanos(pair[1].requested_ns - pair[0].requested_ns).min(MAX_GAP)
        };
        let plateaus: Vec<Plateau<'a>> = points
            .chunk_by(|one, other| one.value == other.value && one.context == other.context)
            .map(|equal| Plateau { point: equal[0], duration: equal.windows(2).map(gap).sum() })
            .collect();
        let last = *plateaus.last()?;
        let is_stable = !checkpoint.is_overdue || last.duration >= PENDING_QUIET_TIME;
        Some(Self { plateaus, last, is_stable })
    }

    /// Returns unequal high watermarks at which both runs had settled under the same leader and ISR.
    /// They may be equal again by the checkpoint, as when one leader commits before the ISR shrinks.
    pub(super) fn settled_conflict(&self, other: &Self) -> Option<[Option<String>; 2]> {
        self.plateaus.iter().find_map(|plateau| {
            let [one, other] = [self, other].map(|period| {
                let last =
                    period.plateaus.iter().rfind(|it| it.point.context == plateau.point.context);
                let settled = last.filter(|it| it.duration >= FETCH_TIME && !it.point.is_error);
                settled?.point.value.clone()
            });
            (one.as_ref()? != other.as_ref()?).then_some([one, other])
        })
    }
}
