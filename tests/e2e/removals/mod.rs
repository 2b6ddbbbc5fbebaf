//! Tests that the rig blames a broker for nothing that the broker merely lacks.
//!
//! The in-repo broker is correct. A relay (`relay.rs`) removes one thing from what it offers, and the
//! rig meets it as the system of a `system.toml`. The default run and a short hunt must then either
//! refuse it and name the API, or report no safety or liveness anomaly. A check must not pass if the
//! history lacks its input.

mod defects;
mod leader_hints;
mod relay;

use std::path::Path;
use std::process::Output;
use std::{env, fmt, fs};

use libtest_mimic::Trial;
use regex_lite::Regex;
use serde_json::Value;

pub(crate) use self::relay::run_relay_if_requested;
use self::relay::{ARGUMENT, BROKER_PORT, Removal};
use crate::driver::{PROGRAM, concurrently, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::Need::{Namespaces, TwoCores};
use crate::needs::trial;
use crate::sample_seed;

/// Environment variable with `all`, or a regular expression that selects cases.
const SELECTION: &str = "HIGHWATER_REMOVALS";
/// A hunt gets the next budget if the host was too slow for one round.
const BUDGETS_S: [u32; 3] = [20, 60, 180];
const USAGE_EXIT: i32 = 64;

/// Each check, and the text of the events without which it is blind.
const INPUTS: [(&str, &str); 2] =
    [("raw-fetch", r#""f":"fetch""#), ("offset-commit", r#""f":"committed""#)];

pub(crate) fn trials() -> Vec<Trial> {
    vec![
        trial("removals::none_is_blamed_on_the_broker", &[Namespaces, TwoCores], try_selected),
        trial(
            "removals::write_lost_in_the_trial_is_reported",
            &[Namespaces],
            defects::write_lost_in_the_trial_is_reported,
        ),
        trial(
            "removals::scenario_passes_only_if_its_steps_ran",
            &[Namespaces],
            defects::scenario_passes_only_if_its_steps_ran,
        ),
        trial(
            "removals::leaderless_hint_does_not_disturb_the_client",
            &[Namespaces],
            leader_hints::leaderless_hint_does_not_disturb_the_client,
        ),
    ]
}

#[derive(Clone, Copy)]
struct Case {
    is_hunt: bool,
    removal: Removal,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.is_hunt { "hunt" } else { "test" }, self.removal)
    }
}

fn selected(seed: u32) -> Vec<Case> {
    let (test, hunt) =
        (|removal| Case { is_hunt: false, removal }, |removal| Case { is_hunt: true, removal });
    let removals = Removal::all();
    let all = removals.iter().flat_map(|it| [test(*it), hunt(*it)]);
    match env::var(SELECTION).ok().filter(|it| !it.is_empty()).as_deref() {
        Some("all") => all.collect(),
        Some(pattern) => {
            let pattern = Regex::new(pattern).unwrap();
            all.filter(|it| pattern.is_match(&it.to_string())).collect()
        }
        None => {
            // Real brokers lack the first two.
            let known = [hunt(Removal::Config("flush.messages")), test(Removal::FetchWithoutWait)];
            known.into_iter().chain([test(removals[seed as usize % removals.len()])]).collect()
        }
    }
}

fn try_selected() {
    let seed = sample_seed::seed();
    let cases = selected(seed);
    assert!(!cases.is_empty(), "{SELECTION} matches no case");
    let problems = concurrently(cases, |case| {
        // A panic keeps the directory, and lets the other cases go on.
        std::panic::catch_unwind(|| case.check()).is_err().then(|| case.to_string())
    });
    let problems: Vec<_> = problems.into_iter().flatten().collect();
    let command = sample_seed::repetition(seed, SELECTION, "--test e2e removals::");
    assert!(problems.is_empty(), "these cases failed: {}\n{command}", problems.join(", "));
}

impl Case {
    fn check(self) {
        let is_decided = BUDGETS_S.into_iter().any(|budget_s| self.check_within(budget_s));
        assert!(is_decided, "{self}: no lane was judged");
    }

    /// Returns false if a hunt has ended before its first round.
    fn check_within(self, budget_s: u32) -> bool {
        let dir = TestDir::new();
        let output = self.run(dir.path(), budget_s);
        let (text, exit) = (output_text(&output), output.status.code());
        println!("{self}: exit code {exit:?}");
        if exit == Some(USAGE_EXIT) {
            assert!(self.is_named_in(&text), "{self} is not named: {text}");
        } else if self.is_hunt {
            return self.check_hunt(&serde_json::from_slice(&output.stdout).expect(&text), &text);
        } else {
            assert!(matches!(exit, Some(0..=2)), "{self}: {text}");
            self.check_run(dir.path(), &text);
        }
        true
    }

    fn is_named_in(self, text: &str) -> bool {
        self.removal.api().is_some_and(|api| text.contains(&format!("{api:?}")))
    }

    fn run(self, dir: &Path, budget_s: u32) -> Output {
        fs::write(dir.join("system.toml"), manifest(self.removal)).unwrap();
        let flags = if self.is_hunt {
            &format!("hunt --budget={budget_s}s --random-share=0 --jobs=1 --format=json")
        } else {
            "test --time-limit=8s --rate=30 --recovery-limit=20s"
        };
        let places = ["--system", "--results"].map(|flag| format!("{flag}={}", dir.display()));
        let arguments = flags.split(' ').chain(["--seed=1", &places[0], &places[1]]);
        highwater(&arguments.collect::<Vec<_>>())
    }

    /// Only a response that breaks the protocol may be a finding, and only one of conformance.
    fn expected_anomalies(self) -> &'static [&'static str] {
        if self.removal == Removal::FetchWithoutWait { &["wrong-answer"] } else { &[] }
    }

    fn check_run(self, dir: &Path, text: &str) {
        let verdict = json(dir, "verdict.json");
        let anomalies = verdict["anomalies"].as_object().unwrap();
        let proven = anomalies.iter().filter(|it| it.1["valid"] == false).map(|it| it.0.as_str());
        assert_eq!(proven.collect::<Vec<_>>(), self.expected_anomalies(), "{self}: {text}");

        let history = crate::driver::history_text(dir);
        let is_skipped = |check: &str| verdict["checks"][check]["status"] == "skipped";
        for (check, input) in INPUTS {
            assert!(is_skipped(check) || history.contains(input), "{self}: {check} is blind");
        }
        let visibility = &verdict["visibility"];
        let has_samples = visibility["evidence"]["leader_samples"].as_u64() > Some(0);
        assert!(has_samples || visibility["valid"] != true, "{self}: visibility is blind");
        let has_transactions = history.contains(r#""txn":{"end":"#);
        let is_listed = is_skipped("omitted.transactions") || is_skipped("omitted.mix");
        assert!(has_transactions || is_listed, "{self}: transactions were omitted silently");
        if self.removal == Removal::FetchWithoutWait {
            assert!(has_samples, "a probe can wait");
        }
    }

    fn check_hunt(self, hunt: &Value, text: &str) -> bool {
        let groups = ["anomalies", "unconfirmed"].iter().filter_map(|it| hunt[it].as_object());
        for name in groups.flat_map(|it| it.keys()) {
            let is_expected = self.expected_anomalies().iter().any(|it| name.starts_with(it));
            assert!(is_expected, "{self}: {name} in {text}");
        }
        hunt["experiments"]["lanes"]["judged"].as_u64() > Some(0) || self.is_named_in(text)
    }
}

/// Describes one broker behind the relay. It calls itself on a listener of its own.
fn manifest(removal: Removal) -> String {
    let relay = env::current_exe().unwrap();
    let start = r#"'"$0" "$1" "$2" "$3" & shift 3; exec "$@"'"#;
    format!(
        r#"program = "sh"
args = ["-c", {start}, '{}', "{ARGUMENT}", "{removal}", "<address>", '{PROGRAM}', "broker", "--config", "<properties>"]
max-brokers = 1
capabilities = ["transactions"]

[config]
node.id = "<id>"
cluster.id = "<cluster-id>"
process.roles = "<roles>"
listeners = "CLIENT://<address>:{BROKER_PORT},INTERNAL://<address>:9291,CONTROLLER://<address>:9093"
advertised.listeners = "CLIENT://<address>:9092,INTERNAL://<address>:9291"
inter.broker.listener.name = "INTERNAL"
controller.listener.names = "CONTROLLER"
controller.quorum.voters = "<voters>"
log.dirs = "<data-dir>"
log.durability = "fsync"
offsets.topic.replication.factor = 1
offsets.topic.num.partitions = 1
transaction.state.log.replication.factor = 1
transaction.state.log.min.isr = 1
transaction.state.log.num.partitions = 1
group.initial.rebalance.delay.ms = 0
"#,
        relay.display()
    )
    .replace('<', "{{")
    .replace('>', "}}")
}
