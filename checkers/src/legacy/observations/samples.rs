//! Checks sampled responses to Produce and Fetch after recovery. One sample may coincide with a
//! leader change, so a check fails only if all of its samples do.

use history::observation::{FETCH_WAKEUP_MS, Observed, RecordLimits, SAMPLES, Sample};
use history::{Expiry, History};

use crate::checks::findings::Findings;
use crate::checks::protocol::observations::series::{Series, Violation};
use crate::verdict::anomaly::AnomalyKind;

const NONE: i16 = 0;
const MESSAGE_TOO_LARGE: i16 = 10;
const INVALID_TIMESTAMP: i16 = 32;

enum Assessment {
    Correct,
    /// CPU starvation may explain the response.
    Unconfirmed,
    Incorrect {
        anomaly: AnomalyKind,
        text: String,
    },
}

pub(super) fn check(series: &Series<'_>, history: &History, findings: &mut Findings) {
    let mut taken = 0;
    let mut violations = Vec::new();
    for event in &series.events {
        let Observed::Sample { broker, sample } = event.value else { continue };
        taken += 1;
        match assess(sample) {
            Assessment::Correct => return series.pass(findings),
            Assessment::Unconfirmed => {}
            Assessment::Incorrect { anomaly, text } => {
                let text = format!("{broker} {text}");
                violations.push(Violation { anomaly, index: event.index, text });
            }
        }
    }
    if violations.len() >= SAMPLES {
        series.fail_if_recovered(violations.swap_remove(0), history, findings);
    } else if taken > 0 {
        let reason = format!(
            "no response was as expected, but only {} of {SAMPLES} were confirmed violations",
            violations.len()
        );
        series.inconclusive(&reason, findings);
    }
}

fn assess(sample: &Sample) -> Assessment {
    let (anomaly, text) = match sample {
        Sample::Produce { limits, age_ms, bytes, error_code } => {
            let expected = expected_error(limits, *age_ms, *bytes);
            if *error_code == expected {
                return Assessment::Correct;
            }
            let (actual, expected) = (error_name(*error_code), error_name(expected));
            let record = format!("a record of {bytes} bytes and age {age_ms} ms");
            (
                AnomalyKind::WrongTopic,
                format!("returned {actual} for {record}; expected {expected}"),
            )
        }
        Sample::Resend { original_offset, offset, error } => {
            let moved = offset.filter(|offset| offset != original_offset);
            let actual = moved.map(|offset| format!("offset {offset}")).or_else(|| error.clone());
            let Some(actual) = actual else { return Assessment::Correct };
            let expected = format!("expected its original offset {original_offset}");
            (AnomalyKind::WrongAnswer, format!("returned {actual} for a resent batch; {expected}"))
        }
        Sample::WaitingFetch { delay_ms: ..FETCH_WAKEUP_MS, .. }
        | Sample::AcksZero { disconnected: true } => return Assessment::Correct,
        Sample::WaitingFetch { delay_ms, expiry: Some(Expiry::Elapsed) } => (
            AnomalyKind::LateFetch,
            format!("completed a waiting Fetch {delay_ms} ms after acknowledging a new record"),
        ),
        Sample::AcksZero { disconnected: false } => (
            AnomalyKind::SilentFailure,
            "is not the leader, but kept the connection open after a Produce with acks=0".into(),
        ),
        _ => return Assessment::Unconfirmed,
    };
    Assessment::Incorrect { anomaly, text }
}

const fn expected_error(limits: &RecordLimits, age_ms: i64, bytes: usize) -> i16 {
    if bytes > limits.max_bytes {
        MESSAGE_TOO_LARGE
    } else if age_ms > limits.before_max_ms || age_ms.saturating_neg() > limits.after_max_ms {
        INVALID_TIMESTAMP
    } else {
        NONE
    }
}

fn error_name(code: i16) -> String {
    match code {
        NONE => "no error".to_owned(),
        MESSAGE_TOO_LARGE => "MESSAGE_TOO_LARGE".to_owned(),
        INVALID_TIMESTAMP => "INVALID_TIMESTAMP".to_owned(),
        _ => format!("error {code}"),
    }
}
