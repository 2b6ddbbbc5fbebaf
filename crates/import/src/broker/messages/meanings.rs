//! Interprets the values in the message of a symptom, where a quotation would not explain them.

use std::collections::BTreeSet;

use history::Symptom;

use crate::broker::entry_text::quote;
use crate::broker::fields::{after, ids, number};

/// Returns a clause that states what the values in `text` mean.
pub(in crate::broker) fn of(symptom: Symptom, text: &str) -> Option<String> {
    match symptom {
        Symptom::NoQuorum if text.contains("timed out") => silent_voters(text),
        Symptom::TooFewBrokers => missing_brokers(text),
        Symptom::ForeignProtocol => protocol(text),
        Symptom::StrayLog if text.contains("does not exist in the metadata image") => {
            Some("the metadata lacks its topic".to_owned())
        }
        Symptom::StrayLog if text.contains("does not have a topic ID") => {
            Some("the log has no topic ID".to_owned())
        }
        Symptom::ReassignedLog => Some("the partition is assigned to other brokers".to_owned()),
        Symptom::ExpansionRejected => ineligibility(text),
        _ => None,
    }
}

/// Parses the controller's `[3 (fenced)]`, or the ISR that the leader keeps.
fn ineligibility(text: &str) -> Option<String> {
    if let Some(list) = after(text, "ineligible replicas [") {
        let reason = after(list.split(']').next()?, " (")?.split(')').next()?;
        return Some(format!("the controller's reason is `{}`", quote(reason)));
    }
    let isr = after(text, "CommittedPartitionState")?.split_once("isr=")?.1;
    let names: Vec<_> =
        ids(isr.trim_start_matches("Set("), "")?.iter().map(|id| format!("n{id}")).collect();
    (!names.is_empty()).then(|| format!("{} stayed in sync", names.join(" and ")))
}

/// Parses `2=UNRECORDED`, or `ReplicaKey(id=2, ...), state=UNRECORDED` from 4.0 on.
fn silent_voters(text: &str) -> Option<String> {
    let ids = text.match_indices("=UNRECORDED").take(16).filter_map(|(at, _)| {
        let before = &text[..at];
        let digits = &before[before.trim_end_matches(|c: char| c.is_ascii_digit()).len()..];
        digits.parse::<i32>().ok().or_else(|| number(before.rsplit_once("(id=")?.1, ""))
    });
    let names: Vec<_> = ids.collect::<BTreeSet<_>>().iter().map(|id| format!("n{id}")).collect();
    (!names.is_empty()).then(|| format!("{} did not respond", names.join(" and ")))
}

fn missing_brokers(text: &str) -> Option<String> {
    let first = |labels: &[&str]| labels.iter().find_map(|label| number::<u32>(text, label));
    let needed = first(&["factor of ", "factor: ", "factor '"])?;
    let found = first(&["because only ", "available brokers: ", "alive brokers '"])?;
    Some(format!(
        "needs {needed} brokers and {found} {} registered",
        if found == 1 { "is" } else { "are" }
    ))
}

/// Decodes the size of a rejected request, which is the first four bytes of the connection.
pub(super) fn protocol(text: &str) -> Option<String> {
    let size: i32 = number(after(text, "Invalid receive (")?, "size = ")?;
    let bytes = size.to_be_bytes();
    if matches!(bytes, [0x15 | 0x16, 3, ..=4, _]) {
        return Some(format!("TLS on a listener without it (size {size} is a TLS header)"));
    }
    let start = str::from_utf8(&bytes).ok()?;
    let name = match start {
        "GET " | "POST" | "HEAD" | "PUT " | "OPTI" | "DELE" | "CONN" | "PATC" | "PRI " => "HTTP",
        "SSH-" => "SSH",
        _ => return None,
    };
    Some(format!("{name} (size {size} is `{start}`)"))
}
