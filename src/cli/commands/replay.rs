//! `highwater replay` and `highwater shrink`.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use checkers::{ANOMALIES, Verdict};
use cluster::no_such;
use history::History;
use serde::Serialize;
use serde_json::json;
use tracing::info;

use super::runtime;
use super::stored::{Recorded, bad_data, print_json, recorded};
use crate::campaign::replay::{
    Attempts, Shrink, Tally, as_scenario, is_fault, shrink as search, toml, write,
};
use crate::campaign::{Timeout, cpus, default_jobs};
use crate::cli::{AgainArgs, By, Format, ReplayArgs, ShrinkArgs};
use crate::plan::system::{KafkaHome, SystemChoice, system_text};
use crate::plan::{Plan, pairs};
use crate::process::console::Console;
use crate::process::exit::{Exit, Failure};
use crate::process::interrupt::Interrupts;
use crate::report::explain::diagnose_run;
use crate::run::store::{self, RunDir, can_store_in};
use crate::scenario::{Expectation, Scenario};

/// A stored run and the options for reproducing it.
struct Again {
    run: RunDir,
    plan: Plan,
    history: History,
    verdict: Verdict,
    /// Names of the anomalies to reproduce.
    wanted: Vec<String>,
    jobs: usize,
}

impl Again {
    fn of(args: &AgainArgs) -> Result<Self, Failure> {
        let Recorded { run, history, verdict, .. } = recorded(&args.results, &args.run)?;
        let test = run.read_test().map_err(bad_data)?;
        let mut plan = test.plan;
        // Older plans hold the requested version, even if `KAFKA_HOME` provided a different one.
        let version =
            test.versions.get(plan.cluster.system.name()).unwrap_or(&plan.cluster.version);
        // The in-repo broker always comes from this binary, regardless of the recorded version.
        let recorded = || system_text(plan.cluster.system, version);
        let system = args.system.clone().unwrap_or_else(recorded);
        let home = plan.cluster.kafka_home.take().map(KafkaHome::Inherited);
        let home = home.or_else(|| KafkaHome::from_flag_or_env(None));
        let choice = SystemChoice::for_backend(&system, home, plan.cluster.backend)?;
        plan.cluster.system = choice.system;
        plan.cluster.version = choice.version;
        plan.cluster.kafka_home = choice.kafka_home;
        plan.cluster.system_config.extend(pairs("--system-config", &args.system_config)?);
        let wanted = if args.anomaly.is_empty() {
            verdict.broken().map(str::to_owned).collect()
        } else {
            args.anomaly.iter().map(|name| anomaly_named(name)).collect::<Result<Vec<_>, _>>()?
        };
        if wanted.is_empty() {
            return Err(Failure::usage(format!(
                "{}: nothing was found in this run that could come back; --anomaly NAME says what to look for",
                run.path().display()
            )));
        }
        let jobs =
            args.jobs.map_or_else(|| default_jobs(plan.cluster.system).min(cpus()), usize::from);
        Ok(Self { run, plan, history, verdict, wanted, jobs })
    }

    /// Returns the partition that `leader` and `followers` refer to in the steps: the one with the
    /// anomaly, or else the first.
    fn key(&self) -> String {
        let mut examples = self
            .wanted
            .iter()
            .filter_map(|name| self.verdict.anomalies.get(name)?.examples.first());
        let key = examples.find_map(|example| example.key.clone());
        key.unwrap_or_else(|| {
            self.plan.queue.keys().first().map(ToString::to_string).unwrap_or_default()
        })
    }

