//! The broker's side of registration, heartbeats, fencing and controlled shutdown.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId, BrokerRegistrationRequest,
};
use kafka_protocol::protocol::StrBytes;
use replication::controller::MIN_ISR;
use replication::types::BrokerEpoch;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};
use uuid::Uuid;

use crate::config::Config;
use crate::net::controllers::Controllers;
use crate::quorum::incarnation::{Identity, Incarnation};

const REGISTRATION_VERSION: i16 = 3;
const HEARTBEAT_VERSION: i16 = 1;
/// Retry delay, and heartbeat interval while fenced, so that a caught-up broker is unfenced
/// promptly.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// A broker's lifecycle stage, based on the controller's responses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Not registered yet.
    Starting,
    /// Registered, but lagging on metadata or missing heartbeats.
    Fenced,
    Serving,
    /// Controlled shutdown has been requested.
    Leaving,
    /// Controlled shutdown is complete. The broker leads no partitions.
    Gone,
}

/// The registration and heartbeat task.
#[derive(Debug)]
pub struct Lifecycle {
    pub config: Arc<Config>,
    pub controllers: Arc<Controllers>,
    /// Index of the last metadata entry that this node has applied.
    pub applied: watch::Receiver<i64>,
    /// Publishes the broker epoch.
    pub epoch: watch::Sender<BrokerEpoch>,
    /// Publishes the stage.
    pub stage: watch::Sender<Stage>,
    /// The broker epoch before this start, if the shutdown was clean (KIP-966).
    pub previous_epoch: BrokerEpoch,
    /// Set to true to request controlled shutdown.
    pub leave: watch::Receiver<bool>,
}

impl Lifecycle {
    /// Registers and sends heartbeats until shutdown. With `identity`, the node stops if the
    /// controller belongs to another incarnation of the cluster.
    pub(crate) async fn run_in_rack(
        mut self,
        incarnation: Uuid,
        rack: Option<String>,
        identity: Option<Identity>,
    ) {
        let mut request = self.registration(incarnation, rack);
        loop {
            let epoch = self.register(&mut request, identity.as_ref()).await;
            self.controllers.trust_leader();
            self.epoch.send_replace(epoch);
            self.stage.send_replace(Stage::Fenced);
            info!(broker_epoch = epoch.0, "broker registered");
            match self.heartbeats(epoch).await {
                End::Unknown => {}
                End::Gone => {
                    self.stage.send_replace(Stage::Gone);
                    return;
                }
                End::Alone => {
                    warn!(
                        "no active controller to grant controlled shutdown; shutting down without it"
                    );
                    return;
                }
            }
        }
    }

