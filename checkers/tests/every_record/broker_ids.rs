//! Gives the brokers of a recorded run other IDs, which must not change its verdict.

use diagnosis::judge;
use history::History;
use serde_json::{Value, json};

use crate::lanes::renumbered;

/// Adds `shift` to the broker IDs in a lane's event.
fn rename(value: &mut Value, is_id: bool, shift: i64) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                rename(field, ["broker", "brokers", "replicas"].contains(&name.as_str()), shift);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| rename(item, is_id, shift)),
        _ => {
            if let Some(id) = value.as_i64().filter(|id| is_id && *id >= 0) {
                *value = json!(id + shift);
            }
        }
    }
}

#[test]
fn other_broker_ids_change_no_verdict() {
    let text = crate::read("highwater").unwrap();
    let [original, renamed] = [0, 41].map(|shift| {
        let brokers = json!({"n1": 1 + shift, "n2": 2 + shift, "n3": 3 + shift});
        let head = r#"{"index":0,"time":0,"process":"observer","type":"info","f":"discovery""#;
        let mut lines = vec![format!("{head},\"value\":{}}}\n", json!({"brokers": brokers}))];
        for line in text.lines() {
            let Some((head, value)) = line.split_once(r#""f":"lane","value":"#) else {
                lines.push(format!("{line}\n"));
                continue;
            };
            let mut value: Value = value.strip_suffix('}').unwrap().parse().unwrap();
            rename(&mut value, false, shift);
            lines.push(format!("{head}\"f\":\"lane\",\"value\":{value}}}\n"));
        }
        let text = renumbered(&lines.iter().map(String::as_str).collect::<Vec<_>>());
        json!(judge(&History::read(text.as_bytes()).unwrap(), &checkers::Options::default()))
    });
    assert_eq!(original["durability"]["valid"], true);
    for (part, expected) in original.as_object().unwrap() {
        assert_eq!(renamed[part], *expected, "{part}");
    }
}
