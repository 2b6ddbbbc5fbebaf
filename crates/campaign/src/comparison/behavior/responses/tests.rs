use history::lane::{LanePlan, Response, ResponseBody, Step, StepResponses};
use rig::plan::options::patch::PlanPatch;
use serde_json::{Value as Json, json};

use super::super::deliberate::Deliberate;
use super::super::outcome::Outcome;
use super::groups::Responses;
use super::lane::{LaneComparison, LaneVerdict, Recorded, compare_lane};
use super::rounds::compared_rounds;

const SYSTEMS: [[&str; 2]; 2] = [["a", "a"], ["b:2", "b"]];

/// Builds a response from `[API, FIELDS]`. A string in place of the fields names another body.
fn response(entry: &Json) -> Response {
    let api = entry[0].as_str().unwrap().to_owned();
    let body = serde_json::from_value(entry[1].clone())
        .unwrap_or_else(|_| ResponseBody::Fields(entry[1].clone()));
    Response { is_write: api == "Produce", api, body }
}

/// Builds a run in which each step has a list of responses. The third step follows a restart.
fn run(steps: &Json) -> Recorded {
    let steps =
        steps.as_array().unwrap().iter().enumerate().map(|(index, responses)| StepResponses {
            phase: index / 2,
            step: index % 2,
            responses: responses.as_array().into_iter().flatten().map(response).collect(),
            unsettled: responses.as_str().map(str::to_owned),
        });
    let sent_times = [(100, 1), (200, 2)].into();
    Recorded { steps: steps.collect(), sent_times, verdict: Some(LaneVerdict::Valid) }
}

fn compare_runs(runs: [Recorded; 2]) -> LaneComparison {
    let configure = Step::Configure { name: "flush.ms".into(), value: Some("0".into()) };
    let steps = [Step::Inspect, configure, Step::Inspect, Step::Inspect];
    let phases = steps[..runs[0].steps.len()].chunks(2).map(<[_]>::to_vec).collect();
    compare_lane(&LanePlan { name: "x".into(), compared: true, phases }, runs)
}

fn compare(one: &Json, other: &Json) -> LaneComparison {
    compare_runs([run(one), run(other)])
}

fn keys(lane: &LaneComparison) -> Vec<String> {
    let keys = lane.found.iter().map(|it| &it.key);
    keys.map(|it| format!("{} {}: {}", it.api, it.field, it.values.join(" / "))).collect()
}

fn fetch(high_watermark: i64, batches: &[i64]) -> Json {
    let records: Vec<_> = batches.iter().map(|it| json!({ "base_offset": it })).collect();
    let partition =
        json!({ "error_code": "NONE", "high_watermark": high_watermark, "records": records });
    json!(["Fetch", { "responses": [{ "partitions": [partition] }] }])
}

#[test]
fn only_what_the_protocol_leaves_open_is_normalized() {
    let one = |field: &str, values: Json| {
        let steps = values.as_array().unwrap().iter().map(|it| json!([["M", { field: it }]]));
        steps.collect::<Json>()
    };
    for (field, first, second, expected) in [
        ("error_message", json!(["a"]), json!([null]), None),
        ("producer_id", json!([7, 8, 7]), json!([1, 0, 1]), None),
        ("producer_id", json!([7, 8, 7]), json!([1, 0, 0]), Some("producer 1 / producer 2")),
        ("producer_id", json!([7]), json!([-1]), Some("producer 1 / -1")),
        ("timestamp", json!([100, 150]), json!([100, 170]), None),
        ("timestamp", json!([100]), json!([200]), Some("time of record 1 / time of record 2")),
        ("node_id", json!([1]), json!([2]), None),
        ("leader_id", json!([1]), json!([2]), Some("1 / 2")),
        ("leader_epoch", json!([0, 1, 4]), json!([0, 1, 3]), None),
        ("leader_epoch", json!([0, 1, 4]), json!([0, 2, 4]), Some("n / n+1")),
        ("leader_epoch", json!([0, 1, 4]), json!([0, 1, -1]), Some("any / -1")),
        ("isr_nodes", json!([[1, 2]]), json!([[2, 1]]), None),
        ("replica_nodes", json!([[1, 2]]), json!([[2, 1]]), Some("[1,2] / [2,1]")),
        ("members", json!([[]]), json!([null]), Some("[] / null")),
        ("name", json!(["lane-x.a"]), json!(["lane-x.b"]), Some("LANE.a / LANE.b")),
    ] {
        let expected = Vec::from_iter(expected.map(|values| format!("M {field}: {values}")));
        assert_eq!(keys(&compare(&one(field, first), &one(field, second))), expected);
    }
}

