//! Makes the verdict unknown unless the client driver of `--client` demonstrably worked.
//!
//! The rig's own client does the closing writes and final reads, and those alone would satisfy the
//! other checkers.

use history::History;
use history::client::{ClientCounts, ClientValue};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::names::CLIENT_DRIVER;
use crate::verdict::sentence::Sentence;

pub(crate) const CHECKER: Checker = overall(CLIENT_DRIVER, &[], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let Some(last) = history.client.last() else { return };
    let problem = match &last.value {
        ClientValue::Started { .. } => Some("was still running when the history ended".to_owned()),
        ClientValue::Failed { reason } => Some(reason.clone()),
        ClientValue::Stopped(counts) => missing_evidence(counts),
    };
    if let Some(problem) = problem {
        let index = last.index;
        let is_stopped = matches!(last.value, ClientValue::Stopped(_));
        let origin = if is_stopped { GapOrigin::Test } else { GapOrigin::Unexplained };
        let reason = Sentence::new(format!("the client driver {problem}"))
            .at(index)
            .then("; see client.log");
        findings.unknown_due_to(origin, Class::Safety, reason);
    }
}

fn missing_evidence(counts: &ClientCounts) -> Option<String> {
    let ClientCounts { sends, successful_sends, acks_without_offset, consumers, records } = *counts;
    if sends == 0 && consumers == 0 {
        Some("was given nothing to send or consume".to_owned())
    } else if sends > 0 && successful_sends == 0 {
        Some(format!("completed none of its {sends} sends successfully"))
    } else if acks_without_offset > successful_sends / 2 {
        // A broker omits the offset only for some duplicates of retried batches.
        Some(format!(
            "acknowledged {acks_without_offset} of {successful_sends} sends without an offset, so \
             it may not wait for Produce responses"
        ))
    } else {
        (consumers > 0 && records == 0).then(|| "consumed no record".to_owned())
    }
}

/// Returns the name and version of the client library, if a client driver ran.
pub(crate) fn client_name(history: &History) -> Option<String> {
    history.client.iter().find_map(|event| match &event.value {
        ClientValue::Started { name } => Some(name.replace(char::is_control, " ")),
        _ => None,
    })
}

pub(crate) fn has_failed(history: &History) -> bool {
    history.client.iter().any(|event| matches!(event.value, ClientValue::Failed { .. }))
}

/// Returns true if this checker reports that the driver failed or never stopped.
pub(crate) fn is_unfinished(history: &History) -> bool {
    history.client.last().is_some_and(|event| !matches!(event.value, ClientValue::Stopped(_)))
}
