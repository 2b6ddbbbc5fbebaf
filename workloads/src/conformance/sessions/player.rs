//! Executes session steps against a cluster and normalizes the responses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use kafka_protocol::ResponseError;

use super::question::{Name, Question};
use crate::conformance::attempt::Attempt;
use crate::conformance::membership::Membership;
use crate::conformance::observation::Abort;
use crate::protocol::messages::{ProducerId, now_ms};

/// Placeholder check name, which the replay replaces with the name of the step.
pub(super) const STEP: &str = "step";

/// Largest generated record timestamp, relative to the session's base time.
const LATEST_DRAWN_MS: i64 = 6_000;
/// How far the base time lies in the past when a session starts.
const AGE_MS: i64 = 10_000;

/// The members of a group, in join order.
pub(super) type Members = Vec<Membership>;

/// Client state that a session accumulates.
pub(super) struct Known {
    pub(super) producers: BTreeMap<u8, ProducerId>,
    pub(super) groups: BTreeMap<Name, Members>,
    /// Base time of record timestamps, in epoch ms. It is recent because brokers expire old
    /// producer state.
    begun_ms: i64,
}

/// Executor of one session.
pub(super) struct Player<'a> {
    pub(super) attempt: &'a mut Attempt,
    pub(super) known: Known,
}

impl<'a> Player<'a> {
    pub(super) fn new(attempt: &'a mut Attempt) -> Self {
        let (producers, groups) = (BTreeMap::new(), BTreeMap::new());
        Self { attempt, known: Known { producers, groups, begun_ms: now_ms() - AGE_MS } }
    }

    /// Converts a session-relative timestamp to epoch ms. Negative sentinels are unchanged.
    pub(super) const fn time(&self, time_ms: i64) -> i64 {
        if time_ms < 0 { time_ms } else { self.known.begun_ms + time_ms }
    }

    /// Formats a timestamp from a response relative to the base time, or as `now` if the broker
    /// assigned it.
    pub(super) fn told_time(&self, time_ms: i64) -> String {
        match time_ms - self.known.begun_ms {
            _ if time_ms < 0 => time_ms.to_string(),
            since if since > LATEST_DRAWN_MS => "now".to_owned(),
            since => since.to_string(),
        }
    }

    /// Prefixes `name` to make it unique to this attempt.
    pub(super) fn full(&self, name: &str) -> String {
        format!("{}.{name}", self.attempt.name)
    }

    /// Queries every broker and joins the distinct responses with ` | `.
    pub(super) async fn of_everybody(
        &self,
        ask: impl AsyncFn(&str) -> Result<String, Abort>,
    ) -> Result<String, Abort> {
        let mut actual = BTreeSet::new();
        for by in &self.attempt.addresses {
            actual.insert(ask(by).await?);
        }
        Ok(actual.into_iter().collect::<Vec<_>>().join(" | "))
    }

    /// Executes a step and returns its response, with cluster-specific details removed.
    pub(super) async fn ask(&mut self, question: &Question) -> Result<String, Abort> {
        let response = match question {
            Question::Topic(question) => self.ask_topic(question).await,
            Question::Topics(question) => self.ask_topics(question).await,
            Question::Log(question) => self.ask_log(question).await,
            Question::Logs(question) => self.ask_logs(question).await,
            Question::Group(question) => self.ask_group(question).await,
        };
        Ok(response?.replace(&self.full(""), ""))
    }
}

/// Formats an error code as its name, or as `ok`.
pub(super) fn said(code: i16) -> String {
    ResponseError::try_from_code(code).map_or_else(|| "ok".to_owned(), |error| format!("{error:?}"))
}

/// Like [`said`], with `more` appended on success.
pub(super) fn with(code: i16, more: impl Debug) -> String {
    if code == 0 { format!("ok {more:?}") } else { said(code) }
}

/// Formats error codes as a comma-separated list.
pub(super) fn all_said(codes: impl IntoIterator<Item = i16>) -> String {
    codes.into_iter().map(said).collect::<Vec<_>>().join(", ")
}

/// Sorts and formats response entries whose order the protocol does not specify.
pub(super) fn listed<T: Ord + Debug>(parts: impl Iterator<Item = T>) -> String {
    let mut parts: Vec<T> = parts.collect();
    parts.sort();
    format!("{parts:?}")
}
