//! Errors from resolving a Kafka distribution.

use thiserror::Error;

/// A failure to find Kafka or a JVM to run it.
#[derive(Debug, Error)]
pub enum DistributionError {
    /// Java is missing or too old.
    #[error(
        "{0}. Install Java 17 or newer (Debian: apt-get install openjdk-17-jre-headless), or point JAVA_HOME at one"
    )]
    Java(String),
    /// The requested version does not exist.
    #[error("unknown Kafka version {version}: {reason}")]
    NoRelease { version: String, reason: String },
    /// Kafka's jars could not be found or downloaded.
    #[error(
        "Kafka {version} is unavailable: {reason}. Either (1) install Maven (Debian: apt-get \
         install maven) to download it; (2) point --kafka-home or KAFKA_HOME at a \
         distribution or a built checkout; or (3) use an image: --backend docker --kafka-image \
         apache/kafka:{version}"
    )]
    Kafka { version: String, reason: String },
}
