//! Finds the ids in a JSON text, by the rules that apply to the columns of an imported log.

use serde_json::value::RawValue;

use crate::container::cells::{Object, find_object};

/// Returns every value at the dotted `path`, such as `order.id`.
///
/// Text around an object is skipped. A path leads through arrays, through JSON inside strings, and
/// through names that contain dots. Numbers are returned as written.
pub fn json_ids(text: &str, path: &str) -> Vec<String> {
    let (mut ids, mut rest) = (Vec::new(), text);
    while let Some(Ok((object, after))) = find_object(rest).map(Object::parse) {
        ids.extend(object.get(path).map_or_default(scalars));
        for (dot, _) in path.match_indices('.') {
            if let Some(json) = object.get(&path[..dot]) {
                let string: Option<String> = serde_json::from_str(json).ok();
                ids.extend(json_ids(string.as_deref().unwrap_or(json), &path[dot + 1..]));
            }
        }
        rest = after;
    }
    ids
}

/// Returns a string or number, or those in an array.
fn scalars(json: &str) -> Vec<String> {
    let items: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
    let scalar = |json: &str| match json.as_bytes().first()? {
        b'"' => serde_json::from_str(json).ok(),
        b'-' | b'0'..=b'9' => Some(json.to_owned()),
        _ => None,
    };
    items.into_iter().map(RawValue::get).chain([json]).filter_map(scalar).collect()
}

#[cfg(test)]
mod tests {
    use super::json_ids;

    #[test]
    fn path_finds_every_id_and_no_other_value() {
        for (text, path, expected) in [
            (r#"{"id": 7.0, "other": {"id": 8}}"#, "id", &["7.0"][..]),
            ("\0\0\0\0\u{1}{\"a\": {\"id\": \"x\\u0041\"}}", "a.id", &["xA"]),
            (r#"{"payload": "{\"id\": 7}"}"#, "payload.id", &["7"]),
            (r#"{"order.id": 7}"#, "order.id", &["7"]),
            (r#"{"items": [{"id": 1}, {"id": 2}]}"#, "items.id", &["1", "2"]),
            (r#"[{"id": [1, "2"]}, {"id": 3}]"#, "id", &["1", "2", "3"]),
            (r#"{"id": null, "ID": 1} {"id": {"a": 1}} {"id": 1"#, "id", &[]),
        ] {
            assert_eq!(json_ids(text, path), expected, "{text}");
        }
    }
}
