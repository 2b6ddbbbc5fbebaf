//! `unchecked-fetch`: a leader served a Fetch request that it must reject.

use history::{Fetched, History, SERVED};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::names::RAW_FETCH;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = gray_box(RAW_FETCH, &[AnomalyKind::UncheckedFetch], check)
    .reading("response to a Fetch probe", |history| !history.fetches.is_empty());

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for fetched in &history.fetches {
        edges(fetched, findings);
    }
}

/// Checks that the leader rejected fetches with a wrong leader epoch (R31) or an offset far beyond
/// its log end. Any error is accepted, because the broker may have lost leadership.
fn edges(fetched: &Fetched, findings: &mut Findings) {
    let value = &fetched.value;
    let requests = [
        (&value.edges.older_epoch, "a stale leader epoch"),
        (&value.edges.newer_epoch, "a future leader epoch"),
        (&value.edges.beyond_end, "an offset far beyond the log end offset"),
    ];
    for (response, what) in requests {
        if response.as_deref() == Some(SERVED) {
            findings.add(AnomalyKind::UncheckedFetch, Validity::False, || {
                let text = format!(
                    "{}: {}, leader in epoch {}, returned no error for a Fetch with {what}.",
                    value.key, value.node, value.leader_epoch
                );
                Example { ops: vec![fetched.index], ..Example::new(&value.key, text) }
            });
        }
    }
}
