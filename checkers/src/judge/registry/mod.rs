//! The list of all checkers, and how their findings become a verdict. A checker that panics has an
//! unknown result, and the others still run.

mod events;
mod host_state;

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

use history::History;

use crate::algorithms::parallel::map_parallel;
use crate::application;
use crate::checks::checker::{Checker, Scope};
use crate::checks::custom::{self, CustomChecker};
use crate::checks::findings::Findings;
use crate::checks::{
    client_logs, coverage, decisions, durability, groups, liveness, protocol, records, replication,
    transactions, visibility,
};
use crate::lanes::{self, Recognize};
use crate::legacy;
use crate::model::capabilities::watches_exits;
use crate::model::order::{Orders, PartitionOrder};
use crate::verdict::RIG_FAILED;
use crate::verdict::class::Class;
use crate::verdict::gaps::{Gap, GapOrigin};
use crate::verdict::{CheckerReport, Validity, Verdict};
use host_state::HostState;

/// All checkers, in execution order.
pub(crate) const CHECKERS: &[&Checker] = &[
    &records::inconsistent_offsets::CHECKER,
    &records::duplicate::CHECKER,
    &durability::lost_write::CHECKER,
    &durability::deleted_keys::CHECKER,
    &records::aborted_read::CHECKER,
    &records::read_origin::CHECKER,
    &transactions::precommitted_read::CHECKER,
    &records::client_errors::CHECKER,
    &records::record_integrity::CHECKER,
    &records::poll_order::CHECKER,
    &records::start_position::CHECKER,
    &records::send_order::CHECKER,
    &records::producer_order::CHECKER,
    &records::realtime_order::CHECKER,
    &legacy::log_workload::CHECKER,
    &legacy::settled_lookups::CHECKER,
    &protocol::conformance::CHECKER,
    &legacy::fenced_commit::CHECKER,
    &protocol::producer_ids::CHECKER,
    &protocol::observations::CHECKER,
    &legacy::observations::CHECKER,
    &liveness::sluggish::CHECKER,
    &visibility::vanished::CHECKER,
    &transactions::torn_txn::CHECKER,
    &transactions::cycles::CHECKER,
    &transactions::outcomes::CHECKER,
    &transactions::zombie::CHECKER,
    &transactions::atomic_offsets::CHECKER,
    &transactions::exactly_once::CHECKER,
    &transactions::last_stable::CHECKER,
    &transactions::read_uncommitted::CHECKER,
    &transactions::hanging::CHECKER,
    &transactions::closing::CHECKER,
    &application::checks::CHECKER,
    &lanes::check::CHECKER,
    &liveness::recovery::CHECKER,
    &replication::replica_state::CHECKER,
    &visibility::CHECKER,
    &decisions::CHECKER,
    &durability::log_start::CHECKER,
    &durability::final_ends::LOG_START,
    &durability::final_ends::LOG_END,
    &replication::leader_epoch_caches::CHECKER,
    &protocol::raw_fetch::CHECKER,
    &visibility::served_batches::CHECKER,
    &protocol::fetch_sessions::CHECKER,
    &protocol::read_replicas::CHECKER,
    &replication::deposed_leader::CHECKER,
    &replication::reassignments::CHECKER,
    &replication::operator::CHECKER,
    &replication::node_logs::CHECKER,
    &liveness::node_exits::CHECKER,
    &coverage::tiered_storage::CHECKER,
    &replication::isr_changes::CHECKER,
    &liveness::stuck_shutdown::CHECKER,
    &replication::isr_thrash::CHECKER,
    &groups::offset_commit::CHECKER,
    &replication::disks::CHECKER,
    &liveness::writable::CHECKER,
    &liveness::readable_offsets::CHECKER,
    &legacy::decided::SEQUENCES,
    &legacy::decided::LOG_WORKLOAD,
    &legacy::decided::RESPONSES,
    &legacy::decided::JOINS,
    &legacy::decided::ASSIGNMENTS,
    &legacy::decided::ADMIN,
    &coverage::final_offsets::CHECKER,
    &coverage::idle_groups::CHECKER,
    &coverage::evidence::CHECKER,
    &coverage::obligations::CHECKER,
    &events::CHECKER,
    &coverage::exposure::CHECKER,
    &coverage::client_driver::CHECKER,
    &coverage::libraries::CHECKER,
    &legacy::stalls::CHECKER,
    &coverage::rig_failure::CHECKER,
    &coverage::shortage::CHECKER,
];

