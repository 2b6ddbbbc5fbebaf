//! Deprecated aliases that keep the paths of renamed items compiling.
//!
//! Each module here is re-exported by the module that used to define its items. Enums use
//! `pub use`, which cannot be deprecated, because variants cannot be imported from a type alias.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::Request;
use replication::types::{LeaderEpoch, Offset};
use tokio::time::Instant;

use crate::fatal::Fatal;
use crate::log::{Log, LogError};
use crate::net::connection::{Connection, RequestError};
use crate::net::controllers::Controllers;
use crate::replica::{Appended, Partition};

pub(crate) mod controller {
    #[deprecated(note = "use `ControllerResult`")]
    pub type Decided<T> = crate::controller::ControllerResult<T>;
    #[deprecated(note = "use `DecisionContext`")]
    pub type Deciding<'a> = crate::controller::DecisionContext<'a>;
    pub use crate::controller::DecisionError as NoDecision;
    #[deprecated(note = "use `VolatileState`")]
    pub type Soft = crate::controller::VolatileState;
}

pub(crate) mod connection {
    pub use crate::net::connection::RequestError as AskError;
}

pub(crate) mod replica {
    pub use crate::replica::Requester as Asker;
}

pub(crate) mod listener {
    #[deprecated(note = "use `ConnectionLimits`")]
    pub type Gate = crate::server::limits::ConnectionLimits;
}

pub(crate) mod server {
    pub mod versions {
        pub use crate::server::listener_kind::ListenerKind as Audience;
        #[deprecated(note = "use `ServedApi`")]
        pub type Spoken = crate::server::served_api::ServedApi;
    }
}

pub(crate) mod wire {
    pub use crate::wire::FieldError as What;
}

pub(crate) mod shape {
    #[deprecated(note = "use `MAX_ELEMENTS`")]
    pub const MOST_ELEMENTS: usize = crate::wire::shape::MAX_ELEMENTS;
    #[deprecated(note = "use `MAX_DECODED_BYTES`")]
    pub const MOST_DECODED_BYTES: usize = crate::wire::shape::MAX_DECODED_BYTES;
}

impl Connection {
    #[doc(hidden)]
    #[deprecated(note = "use `call`")]
    pub async fn ask<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, RequestError> {
        self.call(version, request, limit).await
    }
}

impl Controllers {
    #[doc(hidden)]
    #[deprecated(note = "use `call`")]
    pub async fn ask<R: Request + Sync>(
        &self,
        version: i16,
        request: &R,
        limit: Duration,
    ) -> Result<R::Response, RequestError>
    where
        R::Response: Send,
    {
        self.call(version, request, limit).await
    }
}

impl Fatal {
    #[doc(hidden)]
    #[deprecated(note = "use `reason`")]
    pub async fn told(&self) -> String {
        self.reason().await
    }
}

impl Log {
    #[doc(hidden)]
    #[deprecated(note = "use `apply_retention`")]
    pub fn clean(&mut self, high_watermark: Offset, now_ms: i64) -> Result<u64, LogError> {
        self.apply_retention(high_watermark, now_ms)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `truncate_fully_and_start_at`")]
    pub fn start_anew_at(&mut self, offset: Offset) -> Result<(), LogError> {
        self.truncate_fully_and_start_at(offset)
    }
}

impl Partition {
    #[doc(hidden)]
    #[deprecated(note = "use `wait_for_acks_all`")]
    pub async fn acked(&self, appended: &Appended, until: Instant) -> Result<(), ResponseError> {
        self.wait_for_acks_all(appended, until).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `wait_until_committed`")]
    pub async fn counts(
        &self,
        leader_epoch: LeaderEpoch,
        end: Offset,
        until: Instant,
    ) -> Result<(), ResponseError> {
        self.wait_until_committed(leader_epoch, end, until).await
    }
}
