//! Finds the records that a consumer skipped when it reset an offset that was out of range.

use std::collections::BTreeMap;

use history::broker::BrokerChange as Change;

use crate::causes::Cause;
use crate::evidence::broker_logs::Event;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity, offset_range};

/// One reset. The Java client logs its two offsets in separate messages.
pub(crate) struct Reset<'a> {
    pub(super) event: &'a Event,
    pub(super) from: Option<i64>,
    pub(super) to: Option<(i64, u64)>,
    /// The log start offset at the time.
    start: Option<(i64, u64)>,
}

pub(crate) fn resets<'a>(events: &[&'a Event]) -> Vec<Reset<'a>> {
    let (mut resets, mut pending, mut start) = (Vec::<Reset>::new(), BTreeMap::new(), None);
    for &event in events {
        match &event.value.change {
            Change::LogStart { offset, .. } => start = Some((*offset, event.index)),
            Change::OffsetReset { from, to: target } => {
                let to = target.parse().ok().zip(Some(event.index));
                let first: Option<usize> = pending.remove(&event.value.node);
                if let Some(position) = first.filter(|_| from.is_none()) {
                    resets[position].to = to;
                    continue;
                }
                pending.extend(target.is_empty().then_some((&event.value.node, resets.len())));
                resets.push(Reset { event, from: *from, to, start });
            }
            _ => {}
        }
    }
    resets
}

impl Reset<'_> {
    /// Returns a finding if the position was below the log start offset.
    pub(crate) fn risk(&self, partition: &str) -> Option<Risk> {
        let from = self.from.filter(|from| *from >= 0)?;
        let start = self.start.filter(|(start, _)| *start > from);
        let (to, _) = self.to.or(start).filter(|(to, _)| *to > from)?;
        let (basis, reason) = match start {
            Some((start, _)) if start < to => (
                Basis::Observed,
                format!("Retention had deleted those below {start}, and it reset to the log end."),
            ),
            Some(_) => (Basis::Observed, "Retention had deleted them.".to_owned()),
            None => {
                (Basis::Inferred, "Its position was out of range, as after retention.".to_owned())
            }
        };
        let (offsets, is_lower_bound) = ((from, to - 1), self.to.is_none());
        let text = format!(
            "Consumer {} skipped {}{}. {reason}",
            self.event.value.node,
            if is_lower_bound { "at least " } else { "" },
            offset_range(offsets)
        );
        let cited = start.into_iter().chain(self.to).map(|it| it.1).chain([self.event.index]);
        let conclusion = Conclusion::new(Cause::ConsumerOvertakenByRetention, basis, text);
        let diagnosis = Diagnosis {
            offsets: Some(offsets),
            is_lower_bound,
            ..conclusion.citing(cited).into_diagnosis("offset-reset", Some(partition))
        };
        Some(Risk { severity: Severity::Lost, first: Some(from), diagnosis })
    }
}
