//! Timeout configs that are short enough to expire within a run.

use history::Capability;
use rand::RngExt as _;

use super::choice::{Choice, Setting};
use super::draw::Draw;
use crate::plan::load::groups::{CLASSIC_CONFIGS, CONSUMER_PROTOCOL_SESSIONS};
use crate::plan::syntax::scope::Scope;

/// A probability and a group of timeout configs that are set together.
type Timeouts = (f64, &'static [Setting]);

/// Timeouts with which a fault of one or two seconds shrinks the ISR and fences a broker. The long
/// lag time instead keeps a stalled follower in the ISR until it can be elected.
const SHORT_TIMEOUTS: &[Timeouts] = &[
    (0.85, &[("broker.session.timeout.ms", "900"), ("broker.heartbeat.interval.ms", "150")]),
    (0.4, &[("replica.lag.time.max.ms", "700")]),
    (0.4, &[("replica.lag.time.max.ms", "2000")]),
    (0.85, &[("replica.lag.time.max.ms", "20000")]),
    (
        0.5,
        &[
            ("replica.socket.timeout.ms", "1000"),
            ("controller.socket.timeout.ms", "1500"),
            ("request.timeout.ms", "2000"),
        ],
    ),
    // Long enough for a delayed response to arrive after the cluster state has changed.
    (0.7, &[("controller.socket.timeout.ms", "4000"), ("request.timeout.ms", "5000")]),
];

/// Longer timeouts for Kafka, whose JVMs can pause for a second.
const SHORT_JVM_TIMEOUTS: &[Timeouts] = &[
    (0.85, &[("broker.session.timeout.ms", "2500"), ("broker.heartbeat.interval.ms", "300")]),
    (0.65, &[("replica.lag.time.max.ms", "1500")]),
    (0.7, &[("replica.lag.time.max.ms", "20000")]),
    (0.6, &[("replica.socket.timeout.ms", "1500")]),
];

/// Short group sessions, so that a crashed member's partitions are reassigned within the run.
const SHORT_SESSIONS: [(Scope, Setting); 3] = [
    (Scope::System, ("group.min.session.timeout.ms", "1000")),
    (Scope::Consumer, ("session.timeout.ms", "1500")),
    (Scope::Consumer, ("heartbeat.interval.ms", "300")),
];

pub(super) const CONSUMER_PROTOCOL: Setting = ("group.protocol", "consumer");

impl Draw<'_> {
    pub(super) fn timeouts(&mut self) {
        let is_fast = self.tuning.tolerates_short_timeouts;
        for &(share, settings) in if is_fast { SHORT_TIMEOUTS } else { SHORT_JVM_TIMEOUTS } {
            // Episodes wait for dead brokers to be fenced.
            let is_needed = self.chose_episodes() && settings[0].0 == "broker.session.timeout.ms";
            if self.rng.random_bool(share) || is_needed {
                for setting in settings {
                    self.add_broker_config(*setting);
                }
            }
        }
        if is_fast {
            self.choices.extend(SHORT_SESSIONS.map(|(scope, it)| Choice::Config(scope, it)));
        }
    }

    /// Samples static membership and the group protocol, which decides who sets the sessions.
    pub(super) fn groups(&mut self) {
        let (mut rng, given) = (self.stream("groups"), self.given);
        if rng.random_bool(0.5) {
            self.add(Choice::StaticMembers(false));
        }
        let is_drawn = rng.random_bool(0.3)
            && self.release_supports(Capability::ConsumerGroupProtocol)
            && CLASSIC_CONFIGS.iter().all(|name| given.config(Scope::Consumer, name).is_none());
        if is_drawn {
            self.add(Choice::Config(Scope::Consumer, CONSUMER_PROTOCOL));
            self.choices
                .extend(CONSUMER_PROTOCOL_SESSIONS.map(|it| Choice::Config(Scope::System, it)));
        }
        let (name, protocol) = CONSUMER_PROTOCOL;
        if is_drawn || given.config(Scope::Consumer, name) == Some(protocol) {
            self.remove(|choice| choice.is_config(&CLASSIC_CONFIGS));
        }
    }
}
