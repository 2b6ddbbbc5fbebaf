//! Manual fault injection. The holder process accepts scenario fault and heal steps on a Unix
//! socket.

use std::convert::Infallible;
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::Cluster;
use history::fault::Evidence;
use history::{Draft, Record};
use nemesis::{
    ActiveFaults, FaultStep, HealStep, Names, NemesisRunner, Outcome, RunnerOptions, Status, spaced,
};
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixListener;
use tokio::time::timeout;

use super::state::socket;

/// Timeout for one step. A graceful node shutdown can take a minute.
const STEP_TIMEOUT: Duration = Duration::from_secs(180);
/// Time that a `stop` step waits for its nodes to exit, as in scenarios.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for reading a one-line request.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Prefix of a successful response.
const DONE: &str = "done";
/// Request that lists the active faults.
const FAULTS: &str = "faults";

/// Sends `step` to the holder process and prints the response.
///
/// # Errors
/// Fails if no cluster is running in namespaces or the step fails.
pub(super) fn send_step(step: &str) -> Result<Exit, Failure> {
    let state = super::current()?;
    if state.holder.is_none() {
        return Err(Failure::usage(format!(
            "manual faults need --backend namespaces; use `docker` on the containers \
             highwater-{}-n1, …",
            state.run
        )));
    }
    let response = request(&socket()?, step).map_err(|error| {
        Failure::unavailable(format!("the cluster's background process does not respond: {error}"))
    })?;
    match response.split_once(' ') {
        Some((DONE, summary)) => print(summary).map(|()| Exit::Valid),
        _ => Err(Failure::usage(response)),
    }
}

/// Returns the active faults, or `None` if there are none or the holder does not respond.
pub(super) fn faults() -> Option<String> {
    let response = request(&socket().ok()?, FAULTS).ok()?;
    let (done, summary) = response.split_once(' ')?;
    (done == DONE && !summary.is_empty()).then(|| summary.to_owned())
}

fn request(path: &Path, step: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(path)?;
    stream.set_read_timeout(Some(STEP_TIMEOUT))?;
    stream.write_all(step.as_bytes())?;
    stream.shutdown(Shutdown::Write)?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}

/// Serves step requests one at a time for the lifetime of the cluster.
///
/// # Errors
/// Fails if the control socket cannot be bound.
pub(super) async fn serve(cluster: &Arc<Cluster>) -> Result<Infallible, Failure> {
    let path = socket()?;
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path)
        .map_err(|error| Failure::internal(format!("{}: {error}", path.display())))?;
    let recorder = Arc::new(Unrecorded(Instant::now()));
    let faults = Arc::new(ActiveFaults::default());
    let options = RunnerOptions { step_timeout: Some(STOP_TIMEOUT), ..RunnerOptions::default() };
    let mut handler = StepHandler {
        nemesis: NemesisRunner::new(Arc::clone(cluster), recorder, Arc::clone(&faults), options),
        faults,
        steps: 0,
    };
    loop {
        let Ok((mut stream, _)) = listener.accept().await else { continue };
        let mut step = String::new();
        let read = timeout(READ_TIMEOUT, stream.read_to_string(&mut step)).await;
        let response = match read {
            Ok(Ok(_)) => match handler.execute(step.trim()).await {
                Ok(summary) => format!("{DONE} {summary}"),
                Err(why) => format!("`{}`: {why}", step.trim()),
            },
            _ => "failed to read the step".to_owned(),
        };
        let _ = stream.write_all(response.as_bytes()).await;
    }
}

struct StepHandler {
    nemesis: NemesisRunner,
    faults: Arc<ActiveFaults>,
    steps: u64,
}

impl StepHandler {
    async fn execute(&mut self, step: &str) -> Result<String, String> {
        if step == FAULTS {
            return Ok(self.faults.list().join("; "));
        }
        if step == "heal" {
            let problems = self.nemesis.heal_all().await.problems;
            return if problems.is_empty() {
                Ok("all faults healed".to_owned())
            } else {
                Err(problems.join("; "))
            };
        }
        let words = spaced(step);
        let words: Vec<&str> = words.split_whitespace().collect();
        let (situation, names) = (self.nemesis.situation().await, Names::new());
        let at = (&situation, &names);
        self.steps += 1;
        if let Some(fault) = FaultStep::read(&words) {
            let outcome = self.nemesis.inject_step(self.steps, step, &fault?, 0, at).await?;
            return summary(step, &[outcome]);
        }
        let heal = HealStep::read(&words).ok_or("not a fault or heal step")??;
        let outcomes = self.nemesis.heal_step(&heal, at).await?;
        if outcomes.is_empty() {
            return Err("no matching fault is active".to_owned());
        }
        summary(step, &outcomes)
    }
}

fn summary(step: &str, outcomes: &[Outcome]) -> Result<String, String> {
    let succeeded =
        |outcome: &&Outcome| matches!(outcome.status, Status::Installed | Status::Healed);
    match outcomes.iter().find(|outcome| !succeeded(outcome)) {
        None => {
            let evidence = outcomes.iter().flat_map(|outcome| outcome.evidence.values());
            let counts = evidence.filter_map(|it| Evidence::from_stored(it.clone()).intercepted);
            Ok(match counts.reduce(u64::saturating_add) {
                Some(count) => format!("{step} (client messages intercepted: {count})"),
                None => step.to_owned(),
            })
        }
        Some(other) => {
            let problems = other.problems.iter().map(|(target, why)| match target.as_str() {
                "all" => why.clone(),
                target if why.starts_with(target) => why.clone(),
                target => format!("{target}: {why}"),
            });
            Err(problems.collect::<Vec<_>>().join("; "))
        }
    }
}

/// A recorder that discards events, since a manual cluster has no history to check.
struct Unrecorded(Instant);

impl Record for Unrecorded {
    fn record(&self, _: Draft) -> u64 {
        0
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.0.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}
