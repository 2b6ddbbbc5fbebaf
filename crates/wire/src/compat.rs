//! The methods of `cluster::probe::Dialogue`, which is now an alias of [`Connection`].

use std::time::Duration;

use kafka_protocol::messages::ApiVersionsResponse;
use kafka_protocol::protocol::Request;

use crate::api::RawResponse;
use crate::connection::Connection;
use crate::error::WireError;
use crate::versions::Versions;

#[doc(hidden)]
impl Connection {
    #[deprecated(note = "use `open`")]
    pub async fn open_at(name: String) -> Result<Self, WireError> {
        Self::open(&name).await
    }

    #[deprecated(note = "use `open_with_receive_buffer`")]
    pub async fn open_slowly(name: String, buffer_bytes: u32) -> Result<Self, WireError> {
        Self::open_with_receive_buffer(&name, Some(buffer_bytes)).await
    }

    #[deprecated(note = "use `send`")]
    pub async fn ask<R: Request>(
        &mut self,
        versions: Versions,
        request: &R,
    ) -> Result<R::Response, WireError> {
        self.send_generic(versions, request).await
    }

    #[deprecated(note = "use `pipeline`")]
    pub async fn ask_at_once<R: Request>(
        &mut self,
        versions: Versions,
        requests: &[R],
        deadline: Duration,
    ) -> (Vec<R::Response>, Result<(), WireError>) {
        let requests = requests.iter().map(|request| self.encode_any(&versions, request)).collect();
        self.pipeline_encoded(requests, deadline, RawResponse::decode).await
    }

    #[deprecated(note = "use `send_unknown_version`")]
    pub async fn ask_in_unknown_version(&mut self) -> Result<ApiVersionsResponse, WireError> {
        self.send_unknown_version().await
    }

    #[deprecated(note = "use `send_fragmented`")]
    pub async fn ask_in_pieces<R: Request>(
        &mut self,
        versions: Versions,
        request: &R,
        (ends, pause): (&[usize], Duration),
    ) -> Result<R::Response, WireError> {
        let request = self.encode_any(&versions, request)?;
        self.fragmented_round_trip(request, ends, pause).await?.decode()
    }
}
