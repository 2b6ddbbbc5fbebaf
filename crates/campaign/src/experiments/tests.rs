use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use checkers::Validity;
use cluster::FileCall;
use history::NodeEvent;
use rig::internal::plan::Plan;
use rig::internal::plan::patch::PlanPatch;
use rig::internal::run::series::{MemberResult, Series};
use rig::internal::run::trace::{Point, Trace};

use super::enumerate::{Action, Experiment, enumerate};
use super::operation::{Operation, operations};
use super::order::{belongs_to, order};
use super::store::Store;
use super::{Search, common_scenarios, conflicting_option};
use crate::fixtures::record;
use crate::{JobTemplate, Outcome, RunRecord, Shard};

fn flags(line: &str) -> PlanPatch {
    JobTemplate::read(&line.split_whitespace().collect::<Vec<_>>()).unwrap().patch
}

/// Returns a trace with points of every type.
fn trace() -> Trace {
    let message = |is_request, api: &str, from: &str, to: &str| Point::Message {
        is_request,
        api: api.into(),
        from: from.into(),
        to: to.into(),
    };
    let points = [
        message(true, "AlterPartition", "L", "C"),
        message(false, "Fetch", "L", "F"),
        message(true, "Produce", "clients", "L"),
        message(false, "Produce", "L", "clients"),
        Point::FileCall { node: "L".into(), call: FileCall::Sync, file: "{t}-0/*.log".into() },
        Point::Logged { event: NodeEvent::Election },
        Point::Method { node: "L".into(), name: "Log.roll".into(), declares_io_exception: true },
    ];
    Trace { took_ms: 500, points: points.into() }
}

fn experiments_of(name: &str) -> (Operation, Vec<Experiment>) {
    let operation = operations().unwrap().into_iter().find(|it| it.name == name).unwrap();
    let experiments = enumerate(0, &operation, &vec![trace(); operation.phases.len()]);
    (operation, experiments)
}

fn steps_of(operation: &str, id: &str) -> String {
    let (operation, experiments) = experiments_of(operation);
    let it = experiments.iter().find(|it| it.id.ends_with(id)).unwrap();
    operation.experiment_steps(it.phase, &it.injection, "9s").join("\n")
}

#[test]
fn every_experiment_is_a_valid_scenario_that_expects_only_recovery() {
    for name in operations().unwrap().iter().map(|operation| &operation.name) {
        let (operation, experiments) = experiments_of(name);
        let traced = operation.scenario(name, &operation.trace_steps().0, "t");
        for system in ["--system=highwater", "--system=kafka"] {
            traced.plan(&flags(system)).unwrap_or_else(|error| panic!("{name}: {error}"));
        }
        let ids: BTreeSet<_> = experiments.iter().map(|it| &it.id).collect();
        assert_eq!(ids.len(), experiments.len(), "{name}");
        for it in &experiments {
            let steps = operation.experiment_steps(it.phase, &it.injection, "9s");
            let scenario = operation.scenario(&it.id, &steps, "t");
            scenario.validate().unwrap_or_else(|error| panic!("{}: {error}", it.id));
            let mut expectations = steps.iter().filter(|step| step.contains("expect"));
            assert!(expectations.all(|step| step == "expect recovery within 9s"), "{}", it.id);
        }
    }
}

#[test]
fn crash_during_startup_precedes_the_operations_own_start() {
    let rejoin = steps_of("failover", "rejoin: sync of {t}-0/*.log on L: kill");
    assert!(rejoin.contains("waiting 2500ms as 2\ntry heal 2\ntry start L\n"), "{rejoin}");
    let elect = steps_of("failover", "elect: sync of {t}-0/*.log on L: kill");
    assert!(elect.contains("as 2\ntry heal 2\ntrack\ntry elect"), "{elect}");
}

#[test]
fn held_thread_is_released_if_the_restarted_broker_does_not_respond() {
    let steps = steps_of("transaction", "write: Log.roll on L: hold across a restart of X");
    let expected = "then try await X responds within 15s\nthen try boot X\n\
        then try await X is alive within 10s\ntry heal 1\n";
    assert!(steps.contains(expected), "{steps}");
}