#[test]
fn fetches_of_one_read_are_joined_unless_their_other_fields_differ() {
    let whole = json!([[fetch(2, &[0, 1])]]);
    assert_eq!(keys(&compare(&whole, &json!([[fetch(2, &[0]), fetch(2, &[1])]]))), [""; 0]);
    assert_eq!(
        keys(&compare(&whole, &json!([[fetch(2, &[1]), fetch(2, &[0])]]))).len(),
        2,
        "the order of batches counts"
    );
    let lane = compare(&whole, &json!([[fetch(1, &[0]), fetch(2, &[1])]]));
    assert_eq!(keys(&lane)[0], "Fetch responses.partitions.high_watermark: n / n-1");
}

#[test]
fn lane_ends_at_a_difference_only_if_its_state_may_differ_afterwards() {
    let steps = |first: Json, offset: i64| json!([[first], [["M", { "offset": offset }]]]);
    let error = |api, code, base| json!([api, { "error_code": code, "base_offset": base }]);
    let config = |source| json!(["D", { "configs": [{ "name": "c", "config_source": source }] }]);
    for (one, other, first, goes_on) in [
        (error("Produce", "NONE", 0), error("Produce", "X", -1), "error_code: NONE / X", false),
        (error("Produce", "NONE", 0), error("Produce", "NONE", 3), "base_offset: n / n+3", false),
        (error("M", "NONE", 5), error("M", "NONE", -1), "base_offset: n / -1", true),
        (error("M", "NONE", 0), error("M", "X", -1), "error_code: NONE / X", true),
        (error("Produce", "NONE", 0), json!(["Produce", "missing"]), "received / missing", false),
        (error("M", "NONE", 0), error("Produce", "NONE", 0), "received / not requested", false),
        (config(1), config(5), "topic overrides: more / fewer", false),
        (config(4), config(5), "configs[c].config_source: 4 / 5", true),
    ] {
        let lane = compare(&steps(one, 1), &steps(other, 2));
        let keys = keys(&lane);
        assert!(keys[0].ends_with(first), "{keys:?}");
        assert_eq!([keys.len(), lane.compared_steps], [1 + usize::from(goes_on); 2], "{keys:?}");
        assert_eq!(lane.found[0].prefix.phases, [[Step::Inspect]]);
    }
}

fn failed(signatures: &[&str]) -> LaneVerdict {
    LaneVerdict::Failed(signatures.iter().map(ToString::to_string).collect())
}

#[test]
fn each_signature_is_a_difference_unless_their_combination_is_accepted() {
    for (first, reason, expected) in [
        (LaneVerdict::Valid, None, 2),
        (LaneVerdict::Valid, Some("r"), 1),
        (failed(&["lane.c"]), None, 1),
    ] {
        let judged = |verdict| Recorded { verdict: Some(verdict), ..run(&json!([])) };
        let mut all = Responses::new(["a".into(), "b".into()]);
        all.add(
            0,
            compare_runs([judged(first.clone()), judged(failed(&["lane.a", "lane.b"]))]),
            |_| reason,
        );
        assert_eq!(all.groups.len(), expected, "{first} {reason:?}");
    }
}

#[test]
fn unsettled_lane_and_failed_lane_are_never_the_same() {
    let lane = compare(&json!([[], "no leader"]), &json!([[], "no leader"]));
    assert_eq!((lane.found[0].key.is_undecided(), lane.compared_steps), (true, 1));
    let failed = Recorded { verdict: Some(failed(&["lane.lost-write"])), ..run(&json!([])) };
    let lane = compare_runs([run(&json!([])), failed]);
    assert_eq!(keys(&lane), ["lane verdict: valid / lane.lost-write"]);
}

#[test]
fn lane_that_one_run_did_not_finish_is_never_the_same() {
    let lane = compare(&json!([[], [], [], []]), &json!([[], []]));
    assert_eq!(keys(&lane), ["lane state: settled / not reached"]);
}

