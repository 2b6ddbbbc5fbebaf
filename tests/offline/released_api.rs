//! Uses released Rust items whose definitions have moved or grown. `cargo-semver-checks` covers the
//! rest, but does not follow a re-export from another crate.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use highwater::checkers::{
    ApplicationLedger, CheckReport, Class, Durability, FailoverLedger, Gap, GapOrigin, Ledger,
    LostRecord, SituationReport, TransactionLedger, UsedPermission, Validity, Verdict, Visibility,
    VisibilityEvidence, judge,
};
use highwater::history::broker::{BrokerChange, Damage};
use highwater::history::{Capability, Effect, History, NodeEvent};
use highwater::workloads::LiveStats;
use highwater::workloads::plan::Compression;
use highwater::{BackendKind, ClusterPlan, Exit, Failure, Plan, Probing, SystemDir, SystemKind};

#[test]
fn moved_types_keep_their_paths() {
    let plan = Plan::default();
    let ClusterPlan { system, backend, .. } = plan.cluster;
    assert_eq!((system, backend), (SystemKind::Highwater, BackendKind::Namespaces));
    assert_eq!(plan.queue.producer.compression, Compression::None);
    let failure: Failure = SystemKind::from_directory("./missing").unwrap_err();
    assert_ne!(failure.exit, Exit::Valid);
    let _: Option<(Probing, SystemDir)> = None;
}

#[test]
fn results_of_checkers_keep_their_paths() {
    let history = History::read(
        &include_bytes!("../../checkers/tests/cases/lost-write/caught-hole.jsonl")[..],
    )
    .unwrap();
    let Verdict { valid, classes, .. } = judge(&history);
    assert_eq!((valid, classes[&Class::Safety]), (Validity::False, Validity::False));
    let _: Option<(Ledger, TransactionLedger, ApplicationLedger, FailoverLedger)> = None;
    let _: Option<(CheckReport, LostRecord, UsedPermission)> = None;
}

#[test]
fn results_keep_the_fields_of_8f52f42c() {
    let _ = |it: Durability| -> (Validity, [u64; 3]) {
        (it.valid, [it.acknowledged, it.verified, it.lost])
    };
    let _ = |it: Visibility| -> (Validity, Vec<String>, Option<String>, VisibilityEvidence) {
        (it.valid, it.anomalies, it.reason, it.evidence)
    };
    let _ = |it: VisibilityEvidence| -> [u64; 6] {
        [
            it.polls,
            it.acknowledgements,
            it.high_watermarks,
            it.uncompared,
            it.leader_samples,
            it.log_ends,
        ]
    };
    let _ = |it: Gap| -> (String, Class, GapOrigin) { (it.checker, it.class, it.origin) };
    let _ = |it: SituationReport| -> (bool, [Option<u64>; 2], Option<String>) {
        (it.reached, [it.index, it.time_ns], it.partition)
    };
    let _ = |it: Ledger| -> BTreeMap<String, u64> { it.expected_duplicates };
    let _ = |it: UsedPermission| -> Option<String> { it.open_end };
    let _ = |it: ApplicationLedger| -> (BTreeMap<String, u64>, bool, [u64; 4], [u64; 2]) {
        let ids = [it.filtered, it.aborted, it.aborted_but_processed, it.lost_inputs];
        (it.outputs, it.require_all, ids, [it.incidents, it.incidents_while_working])
    };
}

#[test]
fn results_and_events_keep_the_additions_of_877d77e4() {
    let _ = |it: Durability| -> u64 { it.excused };
    let _ = |it: Ledger| -> u64 { it.excused };
    let _ = |it: SituationReport| -> Option<Vec<String>> { it.operations };
    let _ = BrokerChange::SegmentDamage { offset: None, damage: Damage::NoSegment };
}

#[test]
fn live_stats_keep_the_addition_of_c4ee98d0() {
    let _: fn(&LiveStats) -> &AtomicU64 = |it| &it.empty_polls;
}

#[test]
fn broker_events_keep_the_variants_of_8f52f42c() {
    let name = String::new;
    let damages = [
        Damage::InvalidBytes { bytes: 0, resumes_at: None },
        Damage::TornTail { bytes: 0 },
        Damage::OffsetRegression { found: 0 },
        Damage::Exception { class: name() },
        Damage::IndexMismatch,
        Damage::Unreadable,
    ];
    let _ = damages.map(|damage| BrokerChange::SegmentDamage { offset: None, damage });
    let _ = [
        BrokerChange::TopicId { id: name() },
        BrokerChange::TopicDeleted { topic: name(), id: None },
        BrokerChange::ClusterId { id: name() },
        BrokerChange::ShutdownRequested { broker: 0 },
        BrokerChange::ControllerStarted,
        BrokerChange::Ready,
        BrokerChange::UnderMinIsr,
        BrokerChange::Rolled { offset: 0 },
        BrokerChange::SegmentBackdated { modified_ms: 0 },
        BrokerChange::LastLine,
        BrokerChange::Omitted,
        BrokerChange::Segment { base_offset: None, max_timestamp_ms: None, padding_bytes: 0 },
        BrokerChange::Checkpoint { high_watermark: 0 },
        BrokerChange::GroupOffset {
            group: name(),
            committed: None,
            log_end: None,
            has_consumer: None,
        },
        BrokerChange::GroupState { group: name(), is_rebalancing: false },
        BrokerChange::QuorumReplica { id: None, is_voter: false, lag: 0, lag_ms: None },
    ];
}

#[test]
fn variants_keep_their_discriminants() {
    assert_eq!([NodeEvent::Panic as u8, NodeEvent::Unknown as u8], [10, 11]);
    let added = [
        NodeEvent::UndatedSegmentDeletion,
        NodeEvent::FollowerIoError,
        NodeEvent::TopicChangeError,
        NodeEvent::ControllerElection,
        NodeEvent::RegistrationFault,
        NodeEvent::RemoteDeletion,
        NodeEvent::RemoteStop,
        NodeEvent::FencedShareState,
        NodeEvent::SkippedMarker,
    ];
    assert_eq!(added.map(|event| event as u8), [12, 13, 14, 15, 16, 17, 18, 19, 20]);
    assert_eq!([Capability::Unknown as u8, Capability::Failpoints as u8], [11, 12]);
    assert_eq!([Capability::ShareGroups as u8, Capability::DynamicQuorum as u8], [13, 14]);
    let effects = [Effect::VoterChange, Effect::LogDirMove, Effect::RemoteStoreFailure];
    assert_eq!(effects.map(|effect| effect as u8), [22, 23, 24]);
    let origins = [GapOrigin::Host, GapOrigin::Test, GapOrigin::Cluster, GapOrigin::Unexplained];
    assert_eq!(origins.map(|origin| origin as u8), [0, 1, 2, 3]);
}

#[test]
fn verdict_has_exactly_the_released_fields() {
    let verdict = judge(&History::default());
    let Verdict {
        valid,
        ledger,
        allowed,
        permissions,
        classes,
        checks,
        anomalies,
        checkers,
        stats,
        client,
        inputs,
    } = verdict.clone();
    assert_eq!(
        Verdict {
            valid,
            ledger,
            allowed,
            permissions,
            classes,
            checks,
            anomalies,
            checkers,
            stats,
            client,
            inputs
        },
        verdict
    );
}
