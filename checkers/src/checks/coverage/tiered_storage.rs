//! Makes the verdict unknown if a run with tiered storage still had all records on local disks.

use std::collections::BTreeMap;

use history::History;
use history::lane::{LaneEvent, StorageEvent};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;

const CHECK: &str = "tiered-storage.segments-offloaded";

pub(crate) const CHECKER: Checker = gray_box("tiered-storage", &[], check).listing(&[(
    CHECK,
    Class::Safety,
    "the plan has no tiered storage",
)]);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    if !history.run_config.as_ref().is_some_and(|config| config.tiered_storage) {
        return;
    }
    let mut local_starts: BTreeMap<&str, i64> = BTreeMap::new();
    for replica in history.disks.iter().map(|disk| &disk.value) {
        let start = local_starts.entry(&replica.key).or_insert(replica.log_start);
        *start = replica.log_start.min(*start);
    }
    // Offsets between the log start offset and the first local segment exist only remotely.
    let is_offloaded = history.log_bounds.iter().map(|bounds| &bounds.value).any(|bounds| {
        local_starts.get(&*bounds.partition).is_some_and(|local| bounds.log_start < *local)
    });
    if is_offloaded || has_remote_lane_read(history) {
        findings.passed(CHECK, Class::Safety);
    } else {
        let reason = "no segment was deleted locally after its upload; run for longer".to_owned();
        findings.inconclusive_due_to(GapOrigin::Test, CHECK, Class::Safety, reason);
    }
}

/// Returns true if a leader served a lane a record below its local log start offset.
fn has_remote_lane_read(history: &History) -> bool {
    let mut first_offsets = BTreeMap::new();
    history.lanes.iter().map(|event| &event.value).any(|value| match &value.event {
        LaneEvent::Log(read) => {
            first_offsets
                .insert(&value.lane, read.records.first().map_or(i64::MAX, |it| it.offset));
            false
        }
        LaneEvent::Storage(StorageEvent::Tiers { local_start, .. }) => {
            first_offsets.get(&value.lane).is_some_and(|first| first < local_start)
        }
        _ => false,
    })
}