#[test]
fn entry_accepts_only_its_values_under_its_conditions() {
    let steps = |value| json!([[], [["M", { "f": { "g": value } }]]]);
    let found = compare(&steps("[]"), &steps("[2]")).found.remove(0);
    for (case, is_accepted) in [
        (r#"field = "f.g", a = "[]", b = "[2]""#, true),
        (r#"field = "f.*", a = "[]", "b:2" = "[*]""#, true),
        (r#"field = "f.g", a = "[2]", b = "[]""#, false),
        (r#"field = "f", a = "[]", b = "[2]""#, false),
        (r#"field = "f.g", a = "[]", c = "[2]""#, false),
        (r#"field = "f.g", a = "[]", b = "[2]", when = ["flush.ms=0", "op=inspect"]"#, true),
        (r#"field = "f.g", a = "[]", b = "[2]", when = ["flush.ms=0", "restart"]"#, false),
    ] {
        let text = format!("[[difference]]\nreason = 'r'\nresponses = [{{ api = 'M', {case} }}]");
        let deliberate = Deliberate::parse(&text).unwrap();
        assert_eq!(deliberate.response_reason(SYSTEMS, &found).is_some(), is_accepted, "{case}");
    }
    let error = Deliberate::parse("[[difference]]\nreason = 'r'").unwrap_err();
    assert!(error.contains("needs `cases` or `responses`"), "{error}");
}

#[test]
fn pattern_of_one_system_accepts_nothing_between_its_releases() {
    let steps = |value| json!([[["M", { "f": value }]]]);
    let found = compare(&steps("[]"), &steps("[2]")).found.remove(0);
    for (first, is_accepted) in [("a", false), ("b:1", true)] {
        let case = format!("api = 'M', field = 'f', '{first}' = '[]', b = '[*]'");
        let text = format!("[[difference]]\nreason = 'r'\nresponses = [{{ {case} }}]");
        let deliberate = Deliberate::parse(&text).unwrap();
        let reason = deliberate.response_reason([["b:1", "b"], ["b:2", "b"]], &found);
        assert_eq!(reason.is_some(), is_accepted, "{case}");
    }
}

#[test]
fn equal_differences_form_one_group_and_rate_their_api() {
    let mut all = Responses::new(["a".into(), "b".into()]);
    let known = ["Lacking", "M", "N", "Same", "Unused"].map(|it| (it.to_owned(), (0, 1)));
    all.versions = [known.clone().into(), known[1..].iter().cloned().collect()];
    let steps = |m, n| json!([[["M", { "offset": m }], ["N", { "f": n }], ["Same", { "f": 1 }]]]);
    for (scenario, first, second) in [(0, steps(1, 1), steps(2, 1)), (1, steps(7, 1), steps(8, 2))]
    {
        all.add(scenario, compare(&first, &second), |it| (it.key.api == "M").then_some("why"));
    }
    all.conclude();
    let groups: Vec<_> = all.groups.iter().map(|it| (it.outcome, it.lanes.len())).collect();
    assert_eq!(groups, [(Outcome::Undecided, 1), (Outcome::Deliberate, 2)]);
    let apis: Vec<_> = all.apis.iter().map(|it| (&*it.name, it.outcome)).collect();
    let expected = [
        ("N", Some(Outcome::Undecided)),
        ("M", Some(Outcome::Deliberate)),
        ("Lacking", Some(Outcome::Unsupported)),
        ("Same", Some(Outcome::Same)),
        ("Unused", None),
    ];
    assert_eq!(apis, expected);
    let outcomes = [0, 1, 2].map(|scenario| all.outcome_of(scenario));
    assert_eq!(outcomes, [Outcome::Deliberate, Outcome::Undecided, Outcome::Same]);
}

#[test]
fn brokers_text_stays_text_in_the_page() {
    let mut all = Responses::new(["a".into(), "b".into()]);
    let steps = |value| json!([[["M", { "f": value }]]]);
    all.add(0, compare(&steps("<script>"), &steps("`<b>")), |_| None);
    let page = all.html(&["a".into(), "b".into()], std::path::Path::new(".")).into_string();
    assert!(page.contains("&lt;script&gt;") && !page.contains("<b>"), "{page}");
}

#[test]
fn rounds_depend_only_on_their_seed_and_have_valid_plans() {
    let shape = rig::scenario::CommonShape { max_brokers: 3, has_replication: true };
    let rounds = compared_rounds(2, 1, shape).unwrap();
    assert_eq!(compared_rounds(1, 1, shape).unwrap(), rounds[..1]);
    assert_ne!(rounds[0].lane, rounds[1].lane);
    assert_eq!(rounds[0].plan(&PlanPatch::default()).unwrap().lanes, rounds[0].lane);
}