    /// Returns the run's directory name, resolving the `latest` symlink.
    fn name(&self) -> String {
        let path = self.run.path().canonicalize().unwrap_or_else(|_| self.run.path().to_owned());
        path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    fn scenario(&self) -> Scenario {
        let (scenario, left_out) = as_scenario(&self.plan, &self.history, &self.key());
        if !left_out.is_empty() {
            info!("left out, since no step does the same: {}", left_out.join(", "));
        }
        let mut scenario = scenario;
        scenario.title = format!("{} of {}", self.wanted.join(", "), self.name());
        "Recorded.".clone_into(&mut scenario.about);
        scenario
    }

    /// Configures up to `most` attempts with the command-line arguments `words`.
    fn attempts(&self, words: Vec<String>, most: u16) -> Attempts {
        Attempts {
            words,
            wanted: self.wanted.clone(),
            most: most.into(),
            jobs: self.jobs,
            timeout: Timeout::of_plan(&self.plan),
        }
    }

    /// Configures attempts of `scenario run`. The scenario file is added later.
    fn plays(&self, most: u16) -> Attempts {
        let cluster = &self.plan.cluster;
        let mut words: Vec<String> = ["scenario", "run"].map(str::to_owned).into();
        words.push(format!("--system={}", system_text(cluster.system, &cluster.version)));
        if let Some(home) = &cluster.kafka_home {
            words.push(format!("--kafka-home={}", home.display()));
        }
        words.push(format!("--backend={}", cluster.backend));
        words.push(format!("--recovery-limit={}ms", self.plan.recovery_limit_ms));
        words.push(format!("--probe-interval={}ms", self.plan.probing.interval_ms));
        self.attempts(words, most)
    }
}

/// Reruns a stored run and reports how often its anomalies reproduce.
pub(super) fn replay(args: &ReplayArgs) -> Result<Exit, Failure> {
    let again = Again::of(&args.again)?;
    can_store_in(&args.again.results)?;
    let dir = RunDir::create_beside(&args.again.results, "replay")?;
    let console = console(&args.again, dir.path())?;
    let by =
        args.by.unwrap_or(if again.history.probes.is_empty() { By::Time } else { By::Condition });
    let attempts = match by {
        By::Time => {
            let file = write(&dir.path().join("plan.json"), &json!(again.plan).to_string())?;
            let words = ["test".to_owned(), format!("--plan={}", file.display())];
            again.attempts(words.into(), args.attempts)
        }
        By::Condition => again.plays(args.attempts).of(&again.scenario(), dir.path())?,
    };
    info!(
        "{} of {}, stored in {}",
        again.wanted.join(", "),
        again.run.path().display(),
        dir.path().display()
    );
    let tally = runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        attempts.run(dir.path(), &interrupts, |tally| args.until_back && tally.back > 0).await
    })?;
    match args.again.output.format {
        Format::Json => print_json(&Told::of(&again, tally))?,
        Format::Human => console.print(&words_of(&again, tally))?,
    }
    Ok(match tally {
        Tally { judged: 0, .. } => Exit::Unknown,
        Tally { back: 0, .. } => Exit::Valid,
        _ => Exit::Invalid,
    })
}

/// Returns the canonical name of an anomaly, matching case-insensitively.
fn anomaly_named(text: &str) -> Result<String, Failure> {
    let found = ANOMALIES.iter().find(|name| name.eq_ignore_ascii_case(text.trim()));
    let known = || ANOMALIES.iter().copied();
    found
        .map(|name| (*name).to_owned())
        .ok_or_else(|| Failure::usage(format!("--anomaly: {}", no_such("anomaly", text, known()))))
}

#[derive(Serialize)]
struct Told<'a> {
    anomalies: &'a [String],
    #[serde(flatten)]
    tally: Tally,
    interval: (f64, f64),
}

impl<'a> Told<'a> {
    fn of(again: &'a Again, tally: Tally) -> Self {
        Self { anomalies: &again.wanted, tally, interval: tally.interval() }
    }
}

fn words_of(again: &Again, tally: Tally) -> String {
    let (low, high) = tally.interval();
    format!(
        "{} came back in {} of {} attempts: in {:.0} to {:.0} % of all, with a confidence of 95 %",
        again.wanted.join(" or "),
        tally.back,
        tally.judged,
        low * 100.0,
        high * 100.0
    )
}

