//! `stuck-group`: after recovery, a new member of an otherwise empty group was not assigned every
//! partition in time, leaving partitions without a consumer.
//!
//! This checker applies only to older histories, in which the client itself recorded the violation.
//! Current histories are checked in `observations/`.

use history::{At, History, MemberValue};

use crate::checks::checker::{Checker, overall};
use crate::checks::liveness::recovery::fail_if_recovered;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;

pub(crate) const CHECKER: Checker = overall("stuck-group", &[AnomalyKind::StuckGroup], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.members {
        let MemberValue::JoinedLast { group, lacks, waited_ms, deadline_ms } = value else {
            continue;
        };
        if lacks.is_empty() || waited_ms < deadline_ms {
            continue;
        }
        let what = format!(
            "{waited_ms} ms after joining, the group's only member was not assigned {}",
            lacks.join(", ")
        );
        fail_if_recovered(history, *index, (AnomalyKind::StuckGroup, group, &what), findings);
    }
}
