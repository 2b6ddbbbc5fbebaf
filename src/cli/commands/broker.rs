//! `highwater broker`: one node of the in-repo broker.

use std::io::IsTerminal as _;

use broker::config::{Config, ConfigError};
use nix::sys::prctl::set_thp_disable;
use rig::process::exit::{Exit, Failure};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::cli::BrokerArgs;

/// Runs the node until SIGTERM or SIGINT.
///
/// # Errors
/// Fails if the config is unreadable or invalid, or if the node cannot start or hits a fatal error.
pub(super) fn broker(args: &BrokerArgs) -> Result<Exit, Failure> {
    let config = Config::read(&args.config).map_err(|error| match error {
        ConfigError::Wrong(_) => Failure::usage(format!("{}: {error}", args.config.display())),
        ConfigError::Read { .. } => Failure::bad_data(error.to_string()),
    })?;
    let lines = tracing_subscriber::fmt::layer()
        .with_ansi(std::io::stdout().is_terminal())
        .with_writer(std::io::stdout);
    tracing_subscriber::registry().with(lines).with(logged()).init();
    // Disable transparent huge pages. A huge page stays resident while any part of it is in use,
    // which triples the memory use of a node under load.
    if let Err(error) = set_thp_disable(true) {
        tracing::warn!(%error, "cannot disable transparent huge pages; the node will use more memory");
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(config.threads)
        .enable_all()
        .build()
        .map_err(|error| Failure::internal(format!("cannot start the async runtime: {error}")))?;
    let outcome = runtime.block_on(async {
        let failed = |error| Failure::internal(format!("cannot install signal handlers: {error}"));
        let mut term = signal(SignalKind::terminate()).map_err(failed)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        let stop = async move {
            tokio::select! {
                biased;
                _ = term.recv() => {}
                _ = interrupt.recv() => {}
            }
        };
        broker::node::run(config, Box::pin(stop))
            .await
            .map_err(|error| Failure::unavailable(error.to_string()))
    });
    // All durable state is already on disk, so do not wait for the remaining tasks.
    runtime.shutdown_background();
    outcome.map(|()| Exit::Valid)
}

/// Returns the log filter from `RUST_LOG`, such as `info,broker::log=debug`. If it is unset or
/// invalid, logs at INFO level with openraft disabled.
fn logged() -> Targets {
    std::env::var("RUST_LOG").ok().and_then(|asked| asked.parse().ok()).unwrap_or_else(|| {
        Targets::new().with_default(LevelFilter::INFO).with_target("openraft", LevelFilter::OFF)
    })
}
