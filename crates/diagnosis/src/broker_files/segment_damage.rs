//! Assesses the parts of one replica's segments that are not valid batches in ascending order.
//!
//! An incomplete batch or a run of zeros is normal at the end of the active segment, and damage
//! anywhere else. Each cause is reported once per replica, at its lowest offset.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use history::broker::{BrokerChange as Change, Damage};

use crate::causes::Cause;
use crate::evidence::broker_logs::Event;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity, offset_range};
use crate::recognizers::anomalies::replicas::divergence::Listed;

const NO_SEGMENT: &str = "no segment, although other partitions there have one. Its records are \
                          lost, or the copy is incomplete.";

struct Flaw {
    cause: Cause,
    first: Option<i64>,
    /// The offset after the last affected one.
    end: Option<i64>,
    /// A description that continues the name of the replica.
    text: String,
}

/// `events` and the sorted `batches` are those of the replica `node`.
pub(crate) fn risks(
    partition: &str,
    node: &str,
    events: &[&Event],
    batches: &[Listed],
) -> Vec<Risk> {
    let bases = events.iter().filter_map(|event| match event.value.change {
        Change::Segment { base_offset, .. } => base_offset,
        _ => None,
    });
    let last_base = bases.max();
    let log_end = batches.last().map(|(it, _)| it.last.saturating_add(1)).max(last_base);
    let has_segment = !batches.is_empty()
        || events.iter().any(|it| matches!(it.value.change, Change::Segment { .. }));
    let repeated = repeated(batches);
    let has_repeats = repeated.is_some();
    let flaws = events.iter().filter_map(|event| {
        let flaw = match event.value.change {
            Change::SegmentDamage { damage: Damage::OffsetRegression { .. }, .. } if has_repeats => None,
            Change::SegmentDamage { offset, ref damage } => Some(of_damage(damage, offset, offset.is_some() && offset < last_base)),
            Change::Segment { base_offset: Some(base), padding_bytes: bytes @ 1.., .. } if Some(base) < last_base => {
                let text = format!("has {bytes} zero bytes at the end of segment {base}, which is not the active one.");
                Some(Flaw { cause: Cause::LogInvalidBytes, first: None, end: None, text })
            }
            Change::Checkpoint { high_watermark } if !has_segment => Some(absent_log(high_watermark)),
            Change::Checkpoint { high_watermark } => short_log(log_end?, high_watermark),
            _ => None,
        };
        Some((flaw?, event.index))
    });
    let mut by_cause: BTreeMap<Cause, Vec<_>> = BTreeMap::new();
    for (flaw, index) in flaws.chain(repeated) {
        by_cause.entry(flaw.cause).or_default().push((flaw, index));
    }
    let risks = by_cause.into_values().filter_map(|flaws| {
        let others = flaws.len() - 1;
        let (Flaw { cause, first, end, mut text }, index) =
            flaws.into_iter().min_by_key(|(it, _)| it.first.unwrap_or(i64::MAX))?;
        if others > 0 {
            let _ = write!(text, " Further such places: at least {others}.");
        }
        let severity = match cause {
            Cause::LogInvalidBytes | Cause::LogOffsetsOutOfOrder => Severity::Lost,
            Cause::LogIndexMismatch => Severity::Degraded,
            _ => Severity::AtRisk,
        };
        let conclusion = Conclusion::new(cause, Basis::Observed, format!("{node} {text}"));
        let diagnosis = Diagnosis {
            offsets: first
                .zip(end)
                .filter(|(first, end)| first < end)
                .map(|(first, end)| (first, end - 1)),
            is_lower_bound: others > 0 || cause == Cause::LogShortOfCheckpoint,
            ..conclusion.citing([index]).into_diagnosis("corruption", Some(partition))
        };
        Some(Risk { severity, first, diagnosis })
    });
    risks.collect()
}

