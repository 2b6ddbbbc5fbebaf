//! Versions of stored JSON files.
//!
//! A file is an object whose key `format` has its version. Without that key it has version 1. The
//! reader upgrades the JSON one version at a time, and only then deserializes it, so current types
//! describe only the current version. The file itself is never rewritten.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

const KEY: &str = "format";

/// Changes an object of version `from` into one of the next version, or says why it cannot.
pub type Upgrade = fn(object: &mut Map<String, Value>, from: u64) -> Result<(), String>;

/// A kind of stored JSON file.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    /// What errors call the file, such as `night.json`.
    pub name: &'static str,
    /// The version that this build writes, which is the highest that it reads.
    pub version: u64,
    /// Called once for each version from the file's to the last before `version`.
    pub upgrade: Upgrade,
}

/// Why a stored file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// A newer build wrote the file.
    #[error(
        "{name} has format {found}, but this build reads formats up to {known}; upgrade Highwater"
    )]
    Newer {
        /// The [`Format::name`].
        name: &'static str,
        /// The file's version.
        found: u64,
        /// The [`Format::version`].
        known: u64,
    },
    /// The value of `format` is no version.
    #[error("`format` is {0}; expected a whole number from 1")]
    NotAVersion(Value),
    /// The file's content is not valid in its own version.
    #[error("{0}")]
    Upgrade(String),
    /// The file is not a JSON object, or does not match its type.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
}

#[derive(Serialize)]
struct Stamped<'a, T> {
    format: u64,
    #[serde(flatten)]
    content: &'a T,
}

impl Format {
    /// Returns `content`, which must serialize as an object, with the current version first.
    pub fn stamp<T: Serialize>(self, content: &T) -> impl Serialize {
        Stamped { format: self.version, content }
    }

    /// Reads the JSON text of a file of any version up to the current one.
    pub fn parse<T: DeserializeOwned>(self, json: &[u8]) -> Result<T, FormatError> {
        self.read_object(serde_json::from_slice(json)?)
    }

    /// Reads an object of any version up to the current one. `T` does not see `format`.
    pub fn read<T: DeserializeOwned>(self, value: Value) -> Result<T, FormatError> {
        self.read_object(match value {
            Value::Object(object) => object,
            other => serde_json::from_value(other)?,
        })
    }

    fn read_object<T: DeserializeOwned>(
        self,
        mut object: Map<String, Value>,
    ) -> Result<T, FormatError> {
        let found = match object.remove(KEY) {
            None => 1,
            Some(value) => {
                value.as_u64().filter(|found| *found > 0).ok_or(FormatError::NotAVersion(value))?
            }
        };
        if found > self.version {
            return Err(FormatError::Newer { name: self.name, found, known: self.version });
        }
        for from in found..self.version {
            (self.upgrade)(&mut object, from).map_err(FormatError::Upgrade)?;
        }
        Ok(serde_json::from_value(Value::Object(object))?)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const THIRD: Format = Format {
        name: "third.json",
        version: 3,
        upgrade: |object, from| {
            let steps = object.get_mut("steps").and_then(Value::as_array_mut);
            steps.ok_or("no steps")?.push(from.into());
            Ok(())
        },
    };

    fn read(value: Value) -> Result<Value, String> {
        THIRD.read(value).map_err(|error| error.to_string())
    }

    #[test]
    fn file_is_upgraded_from_its_own_version_in_order() {
        assert_eq!(read(json!({"steps": []})), Ok(json!({"steps": [1, 2]})));
        assert_eq!(read(json!({"format": 2, "steps": []})), Ok(json!({"steps": [2]})));
    }

    #[test]
    fn stamped_file_is_read_unchanged() {
        let content = json!({"steps": []});
        let text = serde_json::to_string(&THIRD.stamp(&content)).unwrap();
        assert_eq!(text, r#"{"format":3,"steps":[]}"#);
        assert_eq!(THIRD.parse::<Value>(text.as_bytes()).unwrap(), content);
    }

    #[test]
    fn errors_name_their_cause() {
        for (value, cause) in [
            (json!({"format": 4}), "third.json has format 4, but this build reads formats up to 3"),
            (json!({"format": 0}), "`format` is 0; expected"),
            (json!({"format": "3"}), "`format` is \"3\"; expected"),
            (json!({}), "no steps"),
            (json!([]), "invalid type: sequence, expected a map"),
        ] {
            let error = read(value).unwrap_err();
            assert!(error.starts_with(cause), "{error}");
        }
    }
}
