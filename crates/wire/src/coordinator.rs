//! Routes requests to a group's coordinator.

use std::time::Duration;

use kafka_protocol::messages::GroupId;

use crate::api::{Api, Call, Exchange, Message};
use crate::error::{WireError, check_code};
use crate::pool::Pool;
use crate::requests;
use crate::router::Router;
use crate::transport::endpoint;
use crate::versions::{self, Versions};

/// A group and the cached address of its coordinator.
pub struct Coordinator {
    group: GroupId,
    address: Option<String>,
}

impl Coordinator {
    pub fn new(group: String) -> Self {
        Self { group: GroupId(group.into()), address: None }
    }

    pub const fn group(&self) -> &GroupId {
        &self.group
    }

    /// Makes the next request look the coordinator up again.
    pub fn invalidate(&mut self) {
        self.address = None;
    }

    /// Sends a request to the coordinator, after `FindCoordinator` if necessary.
    pub fn send<'a, R: Api>(
        &'a mut self,
        router: &'a mut Router,
        versions: Versions,
        request: &'a R,
        timeout: Duration,
    ) -> Call<'a, R::Response> {
        Call {
            exchange: self.exchange(router, versions, request, timeout),
            decode: R::decode_response,
        }
    }

    fn exchange<'a>(
        &'a mut self,
        router: &'a mut Router,
        versions: Versions,
        request: &'a dyn Message,
        timeout: Duration,
    ) -> Exchange<'a> {
        Box::pin(async move {
            let address = if let Some(address) = &self.address {
                address
            } else {
                let lookup = requests::find_coordinator(&self.group);
                let response = router.send_to_any(versions::FIND_COORDINATOR, &lookup).await?;
                self.check_code(response.error_code)?;
                self.address.insert(endpoint(&response.host, response.port))
            };
            let exchange = Pool::shared().exchange(address, versions, 0, request);
            router.timeout.with_duration(timeout).bound(address, exchange).await
        })
    }

    /// Converts a nonzero error code to an error that names the group.
    pub fn check_code(&self, code: i16) -> Result<(), WireError> {
        check_code(&self.group, code)
    }
}