#[test]
fn request_of_the_last_phase_is_delivered_during_the_repetition() {
    let id = "abort: requests Produce from clients to L: deliver after the next phase";
    let steps = steps_of("transaction", id);
    assert!(
        steps.contains("try heal 1\nthen try commit A") && !steps.contains("expect"),
        "{steps}"
    );
}

#[test]
fn write_is_not_delivered_to_a_recreated_topic() {
    let (_, experiments) = experiments_of("topic-recreation");
    let late = experiments.iter().filter(|it| it.action == Action::AfterNextPhase);
    assert_eq!(late.map(|it| &it.kind).collect::<Vec<_>>(), ["requests AlterPartition"]);
}

#[test]
fn untried_kinds_come_first_and_actions_take_turns() {
    let (_, experiments) = experiments_of("failover");
    let attempts = |it: &Experiment| u64::from(it.kind == "election" && it.phase == 0);
    let queue = order(&experiments, attempts, 7);
    let first = |kind: &str| queue.iter().position(|it| it.kind == kind).unwrap();
    assert!(trace().points.iter().all(|it| first(&it.kind()) <= first("election")));
    let of_kind = queue.iter().filter(|it| it.kind == "requests AlterPartition");
    let actions: Vec<_> = of_kind.map(|it| it.action).take(9).collect();
    assert_eq!(BTreeSet::from_iter(&actions).len(), 9, "{actions:?}");
    assert!(queue.is_sorted_by_key(|it| attempts(it)));
}

#[test]
fn each_experiment_belongs_to_one_shard() {
    let (_, experiments) = experiments_of("failover");
    let shards = || "1/3".parse::<Shard>().unwrap().all();
    assert!(experiments.iter().all(|it| shards().filter(|of| belongs_to(it, *of)).count() == 1));
    assert!(shards().all(|shard| experiments.iter().any(|it| belongs_to(it, shard))));
}

#[test]
fn options_that_choose_a_workload_or_faults_rule_out_experiments() {
    assert_eq!(conflicting_option(&flags("--system=kafka --system-config=a=b --seed=1")), None);
    assert_eq!(conflicting_option(&flags("--nemesis=kill")).unwrap(), "nemesis");
}

fn open(results: &Path) -> Search {
    Search::open(&PlanPatch::default(), results, None).unwrap().unwrap()
}

/// Plays a series in which the members have `results`. Returns their names and the summary.
fn play(
    search: &mut Search,
    results: &[(Validity, bool)],
    record: &RunRecord,
) -> (Vec<String>, String) {
    let dir = tempfile::tempdir().unwrap();
    let job = search.next_job(1, dir.path().join("1"), Duration::from_secs(9), 1).unwrap();
    let series = Series::read(&job.dir.join("plan.json")).unwrap();
    let cluster = &series.members[0].plan.cluster;
    assert!(series.members.iter().all(|member| member.plan.cluster == *cluster));
    let topics: BTreeSet<_> = series.members.iter().map(|it| &it.plan.queue.topics).collect();
    assert_eq!(topics.len(), series.members.len());
    let lines = results.iter().map(|&(valid, is_reached)| {
        let (is_cluster_intact, steps) = (valid == Validity::True, vec![trace(); 30]);
        let result = MemberResult {
            valid,
            is_reached,
            is_cluster_intact,
            took_ms: 1,
            steps,
            ..MemberResult::default()
        };
        format!("{}\n", serde_json::json!(result))
    });
    std::fs::write(&series.results, lines.collect::<String>()).unwrap();
    let names = series.members.into_iter().map(|member| member.plan.scenario.unwrap().name);
    (names.collect(), search.finish(1, &mut record.clone()).unwrap().to_string())
}

#[test]
fn next_campaign_repeats_a_failure_and_continues_with_untried_experiments() {
    let results = tempfile::tempdir().unwrap();
    let (search, passed) = (&mut open(results.path()), &record(&[]));
    assert_eq!(passed.outcome, Outcome::Passed);
    while play(search, &[(Validity::True, true); 40], passed).1.contains("not traced") {}
    let ended = [(Validity::True, true), (Validity::True, false), (Validity::False, true)];
    let (first, summary) = play(search, &ended, &record(&["lost-write"]));
    assert!(summary.starts_with("2 judged, 1 not reached, 0 unknown; 2 of "), "{summary}");

    let (second, summary) = play(&mut open(results.path()), &ended[..1], passed);
    assert_eq!(second[0], first[2]);
    assert!(!second.contains(&first[0]) && !second.contains(&first[1]));
    assert!(summary.starts_with("1 judged, 0 not reached, 0 unknown; 2 of "), "{summary}");
}

