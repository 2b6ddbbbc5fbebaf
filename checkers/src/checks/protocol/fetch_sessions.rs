//! `wrong-answer`: a fetch session (KIP-227) shows a consumer less than a plain Fetch just did.
//!
//! Both requests have the same offsets and leader epochs, and a leader's high watermark never
//! decreases within an epoch (R18). An incremental response may omit only what has not changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{At, Capability, History};
use history::{SessionFetchValue, SessionPartition};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Permission, Permissions, Subject};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind::WrongAnswer;
use crate::verdict::class::Class;

const CHECK: &str = "fetch.sessions";

/// The number of consecutive empty responses that prove that a session withholds records. One may
/// be due to a broker's memory limits.
const MAX_EMPTY_RESPONSES: u32 = 3;

pub(crate) const CHECKER: Checker = gray_box("fetch-sessions", &[WrongAnswer], check)
    .requiring(Capability::ReplicaProbes)
    .reading("response in a fetch session", |history| !history.session_fetches.is_empty())
    .listing(&[(CHECK, Class::Conformance, "no probe fetched in a session")]);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let is_tiered = history.run_config.as_ref().is_some_and(|config| config.tiered_storage);
    let mut empty_responses: BTreeMap<&str, u32> = BTreeMap::new();
    for event in &history.session_fetches {
        let SessionFetchValue { node, partitions, unrequested, is_empty, .. } = &event.value;
        findings.passed(CHECK, Class::Conformance);
        for key in unrequested {
            report(event, key, "returned a partition that the session does not contain", findings);
        }
        let mut withheld = None;
        for (key, read) in partitions.iter().filter(|(key, _)| !history.deleted.contains(*key)) {
            let is_fixed = !is_tiered
                && orders.permissions.all(Act::Compact, Subject::Partition(key)).next().is_none();
            let is_withheld = *is_empty && is_fixed && read.plain.first.is_some();
            let problem = difference(read, is_fixed);
            if problem.is_none() && !is_withheld {
                continue;
            }
            match (permission(&orders.permissions, event, key), problem) {
                (Some(permission), _) => findings.waive(permission, WrongAnswer),
                (None, Some(problem)) => report(event, key, &problem, findings),
                (None, None) => withheld = Some(key),
            }
        }
        let count = empty_responses.entry(node).or_default();
        *count = if withheld.is_some() { *count + 1 } else { 0 };
        if let Some(key) = withheld.filter(|_| *count == MAX_EMPTY_RESPONSES) {
            report(event, key, "repeatedly returned no records where a plain Fetch did", findings);
        }
    }
}

/// Describes how the session's read contradicts the plain one. `is_fixed` means that the
/// partition's batches never change.
fn difference(read: &SessionPartition, is_fixed: bool) -> Option<String> {
    let SessionPartition { offset, plain, session } = read;
    if session.high_watermark < plain.high_watermark {
        return Some(format!(
            "left the high watermark at {}, after a plain Fetch had returned {}",
            session.high_watermark, plain.high_watermark
        ));
    }
    let (expected, actual) = plain.first.zip(session.first)?;
    (is_fixed && expected != actual).then(|| {
        format!("returned the batch at {actual} for offset {offset}, instead of that at {expected}")
    })
}

/// Returns the fault that may have changed the leader's log between the two reads.
fn permission<'a>(
    permissions: &'a Permissions<'_>,
    event: &At<SessionFetchValue>,
    key: &str,
) -> Option<&'a Arc<Permission>> {
    let between = event.value.requested_ns..=event.time_ns;
    let restart = permissions.find(Act::Restart, Subject::Node(&event.value.node), between);
    restart.or_else(|| permissions.at(Act::Corrupt, Subject::Partition(key), event.time_ns))
}

fn report(event: &At<SessionFetchValue>, key: &str, problem: &str, findings: &mut Findings) {
    let SessionFetchValue { node, session_epoch, .. } = &event.value;
    findings.failed(CHECK, Class::Conformance, WrongAnswer, || {
        let text = format!(
            "{key}: in epoch {session_epoch} of a fetch session (index {}), {node} {problem}.",
            event.index
        );
        Example { ops: vec![event.index], ..Example::new(key, text) }
    });
}
