//! Parses the lines of a chunk: each by the fast path, or else as any event.

use memchr::memchr;

use super::chunk::Chunk;
use super::fast;
use super::line::LineError;
use crate::event::Event;

impl Chunk {
    /// Parses `text`, stopping at the first malformed line.
    pub(crate) fn parse(text: &[u8]) -> Self {
        let mut chunk = Self::default();
        // These capacities suffice for a typical mix of sends and polls.
        chunk.events.reserve(text.len() / 100);
        chunk.ops.reserve(text.len() / 32);
        chunk.pairs.reserve(text.len() / 32);
        let mut rest = text;
        while !rest.is_empty() {
            let (line, next) = match memchr(b'\n', rest) {
                Some(end) => (&rest[..end], &rest[end + 1..]),
                None => (rest, &[][..]),
            };
            rest = next;
            if let Err(problem) = chunk.push_line(line) {
                chunk.failure = Some((chunk.lines, problem));
                return chunk;
            }
            chunk.lines += 1;
        }
        chunk
    }

    fn push_line(&mut self, line: &[u8]) -> Result<(), LineError> {
        let mark = self.mark();
        if let Some(event) = fast::parse(line, self) {
            self.events.push(event);
            return Ok(());
        }
        self.rewind(mark);
        if line.iter().all(u8::is_ascii_whitespace) {
            return Ok(());
        }
        self.push_event(Event::from_line(line)?);
        Ok(())
    }
}
