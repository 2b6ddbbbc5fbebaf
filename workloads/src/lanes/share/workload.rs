//! The `share` workload: lanes whose share groups use the run's client library.

use super::generator::consuming_lane;
use crate::lanes::runner::{Lanes, phases_of};
use crate::workload::context::Context;
use crate::workload::{Clients, Workload};

/// The workload's name.
pub const SHARE: &str = "share";

/// Broker configs with which locks and members expire, and failures are retried, within a run.
pub const SHARE_BROKER_CONFIGS: &[(&str, &str)] = &[
    ("group.share.assignment.interval.ms", "0"),
    ("group.share.delivery.count.limit", "10"),
    ("group.share.heartbeat.interval.ms", "500"),
    ("group.share.initialize.retry.interval.ms", "5000"),
    ("group.share.max.delivery.count.limit", "25"),
    ("group.share.min.heartbeat.interval.ms", "500"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.min.session.timeout.ms", "6000"),
    ("group.share.record.lock.duration.ms", "4000"),
    ("group.share.session.timeout.ms", "6000"),
];

const LIBRARY_LANES: usize = 3;
/// A library hides its sessions and leaders, so only these lanes can check acquisition locks.
const WIRE_LANES: usize = 3;

pub(crate) struct Share;

impl Workload for Share {
    fn name(&self) -> &'static str {
        SHARE
    }

    fn summary(&self) -> &'static str {
        "Share groups whose members accept, release and reject records, with the Java client."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        SHARE_BROKER_CONFIGS
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        let lane = |number| consuming_lane(seed, number, phases_of(context));
        let mut lanes = Lanes::new(context, (0..LIBRARY_LANES + WIRE_LANES).map(lane).collect());
        lanes.library_groups = LIBRARY_LANES;
        Box::new(lanes)
    }
}
