//! Converts the zero-based event indices in verdicts to line numbers for display.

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

/// Rewrites references such as `index 12` to `line 13`.
pub fn by_line(text: &str) -> String {
    let mut parts = text.split("index ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |rewritten, part| {
        let digits = part.find(|c: char| !c.is_ascii_digit()).unwrap_or(part.len());
        let (index, rest) = part.split_at(digits);
        match index.parse::<u64>() {
            Ok(index) => format!("{rewritten}line {}{rest}", index + 1),
            Err(_) => format!("{rewritten}index {part}"),
        }
    })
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
        assert_eq!(by_line(text), rewritten);
    }
}
