//! The rig's side of the clients in the host.

mod consumer;
mod producer;
mod session;

use std::sync::{Arc, Mutex, PoisonError};

use history::{ClientRole, Record};

pub use self::session::serve_librdkafka_if_requested;
use self::session::{Handle, Session};
use super::config;
use super::messages::{Call, GroupStart};
use crate::clients::api::{
    Consumer, ConsumerSpec, DeliveryReports, Driver, DriverError, Producer, ProducerSpec,
};

/// Creates the librdkafka clients of one run. Their host ends when it and they have been dropped.
pub(crate) struct Librdkafka {
    recorder: Arc<dyn Record>,
    /// `None` until the first client is created.
    session: Mutex<Option<Arc<Session>>>,
}

impl Librdkafka {
    pub(crate) const fn new(recorder: Arc<dyn Record>) -> Self {
        Self { recorder, session: Mutex::new(None) }
    }

    /// Returns the session with the host, which it starts unless one is running.
    fn session(&self) -> Result<Arc<Session>, DriverError> {
        let mut current = self.session.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(session) = current.as_ref().filter(|it| it.is_open()) {
            return Ok(Arc::clone(session));
        }
        let session = Session::start(Arc::clone(&self.recorder)).map_err(|error| {
            DriverError::new(format!("client-creation: cannot start librdkafka's process: {error}"))
        })?;
        Ok(Arc::clone(current.insert(Arc::new(session))))
    }
}

impl Driver for Librdkafka {
    fn library(&self, _: ClientRole) -> Option<String> {
        Some(super::NAME.to_owned())
    }

    fn producer(
        &self,
        spec: &ProducerSpec,
        reports: Arc<dyn DeliveryReports>,
    ) -> Result<Box<dyn Producer>, DriverError> {
        let config = config::producer_for(spec);
        let handle = Handle::open(self.session()?, Call::OpenProducer(config::entries(&config)))?;
        Ok(Box::new(producer::Client::new(handle, reports)))
    }

    fn consumer(&self, spec: &ConsumerSpec<'_>) -> Result<Box<dyn Consumer>, DriverError> {
        let ConsumerSpec { plan, bootstrap, client_id, group, instance_id, from_beginning, .. } =
            *spec;
        let config = config::consumer(plan, bootstrap, client_id, group, instance_id);
        let start = GroupStart { commits: plan.commits, from_beginning };
        let call = Call::OpenConsumer { config: config::entries(&config), start };
        let handle = Handle::open(self.session()?, call)?;
        Ok(Box::new(consumer::Client::new(handle, spec)))
    }
}
