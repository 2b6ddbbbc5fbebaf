//! Tests a series: the experiments that a campaign runs on one cluster.

use std::fs;

use serde_json::{Value, json};

use crate::driver::{highwater, output_text};
use crate::evidence::TestDir;

/// Returns a member that runs `steps` on `topic`, for which `TOPIC` stands.
fn member(plan: &Value, topic: &str, steps: &str, is_traced: bool) -> Value {
    let mut plan = plan.clone();
    let steps = format!("let L = leader of TOPIC-0\nsend 3 to TOPIC-0\n{steps}");
    plan["queue"]["topics"] = json!([topic]);
    plan["scenario"] =
        json!({ "name": topic, "steps": steps.replace("TOPIC", topic), "expected": "valid" });
    plan["cluster"]["client_proxies"] = json!(true);
    json!({ "plan": plan, "is_traced": is_traced })
}

pub(crate) fn ends_at_the_first_finding_and_leaves_its_plan() {
    let dir = TestDir::new();
    let flags = "test --brokers=1 --replication-factor=1 --partitions=1 --nemesis=none \
                 --time-limit=10m --delivery-timeout=1m --print-plan --format=json";
    let printed = highwater(&flags.split(' ').collect::<Vec<_>>());
    let plan: Value = serde_json::from_slice(&printed.stdout).expect("JSON");
    let unreached = "drop requests EndTxn from clients to L as 1\n\
                     try await requests EndTxn from clients to L intercepted within 1ms";
    let members = [
        member(&plan, "a", "read TOPIC-0", true),
        member(&plan, "b", unreached, false),
        member(&plan, "c", "expect rejected: configure TOPIC-0 with segment.ms=60000", false),
        member(&plan, "d", "read TOPIC-0", false),
    ];
    let [file, results] = ["plan.json", "series.jsonl"].map(|name| dir.path().join(name));
    let series = json!({ "budget_ms": u32::MAX, "members": members, "results": results });
    fs::write(&file, series.to_string()).expect("the directory is writable");

    let [plan_path, place] = [&*file, dir.path()].map(|path| path.to_string_lossy());
    let output = highwater(&["test", "--plan", &plan_path, "--results", &place]);
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));

    let parse = |text: &str| serde_json::from_str::<Value>(text).expect("JSON");
    let results = fs::read_to_string(results).expect("the results exist");
    let results: Vec<Value> = results.lines().map(parse).collect();
    let summary: Vec<_> = results.iter().map(|it| json!([it["valid"], it["is_reached"]])).collect();
    assert_eq!(json!(summary), json!([[true, true], [true, false], [false, true]]));
    let produce = json!({
        "type": "message", "is_request": true, "api": "Produce", "from": "clients", "to": "L"
    });
    let of_send = &results[0]["steps"][1]["points"];
    assert!(of_send.as_array().is_some_and(|points| points.contains(&produce)), "{of_send}");
    let left = parse(&fs::read_to_string(&file).expect("the plan exists"));
    assert_eq!(left["scenario"]["name"], "c");
    // Each of the three members wrote three records and a closing write, and the last read them all.
    let verdict =
        parse(&fs::read_to_string(dir.path().join("latest/verdict.json")).expect("it is kept"));
    assert_eq!([&verdict["ledger"]["acknowledged"], &verdict["ledger"]["read_back"]], [12, 12]);
}
