use super::*;

#[test]
fn ledger_of_the_first_format_is_read_completely() {
    let stored: serde_json::Value = include_str!("findings-1.json").parse().unwrap();
    let ledger: Ledger = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(serde_json::json!(ledger), stored);
    assert_eq!(ledger.find("isr.member-lost-records").unwrap().state(), State::Fixed);
}

#[test]
fn id_is_the_same_in_every_release() {
    assert_eq!(digest("kafka\na.b"), "7475e0d5");
}
