//! The configs of replication throttling (KIP-73).

use crate::metadata::settings::{NO_NAME, Setting, number};
use crate::metadata::{Image, Resource};
use crate::types::NodeId;

/// The configs that throttle the leader's or the follower's side of replication.
#[derive(Debug)]
pub struct Side {
    /// The topic config that lists the throttled replicas.
    replicas: &'static str,
    /// The dynamic broker config for their total rate.
    rate: Setting,
}

const fn side(replicas: &'static str, rate: &'static str) -> Side {
    Side { replicas, rate: number(rate, NO_NAME, "9223372036854775807", 0, "bytes per second") }
}

pub static LEADER: Side =
    side("leader.replication.throttled.replicas", "leader.replication.throttled.rate");
pub static FOLLOWER: Side =
    side("follower.replication.throttled.replicas", "follower.replication.throttled.rate");

/// Looks up the config of a rate.
pub fn find_rate(name: &str) -> Option<&'static Setting> {
    [&LEADER.rate, &FOLLOWER.rate].into_iter().find(|setting| setting.name == name)
}

/// Returns the bytes per second to which `broker` throttles its replica of a partition of `topic`,
/// or `None` if it does not.
pub fn rate(
    image: &Image,
    side: &Side,
    broker: NodeId,
    topic: &Resource,
    index: i32,
) -> Option<u64> {
    let listed = image.setting(topic, side.replicas)?;
    let is_own = |part| crate::metadata::settings::replica(part) == Some((index, broker));
    if listed != "*" && !listed.split(',').any(is_own) {
        return None;
    }
    let of = |resource| image.setting(&resource, side.rate.name);
    of(Resource::Broker(broker)).or_else(|| of(Resource::AllBrokers))?.parse().ok()
}
