//! Makes sure that no event of a run goes unread.
//!
//! Every kind of observer event is either read by a checker or declared harmless, in one exhaustive
//! match. In a run of our own, an event of an unknown kind makes the verdict unknown. An imported
//! history may contain other tools' events, which the verdict lists as not checked.

use history::History;
#[cfg(test)]
use history::ObserverKind as Kind;
use history::source::printable;

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

const CHECK: &str = "events.classified";

/// The maximum number of event names in one message.
const MAX_NAMES: usize = 8;

pub(crate) const CHECKER: Checker = overall("events", &[], check);

/// What becomes of the events of one kind.
#[cfg(test)]
enum Use {
    /// This checker reads them. Others may, too.
    Checked(&'static Checker),
    /// They cannot show a violation, for this reason.
    Harmless(&'static str),
}

#[cfg(test)]
const fn use_of(kind: Kind) -> Use {
    match kind {
        Kind::Recovery | Kind::Wait => Use::Checked(&crate::checks::liveness::recovery::CHECKER),
        Kind::Probe => Use::Checked(&crate::checks::replication::replica_state::CHECKER),
        Kind::Fetch => Use::Checked(&crate::checks::protocol::raw_fetch::CHECKER),
        Kind::FollowerFetch => Use::Checked(&crate::checks::visibility::served_batches::CHECKER),
        Kind::SessionFetch => Use::Checked(&crate::checks::protocol::fetch_sessions::CHECKER),
        Kind::ReadReplica => Use::Checked(&crate::checks::protocol::read_replicas::CHECKER),
        Kind::Assignment => Use::Checked(&crate::checks::replication::reassignments::CHECKER),
        Kind::DeposedLeader => Use::Checked(&crate::checks::replication::deposed_leader::CHECKER),
        Kind::Decision => Use::Checked(&crate::checks::decisions::CHECKER),
        Kind::NodeLog => Use::Checked(&crate::checks::replication::node_logs::CHECKER),
        Kind::Disk | Kind::Log => Use::Checked(&crate::checks::replication::disks::CHECKER),
        Kind::DiskUnread | Kind::Discovery => {
            Use::Checked(&crate::checks::coverage::evidence::CHECKER)
        }
        Kind::Commit | Kind::Committed | Kind::TxnOffsets => {
            Use::Checked(&crate::checks::groups::offset_commit::CHECKER)
        }
        Kind::CommittedUnread => Use::Checked(&crate::checks::liveness::readable_offsets::CHECKER),
        Kind::Promise | Kind::Exempt => Use::Checked(&crate::checks::visibility::CHECKER),
        Kind::RunConfig
        | Kind::KeyedRecords
        | Kind::Retention
        | Kind::Cleanup
        | Kind::LogBounds
        | Kind::Deleted => Use::Checked(&crate::checks::durability::lost_write::CHECKER),
        Kind::Closing => Use::Checked(&crate::checks::liveness::writable::CHECKER),
        Kind::LibraryClosing => Use::Checked(&crate::checks::coverage::libraries::CHECKER),
        Kind::Shortage => Use::Checked(&crate::checks::coverage::shortage::CHECKER),
        Kind::RigFailure => Use::Checked(&crate::checks::coverage::rig_failure::CHECKER),
        Kind::Client => Use::Checked(&crate::checks::coverage::client_driver::CHECKER),
        Kind::Busy | Kind::Starved | Kind::Slo => {
            Use::Checked(&crate::checks::liveness::sluggish::CHECKER)
        }
        Kind::SequenceRefused => Use::Checked(&crate::legacy::decided::SEQUENCES),
        Kind::Extra => Use::Checked(&crate::legacy::log_workload::CHECKER),
        Kind::Member => Use::Checked(&crate::legacy::fenced_commit::CHECKER),
        Kind::Observation => Use::Checked(&crate::checks::protocol::observations::CHECKER),
        Kind::ProducerId => Use::Checked(&crate::checks::protocol::producer_ids::CHECKER),
        Kind::Topic | Kind::Reassignment | Kind::User => {
            Use::Checked(&crate::legacy::decided::ADMIN)
        }
        Kind::Answer => Use::Checked(&crate::legacy::decided::RESPONSES),
        Kind::Conformance => Use::Checked(&crate::checks::protocol::conformance::CHECKER),
        Kind::IsrChange => Use::Checked(&crate::checks::replication::isr_changes::CHECKER),
        Kind::TxnWorkload | Kind::TxnEnd => {
            Use::Checked(&crate::checks::transactions::outcomes::CHECKER)
        }
        Kind::TxnInit => Use::Checked(&crate::checks::transactions::zombie::CHECKER),
        Kind::Isolation => Use::Checked(&crate::checks::transactions::read_uncommitted::CHECKER),
        Kind::Lso => Use::Checked(&crate::checks::transactions::last_stable::CHECKER),
        Kind::LsoWait => Use::Checked(&crate::checks::transactions::hanging::CHECKER),
        Kind::TxnClosing => Use::Checked(&crate::checks::transactions::closing::CHECKER),
        Kind::Producer => Use::Checked(&crate::checks::records::producer_order::CHECKER),
        Kind::RecordCheck => Use::Checked(&crate::checks::records::record_integrity::CHECKER),
        Kind::ConsumerGroup => Use::Checked(&crate::checks::records::start_position::CHECKER),
        Kind::Application => Use::Checked(&crate::application::checks::CHECKER),
        Kind::Lane => Use::Checked(&crate::lanes::check::CHECKER),
        Kind::Operator => Use::Checked(&crate::checks::replication::operator::CHECKER),
        Kind::Header => Use::Harmless("the reader checks the version, and takes the plan from it"),
        Kind::ClientCrash => Use::Harmless("it is a warning; the open operations are unknown"),
        Kind::System => Use::Harmless("it selects the checkers that apply"),
        Kind::TrailingBytes => Use::Harmless("it is a warning; client libraries ignore such bytes"),
        Kind::ReportedConfigs => {
            Use::Harmless("a difference is a warning, and the verdict follows the plan")
        }
        Kind::Episodes => Use::Harmless("the verdict lists them, and judges only what happened"),
        Kind::Plan => Use::Checked(&crate::checks::coverage::obligations::CHECKER),
        Kind::Interrupted => Use::Harmless("it is a warning; the ledger shows what is unverified"),
        Kind::Source | Kind::SourceInfo | Kind::SourceIds | Kind::SourceLines => {
            Use::Harmless("it describes imported files")
        }
        Kind::Broker => Use::Harmless("imported log lines explain a finding, but prove none"),
        Kind::TxnLog => Use::Harmless("markers explain a finding; the reads show their effect"),
        Kind::EarlierPowerLoss => Use::Harmless("it explains a finding, but permits none"),
        Kind::WorkloadStopped => Use::Harmless("it marks where the final reads of a watch start"),
        Kind::BrokerState => Use::Harmless("`compare` compares it between systems"),
        Kind::MetadataChange => Use::Harmless("leaders and ISRs may change at any time"),
        Kind::UncheckedCommit | Kind::UncheckedCommitted => {
            Use::Harmless("a watch checks one window at a time, and skips `offset-commit`")
        }
    }
}

/// Returns the name of the checker that reads events of `kind`, or else why none needs to.
#[cfg(test)]
pub(crate) fn reader_of(kind: Kind) -> Result<&'static str, &'static str> {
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
    let mut reason = Sentence::new("no checker reads the events");
    for (position, (name, index)) in unknown.iter().take(MAX_NAMES).enumerate() {
        let separator = if position == 0 { "" } else { "," };
        reason = reason.then(format!("{separator} `{}`", printable(name))).at(*index);
    }
    if unknown.len() > MAX_NAMES {
        reason = reason.then(format!(", {} more", unknown.len() - MAX_NAMES));
    }
    if history.run_config.is_some() && !history.source.is_imported() {
        let remedy = "check the history with the release that recorded it";
        findings.inconclusive(CHECK, Class::Safety, reason.then("; ").then(remedy));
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
            assert!(
                crate::judge::registry::CHECKERS.iter().any(|checker| checker.name == name),
                "{name}"
            );
        }
    }
}
