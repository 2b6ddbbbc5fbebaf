//! Assigns a level to failures that are logged at `INFO`, or without a level by the JVM, the kernel
//! or a supervisor. They are then accounted for like any other warning or error.
//!
//! None of them changes a node's state, because a supervisor's line may be about another process.

use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use history::LogLevel;

use super::automaton;
use crate::broker::fields::number;

/// Phrases that an exit code or signal follows.
const EXITS: &[&str] = &["exited with code ", "ain process exited, code=", "Exit Code: "];
/// Success, and the codes of SIGINT and SIGTERM.
const GRACEFUL_CODES: [i32; 4] = [0, 15, 130, 143];
const ERRORS: &[&str] = &[
    "Error occurred during initialization of ",
    "ut of memory: Kill",
    "OOMKilled",
    "CrashLoopBackOff",
    "(core dumped)",
];
const WARNINGS: &[&str] = &[
    " is Denied ",
    "Rejected connection from ",
    "not equal to that in zookeeper",
    "NotEnoughReplicas",
];

static PHRASES: LazyLock<AhoCorasick> = LazyLock::new(|| automaton(phrases()));

pub(super) fn phrases() -> impl Iterator<Item = &'static str> {
    EXITS.iter().chain(ERRORS).chain(WARNINGS).copied()
}

/// Returns the level that `text` implies, if it reports a failure.
pub(in crate::broker) fn implied(text: &str) -> Option<LogLevel> {
    if text.trim_start().starts_with("Error: ") {
        return Some(LogLevel::Error);
    }
    let found = PHRASES.find(text)?;
    let (phrase, rest) = (&text[found.range()], &text[found.end()..]);
    if EXITS.contains(&phrase) {
        let code: i32 = number(rest.trim_start(), "").or_else(|| number(rest, "status="))?;
        (!GRACEFUL_CODES.contains(&code)).then_some(LogLevel::Error)
    } else if ERRORS.contains(&phrase) {
        // `docker inspect` prints `"OOMKilled": false`.
        (!rest.contains("false")).then_some(LogLevel::Error)
    } else {
        Some(LogLevel::Warn)
    }
}
