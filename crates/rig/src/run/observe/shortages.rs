//! Records the resources that the nodes and the rig run out of.
//!
//! A fault excuses a full disk only for a limited time, so a node's message must be recorded soon
//! after it is logged.

use std::path::Path;

use cluster::scan_log_for_exhaustion;
use history::ObserverEvent;
use history::{Record, Resource, ShortageValue};
use tracing::debug;

/// Records the nodes' last `shortages`, and those of the rig of the run in `dir`.
pub(crate) fn record_final(mut shortages: Vec<ShortageValue>, dir: &Path, recorder: &dyn Record) {
    let own = scan_log_for_exhaustion(&dir.join("driver.log")).unwrap_or_default();
    // Count only open files and threads for the rig. Its log also mentions resources that
    // faults exhaust on purpose.
    let own =
        own.into_iter().filter(|(of, _)| matches!(of, Resource::OpenFiles | Resource::Threads));
    shortages.extend(own.map(|(of, told_by)| ShortageValue {
        node: "driver".to_owned(),
        of,
        told_by,
    }));
    record(shortages, recorder);
}

pub(crate) fn record(shortages: Vec<ShortageValue>, recorder: &dyn Record) {
    for shortage in shortages {
        // Quoting the message would make it look like a shortage of the rig.
        debug!("{} ran out of {}", shortage.node, shortage.of);
        recorder.record(ObserverEvent::Shortage(shortage).into());
    }
}
