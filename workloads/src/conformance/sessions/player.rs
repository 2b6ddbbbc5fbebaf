//! Executes session steps against a cluster and normalizes the responses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use kafka_protocol::ResponseError;
use wire::records::ProducerId;
use wire::requests::Member;

use super::step::{Name, Step};
use crate::conformance::attempt::Attempt;
use crate::conformance::observation::Abort;
use crate::shared::clock::now_ms;

/// Placeholder check name, which the replay replaces with the name of the step.
pub(super) const STEP: &str = "step";

/// Largest generated record timestamp, relative to the session's base time.
const MAX_TIMESTAMP_MS: i64 = 6_000;
/// How far the base time lies in the past when a session starts.
const AGE_MS: i64 = 10_000;

/// The members of a group, in join order.
pub(super) type Members = Vec<Member>;

/// Client state that a session accumulates.
pub(super) struct SessionState {
    pub(super) producers: BTreeMap<u8, ProducerId>,
    pub(super) groups: BTreeMap<Name, Members>,
    /// Base time of record timestamps, in epoch ms. It is recent because brokers expire old
    /// producer state.
    base_ms: i64,
}

/// Executor of one session.
pub(super) struct Player<'a> {
    pub(super) attempt: &'a mut Attempt,
    pub(super) known: SessionState,
}

impl<'a> Player<'a> {
    pub(super) fn new(attempt: &'a mut Attempt) -> Self {
        let (producers, groups) = (BTreeMap::new(), BTreeMap::new());
        Self { attempt, known: SessionState { producers, groups, base_ms: now_ms() - AGE_MS } }
    }

    /// Converts a session-relative timestamp to epoch ms. Negative sentinels are unchanged.
    pub(super) const fn time(&self, time_ms: i64) -> i64 {
        if time_ms < 0 { time_ms } else { self.known.base_ms + time_ms }
    }

    /// Formats a timestamp from a response relative to the base time, or as `now` if the broker
    /// assigned it.
    pub(super) fn format_time(&self, time_ms: i64) -> String {
        match time_ms - self.known.base_ms {
            _ if time_ms < 0 => time_ms.to_string(),
            since if since > MAX_TIMESTAMP_MS => "now".to_owned(),
            since => since.to_string(),
        }
    }

    /// Prefixes `name` to make it unique to this attempt.
    pub(super) fn qualify(&self, name: &str) -> String {
        format!("{}.{name}", self.attempt.name)
    }

    /// Queries every broker and joins the distinct responses with ` | `.
    pub(super) async fn query_all_brokers(
        &self,
        query: impl AsyncFn(&str) -> Result<String, Abort>,
    ) -> Result<String, Abort> {
        let mut actual = BTreeSet::new();
        for broker in &self.attempt.addresses {
            actual.insert(query(broker).await?);
        }
        Ok(actual.into_iter().collect::<Vec<_>>().join(" | "))
    }

    /// Executes a step and returns its response, with cluster-specific details removed.
    pub(super) async fn execute(&mut self, step: &Step) -> Result<String, Abort> {
        let response = match step {
            Step::Topic(step) => self.run_topic_step(step).await,
            Step::Topics(step) => self.run_topics_step(step).await,
            Step::Log(step) => self.run_log_step(step).await,
            Step::Logs(step) => self.run_logs_step(step).await,
            Step::Group(step) => self.run_group_step(step).await,
        };
        Ok(response?.replace(&self.qualify(""), ""))
    }
}

/// Formats an error code as its name, or as `ok`.
pub(super) fn format_code(code: i16) -> String {
    ResponseError::try_from_code(code).map_or_else(|| "ok".to_owned(), |error| format!("{error:?}"))
}

/// Like [`format_code`], with `more` appended on success.
pub(super) fn format_result(code: i16, more: impl Debug) -> String {
    if code == 0 { format!("ok {more:?}") } else { format_code(code) }
}

/// Formats error codes as a comma-separated list.
pub(super) fn format_codes(codes: impl IntoIterator<Item = i16>) -> String {
    codes.into_iter().map(format_code).collect::<Vec<_>>().join(", ")
}

/// Repeats the entry of a resource that a request mentions more often than its response. The protocol
/// does not say whether each mention gets an entry, and Kafka's recorded responses have one for each.
pub(super) fn one_per_mention<'a, T: Clone>(
    mut entries: Vec<T>,
    mentions: impl Iterator<Item = &'a str>,
    name_of: impl Fn(&T) -> &str,
) -> Vec<T> {
    let mut seen = Vec::new();
    for name in mentions {
        seen.push(name);
        let own: Vec<&T> = entries.iter().filter(|it| name_of(it) == name).collect();
        let is_lacking = own.len() < seen.iter().filter(|it| **it == name).count();
        let repeated = own.first().filter(|_| is_lacking).map(|it| (*it).clone());
        entries.extend(repeated);
    }
    entries
}

/// Sorts and formats response entries whose order the protocol does not specify.
pub(super) fn format_sorted<T: Ord + Debug>(parts: impl Iterator<Item = T>) -> String {
    let mut parts: Vec<T> = parts.collect();
    parts.sort();
    format!("{parts:?}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_mention_needs_one_entry_but_excuses_no_missing_or_extra_one() {
        let entries = |found: &[&'static str], mentions: [&'static str; 2]| {
            one_per_mention(found.to_vec(), mentions.into_iter(), |it| it).concat()
        };
        assert_eq!([entries(&["a"], ["a", "a"]), entries(&["a", "a"], ["a", "a"])], ["aa", "aa"]);
        assert_eq!([entries(&["a"], ["a", "b"]), entries(&["a"; 3], ["a", "a"])], ["a", "aaa"]);
    }
}
