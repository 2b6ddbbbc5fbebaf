//! Starts a client driver and creates its clients.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use history::ClientRole;
use history::Record;
use history::client::ClientValue;

use super::process::{excerpt, hide_secrets};
use super::protocol::{Config, Feature, Handshake, Request, VERSION};
use super::session::Session;
use super::{config, consumer, producer, share_consumer};
use crate::clients::api::{
    Consumer, ConsumerSpec, DeliveryReports, Driver, DriverError, Producer, ProducerSpec,
    ShareConsumer,
};
use crate::clients::librdkafka::Librdkafka;
use crate::shared::stop::Stop;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// A failure to start a client driver.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot run `{program}`: {source}")]
    Spawn { program: String, source: io::Error },
    #[error("the client driver {0}")]
    Failed(String),
    #[error("the client driver rejected `hello`: {0}")]
    Rejected(String),
    #[error("the client driver's response to `hello` has no `driver` field")]
    NoHandshake,
    #[error("the client driver uses protocol version {0}, but this release requires {VERSION}")]
    Version(u32),
    #[error("the client driver declares neither the feature `producer` nor `consumer`")]
    NoFeatures,
}

/// A process that hosts the producers and consumers of a run. Dropping it kills the process.
pub struct ClientDriver {
    session: Arc<Session>,
    handshake: Handshake,
    /// Has the roles that the driver lacks.
    librdkafka: Librdkafka,
    next_client: AtomicU64,
    /// The ignored configs that have been logged.
    ignored: Mutex<BTreeSet<String>>,
}

impl ClientDriver {
    /// Runs `command` with its stderr copied to `log`, and blocks until the handshake is complete.
    pub fn start(
        command: Command,
        log: File,
        recorder: Arc<dyn Record>,
    ) -> Result<Self, StartError> {
        let program = command.get_program().display().to_string();
        let session = Session::start(command, log, recorder, RESPONSE_TIMEOUT);
        Self::connect(session.map_err(|source| StartError::Spawn { program, source })?)
    }

    pub(super) fn connect(session: Arc<Session>) -> Result<Self, StartError> {
        let handshake = hello(&session).inspect_err(|_| session.kill())?;
        let librdkafka = Librdkafka::new(Arc::clone(&session.recorder));
        let driver = Self {
            session,
            handshake,
            librdkafka,
            next_client: AtomicU64::new(1),
            ignored: Mutex::default(),
        };
        driver.session.record(&ClientValue::Started { name: driver.name() });
        for (feature, role) in [(Feature::Producer, "producer"), (Feature::Consumer, "consumer")] {
            if !driver.supports(&feature) {
                tracing::warn!("the client driver has no {role} feature; {role}s use librdkafka");
            }
        }
        if !driver.has_whole_records() {
            tracing::warn!(
                "the client driver has no records feature; records are verified in part"
            );
        }
        Ok(driver)
    }

    /// Returns the name and version of the client library.
    pub fn name(&self) -> String {
        excerpt(&format!("{} {}", self.handshake.name, self.handshake.version))
    }

    /// Stops the driver and records that it worked to the end, which a valid verdict requires.
    /// Blocks until calls in progress complete or time out.
    pub fn finish(&self) {
        self.session.finish();
    }

    /// Returns true if the driver can run the transactional workloads.
    pub fn has_transactions(&self) -> bool {
        let features = [Feature::Producer, Feature::Consumer, Feature::Transactions];
        features.iter().all(|feature| self.supports(feature))
    }

    /// Returns true if the driver can run the `share` workload.
    pub fn has_share_consumers(&self) -> bool {
        self.supports(&Feature::Share)
    }

    fn supports(&self, feature: &Feature) -> bool {
        self.handshake.features.contains(feature)
    }

    /// Creates a client and returns its number. `overrides` are the configs that the user set.
    fn open(&self, request: &Request<'_>, overrides: &Config) -> Result<u64, DriverError> {
        hide_secrets(overrides);
        let client = self.next_client.fetch_add(1, Ordering::Relaxed);
        let ignored = match self.session.call_ok(client, request) {
            Ok(response) => response.ignored.unwrap_or_default(),
            // A broken driver is not a config error. The run goes on to its verdict, and the
            // client's operations fail.
            Err(_) if self.session.failure().is_some() => Vec::new(),
            Err(error) => return Err(error),
        };
        let mut logged = self.ignored.lock().unwrap_or_else(PoisonError::into_inner);
        for name in ignored {
            let message = format!("{} does not support the config {}", self.name(), excerpt(&name));
            if !config::may_be_ignored(&name, overrides) {
                self.session.request(client, &Request::Close, drop);
                return Err(DriverError::new(message));
            }
            if logged.insert(name) {
                tracing::info!("{message}; it is ignored");
            }
        }
        Ok(client)
    }
}

