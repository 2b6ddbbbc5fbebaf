//! Reports `corrupt-record` for a poll that met bytes that no producer wrote.

use std::collections::{BTreeMap, BTreeSet};

use history::client_error::ErrorCode;
use history::{History, NameId, Outcome};

use super::positions::FailedPoll;
use crate::checks::findings::Findings;
use crate::checks::records::record_integrity::has_shared_topics;
use crate::model::capabilities::is_unmanaged;
use crate::model::order::Orders;
use crate::model::permissions::Act;
use crate::verdict::anomaly::AnomalyKind::CorruptRecord;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::Sentence;

pub(super) fn check(
    orders: &Orders<'_>,
    history: &History,
    polls: &[FailedPoll<'_>],
    findings: &mut Findings,
) {
    let has_other_writers = has_shared_topics(history) || is_unmanaged(history);
    let mut acknowledged: BTreeMap<NameId, BTreeSet<i64>> = BTreeMap::new();
    for poll in polls {
        let offset = offset_in(poll.error);
        let mut is_at_own_offset = || {
            poll.positions.keys().any(|partition| {
                let own = acknowledged.entry(*partition);
                let own = own.or_insert_with(|| acknowledged_offsets(history, *partition));
                offset.is_some_and(|offset| own.contains(&offset))
            })
        };
        let doubt = if poll.code == Some(ErrorCode::BadPayload) {
            (has_other_writers && !is_at_own_offset())
                .then(|| Sentence::new("another application may write to the topic"))
        } else {
            // Brokers send segments without copying them, so a truncation can tear a response.
            let truncation = poll.truncation(orders);
            truncation.map(|cause| {
                Sentence::new("it may have raced with a truncation after ").then(cause.sentence())
            })
        };
        let permission = [Act::Corrupt, Act::DamageResponse]
            .into_iter()
            .find_map(|act| poll.permission(orders, act));
        let example = || poll.example("met bytes that were never written").offsets(offset);
        match doubt.filter(|_| permission.is_none()) {
            Some(doubt) => {
                let reason = poll.describe("met bytes that this run did not write");
                findings.inconclusive_due_to(
                    GapOrigin::Test,
                    "records.polls",
                    Class::Safety,
                    reason.then("; ").then(doubt),
                );
            }
            None => findings.add_unless(permission, CorruptRecord, example),
        }
    }
}

/// Extracts the offset from a message such as `orders-0 at offset 2 is not an integer`.
fn offset_in(error: &str) -> Option<i64> {
    error.split_once("at offset ")?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

fn acknowledged_offsets(history: &History, partition: NameId) -> BTreeSet<i64> {
    let sends = history.logs.get(partition as usize).into_iter().flat_map(|log| &log.sends);
    let acknowledged = sends.filter(|sent| history.op(sent.op).outcome == Outcome::Ok);
    acknowledged.filter_map(history::Sent::offset).collect()
}
