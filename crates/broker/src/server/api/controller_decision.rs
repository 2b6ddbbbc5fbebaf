//! Runs client requests on this node's controller, if it is active.

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;
use replication::controller::ControllerError;

use super::controllers::undecided;
use crate::controller::{ControllerResult, DecisionContext};
use crate::server::services::NodeServices;

/// Returns the error message for the response.
pub(super) fn message(error: &ControllerError) -> StrBytes {
    StrBytes::from_string(error.reason.clone())
}

/// Runs `decide` on the controller. Fails if it is not active or the outcome is unknown.
pub(super) async fn decide<T: Send + 'static>(
    services: &NodeServices,
    decide: impl FnOnce(&mut DecisionContext<'_>) -> ControllerResult<T> + Send + 'static,
) -> Result<T, ResponseError> {
    let controller = services.controller.as_ref().ok_or(ResponseError::NotController)?;
    controller.decide(decide).await.map(|(response, _)| response).map_err(undecided)
}