#[test]
fn action_that_led_to_a_finding_is_not_applied_to_that_kind_of_point_again() {
    let results = tempfile::tempdir().unwrap();
    let (search, passed) = (&mut open(results.path()), &record(&[]));
    let all_valid = [(Validity::True, true); 40];
    while play(search, &all_valid, passed).1.contains("not traced") {}
    let failed = play(search, &[(Validity::False, true)], &record(&["lost-write"])).0.remove(0);
    let operations = operations().unwrap();
    let all = operations.iter().flat_map(|it| experiments_of(&it.name).1);
    let kinds: BTreeMap<_, _> = all.map(|it| (it.id, (it.kind, it.action))).collect();
    for name in (0..6).flat_map(|_| play(search, &all_valid, passed).0) {
        assert_ne!(kinds[&name], kinds[&failed], "{name}");
    }
}

#[test]
fn method_is_tried_only_in_the_first_phase_that_calls_it() {
    let (_, experiments) = experiments_of("failover");
    let at_method = experiments.iter().filter(|it| it.kind == "Log.roll");
    assert_eq!(at_method.map(|it| it.phase).collect::<BTreeSet<_>>(), [0].into());
    let steps = steps_of("failover", "crash: Log.roll on L: hold across a shutdown of L");
    assert!(
        steps.contains("try hold-thread L at entry of Log.roll first 1 as 1\ntrack"),
        "{steps}"
    );
}

#[test]
fn messages_keep_their_share_however_many_methods_there_are() {
    let operation = &operations().unwrap()[0];
    let mut trace = trace();
    trace.points.extend((0..300).map(|number| Point::Method {
        node: "L".into(),
        name: format!("A.b{number}"),
        declares_io_exception: false,
    }));
    let experiments = enumerate(0, operation, &[trace]);
    let queue = order(&experiments, |_| 0, 7);
    let messages = queue[..30].iter().filter(|it| matches!(it.point, Point::Message { .. }));
    assert!((12..=18).contains(&messages.count()));
}

#[test]
fn only_sequential_experiments_that_every_system_has_are_compared() {
    let [traced, untraced] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let search = &mut open(traced.path());
    while play(search, &[(Validity::True, true); 40], &record(&[])).1.contains("not traced") {}
    let common = |other: &Path| common_scenarios(&[open(traced.path()), open(other)], 20, 1);
    let scenarios = common(traced.path());
    assert_eq!(scenarios.iter().map(|it| &it.name).collect::<BTreeSet<_>>().len(), 20);
    for it in scenarios {
        assert!(it.steps.contains(" first 1 as 1") && !it.steps.contains("track"), "{}", it.steps);
        it.plan(&PlanPatch::default()).and_then(Plan::resolve).unwrap();
    }
    assert!(common(untraced.path()).is_empty());
}

#[test]
fn store_of_format_1_is_readable_and_a_later_format_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let read = |text: &str| {
        std::fs::write(dir.path().join("store.json"), text).unwrap();
        Store::read(&dir.path().join("store.json"))
    };
    let stored = include_str!("store-1.json");
    let store = read(stored).unwrap();
    assert!(store.traces["failover"].phases[0].points.is_subset(&trace().points));
    assert_eq!(store.tried["failover/crash: election: kill"].attempts(), 3);
    let error = read(&stored.replace(r#""format": 1"#, r#""format": 2"#)).unwrap_err();
    assert!(error.message.contains("has format 2"), "{error}");
}

#[test]
fn no_operation_sends_a_write_that_a_correct_cluster_may_lose() {
    for operation in operations().unwrap() {
        assert!(!operation.trace_steps().0.concat().contains("acks=1"), "{}", operation.name);
    }
}
