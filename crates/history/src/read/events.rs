//! Reads a history as a flat list of events.

use std::io::{BufRead as _, BufReader, Read};

use super::saved::decoded;
use super::version::Version;
use crate::event::{Draft, Event, Value};
use crate::read::error::ReadError;

impl Event {
    /// Reads all events of a plain or compressed history. Ignores a truncated last line.
    ///
    /// # Errors
    /// Fails on an I/O error, a malformed line or a higher version.
    pub fn read_all(input: impl Read) -> Result<Vec<Self>, ReadError> {
        let mut input = BufReader::new(decoded(input)?.0);
        let mut events = Vec::new();
        let (mut text, mut version) = (Vec::new(), Version::default());
        for line in 1.. {
            text.clear();
            if input.read_until(b'\n', &mut text)? == 0 {
                break;
            }
            match Self::from_line(&text) {
                Ok(mut event) => {
                    if let Draft { process, function, value: Value::Json(value), .. } =
                        &mut event.body
                    {
                        if events.is_empty() {
                            version = Version::of(*process, function.as_str(), value)?;
                        }
                        version.upgrade_event(*process, function.as_str(), value);
                    }
                    events.push(event);
                }
                Err(error) if error.not_json && !text.ends_with(b"\n") => break,
                Err(error) => {
                    let (expected, found) = (error.expected, error.found);
                    return Err(ReadError::Line { line, expected, found });
                }
            }
        }
        Ok(events)
    }
}
