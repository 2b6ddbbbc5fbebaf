//! Checks raw Fetch responses for `hw-violation` and `unchecked-fetch`.
//!
//! A leader may read its high watermark just before it reads the records, as Apache Kafka does, so
//! a response can carry a stale high watermark. For one node and leader epoch, the high watermark
//! never decreases (R18). A later response therefore gives an upper bound, and only records at or
//! above that bound are a violation.

use std::collections::BTreeMap;

use history::{Fetched, History, NameId, SERVED};

use crate::checks::checker::{Checker, gray_box};
use crate::model::order::Orders;
use crate::model::topic_ids::TopicIds;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    gray_box("raw-fetch", &[AnomalyKind::HwViolation, AnomalyKind::UncheckedFetch], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let topic_ids = TopicIds::new(history);
    // Group by topic id, because epochs and offsets restart in a recreated topic.
    let mut by_term: BTreeMap<(NameId, NameId, NameId, i32), Vec<&Fetched>> = BTreeMap::new();
    for fetched in &history.fetches {
        edges(history, fetched, findings);
        let (key, node) = (fetched.key, fetched.node);
        let time = (fetched.value.asked_ns, fetched.answered_ns);
        if let Some(topic) = topic_ids.between(key, node, time) {
            let term = (key, topic, node, fetched.value.leader_epoch);
            by_term.entry(term).or_default().push(fetched);
        }
    }
    for fetches in by_term.values() {
        for (at, fetched) in fetches.iter().enumerate() {
            let later = fetches[at + 1..].iter();
            let mut later = later.filter(|later| later.value.asked_ns >= fetched.answered_ns);
            if let Some(later) = later.next() {
                above(history, fetched, later, findings);
            }
        }
    }
}

/// Reports records or a last stable offset above the high watermark of both responses.
fn above(history: &History, fetched: &Fetched, later: &Fetched, findings: &mut Findings) {
    let value = &fetched.value;
    let high_watermark = value.high_watermark.max(later.value.high_watermark);
    let node = &value.node;
    let text = if let Some(batch) = value.batches.iter().find(|one| one.last >= high_watermark) {
        format!(
            "{node} served offsets {} to {} with high watermark {} ({} in the next Fetch)",
            batch.first, batch.last, value.high_watermark, later.value.high_watermark
        )
    } else if value.last_stable > high_watermark {
        format!(
            "{node} reported last stable offset {} above high watermark {} ({} in the next Fetch)",
            value.last_stable, value.high_watermark, later.value.high_watermark
        )
    } else {
        return;
    };
    report(history, AnomalyKind::HwViolation, &[fetched, later], &text, findings);
}

/// Checks that the leader rejected fetches with a wrong leader epoch (R31) or an offset far beyond
/// its log end. Any error is accepted, because the broker may have lost leadership.
fn edges(history: &History, fetched: &Fetched, findings: &mut Findings) {
    let value = &fetched.value;
    let requests = [
        (&value.edges.older_epoch, "a stale leader epoch"),
        (&value.edges.newer_epoch, "a future leader epoch"),
        (&value.edges.beyond_end, "an offset far beyond the log end offset"),
    ];
    for (response, what) in requests {
        if response.as_deref() == Some(SERVED) {
            let text = format!(
                "{}, leader in epoch {}, returned no error for a Fetch with {what}",
                value.node, value.leader_epoch
            );
            report(history, AnomalyKind::UncheckedFetch, &[fetched], &text, findings);
        }
    }
}

fn report(
    history: &History,
    anomaly: AnomalyKind,
    fetches: &[&Fetched],
    text: &str,
    findings: &mut Findings,
) {
    let Some(first) = fetches.first() else { return };
    findings.add(anomaly, Validity::False, || {
        let key = history.probed.get(first.key);
        let mut example = Example::new(key, format!("{key}: {text}."));
        example.ops = fetches.iter().map(|fetched| fetched.index).collect();
        example
    });
}