/// The sorted names of all anomalies. `docs/reference/anomalies.md` defines them.
pub static ANOMALIES: LazyLock<Vec<&'static str>> = LazyLock::new(|| {
    let all: BTreeSet<&str> =
        CHECKERS.iter().flat_map(|checker| checker.anomalies).map(|kind| kind.name()).collect();
    all.into_iter().collect()
});

/// Returns true if only gray-box checkers report `anomaly`, so clients alone cannot detect it.
pub fn is_gray_box(anomaly: &str) -> bool {
    let mut reporting = CHECKERS
        .iter()
        .filter(|checker| checker.anomalies.iter().any(|kind| kind.name() == anomaly));
    reporting.all(|checker| checker.is_gray_box)
}

/// A list of checkers. Its methods take and return one [`Findings`] per checker.
#[derive(Clone, Copy)]
pub(crate) struct Suite<'a>(&'a [&'a Checker]);

/// Returns the built-in checkers that apply to `history`.
pub(crate) fn built_in(history: &History) -> Suite<'static> {
    static FOR_LOGS: LazyLock<Vec<&Checker>> = LazyLock::new(|| client_logs::select(CHECKERS));
    Suite(if history.source.info.client_logs.is_some() { FOR_LOGS.as_slice() } else { CHECKERS })
}

impl Suite<'_> {
    pub(crate) fn check_partition(self, order: &PartitionOrder<'_>) -> Vec<Findings> {
        let findings = self.0.iter().map(|checker| match checker.scope {
            Scope::Partition(check) => guarded(|findings| check(order, findings)),
            Scope::Orders(_) | Scope::Lanes | Scope::Ledger(_) => Findings::default(),
        });
        findings.collect()
    }

    /// Runs the whole-history checkers and merges the results of [`Suite::check_partition`].
    pub(crate) fn check_history(
        self,
        orders: &Orders<'_>,
        history: &History,
        recognize: Recognize,
        per_partition: Vec<Vec<Findings>>,
    ) -> Vec<Findings> {
        let mut sums = map_parallel(self.0, |checker| match checker.scope {
            Scope::Orders(check) => guarded(|findings| check(orders, history, findings)),
            Scope::Lanes => {
                guarded(|findings| lanes::check::check(orders, history, recognize, findings))
            }
            Scope::Partition(_) | Scope::Ledger(_) => Findings::default(),
        });
        for found in per_partition {
            for (sum, more) in sums.iter_mut().zip(found) {
                sum.append(more);
            }
        }
        sums
    }

    /// Runs the ledger checkers and `custom`, and returns the verdict without statistics.
    pub(crate) fn verdict(
        self,
        sums: Vec<Findings>,
        custom: &[&dyn CustomChecker],
        history: &History,
        allow: &[String],
    ) -> Verdict {
        let recorded = history.run_config.iter().flat_map(|config| &config.allow);
        let mut verdict =
            Verdict { allowed: recorded.chain(allow).cloned().collect(), ..Verdict::default() };
        verdict.client = coverage::client_driver::client_name(history);
        let exhausted = sums.iter().any(|findings| findings.is_host_exhausted);
        let host = HostState::of(history, exhausted);
        let problem = if !history.rig_failures.is_empty() {
            Some(RIG_FAILED)
        } else if exhausted {
            Some("the host ran out of resources")
        } else {
            coverage::client_driver::has_failed(history).then_some("the client driver failed")
        };
        let mut report = |name: &str, mut findings: Findings| {
            // The rig saw those exits while it worked, and one of them may be what ended the run.
            let stands =
                name == liveness::node_exits::CHECKER.name && watches_exits(history) && !exhausted;
            if let Some(problem) = problem.filter(|_| !stands) {
                findings.excuse(problem);
            }
            findings.allow(&verdict.allowed);
            verdict.gaps.extend(findings.gaps().map(|(class, it)| host.attribute(name, class, it)));
            let report = verdict.checkers.entry(name.to_owned()).or_default();
            report.valid = report.valid.merge(findings.valid());
            report.anomalies.extend(findings.names());
            report.reasons.extend(findings.undecided().map(|(_, reason)| reason));
            findings
        };
        let mut all = Findings::default();
        let unobserved = |id: &str| history.system.as_ref()?.unobserved.get(id).cloned();
        let is_finished_run = history.plan.is_some() && !history.closing.is_empty();
        for (checker, mut findings) in self.0.iter().zip(sums) {
            if let Scope::Ledger(check) = checker.scope {
                findings.append(guarded(|findings| check(&all.ledger, history, findings)));
            }
            if let Some(reason) = checker.skip_reason(history) {
                if std::mem::take(&mut findings).valid() == Validity::False {
                    let reason = format!("it found a contradiction, but {reason}");
                    findings.inconclusive(checker.name, Class::Safety, reason);
                } else {
                    findings.skipped(checker.name, Class::Safety, reason);
                }
            } else if let Some(reason) = checker.missing_input(history) {
                findings.skipped(
                    checker.name,
                    Class::Safety,
                    unobserved(checker.name).unwrap_or(reason),
                );
            }
            for (id, class, reason) in checker.listed.iter().filter(|_| is_finished_run) {
                // Any other result of the check takes precedence.
                findings.skipped(
                    id,
                    *class,
                    unobserved(id).unwrap_or_else(|| (*reason).to_owned()),
                );
            }
            all.append(report(checker.name, findings));
        }
        for (id, reason) in history.system.iter().flat_map(|system| &system.unobserved) {
            all.skipped(id, Class::of(id), reason.clone());
        }
        for checker in custom {
            let id = format!("{}{}", custom::PREFIX, checker.name());
            all.append(report(
                &id,
                guarded(|findings| custom::run(*checker, &id, history, findings)),
            ));
        }
        verdict.valid = all.valid();
        verdict.classes = all.classes();
        verdict.checks = std::mem::take(&mut all.checks);
        verdict.ledger = Some(std::mem::take(&mut all.ledger));
        verdict.permissions = std::mem::take(&mut all.waivers).into_report();
        verdict.lanes = std::mem::take(&mut all.lanes);
        let evidence = all.visibility;
        verdict.anomalies = all.into_anomalies();
        verdict.update_guarantees(evidence);
        verdict
    }
}

