//! A share consumer in a client driver.

use std::sync::Arc;
use std::time::Duration;

use history::lane::AckType;
use wire::records::{Payload, all_headers};

use super::protocol::{ConsumedRecord, Headers, Request};
use super::session::{Failure, Session};
use crate::clients::api::{DriverError, SHARE_REQUEST_TIMEOUT_MS, ShareConsumer, SharedRecord};

const POLL_TIMEOUT_MS: u64 = 50;
/// A library may block while a broker is unreachable, so exceeding this does not fail the driver.
const BLOCKING_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Client {
    pub(super) session: Arc<Session>,
    pub(super) number: u64,
}

impl ShareConsumer for Client {
    fn poll(&self) -> Result<Vec<SharedRecord>, DriverError> {
        let request = Request::Acquire { timeout_ms: POLL_TIMEOUT_MS };
        let response = self.session.try_call(self.number, &request, BLOCKING_TIMEOUT);
        let response = response.filter(|it| it.error.is_none());
        let records =
            response.ok_or_else(|| DriverError::new("the poll failed".to_owned()))?.records;
        let records: Option<Vec<_>> = records.into_iter().flatten().map(convert).collect();
        records.ok_or_else(|| {
            let problem = "an acquired record without `delivery_count` or `leader_epoch`";
            self.session.fail(&Failure::Unexpected(problem.to_owned()));
            DriverError::new(problem.to_owned())
        })
    }

    fn acknowledge(&self, types: &[AckType]) -> Vec<i32> {
        let request = Request::Acknowledge { types, timeout_ms: SHARE_REQUEST_TIMEOUT_MS };
        let response = self.session.try_call(self.number, &request, BLOCKING_TIMEOUT);
        let confirmed = response.filter(|it| it.error.is_none()).and_then(|it| it.partitions);
        confirmed.into_iter().flatten().map(|it| it.index).collect()
    }

    fn close(&self) {
        self.session.try_call(self.number, &Request::Close, BLOCKING_TIMEOUT);
    }
}

fn convert(record: ConsumedRecord) -> Option<SharedRecord> {
    let headers = record.headers.into_iter().flat_map(Headers::into_pairs);
    Some(SharedRecord {
        partition: record.partition,
        offset: record.offset,
        epoch: record.leader_epoch?,
        count: record.delivery_count?,
        payload: Payload {
            key: record.key.map(Into::into),
            value: record.value.map(Into::into),
            time_ms: record.timestamp.unwrap_or_default(),
            headers: all_headers(headers.map(|(name, value)| (name.into(), value.map(Into::into)))),
        },
    })
}
