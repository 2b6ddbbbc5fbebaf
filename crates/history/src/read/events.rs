//! Reads a history as a flat list of events.

use std::io::{BufRead as _, BufReader, Read};

use super::saved::decoded;
use crate::event::Event;
use crate::read::error::ReadError;

impl Event {
    /// Reads all events of a plain or compressed history. Ignores a truncated last line.
    ///
    /// # Errors
    /// Fails on an I/O error or a malformed line.
    pub fn read_all(input: impl Read) -> Result<Vec<Self>, ReadError> {
        let mut input = BufReader::new(decoded(input)?.0);
        let mut events = Vec::new();
        let mut text = Vec::new();
        for line in 1.. {
            text.clear();
            if input.read_until(b'\n', &mut text)? == 0 {
                break;
            }
            match Self::from_line(&text) {
                Ok(event) => events.push(event),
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