/// Runs `check`. If it panics, keeps its findings so far and adds the panic as a reason for an
/// unknown result.
fn guarded(check: impl FnOnce(&mut Findings)) -> Findings {
    let mut findings = Findings::default();
    let outcome = catch_unwind(AssertUnwindSafe(|| check(&mut findings)));
    if let Err(panic) = outcome {
        findings.unknown(Class::Safety, crash_reason(&*panic));
    }
    findings
}

/// Records in `verdict` that `part` panicked, which makes it unknown at best.
pub(crate) fn crashed(mut verdict: Verdict, part: &str, panic: &(dyn Any + Send)) -> Verdict {
    let report = CheckerReport {
        valid: Validity::Unknown,
        anomalies: Vec::new(),
        reasons: vec![crash_reason(panic).into()],
    };
    verdict.valid = verdict.valid.merge(report.valid);
    let safety = verdict.classes.entry(Class::Safety).or_default();
    *safety = safety.merge(report.valid);
    let origin = GapOrigin::Unexplained;
    verdict.gaps.insert(Gap { checker: part.to_owned(), class: Class::Safety, origin });
    verdict.checkers.insert(part.to_owned(), report);
    verdict
}

fn crash_reason(panic: &(dyn Any + Send)) -> String {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    format!("internal error: the checker panicked: {text}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::checker::{self, per_partition};

    fn run_all(checkers: &[&Checker], orders: &Orders<'_>, history: &History) -> Verdict {
        let suite = Suite(checkers);
        let findings = suite.check_history(
            orders,
            history,
            |_, _| None,
            orders.map(|order| suite.check_partition(order)),
        );
        suite.verdict(findings, &[], history, &[])
    }

    #[test]
    fn anomaly_visible_to_clients_is_not_gray_box() {
        assert!(is_gray_box("replica-divergence"));
        assert!(!is_gray_box("lost-write"));
        // Both the disk checker and a poll checker report this one.
        assert!(!is_gray_box("read-uncommitted-hw"));
    }

    #[test]
    fn panic_makes_verdict_unknown_and_names_component() {
        let verdict = crashed(Verdict::default(), "statistics", &"on purpose");
        assert_eq!(verdict.valid, Validity::Unknown);
        let reasons = &verdict.checkers["statistics"].reasons;
        assert_eq!(reasons[..], ["internal error: the checker panicked: on purpose".into()]);
    }

    #[test]
    fn checker_is_skipped_only_if_the_system_lacks_its_capability() {
        let checker = checker::gray_box("disks", &[], |_, _, findings| {
            findings.unknown(Class::Safety, "unreadable".to_owned());
        })
        .requiring(history::Capability::KafkaDiskFormat);
        let check = |f: &str, capability: &str| {
            let value = format!(r#"{{"name":"x","version":"1","capabilities":["{capability}"]}}"#);
            let line = format!(
                r#"{{"index":0,"time":0,"process":"observer","type":"info","f":"{f}","value":{value}}}"#
            ) + "\n";
            let history = History::read(line.as_bytes()).unwrap();
            run_all(&[&checker], &Orders::new(&history), &history)
        };
        let skipped = check("system", "from-a-later-release");
        assert_eq!(skipped.valid, Validity::True);
        assert_eq!(skipped.checks["disks"].status, crate::CheckStatus::Skipped);
        let reason = skipped.checks["disks"].reason.clone();
        assert_eq!(reason, Some("x does not have the capability kafka-disk-format".into()));
        assert_eq!(check("system", "kafka-disk-format").valid, Validity::Unknown);
        assert_eq!(check("other", "").valid, Validity::Unknown, "no system is recorded");
    }

    #[test]
    fn contradiction_without_the_capability_is_undecided() {
        let checker = checker::gray_box("disks", &[], |_, _, findings| {
            let anomaly = crate::verdict::anomaly::AnomalyKind::DamagedBatch;
            findings.add(anomaly, Validity::False, crate::Example::default);
        })
        .requiring(history::Capability::KafkaDiskFormat);
        let mut run = crate::fixture::Fixture::default();
        run.observe("system", serde_json::json!({"name": "x", "version": "1", "capabilities": []}));
        let history = run.history();
        assert_eq!(run_all(&[&checker], &Orders::new(&history), &history).valid, Validity::Unknown);
    }

    #[test]
    fn checker_without_input_is_skipped_on_a_discovered_system() {
        let fetch = serde_json::json!({
            "node": "n1", "key": "t-0", "asked_ns": 0, "leader_epoch": 0, "from": 0,
            "high_watermark": 0, "last_stable": 0, "log_start": 0, "batches": [],
        });
        for (is_discovered, has_fetch, is_skipped) in
            [(true, false, true), (true, true, false), (false, false, false)]
        {
            let mut run = crate::fixture::Fixture::default();
            if is_discovered {
                run.observe("discovery", serde_json::json!({}));
            }
            if has_fetch {
                run.observe("fetch", fetch.clone());
            }
            let verdict = crate::judge(&run.send(0, 1).history(), &crate::Options::default());
            assert_eq!(verdict.checks.contains_key("raw-fetch"), is_skipped);
        }
    }

    fn crashes(_: &PartitionOrder<'_>, _: &mut Findings) {
        panic!("on purpose");
    }

    #[test]
    fn panicking_checker_is_unknown_and_others_still_report() {
        let lines = concat!(
            r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"send","value":[["send","k-0",1]]}"#,
            "\n",
            r#"{"index":1,"time":1,"process":0,"type":"fail","f":"send","value":[["send","k-0",1]]}"#,
            "\n",
            r#"{"index":2,"time":2,"process":1,"type":"invoke","f":"poll","value":[["poll"]]}"#,
            "\n",
            r#"{"index":3,"time":3,"process":1,"type":"ok","f":"poll","value":[["poll",{"k-0":[[0,1]]}]]}"#,
            "\n",
        );
        let history = History::read(lines.as_bytes()).unwrap();
        let orders = Orders::new(&history);
        let crashing = per_partition("crashing", &[], crashes);
        let checkers = [&crashing, &records::aborted_read::CHECKER];
        let alone = run_all(&checkers[..1], &orders, &history);
        assert_eq!(alone.valid, Validity::Unknown);
        assert_eq!(
            alone.checkers["crashing"].reasons,
            ["internal error: the checker panicked: on purpose".into()]
        );
        let both = run_all(&checkers, &orders, &history);
        assert_eq!(both.valid, Validity::False);
        assert_eq!(both.anomalies["G1a"].count, 1);
        assert_eq!(both.checkers["crashing"].valid, Validity::Unknown);
    }
}
