//! Dispatches request frames to API handlers.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::ApiKey;

use crate::net::quorum_link::QUORUM_KEY;
use crate::server::api::forwarding;
use crate::server::api_versions;
use crate::server::listener_kind::ListenerKind;
use crate::server::request::{Handling, IncomingRequest, Origin, Reply};
use crate::server::services::NodeServices;
use crate::wire::header::read_header;
use crate::wire::shape;

/// Starts handling `frame`. Produce appends before this returns, unless it must first verify a
/// transaction. All other work happens in the response future.
///
/// # Errors
///
/// Fails if the frame is invalid. The caller must close the connection.
pub(super) fn begin(
    mut frame: Bytes,
    origin: &Origin,
    services: &Arc<NodeServices>,
) -> Result<Handling, String> {
    let services = Arc::clone(services);
    if frame.get(..2) == Some(&QUORUM_KEY.to_be_bytes())
        && origin.listener_kind != ListenerKind::Clients
    {
        return quorum(frame, services);
    }
    let header = read_header(&mut frame).map_err(|error| error.to_string())?;
    let (key, version) = (header.api_key, header.api_version);
    let api = api_versions::find(origin.listener_kind, key)
        .ok_or_else(|| format!("{key:?} is not served on {}", origin.listener))?;
    let (oldest, newest) = api.versions;
    if version < oldest || version > newest {
        if key == ApiKey::ApiVersions {
            return Ok(Handling::started(async move {
                Reply::or_close(api_versions::unsupported(&header), &header)
            }));
        }
        return Err(format!(
            "unsupported {key:?} version {version}, expected {oldest} to {newest}"
        ));
    }
    // Validate lengths first, because the decoder preallocates for the declared counts.
    shape::check(&api.request, version, &frame).map_err(|error| error.to_string())?;
    let incoming = IncomingRequest { header, body: frame, origin: origin.clone() };
    let is_controller =
        services.controller.is_some() && origin.listener_kind == ListenerKind::Controllers;
    Ok(match api.decided_by_controller() {
        Some(error_codes) if !is_controller => Handling::started(async move {
            let response = forwarding::forward(key, error_codes, &incoming, &services).await;
            Reply::or_close(response, &incoming.header)
        }),
        _ => (api.handler)(incoming, services),
    })
}

/// Handles a metadata quorum message: API key, version, correlation ID and payload.
fn quorum(mut frame: Bytes, services: Arc<NodeServices>) -> Result<Handling, String> {
    let cut = |_| "truncated metadata quorum message".to_owned();
    frame.try_get_i32().map_err(cut)?;
    let correlation_id = frame.try_get_i32().map_err(cut)?;
    Ok(Handling::started(async move {
        let payload = services.quorum.handle(frame).await;
        let mut bytes = BytesMut::with_capacity(payload.len() + 8);
        let Ok(length) = u32::try_from(payload.len() + 4) else {
            return Reply::Close("response exceeds 4 GiB".to_owned());
        };
        bytes.put_u32(length);
        bytes.put_i32(correlation_id);
        bytes.put(payload);
        Reply::Frame { bytes: bytes.freeze(), held: None }
    }))
}