/// Minimizes a failing run and writes the result as a scenario file.
pub(super) fn shrink(args: &ShrinkArgs) -> Result<Exit, Failure> {
    if !(args.share > 0.0 && args.share <= 1.0) {
        return Err(Failure::usage(format!("--share {}: above 0, up to 1", args.share)));
    }
    let again = Again::of(&args.again)?;
    can_store_in(&args.again.results)?;
    let name = again.name();
    // Use a fixed directory per run, so that a later invocation can resume the search.
    let dir = args.again.results.join("shrink").join(name);
    std::fs::create_dir_all(&dir)
        .map_err(|error| Failure::internal(format!("{}: {error}", dir.display())))?;
    let console = console(&args.again, &dir)?;
    let whole = again.scenario();
    let faults = |scenario: &Scenario| scenario.steps.lines().filter(|line| is_fault(line)).count();
    let before = faults(&whole);
    let attempts = again.plays(args.attempts);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a share of at most 65,535"
    )]
    let needed = (f64::from(args.attempts) * args.share).ceil() as u32;
    let wanted = Shrink { attempts, needed, budget: args.budget, dir: dir.clone() };
    let found = runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        let Some(smallest) = search(&wanted, whole, &interrupts).await? else { return Ok(None) };
        let told = finish(&again, &wanted, smallest, &interrupts).await?;
        Ok::<_, Failure>(Some(told))
    })?;
    let Some((scenario, tally)) = found else {
        console.print(&format!(
            "{} does not come back in the steps that were recorded; `highwater replay --by time` runs the same plan again",
            again.wanted.join(" or ")
        ))?;
        return Ok(Exit::Unknown);
    };
    write(&args.scenario, &toml(&scenario))?;
    console.print(&format!(
        "{}\n\nfaults: {} of {before}; played once more, {}.\n{}",
        toml(&scenario).trim_end(),
        faults(&scenario),
        words_of(&again, tally),
        args.scenario.display()
    ))?;
    Ok(if tally.back > 0 { Exit::Valid } else { Exit::Unknown })
}

/// Reruns the minimized scenario on fresh clusters, and fills in its title, description and
/// expected result.
async fn finish(
    again: &Again,
    wanted: &Shrink,
    mut scenario: Scenario,
    interrupts: &Interrupts,
) -> Result<(Scenario, Tally), Failure> {
    let dir = wanted.dir.join("smallest");
    let _ = std::fs::remove_dir_all(&dir);
    let attempts = wanted.attempts.of(&scenario, &dir)?;
    let tally = attempts.run(&dir, interrupts, |tally| tally.back > 0).await?;
    let faults: Vec<&str> = scenario
        .steps
        .lines()
        .filter(|line| is_fault(line))
        .map(|line| line.trim_start_matches("try "))
        .collect();
    scenario.title = match faults.as_slice() {
        [] => format!("{} without any fault", again.wanted.join(", ")),
        faults => format!("{} after {}", again.wanted.join(", "), faults.join(", ")),
    };
    let decided = (1..=attempts.most).find_map(|number| decided_by(&dir.join(number.to_string())));
    scenario.about =
        decided.unwrap_or_else(|| format!("Found in a run with seed {}.", again.plan.seed));
    let expected = Expectation::Anomalies(vec![again.wanted.first().cloned().unwrap_or_default()]);
    scenario.expect = BTreeMap::from([(again.plan.cluster.system.name().to_owned(), expected)]);
    Ok((scenario, tally))
}

/// Anomalies that involve a lost record.
const OF_LOSS: [&str; 3] = ["lost-write", "inconsistent-offsets", "read-uncommitted-hw"];

/// Returns the root cause of the data loss in the run under `dir`, or else the text of its first
/// anomaly.
fn decided_by(dir: &Path) -> Option<String> {
    let run = store::newest(dir)?;
    let verdict = run.read_verdict().ok()??;
    diagnose_run(&run, &verdict).first().map(|found| without_indices(&found.summary))
}

/// Removes the `(index N)` history references from an example's text.
fn without_indices(text: &str) -> String {
    let mut parts = text.split(" (index ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once(')').map_or("", |(_, rest)| rest))
}

fn console(args: &AgainArgs, dir: &Path) -> Result<Console, Failure> {
    Console::begin(&args.output, Some(dir))
        .map_err(|error| Failure::internal(format!("driver.log cannot be written: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_indices_are_stripped_from_example_text() {
        let text = "t-0: 7 was acknowledged (index 12) by n1 (index 13), too early.";
        assert_eq!(without_indices(text), "t-0: 7 was acknowledged by n1, too early.");
    }
}
