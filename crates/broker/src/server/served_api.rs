//! API declarations: request schema, versions, routing and handler.

use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::protocol::Decodable;

use crate::server::listener_kind::ListenerKind;
use crate::server::request::{Handling, IncomingRequest};
use crate::server::services::NodeServices;
use crate::wire::field::Request;

/// Handles a request. Work that must follow the connection's request order is done before
/// returning or in [`Handling::Starting`], and the rest in the response future.
pub(super) type Handler = fn(IncomingRequest, Arc<NodeServices>) -> Handling;

/// Extracts the error codes from a response body of the given version.
pub(super) type ErrorCodes = fn(&Bytes, i16) -> Vec<i16>;

/// The node role that handles an API.
#[derive(Clone, Copy, Debug)]
enum HandledBy {
    Brokers,
    Controllers,
    All,
    /// Brokers forward the request, and retry while all error codes are `NOT_CONTROLLER`.
    ActiveController(ErrorCodes),
}

/// A supported API.
#[derive(Debug)]
pub struct ServedApi {
    /// Minimum and maximum supported versions.
    pub versions: (i16, i16),
    /// The request schema for every version that the library decodes.
    pub request: Request,
    pub(super) handler: Handler,
    handled_by: HandledBy,
}

impl ServedApi {
    const fn new(
        versions: (i16, i16),
        request: Request,
        handler: Handler,
        handled_by: HandledBy,
    ) -> Self {
        Self { versions, request, handler, handled_by }
    }

    /// Declares an API that brokers serve to clients and other brokers.
    pub(super) const fn by_brokers(
        versions: (i16, i16),
        request: Request,
        handler: Handler,
    ) -> Self {
        Self::new(versions, request, handler, HandledBy::Brokers)
    }

    /// Declares an API served on controller listeners.
    pub(super) const fn by_controllers(
        versions: (i16, i16),
        request: Request,
        handler: Handler,
    ) -> Self {
        Self::new(versions, request, handler, HandledBy::Controllers)
    }

    /// Declares an API that both brokers and controllers handle locally.
    pub(super) const fn by_all(versions: (i16, i16), request: Request, handler: Handler) -> Self {
        Self::new(versions, request, handler, HandledBy::All)
    }

    /// Declares an API that brokers forward to the active controller.
    pub(super) const fn by_active_controller(
        versions: (i16, i16),
        request: Request,
        handler: Handler,
        error_codes: ErrorCodes,
    ) -> Self {
        Self::new(versions, request, handler, HandledBy::ActiveController(error_codes))
    }

    /// Returns true if the API is served on this kind of listener.
    pub(super) const fn is_served_on(&self, listener_kind: ListenerKind) -> bool {
        match (self.handled_by, listener_kind) {
            (HandledBy::All | HandledBy::ActiveController(_), _)
            | (HandledBy::Brokers, ListenerKind::Clients | ListenerKind::Brokers)
            | (HandledBy::Controllers, ListenerKind::Controllers) => true,
            (HandledBy::Brokers | HandledBy::Controllers, _) => false,
        }
    }

    /// Returns the error code extractor of a forwarded API, or `None` if it is handled locally.
    pub(super) const fn decided_by_controller(&self) -> Option<ErrorCodes> {
        match self.handled_by {
            HandledBy::ActiveController(error_codes) => Some(error_codes),
            _ => None,
        }
    }
}

/// Decodes a response and extracts its error codes with `read`. Returns none if decoding fails.
pub(super) fn error_codes<T: Decodable>(
    body: &Bytes,
    version: i16,
    read: fn(T) -> Vec<i16>,
) -> Vec<i16> {
    T::decode(&mut body.clone(), version).map_or_default(read)
}

/// Builds a [`Handler`] that decodes the request, calls the given async function and encodes its
/// response. The function takes the decoded request, `&IncomingRequest` and `&Arc<NodeServices>`.
macro_rules! handled_by {
    ($reply:path) => {
        |incoming, services| {
            $crate::server::request::Handling::started(async move {
                let reply = match $crate::server::request::decode(&incoming) {
                    Ok(request) => {
                        let response = $reply(request, &incoming, &services).await;
                        $crate::server::request::encode(&incoming.header, &response)
                    }
                    Err(error) => Err(error),
                };
                $crate::server::request::Reply::or_close(reply, &incoming.header)
            })
        }
    };
}
pub(super) use handled_by;
