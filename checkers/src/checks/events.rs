//! Makes sure that no event of a run goes unread.
//!
//! Every kind of observer event is either read by a checker or declared harmless, in one exhaustive
//! match. In a run of our own, an event of an unknown kind makes the verdict unknown. An imported
//! history may contain other tools' events, which the verdict lists as not checked.

use history::History;
use history::internal::ObserverKind as Kind;
use history::source::printable;

use super::checker::{Checker, overall};
use crate::class::Class;
use crate::findings::Findings;
use crate::order::Orders;

const CHECK: &str = "events.classified";

/// The maximum number of event names in one message.
const MAX_NAMES: usize = 8;

pub(super) const CHECKER: Checker = overall("events", &[], check);

/// What becomes of the events of one kind.
enum Use {
    /// This checker reads them. Others may, too.
    Checked(&'static Checker),
    /// They cannot show a violation, for this reason.
    Harmless(&'static str),
}

const fn use_of(kind: Kind) -> Use {
    match kind {
        Kind::Recovery | Kind::Wait => Use::Checked(&super::recovery::CHECKER),
        Kind::Probe => Use::Checked(&super::replica_state::CHECKER),
        Kind::Fetch => Use::Checked(&super::raw_fetch::CHECKER),
        Kind::FollowerFetch => Use::Checked(&super::served_batches::CHECKER),
        Kind::SessionFetch => Use::Checked(&super::fetch_sessions::CHECKER),
        Kind::ReadReplica => Use::Checked(&super::read_replicas::CHECKER),
        Kind::Assignment => Use::Checked(&super::reassignments::CHECKER),
        Kind::DeposedLeader => Use::Checked(&super::deposed_leader::CHECKER),
        Kind::NodeLog => Use::Checked(&super::node_logs::CHECKER),
        Kind::Disk | Kind::Log => Use::Checked(&super::disks::CHECKER),
        Kind::DiskUnread => Use::Checked(&super::coverage::CHECKER),
        Kind::Commit | Kind::Committed | Kind::TxnOffsets => {
            Use::Checked(&super::offset_commit::CHECKER)
        }
        Kind::CommittedUnread => Use::Checked(&super::readable_offsets::CHECKER),
        Kind::Promise | Kind::Exempt => Use::Checked(&super::under_replicated::CHECKER),
        Kind::RunConfig
        | Kind::KeyedRecords
        | Kind::Retention
        | Kind::LogBounds
        | Kind::Deleted => Use::Checked(&super::lost_write::CHECKER),
        Kind::Closing => Use::Checked(&super::writable::CHECKER),
        Kind::Shortage => Use::Checked(&super::shortage::CHECKER),
        Kind::Client => Use::Checked(&super::client_driver::CHECKER),
        Kind::Busy | Kind::Starved | Kind::Slo => Use::Checked(&super::sluggish::CHECKER),
        Kind::SequenceRefused => Use::Checked(&super::sequence_refused::CHECKER),
        Kind::Extra => Use::Checked(&super::extra_topics::CHECKER),
        Kind::Member => Use::Checked(&super::fenced_commit::CHECKER),
        Kind::Observation => Use::Checked(&super::observations::CHECKER),
        Kind::ProducerId | Kind::Topic | Kind::Reassignment | Kind::User | Kind::Answer => {
            Use::Checked(&super::admin::CHECKER)
        }
        Kind::Conformance => Use::Checked(&super::conformance::CHECKER),
        Kind::IsrChange => Use::Checked(&super::isr_changes::CHECKER),
        Kind::TxnWorkload | Kind::TxnEnd => Use::Checked(&super::transactions::outcomes::CHECKER),
        Kind::TxnInit => Use::Checked(&super::transactions::zombie::CHECKER),
        Kind::Isolation => Use::Checked(&super::transactions::read_uncommitted::CHECKER),
        Kind::Lso => Use::Checked(&super::transactions::last_stable::CHECKER),
        Kind::LsoWait => Use::Checked(&super::transactions::hanging::CHECKER),
        Kind::TxnClosing => Use::Checked(&super::transactions::closing::CHECKER),
        Kind::Producer => Use::Checked(&super::producer_order::CHECKER),
        Kind::RecordCheck => Use::Checked(&super::record_integrity::CHECKER),
        Kind::ConsumerGroup => Use::Checked(&super::start_position::CHECKER),
        Kind::Application => Use::Checked(&super::application::CHECKER),
        Kind::System => Use::Harmless("it selects the checkers that apply"),
        Kind::Plan => Use::Harmless("it repeats the options of the run, for `replay`"),
        Kind::Interrupted => Use::Harmless("it is a warning; the ledger shows what is unverified"),
        Kind::Source | Kind::SourceInfo | Kind::SourceIds | Kind::SourceLines => {
            Use::Harmless("it describes imported files")
        }
        Kind::Broker => Use::Harmless("imported log lines explain a finding, but prove none"),
        Kind::TxnLog => Use::Harmless("markers explain a finding; the reads show their effect"),
        Kind::WorkloadStopped => Use::Harmless("it marks where the final reads of a watch start"),
        Kind::BrokerState => Use::Harmless("`compare` compares it between systems"),
        Kind::MetadataChange => Use::Harmless("leaders and ISRs may change at any time"),
        Kind::UncheckedCommit | Kind::UncheckedCommitted => {
            Use::Harmless("a watch checks one window at a time, and skips `offset-commit`")
        }
    }
}

/// Returns the name of the checker that reads events of `kind`, or else why none needs to.
pub fn reader_of(kind: Kind) -> Result<&'static str, &'static str> {
    match use_of(kind) {
        Use::Checked(checker) => Ok(checker.name),
        Use::Harmless(reason) => Err(reason),
    }
}

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let observer = history.unknown_events.iter().map(|(name, events)| (name, events.first_index));
    let nemesis = history.faults().unknown.iter().map(|(name, index)| (name, *index));
    let mut unknown: Vec<(&String, u64)> = observer.chain(nemesis).collect();
    unknown.sort_unstable();
    unknown.dedup_by_key(|(name, _)| *name);
    if unknown.is_empty() {
        return;
    }
    let names = unknown.iter().take(MAX_NAMES);
    let mut names: Vec<String> =
        names.map(|(name, index)| format!("`{}` (index {index})", printable(name))).collect();
    names
        .extend((unknown.len() > MAX_NAMES).then(|| format!("{} more", unknown.len() - MAX_NAMES)));
    let reason = format!("no checker reads the events {}", names.join(", "));
    if history.run_config.is_some() && !history.source.is_imported() {
        let remedy = "check the history with the release that recorded it";
        findings.inconclusive(CHECK, Class::Safety, format!("{reason}; {remedy}"));
    } else {
        findings.skipped(CHECK, Class::Safety, reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_checked_event_has_a_checker_that_runs() {
        for name in Kind::ALL.iter().filter_map(|kind| reader_of(*kind).ok()) {
            assert!(super::super::CHECKERS.iter().any(|checker| checker.name == name), "{name}");
        }
    }
}