    async fn register(
        &self,
        request: &mut BrokerRegistrationRequest,
        identity: Option<&Identity>,
    ) -> BrokerEpoch {
        let limit = self.config.times.controller_request.min(Duration::from_secs(2));
        let mut last_error = String::new();
        loop {
            self.doubt_leader();
            request.unknown_tagged_fields =
                Incarnation::tags(identity.and_then(Identity::incarnation));
            let problem = match self.controllers.call(REGISTRATION_VERSION, &*request, limit).await
            {
                Ok(response) => match response.error_code.err() {
                    None => return BrokerEpoch(response.broker_epoch),
                    Some(error) => {
                        if let Some(identity) = identity {
                            identity.require_same(Incarnation::from_tags(
                                &response.unknown_tagged_fields,
                            ));
                        }
                        format!("{error:?}")
                    }
                },
                Err(error) => error.to_string(),
            };
            if problem != last_error {
                info!(error = problem, "broker registration failed; retrying");
                last_error = problem;
            }
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Lets an observer look for another controller once none has accepted it for a whole session.
    fn doubt_leader(&self) {
        if !self.config.voters.contains_key(&self.config.node) {
            self.controllers.doubt_leader(self.config.times.session);
        }
    }

    fn registration(&self, incarnation: Uuid, rack: Option<String>) -> BrokerRegistrationRequest {
        let listeners = self.config.broker_listeners().map(|listener| {
            Listener::default()
                .with_name(StrBytes::from_string(listener.name.clone()))
                .with_host(StrBytes::from_string(listener.address.host.clone()))
                .with_port(listener.address.port)
                .with_security_protocol(0)
        });
        // The controller needs the static minimum to maintain the ELR (R30). The config is
        // validated, so parsing fails only if the value is too large.
        let min_isr = self.config.topic_defaults.get(MIN_ISR);
        let min_isr = min_isr.map_or(1, |value| value.parse().unwrap_or(i16::MAX));
        let min_isr = Feature::default()
            .with_name(StrBytes::from_static_str(MIN_ISR))
            .with_max_supported_version(min_isr);
        BrokerRegistrationRequest::default()
            .with_features(vec![min_isr])
            .with_broker_id(BrokerId(self.config.node.0))
            .with_cluster_id(StrBytes::from_string(self.config.cluster_id.clone()))
            .with_incarnation_id(incarnation)
            .with_listeners(listeners.collect())
            .with_rack(rack.map(StrBytes::from_string))
            .with_previous_broker_epoch(self.previous_epoch.0)
    }

    async fn heartbeats(&mut self, epoch: BrokerEpoch) -> End {
        let interval = self.config.times.heartbeat;
        let mut heard_at = Instant::now();
        loop {
            let started = Instant::now();
            let leaving = *self.leave.borrow();
            self.doubt_leader();
            let request = BrokerHeartbeatRequest::default()
                .with_broker_id(BrokerId(self.config.node.0))
                .with_broker_epoch(epoch.0)
                .with_current_metadata_offset(*self.applied.borrow())
                .with_want_fence(false)
                .with_want_shut_down(leaving);
            let limit = response_timeout(interval, self.config.times.session);
            let next = match self.controllers.call(HEARTBEAT_VERSION, &request, limit).await {
                Ok(response) => {
                    heard_at = Instant::now();
                    match self.heard(&response, leaving) {
                        Ok(next) => next,
                        Err(end) => return end,
                    }
                }
                Err(_)
                    if leaving
                        && (heard_at.elapsed() > self.config.times.session
                            || self.controllers.are_gone(self.config.node).await) =>
                {
                    return End::Alone;
                }
                Err(error) => {
                    debug!(%error, "heartbeat to the controller failed");
                    RETRY_BACKOFF
                }
            };
            let leave = &mut self.leave;
            let wait = next.saturating_sub(started.elapsed()).max(RETRY_BACKOFF / 5);
            let woken = async {
                if leaving || leave.wait_for(|leave| *leave).await.is_err() {
                    std::future::pending::<()>().await;
                }
            };
            // A shutdown request triggers an immediate heartbeat.
            let _ = timeout(wait, woken).await;
        }
    }

    /// Handles a heartbeat response and returns the delay until the next heartbeat.
    fn heard(&self, response: &BrokerHeartbeatResponse, leaving: bool) -> Result<Duration, End> {
        match response.error_code.err() {
            None => self.controllers.trust_leader(),
            Some(ResponseError::StaleBrokerEpoch | ResponseError::BrokerIdNotRegistered) => {
                warn!("broker epoch unknown to the controller; registering again");
                return Err(End::Unknown);
            }
            Some(error) => {
                debug!(?error, "heartbeat rejected by the controller");
                return Ok(RETRY_BACKOFF);
            }
        }
        if leaving && response.should_shut_down {
            return Err(End::Gone);
        }
        let stage = match (leaving, response.is_fenced) {
            (true, _) => Stage::Leaving,
            (false, true) => Stage::Fenced,
            (false, false) => Stage::Serving,
        };
        let was = self.stage.send_replace(stage);
        if was != stage {
            let what = match stage {
                Stage::Serving => "broker unfenced",
                Stage::Leaving => "controlled shutdown requested",
                Stage::Starting | Stage::Fenced | Stage::Gone => "broker fenced",
            };
            info!(?was, now = ?stage, "{what}");
        }
        Ok(if stage == Stage::Serving { self.config.times.heartbeat } else { RETRY_BACKOFF })
    }
}

/// Returns the heartbeat timeout: long enough for a distant controller, but short enough for two
/// retries within the session.
fn response_timeout(interval: Duration, session: Duration) -> Duration {
    interval.max(session / 3)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// The controller approved the shutdown.
    Gone,
    /// The broker must register again.
    Unknown,
    /// No controller can approve the shutdown: there is none, or it has already fenced the broker.
    /// Stopping nodes together can lose the quorum.
    Alone,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeat_timeout_can_exceed_heartbeat_interval() {
        let ms = Duration::from_millis;
        assert!(response_timeout(ms(150), ms(900)) > ms(250));
        assert_eq!(response_timeout(ms(2_000), ms(9_000)), ms(3_000));
    }
}
