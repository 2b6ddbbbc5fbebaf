//! Builds, starts and stops the client driver that `--client` selects.

use std::fs::File;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use cluster::kafka::{JavaProgram, ProgramError};
use history::Record;
use workloads::ClientDriver;
use workloads::thread::on_thread;

use crate::plan::load::client::{ClientChoice, JavaVersion};
use crate::plan::load::share_groups::has_share_groups;
use crate::plan::{ClusterPlan, Plan};
use crate::process::console::print_notice;
use crate::process::exit::Failure;
use crate::systems::own_kafka_build;

macro_rules! java_sources {
    ($($name:literal),*) => {
        &[$(($name, include_str!(concat!("../../../java/", $name)))),*]
    };
}

const JAVA_DRIVER: JavaProgram = JavaProgram {
    name: "kafka-clients",
    pom: include_str!("../../../java/pom.xml"),
    sources: java_sources![
        "Client.java",
        "ConsumerClient.java",
        "Driver.java",
        "Outcome.java",
        "ProducerClient.java",
        "Request.java",
        // Last, because it is omitted for a client without share groups.
        "ShareClient.java"
    ],
};

const JAVA_ARGUMENTS: &[&str] = &[
    // Leave CPU to the brokers: C2 and parallel collectors do not pay off in short runs.
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-XX:+ExitOnOutOfMemoryError",
    // The JVMs of concurrent sandboxes have equal PIDs, and would share a file in /tmp.
    "-XX:-UsePerfData",
    // The JVM prints warnings to stdout by default, which would break the protocol.
    "-Xlog:disable",
    "-Xlog:all=warning:stderr",
    "-XX:+DisplayVMOutputToStderr",
    "Driver",
];

/// Returns the command that starts the driver, or `None` for the built-in client.
///
/// The Java driver is downloaded and compiled on first use, so call this once before entering the
/// sandbox, which has no network.
pub fn prepare(client: &ClientChoice, cluster: &ClusterPlan) -> Result<Option<Command>, Failure> {
    match client {
        ClientChoice::Librdkafka | ClientChoice::Wire => Ok(None),
        ClientChoice::Java(JavaVersion(version)) => {
            let count = JAVA_DRIVER.sources.len() - usize::from(!has_share_groups(version));
            let driver = JavaProgram { sources: &JAVA_DRIVER.sources[..count], ..JAVA_DRIVER };
            let build = client.is_of_build(cluster).then(|| own_kafka_build(cluster.software()));
            let command = match build.transpose()?.flatten() {
                Some(build) => driver.build_with(&build, &mut print_notice),
                None => driver.build(version, &mut print_notice),
            };
            let mut command = command.map_err(|error| {
                let message = format!("--client {client}: {error}");
                match error {
                    ProgramError::NoRelease(_) => Failure::usage(message),
                    _ => Failure::unavailable(message),
                }
            })?;
            command.args(JAVA_ARGUMENTS);
            Ok(Some(command))
        }
        ClientChoice::Exec(words) => {
            let (program, arguments) = words.split_first().ok_or_else(|| {
                Failure::bad_data("the plan has no command for its client driver")
            })?;
            if !cluster::is_executable(program, Path::new(".")) {
                return Err(Failure::unavailable(format!(
                    "--client: the program `{program}` is missing or not executable"
                )));
            }
            let mut command = Command::new(program);
            command.args(arguments);
            Ok(Some(command))
        }
    }
}

/// Starts the driver, if `client` needs one. Its stderr goes to `client.log` in `run_dir`.
pub(crate) async fn start(
    Plan { client, cluster, .. }: &Plan,
    run_dir: &Path,
    recorder: Arc<dyn Record>,
) -> Result<Option<Arc<ClientDriver>>, Failure> {
    let Some(command) = prepare(client, cluster)? else { return Ok(None) };
    let path = run_dir.join("client.log");
    let log = File::create(&path)
        .map_err(|error| Failure::internal(format!("cannot create {}: {error}", path.display())))?;
    let starting = on_thread("client-start", || ClientDriver::start(command, log, recorder))?;
    let driver = starting.joined().await?.map_err(|error| {
        let has_log = path.metadata().is_ok_and(|log| log.len() > 0);
        let hint = if has_log { format!("; see {}", path.display()) } else { String::new() };
        Failure::unavailable(format!("--client: {error}{hint}"))
    })?;
    tracing::info!("client: {}", driver.name());
    Ok(Some(Arc::new(driver)))
}

pub(crate) async fn finish(driver: Option<Arc<ClientDriver>>) -> Result<(), Failure> {
    let Some(driver) = driver else { return Ok(()) };
    Ok(on_thread("client-finish", move || driver.finish())?.joined().await?)
}
