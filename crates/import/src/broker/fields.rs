//! Extracts values from log messages and paths.

use std::str::FromStr;

use history::PartitionName;

/// Removes the color codes, non-breaking spaces and line endings that terminals and tickets add.
pub(super) fn plain(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n").replace('\u{a0}', " ");
    // Strip each line separately, so that an unterminated escape sequence cannot hide later lines.
    text.lines().flat_map(|line| anstream::adapter::strip_str(line).chain(["\n"])).collect()
}

/// Returns the text after the first occurrence of `label`.
pub(super) fn after<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    // Setting up the standard library's searcher takes longer than scanning a line like this.
    let Some(key) = label.bytes().position(|byte| byte != b' ') else {
        return text.split_once(label).map(|(_, rest)| rest);
    };
    let mut candidates = memchr::memchr_iter(label.as_bytes()[key], text.as_bytes());
    candidates.find_map(|at| text.get(at.checked_sub(key)?..)?.strip_prefix(label))
}

/// Parses the integer after `label`.
pub(super) fn number<T: FromStr>(text: &str, label: &str) -> Option<T> {
    after(text, label)?.split(|c: char| !c.is_ascii_digit() && c != '-').next()?.parse().ok()
}

/// Returns the topic, partition or config name after `label`.
pub(super) fn name<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c);
    after(text, label)?.split(is_separator).next().filter(|name| !name.is_empty())
}

/// Parses the broker ids after `label`, written as `1,2`, `[1, 2]` or `List(1, 2)`.
pub(super) fn ids(text: &str, label: &str) -> Option<Vec<i32>> {
    let rest = after(text, label)?.trim_start_matches("List(").trim_start_matches('[');
    let list = rest.split(|c: char| !c.is_ascii_digit() && !", ".contains(c)).next()?;
    Some(list.split(',').filter_map(|id| id.trim().parse().ok()).collect())
}

/// Returns true if `name` has the form `topic-0`.
pub(super) fn is_partition(name: &str) -> bool {
    PartitionName::parse(name).is_some()
}

/// Splits a Unix or Windows path into its directory and its last component.
pub(super) fn split_path(path: &str) -> (&str, &str) {
    path.rsplit_once(['/', '\\']).unwrap_or(("", path))
}

/// Returns the unqualified name of the last Java exception class in `line`.
pub(super) fn exception_class(line: &str) -> Option<&str> {
    let words = line.split([' ', ':', '\t']).filter_map(|word| Some(word.rsplit_once('.')?.1));
    words
        .filter(|it| it.bytes().all(|byte| byte.is_ascii_alphanumeric()))
        .rfind(|it| it.ends_with("Exception") || it.ends_with("Error"))
}

/// Returns true for a line that surrounds a tool's output in a terminal or a ticket: a prompt, a
/// command, a separator, a stack frame or a notice of the JVM.
pub(super) fn is_terminal_noise(line: &str) -> bool {
    const STARTS: &[&str] = &[
        "$ ",
        "# ",
        "```",
        "{code",
        "{noformat",
        "SLF4J",
        "log4j:",
        "Picked up ",
        "OpenJDK ",
        "Defaulted container",
        "at ",
        "... ",
        "Caused by: ",
    ];
    const FLAGS: &[&str] = &[" --files", " --describe", " --bootstrap-", " --zookeeper"];
    let line = line.trim();
    !line.contains(char::is_alphanumeric)
        || line.ends_with(['$', '#'])
        || STARTS.iter().any(|it| line.starts_with(it))
        || FLAGS.iter().any(|it| line.contains(it))
}
