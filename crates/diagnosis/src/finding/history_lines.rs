//! Converts the zero-based event indices in verdicts to line numbers for display.

use checkers::Sentence;
use history::History;

/// Returns the file and line that the event at `index` was imported from.
pub fn source_of(history: &History, index: u64) -> Option<String> {
    let Ok(position) = history.broker_events.binary_search_by_key(&index, |event| event.index)
    else {
        return history.source.location(index);
    };
    let event = &history.broker_events[position].value;
    Some(event.line.map_or_else(|| event.file.clone(), |line| format!("{}:{line}", event.file)))
}

/// Rewrites `index 12` to `line 13` in the text of an anomaly, which may quote a broker. Only
/// `events` are references.
pub fn cited_by_line(text: &str, events: &[u64]) -> String {
    Sentence::citing(text, events).with_lines()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_indices_are_rewritten_to_line_numbers() {
        let text =
            "orders-2: 92 was acknowledged (index 5250), an index of none; (149, index 7986).";
        let rewritten =
            "orders-2: 92 was acknowledged (line 5251), an index of none; (149, line 7987).";
        assert_eq!(cited_by_line(text, &[5250, 7986]), rewritten);
    }

    #[test]
    fn quoted_index_is_not_taken_for_a_reference() {
        let text = "n1 panicked: range end index 70 out of range (index 5).";
        assert_eq!(
            cited_by_line(text, &[5]),
            "n1 panicked: range end index 70 out of range (line 6)."
        );
    }
}
