//! librdkafka's log lines and global errors, as tracing events of target `librdkafka`.

use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Level {
    Error,
    Warn,
    Info,
    Debug,
}

impl Level {
    /// Returns the level of a global error, from most of which librdkafka recovers. It also reports
    /// the end of a partition as one, many times per second.
    pub(super) fn of_error(error: &KafkaError) -> Option<Self> {
        (error.rdkafka_error_code() != Some(RDKafkaErrorCode::PartitionEOF)).then_some(Self::Info)
    }
}

impl From<RDKafkaLogLevel> for Level {
    fn from(level: RDKafkaLogLevel) -> Self {
        use RDKafkaLogLevel::{Alert, Critical, Debug, Emerg, Error, Info, Notice, Warning};
        match level {
            Emerg | Alert | Critical | Error => Self::Error,
            Warning => Self::Warn,
            Notice | Info => Self::Info,
            Debug => Self::Debug,
        }
    }
}

pub(super) fn emit(level: Level, facility: &str, text: &str) {
    match level {
        Level::Error => tracing::error!(target: "librdkafka", facility, "{text}"),
        Level::Warn => tracing::warn!(target: "librdkafka", facility, "{text}"),
        Level::Info => tracing::info!(target: "librdkafka", facility, "{text}"),
        Level::Debug => tracing::debug!(target: "librdkafka", facility, "{text}"),
    }
}

/// Forwards one log line.
pub fn line(level: RDKafkaLogLevel, facility: &str, text: &str) {
    emit(level.into(), facility, text);
}

/// Forwards a global error.
pub fn error(error: &KafkaError, reason: &str) {
    if let Some(level) = Level::of_error(error) {
        emit(level, "ERROR", &format!("{reason}: {error}"));
    }
}

/// Implements `ClientContext` for `$context`, forwarding logs and errors to `tracing`.
#[macro_export]
macro_rules! forwards_logs {
    ($context:ty) => {
        impl rdkafka::ClientContext for $context {
            fn log(&self, level: rdkafka::config::RDKafkaLogLevel, facility: &str, text: &str) {
                $crate::driver::librdkafka::logs::line(level, facility, text);
            }

            fn error(&self, error: rdkafka::error::KafkaError, reason: &str) {
                $crate::driver::librdkafka::logs::error(&error, reason);
            }
        }
    };
}

pub use forwards_logs;
