//! The `--client` flag.

use clap::Args;

use crate::plan::client::ClientChoice;

#[derive(Debug, Args)]
pub(crate) struct ClientArgs {
    /// Client library: librdkafka, java, java:VERSION or exec:COMMAND.
    ///
    /// The java client is Apache Kafka's kafka-clients. COMMAND starts a client driver, which uses
    /// JSON lines on stdin and stdout. It is split at unquoted spaces and run without a shell.
    /// Closing writes and final reads always use librdkafka.
    #[arg(id = "client", long = "client", default_value = "librdkafka", value_name = "CLIENT")]
    #[arg(help_heading = "Workload")]
    pub(crate) choice: ClientChoice,
}
