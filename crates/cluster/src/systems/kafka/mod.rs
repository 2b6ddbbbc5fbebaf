//! Unmodified Apache Kafka in KRaft mode as a system under test.

mod agent;
mod application_jars;
mod archive;
mod bounded;
mod build;
mod cache;
mod checkout;
mod config;
mod coverage;
mod defaults;
mod distribution;
mod error;
mod failpoints;
mod jars;
mod java;
mod jvm;
mod kraft;
mod program;
mod remote_faults;
mod tiered;
mod unpacked;

pub use defaults::FAULT_FRIENDLY;
pub use distribution::Distribution;
pub use error::DistributionError;
pub use java::find_java;
pub use kraft::{Kafka, apache_release, check_clock_support, cluster_id};
pub use program::{JavaProgram, ProgramError};
pub use tiered::{TIERED_TOPIC_CONFIGS, TieredStorage};

pub use agent::FailpointAgent;
pub use application_jars::ApplicationJars;
pub use bounded::output as output_within;
pub use build::{KafkaBuild, add_jar};
pub use cache::dir as cache_dir;
pub use coverage::{COVERAGE_DIR, CoverageAgent, area_of};
pub use distribution::IMAGE_JAR_DIRS;
pub use failpoints::{Failpoint, FailpointAction};
pub use jvm::JvmOptions;
pub use kraft::{DYNAMIC_QUORUM, ELR};
pub use remote_faults::{FAULTY_REMOTE_STORAGE, RemoteRule};

/// The newest version that is known to run on Java 17.
pub const DEFAULT_VERSION: &str = "4.4.0";
