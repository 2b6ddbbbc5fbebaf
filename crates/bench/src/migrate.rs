//! The format of `bench.json`, and its upgrade.

use history::format::Format;
use serde_json::{Map, Value, json};

pub const FORMAT: Format = Format { name: "bench.json", version: 2, upgrade };

/// Format 1, which has no `format`, requires only `turns`.
#[expect(clippy::unnecessary_wraps, reason = "the signature of an upgrade")]
fn upgrade(bench: &mut Map<String, Value>, _from: u64) -> Result<(), String> {
    for name in ["plan", "machine", "versions", "client_settings"] {
        bench.entry(name).or_insert(Value::Null);
    }
    bench.entry("started_at").or_insert(json!(""));
    bench.entry("systems").or_insert(json!({}));
    Ok(())
}
