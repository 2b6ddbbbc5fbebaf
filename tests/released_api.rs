//! Uses released Rust items whose definitions have moved or grown. `cargo-semver-checks` covers the
//! rest, but does not follow a re-export from another crate.

use highwater::history::{Capability, NodeEvent};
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
fn variants_keep_their_discriminants() {
    assert_eq!([NodeEvent::Panic as u8, NodeEvent::Unknown as u8], [10, 11]);
    assert_eq!(Capability::Unknown as u8, 11);
}
