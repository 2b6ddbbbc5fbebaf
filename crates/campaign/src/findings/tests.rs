use super::*;
use crate::migrate::FINDINGS;

#[test]
fn register_of_the_first_format_is_read_completely() {
    let stored: serde_json::Value = include_str!("findings-1.json").parse().unwrap();
    let register: Register = FINDINGS.read(stored.clone()).unwrap();
    assert_eq!(serde_json::json!(register), stored);
    assert_eq!(register.find("isr.member-lost-records").unwrap().state(), State::Fixed);
}

#[test]
fn split_names_and_reached_findings_are_read_completely_and_precursors_are_dropped() {
    let mut stored: serde_json::Value = include_str!("findings-1.json").parse().unwrap();
    stored["findings"][0]["separate"] = serde_json::json!(["duplicate"]);
    stored["findings"][0]["fingerprints"] =
        serde_json::json!([{"defect": "a.b"}, {"defect": "isr-invalid", "is_precursor": true}]);
    let register: Register = FINDINGS.read(stored.clone()).unwrap();
    stored["findings"][0]["fingerprints"] = serde_json::json!([{"defect": "a.b"}]);
    assert_eq!(serde_json::json!(register), stored);
    let stored = r#"{"anomaly":"duplicate","class":"safety","example":"","symptom_of":"a.b","reached_by":"c.d"}"#;
    let finding: crate::result::Finding = serde_json::from_str(stored).unwrap();
    assert_eq!(serde_json::to_string(&finding).unwrap(), stored);
}

#[test]
fn follow_up_and_acceptance_by_the_baseline_are_read_completely() {
    let mut stored: serde_json::Value =
        include_str!("findings-with-follow-up.json").parse().unwrap();
    let baseline = serde_json::json!({"build": "kafka 4.4.0", "fingerprints": []});
    stored["findings"][0]["acceptance"] =
        serde_json::json!({"fingerprints": [], "until": "2027-04-02", "baseline": baseline});
    let register: Register = FINDINGS.read(stored.clone()).unwrap();
    for parent in ["", "/example", "/follow_up"] {
        let all = stored.pointer_mut(&format!("/findings/0{parent}/fingerprints")).unwrap();
        all.as_array_mut().unwrap().retain(|it| it["is_precursor"] != true);
    }
    assert_eq!(serde_json::json!(register), stored);
    let conclusions = register.findings()[0].conclusions().unwrap();
    assert_eq!(conclusions.ownership.unwrap(), "only in this build");
    assert_eq!(conclusions.introduced.unwrap(), "after c3, at or before c4");
}

#[test]
fn filed_acceptance_and_comparison_with_the_baseline_are_read_completely() {
    let stored: serde_json::Value = include_str!("findings-with-filed.json").parse().unwrap();
    let register: Register = FINDINGS.read(stored.clone()).unwrap();
    assert_eq!(serde_json::json!(register), stored);
}

#[test]
fn id_is_the_same_in_every_release() {
    assert_eq!(digest("kafka\na.b"), "7475e0d5");
}

#[test]
fn acceptance_without_a_valid_last_day_is_rejected_with_its_line() {
    let read = |until: &str| {
        let mut stored: serde_json::Value = include_str!("findings-1.json").parse().unwrap();
        stored["findings"][0]["acceptance"] =
            serde_json::json!({"fingerprints": [], "until": until});
        let results = tempfile::tempdir().unwrap();
        std::fs::create_dir(results.path().join("nightly")).unwrap();
        std::fs::write(results.path().join("nightly/findings.json"), format!("{stored:#}"))
            .unwrap();
        Register::read(results.path()).map(|it| serde_json::json!(it) == stored)
    };
    assert!(read("2026-12-31").unwrap());
    let message = read("31.12.2026").unwrap_err().message;
    let expected =
        "findings.json is broken: `31.12.2026` is not a date of the form YYYY-MM-DD at line";
    assert!(message.contains(expected), "{message}");
}
