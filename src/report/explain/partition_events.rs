//! The timeline of faults, leaders and ISRs for an anomaly that involves no specific record.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use checkers::{Example, FaultWindow, times_of};
use history::{History, Probe};

use super::Moment;
use crate::report::offset_events::fault;

/// Maximum gap between two faults of the same timeline.
const GAP_NS: u64 = 5_000_000_000;
/// Time included after the last event that the anomaly cites.
const AFTER_NS: u64 = 1_000_000_000;

/// Returns the time range from the first of the closely spaced faults before `example` to just
/// after its last event, in nanoseconds since the start of the run.
pub(super) fn time_of(
    history: &History,
    example: &Example,
    faults: &[FaultWindow],
) -> Option<RangeInclusive<u64>> {
    let times = times_of(history, example.ops.iter().copied());
    let (first, last) = (*times.values().min()?, *times.values().max()?);
    let mut from = first;
    while let Some(earlier) = faults
        .iter()
        .filter(|fault| fault.start_ns < from && fault.end_ns + GAP_NS >= from)
        .map(|fault| fault.start_ns)
        .min()
    {
        from = earlier;
    }
    Some(from..=last + AFTER_NS)
}

/// Returns the faults and the leader and ISR changes of partition `key` within `time`, plus the
/// probes whose history indices are in `cited`.
pub(super) fn partition_events(
    history: &History,
    key: &str,
    time: &RangeInclusive<u64>,
    cited: &BTreeSet<u64>,
) -> Vec<Moment> {
    let number = history.probed.find(key);
    let looks = history.probes.iter().filter(|look| Some(look.key) == number);
    let mut last: Option<(i32, BTreeSet<i32>)> = None;
    let mut moments = Vec::new();
    for look in looks.filter(|look| time.contains(&look.answered_ns)) {
        let isr: BTreeSet<i32> = look.state.isr.iter().copied().collect();
        let state = (look.state.leader_epoch, isr);
        // Ignore stale state from a deposed leader.
        let is_news =
            look.leads && last.as_ref().is_none_or(|last| state.0 >= last.0 && state != *last);
        if is_news || cited.contains(&look.index) {
            moments.push(told(history, look));
        }
        if is_news {
            last = Some(state);
        }
    }
    let notes = history.nemesis.iter().filter(|note| time.contains(&note.time_ns));
    moments.extend(notes.filter_map(|note| {
        Some(Moment {
            time_ns: i64::try_from(note.time_ns).unwrap_or(i64::MAX),
            place: format!("history.jsonl:{}", note.index + 1),
            who: "nemesis".to_owned(),
            what: fault(&note.function, &note.value)?,
        })
    }));
    moments
}

fn told(history: &History, look: &Probe) -> Moment {
    let state = &look.state;
    let isr = state.isr.iter().map(|id| format!("n{id}")).collect::<Vec<_>>().join(", ");
    let role = if look.leads { "leads" } else { "follows in" };
    Moment {
        time_ns: i64::try_from(look.answered_ns).unwrap_or(i64::MAX),
        place: format!("history.jsonl:{}", look.index + 1),
        who: history.probed.get(look.node).to_owned(),
        what: format!(
            "{role} epoch {}, ISR {isr}; log end {}, high watermark {}",
            state.leader_epoch, state.log_end, state.high_watermark
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeline_starts_at_the_first_of_closely_spaced_faults() {
        let line = r#"{"index":0,"time":30000000000,"process":"observer","type":"info","f":"recovery","value":{}}"#;
        let history = History::read(format!("{line}\n").as_bytes()).unwrap();
        let fault = |start_s: u64, end_s: u64| FaultWindow {
            start_ns: start_s * 1_000_000_000,
            end_ns: end_s * 1_000_000_000,
            ..FaultWindow::default()
        };
        let example = Example { ops: vec![0], ..Example::default() };
        let of = |faults: &[FaultWindow]| time_of(&history, &example, faults).unwrap();
        assert_eq!(of(&[]), 30_000_000_000..=31_000_000_000);
        let faults = [fault(1, 2), fault(10, 15), fault(18, 29), fault(40, 50)];
        assert_eq!(of(&faults), 10_000_000_000..=31_000_000_000);
    }
}
