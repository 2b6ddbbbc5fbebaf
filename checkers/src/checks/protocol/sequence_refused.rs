//! `sequence-refused`: an idempotent producer retries its batches in order until each is
//! acknowledged. The leader must recognize duplicates and accept the next sequence number (KIP-98).
//!
//! This checker applies only to older histories, in which the client itself recorded the violation.
//! Current histories are checked in `observations/`.

use history::History;

use crate::checks::checker::{Checker, overall};
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    overall("sequence-refused", &[AnomalyKind::SequenceRefused], check);

/// The number of consecutive rejections required for a finding. A single rejection may come from a
/// former leader with stale metadata.
pub(crate) const MIN_REJECTIONS: u32 = 3;

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let lasting =
        history.refused_sequences.iter().filter(|seen| seen.value.tries >= MIN_REJECTIONS);
    for seen in lasting {
        let refused = &seen.value;
        findings.add(AnomalyKind::SequenceRefused, Validity::False, || {
            let text = format!(
                "{}: the batch of producer {} with base sequence {} was rejected {} times in a \
                 row ({}), although all earlier batches were acknowledged (index {}).",
                refused.key,
                refused.producer_id,
                refused.sequence,
                refused.tries,
                refused.error,
                seen.index
            );
            let mut example = Example::new(&refused.key, text);
            example.ops.push(seen.index);
            example
        });
    }
}
