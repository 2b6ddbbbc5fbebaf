//! `wrong-assignment`: the group coordinator must forward the members' subscriptions and the
//! leader's assignments unchanged.
//!
//! This checker applies only to older histories, in which the client itself recorded the violation.
//! Current histories are checked in `observations/`.

use history::{At, History, MemberValue};

use crate::checks::checker::{Checker, overall};
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    overall("wrong-assignment", &[AnomalyKind::WrongAssignment], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.members {
        let MemberValue::Mistold { group, generation, member, wanted: expected, told: actual } =
            value
        else {
            continue;
        };
        findings.add(AnomalyKind::WrongAssignment, Validity::False, || {
            let text = format!(
                "{group}: in generation {generation}, the coordinator forwarded {actual:?} instead \
                 of {expected:?} for member {member} (index {index})."
            );
            let mut example = Example::new(group, text);
            example.ops.push(*index);
            example
        });
    }
}
