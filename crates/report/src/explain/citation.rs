//! Cites the time, line and text of log entries.

use chrono::DateTime;

fn time(unix_ns: i64) -> String {
    DateTime::from_timestamp_nanos(unix_ns).format("%F %T").to_string()
}

/// Quotes a message, and its root exception unless the message has that.
pub(super) fn with_cause(message: &str, exception: Option<&str>, detail: Option<&str>) -> String {
    match (exception.filter(|it| !message.contains(it)), detail.unwrap_or_default()) {
        (None, _) => message.to_owned(),
        (Some(class), "") => format!("{message} Caused by {class}"),
        (Some(class), detail) => format!("{message} Caused by {class}: {detail}"),
    }
}

/// Formats the times and the first line of some entries.
pub(super) fn place(period_ns: Option<(i64, i64)>, source: Option<&String>) -> String {
    let times = period_ns.map(|(first, last)| match (time(first), time(last)) {
        (first, last) if first == last => first,
        (first, last) => format!("{first} to {last}"),
    });
    times.into_iter().chain(source.cloned()).collect::<Vec<_>>().join(", ")
}
