//! A producer in the host.

use std::sync::Arc;

use super::session::Handle;
use crate::clients::api::{
    DeliveryReports, DriverError, OpenSend, Producer, ProducerRecord, Queued, TransactionCall,
};
use crate::clients::librdkafka::messages::{Call, ProducerCall};

pub(super) struct Client {
    handle: Handle,
    reports: Arc<dyn DeliveryReports>,
}

impl Client {
    pub(super) fn new(handle: Handle, reports: Arc<dyn DeliveryReports>) -> Self {
        handle.report_to(Arc::clone(&reports));
        Self { handle, reports }
    }
}

impl Producer for Client {
    fn send(&self, send: OpenSend, record: ProducerRecord<'_>) -> Queued {
        self.handle.send(send, record, &self.reports)
    }

    fn transact(&self, call: &TransactionCall<'_>) -> Result<(), DriverError> {
        let call = match call {
            TransactionCall::Init => ProducerCall::Init,
            TransactionCall::Begin => ProducerCall::Begin,
            TransactionCall::SendOffsets { offsets, member } => {
                ProducerCall::SendOffsets { offsets: offsets.to_vec(), member: member.number }
            }
            TransactionCall::Commit => ProducerCall::Commit,
            TransactionCall::Abort => ProducerCall::Abort,
        };
        self.handle.call(Call::Producer(call)).map(drop)
    }
}