fn hello(session: &Session) -> Result<Handshake, StartError> {
    let response = session.call_ok(0, &Request::Hello { protocol: VERSION }).map_err(|error| {
        session.failure().map_or(StartError::Rejected(error.code), StartError::Failed)
    })?;
    let handshake = response.driver.ok_or(StartError::NoHandshake)?;
    if handshake.protocol != VERSION {
        return Err(StartError::Version(handshake.protocol));
    }
    if handshake.features.is_disjoint(&[Feature::Producer, Feature::Consumer].into()) {
        return Err(StartError::NoFeatures);
    }
    Ok(handshake)
}

impl Driver for ClientDriver {
    fn producer(
        &self,
        spec: &ProducerSpec,
        reports: Arc<dyn DeliveryReports>,
    ) -> Result<Box<dyn Producer>, DriverError> {
        if !self.supports(&Feature::Producer) {
            return self.librdkafka.producer(spec, reports);
        }
        let config = &config::producer(self.handshake.config_names, spec);
        let client = self.open(&Request::OpenProducer { config }, &spec.plan.extra)?;
        let attempts = config::attempts(self.handshake.config_names, config);
        let (session, is_whole) = (&self.session, self.has_whole_records());
        Ok(Box::new(producer::Client::new(session, client, spec, attempts, is_whole, reports)))
    }

    fn consumer(&self, spec: &ConsumerSpec<'_>) -> Result<Box<dyn Consumer>, DriverError> {
        if !self.supports(&Feature::Consumer) {
            return self.librdkafka.consumer(spec);
        }
        let config = &config::consumer(self.handshake.config_names, spec);
        let client = self.open(&Request::OpenConsumer { config }, &spec.plan.extra)?;
        Ok(Box::new(consumer::Client::new(&self.session, client, spec, self.has_whole_records())))
    }

    fn share_consumer(
        &self,
        spec: &ConsumerSpec<'_>,
        topic: &str,
    ) -> Result<Arc<dyn ShareConsumer>, DriverError> {
        let config = &config::share_consumer(self.handshake.config_names, spec);
        let number = self.open(&Request::OpenShareConsumer { config, topic }, &spec.plan.extra)?;
        Ok(Arc::new(share_consumer::Client { session: Arc::clone(&self.session), number }))
    }

    fn warm_up(&self, producer: &ProducerSpec, consumer: &ConsumerSpec<'_>) {
        let open_and_close = |feature: Feature, request: Request<'_>, overrides: &Config| {
            // Ignore a config error, which recurs when the workload creates its clients.
            if self.supports(&feature)
                && let Ok(client) = self.open(&request, overrides)
            {
                self.session.request(client, &Request::Close, drop);
            }
        };
        let config = &config::producer(self.handshake.config_names, producer);
        open_and_close(Feature::Producer, Request::OpenProducer { config }, &producer.plan.extra);
        let config = &config::consumer(self.handshake.config_names, consumer);
        open_and_close(Feature::Consumer, Request::OpenConsumer { config }, &consumer.plan.extra);
    }

    fn is_external(&self) -> bool {
        true
    }

    fn library(&self, role: ClientRole) -> Option<String> {
        let feature = match role {
            ClientRole::Producer => Feature::Producer,
            ClientRole::Consumer => Feature::Consumer,
        };
        if self.supports(&feature) { Some(self.name()) } else { self.librdkafka.library(role) }
    }

    fn end_workload(&self) {
        self.session.stop_counting();
    }

    fn has_whole_records(&self) -> bool {
        self.supports(&Feature::Records)
    }

    fn stop_on_failure(&self, stop: &Stop) {
        self.session.stop_on_failure(stop);
    }
}

impl Drop for ClientDriver {
    fn drop(&mut self) {
        self.session.kill();
    }
}
