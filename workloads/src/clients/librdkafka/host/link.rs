//! What the host's clients share: their way to the rig.

use std::error::Error;
use std::sync::mpsc::Receiver;
use std::sync::{Mutex, PoisonError};

use rdkafka::ClientConfig;
use rdkafka::client::OAuthToken;
use rdkafka::error::KafkaError;

use crate::clients::api::DriverError;
use crate::clients::librdkafka::config::LOG_LEVEL;
use crate::clients::librdkafka::logs::Level;
use crate::clients::librdkafka::messages::{Config, Event, Id, Outbox, Returned, Token};
use crate::clients::librdkafka::outcome;

pub(super) struct Link {
    pub(super) events: Outbox<Event>,
    /// Locked from a request until its response, so that those match.
    pub(super) tokens: Mutex<Receiver<Result<Token, String>>>,
}

impl Link {
    pub(super) fn respond(&self, id: Id, result: Result<Returned, DriverError>) {
        self.events.send(Event::Returned { id, result });
    }

    pub(super) fn log(&self, level: Level, facility: &str, text: &str) {
        self.events.send(Event::Log { level, facility: facility.into(), text: text.into() });
    }

    pub(super) fn log_error(&self, error: &KafkaError, reason: &str) {
        if let Some(level) = Level::of_error(error) {
            self.log(level, "ERROR", &format!("{reason}: {error}"));
        }
    }

    /// Asks the rig, so that the wire client and librdkafka share one token.
    pub(super) fn token(&self) -> Result<OAuthToken, Box<dyn Error>> {
        let tokens = self.tokens.lock().unwrap_or_else(PoisonError::into_inner);
        self.events.send(Event::TokenWanted);
        let Token { value, expires_ms } = tokens.recv()??;
        // Brokers take the principal from the token.
        Ok(OAuthToken { token: value, principal_name: "highwater".into(), lifetime_ms: expires_ms })
    }
}

pub(super) fn client_config(entries: Config) -> ClientConfig {
    let mut config: ClientConfig = entries.into_iter().collect();
    config.set_log_level(LOG_LEVEL);
    config
}

impl From<KafkaError> for DriverError {
    fn from(error: KafkaError) -> Self {
        Self { code: outcome::error_text(&error), message: error.to_string() }
    }
}