fn of_damage(damage: &Damage, offset: Option<i64>, has_later_segment: bool) -> Flaw {
    let place = match offset {
        Some(next @ 1..) => format!("after offset {}", next - 1),
        _ => "before its first batch".to_owned(),
    };
    let flaw = |cause, text| Flaw { cause, first: offset, end: None, text };
    match *damage {
        Damage::InvalidBytes { bytes, resumes_at: end @ Some(next) } => {
            let text = format!(
                "has {bytes} invalid bytes {place}. Valid batches follow from offset {next}, so this is \
                 not a torn tail."
            );
            Flaw { end, ..flaw(Cause::LogInvalidBytes, text) }
        }
        Damage::TornTail { bytes } if !has_later_segment => flaw(
            Cause::LogTornTail,
            format!(
                "ends with {bytes} bytes of an incomplete batch {place}. A crash leaves that, and so \
             does a copy during a write."
            ),
        ),
        Damage::InvalidBytes { bytes, .. } | Damage::TornTail { bytes } => flaw(
            Cause::LogInvalidBytes,
            format!("has {bytes} invalid bytes {place}, up to the end of the segment."),
        ),
        Damage::OffsetRegression { found } => Flaw {
            first: Some(found),
            end: offset,
            ..flaw(Cause::LogOffsetsOutOfOrder, format!("goes back to offset {found} {place}."))
        },
        Damage::Exception { ref class } if class.ends_with("RecordException") => flaw(
            Cause::LogInvalidBytes,
            format!(
                "ended with {class} {place}. With log.preallocate=true, the zeros in an active \
             segment cause that too; the segment itself shows which it is."
            ),
        ),
        Damage::Exception { ref class } => flaw(
            Cause::LogUnreadable,
            format!("ended with {class} {place}, so the rest was not examined."),
        ),
        Damage::NoSegment => {
            flaw(Cause::LogHole, format!("has a directory for it but {NO_SEGMENT}"))
        }
        Damage::IndexMismatch => Flaw {
            first: None,
            ..flaw(
                Cause::LogIndexMismatch,
                "has an index entry that disagrees with its segment.".to_owned(),
            )
        },
        Damage::Unreadable => flaw(
            Cause::LogUnreadable,
            format!("has a line or record that cannot be parsed {place}."),
        ),
    }
}

/// Finds the offsets that different batches have. Identical ones may be from a file given twice.
fn repeated(batches: &[Listed]) -> Option<(Flaw, u64)> {
    let pairs = batches.iter().zip(batches.iter().skip(1));
    let mut overlaps = pairs
        .filter(|((a, _), (b, _))| a != b && b.first <= a.last && (a.epoch < 0) == (b.epoch < 0));
    let last = overlaps.clone().map(|((a, _), (b, _))| a.last.min(b.last)).max()?;
    let (_, (batch, index)) = overlaps.next()?;
    let text = format!(
        "has {} twice, in batches with different CRCs or epochs.",
        offset_range((batch.first, last))
    );
    Some((
        Flaw {
            cause: Cause::LogOffsetsOutOfOrder,
            first: Some(batch.first),
            end: last.checked_add(1),
            text,
        },
        *index,
    ))
}

fn absent_log(high_watermark: i64) -> Flaw {
    // The log start offset is unknown, and with it the first lost offset.
    let text = format!("has a checkpointed high watermark of {high_watermark} but {NO_SEGMENT}");
    Flaw { cause: Cause::LogShortOfCheckpoint, first: None, end: None, text }
}

fn short_log(log_end: i64, high_watermark: i64) -> Option<Flaw> {
    (log_end < high_watermark).then(|| Flaw {
        cause: Cause::LogShortOfCheckpoint,
        first: Some(log_end),
        end: Some(high_watermark),
        text: format!(
            "ends at offset {log_end}, below its checkpointed high watermark of {high_watermark}. \
             Committed records are lost, or the copy is incomplete or inconsistent."
        ),
    })
}
