//! The timeline entries of transactions: commit requests, takeovers, markers and the last stable
//! offset.

use std::collections::BTreeSet;

use diagnosis::transaction_log::{logged_at, samples};
use history::{At, History, LsoValue, TxnEnd, TxnInitValue};

use crate::timeline_event::{Actor, OffsetEvent};

pub(crate) fn end_event(history: &History, end: &TxnEnd) -> OffsetEvent {
    let actor = Actor::Process(history.processes[history.op(end.op).process as usize]);
    let text = if end.commit { "commit requested" } else { "abort requested" };
    OffsetEvent::new(end.index.into(), end.time_ns, actor, text.to_owned())
}

/// Returns the samples in which the high watermark or the last stable offset crosses `offset`, and
/// the final content of the log there.
pub(crate) fn log_events(history: &History, partition: &str, offset: i64) -> Vec<OffsetEvent> {
    let mut last = (false, false);
    let crossings = samples(history, partition).filter(|At { value, .. }| {
        let now = (value.high_watermark > offset, value.last_stable > offset);
        std::mem::replace(&mut last, now) != now
    });
    let logged = logged_at(history, partition, offset).map(|logged| {
        let text = format!("final log has {}", logged.describe());
        OffsetEvent::new(logged.index, logged.time_ns, "observer", text)
    });
    crossings.map(sample_event).chain(logged).collect()
}

/// Returns the transactional events whose index is in `cited`.
pub(crate) fn cited_events(
    history: &History,
    partition: &str,
    cited: &BTreeSet<u64>,
) -> Vec<OffsetEvent> {
    let transactions = &history.transactions;
    let ends = transactions.ends.iter().filter(|end| cited.contains(&end.index.into()));
    let inits = transactions.inits.iter().filter(|init| cited.contains(&init.index));
    let waits = transactions.lso_waits.iter().filter(|wait| cited.contains(&wait.index));
    let waits = waits.filter_map(|At { index, time_ns, value }| {
        let text = format!(
            "last stable offset {}, high watermark {} after waiting {} ms",
            value.last_stable?, value.target?, value.timing.waited_ms
        );
        Some(OffsetEvent::new(*index, *time_ns, "observer", text))
    });
    let samples = samples(history, partition).filter(|sample| cited.contains(&sample.index));
    let ends = ends.map(|end| end_event(history, end));
    ends.chain(inits.map(init_event)).chain(waits).chain(samples.map(sample_event)).collect()
}

fn sample_event(At { index, time_ns, value }: &At<LsoValue>) -> OffsetEvent {
    let text = format!(
        "leader in epoch {}: last stable offset {}, high watermark {}",
        value.leader_epoch, value.last_stable, value.high_watermark
    );
    OffsetEvent::new(*index, *time_ns, &value.node, text)
}

fn init_event(At { index, time_ns, value }: &At<TxnInitValue>) -> OffsetEvent {
    let text = format!("initialized transactional id {}", value.transactional_id);
    OffsetEvent::new(*index, *time_ns, &format!("producer {}", value.producer), text)
}
