//! librdkafka's log lines and global errors, as tracing events of target `librdkafka`.

use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};

/// Forwards one log line.
pub fn line(level: RDKafkaLogLevel, facility: &str, text: &str) {
    match level {
        RDKafkaLogLevel::Emerg
        | RDKafkaLogLevel::Alert
        | RDKafkaLogLevel::Critical
        | RDKafkaLogLevel::Error => tracing::error!(target: "librdkafka", facility, "{text}"),
        RDKafkaLogLevel::Warning => tracing::warn!(target: "librdkafka", facility, "{text}"),
        RDKafkaLogLevel::Notice | RDKafkaLogLevel::Info => {
            tracing::info!(target: "librdkafka", facility, "{text}");
        }
        RDKafkaLogLevel::Debug => tracing::debug!(target: "librdkafka", facility, "{text}"),
    }
}

/// Forwards a global error. librdkafka recovers from most of them automatically.
pub fn error(error: &KafkaError, reason: &str) {
    // librdkafka reports partition EOF as an error, many times per second.
    if error.rdkafka_error_code() == Some(RDKafkaErrorCode::PartitionEOF) {
        tracing::trace!(target: "librdkafka", %error, "{reason}");
    } else {
        tracing::info!(target: "librdkafka", %error, "{reason}");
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
