//! Parser for scripted fault schedules.
//!
//! Steps are separated by newlines or semicolons, and `#` starts a comment:
//!
//! ```text
//! 5s   kill followers:orders-0 as f
//! 15s  kill leader:orders-0 as l
//! 20s  partition isolate-one n2 as p
//! 25s  heal f
//! 30s  heal l
//! 40s  heal p
//! ```
//!
//! Fault and heal steps in scenario syntax are also accepted: `5s partition n1 from clients`,
//! `9s heal-partition`. Faults that the script does not heal are healed at the end of the run.

use std::collections::BTreeMap;
use std::time::Duration;

use thiserror::Error;

use crate::catalog::FaultKind;
use crate::fault_step::spaced;
use crate::outcome::millis;
use crate::program::condition::duration_of;
use crate::program::parse::{fault_or_heal, injection};
use crate::program::step::{Action, Program, Step};

/// An error from parsing a script.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("step {step}, `{text}`: {reason}")]
pub struct ScriptError {
    /// One-based step number.
    pub step: usize,
    /// The step as written.
    pub text: String,
    pub reason: String,
}

/// Parses a script. A fault's ID is the number of its step.
///
/// # Errors
/// Reports the first step that is invalid or out of time order.
pub(crate) fn script_track(text: &str) -> Result<Program, ScriptError> {
    let mut labels = BTreeMap::new();
    let mut steps: Vec<Step> = Vec::new();
    let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default());
    let written = lines.flat_map(|line| line.split(';')).map(str::trim).filter(|s| !s.is_empty());
    for (index, line) in written.enumerate() {
        let fail = |reason| ScriptError { step: index + 1, text: line.to_owned(), reason };
        let step = parse_step(line, index as u64 + 1, &mut labels).map_err(fail)?;
        if steps.last().is_some_and(|last| last.time() > step.time()) {
            return Err(fail("its time is earlier than that of the previous step".into()));
        }
        steps.push(step);
    }
    Ok(Program { steps })
}

fn parse_step(line: &str, number: u64, labels: &mut BTreeMap<String, u64>) -> Result<Step, String> {
    let mut words = line.split_whitespace();
    let time = words.next().unwrap_or_default();
    let time = Duration::from_millis(millis(duration_of(time.trim_end_matches(':'))?));
    let verb = words.next().ok_or("a fault or `heal` must follow the time")?;
    let rest: Vec<&str> = words.collect();
    if verb == "heal" {
        let [label] = rest[..] else {
            return Err("`heal` takes exactly one label".into());
        };
        let id = labels
            .remove(label)
            .ok_or_else(|| format!("no active fault has the label `{label}`"))?;
        return Ok(Step::at(time, Action::Heal(id)));
    }
    let (what, label) = match rest[..] {
        [ref what @ .., "as", label] => (what, Some(label)),
        ref what => (what, None),
    };
    let words = spaced(&format!("{verb} {}", what.join(" ")));
    let words: Vec<&str> = words.split_whitespace().collect();
    let action = match (injection(&words, number), fault_or_heal(&words)) {
        // `fill-disk n1` is a step, although `--nemesis` accepts its verb as a fault's name.
        (_, Some(action)) if FaultKind::by_verb(verb).is_some() => action?,
        (Ok(injection), _) if !injection.prefers_logger => Action::Inject(injection),
        (Ok(_), _) => return Err("`or Logger` is valid only in scenarios".into()),
        (_, Some(Ok(action))) => action,
        // If the verb also names a fault, the error of that form is more helpful, unless the step
        // names links.
        (_, Some(Err(reason))) if verb.parse::<FaultKind>().is_err() || words.contains(&"from") => {
            return Err(reason);
        }
        (Err(reason), _) => return Err(reason),
    };
    if let Some(label) = label
        && labels.insert(label.to_owned(), number).is_some()
    {
        return Err(format!("the label `{label}` belongs to a fault that is not healed yet"));
    }
    let step = Step::at(time, action);
    Ok(Step { id: step.fault().map(|_| number), ..step })
}

#[cfg(test)]
mod tests {
    use crate::{PartitionKind, StepAction, parse_script};

    #[test]
    fn script_parses_times_and_resolves_labels() {
        let steps = parse_script(
            "5s kill followers:t-0 as f  # comment\n 15s: pause leader as l; 20s heal f\n\n1m5s partition halves",
        )
        .unwrap();
        let seen: Vec<_> = steps
            .iter()
            .map(|step| (step.at_ms, step.id, matches!(step.action, StepAction::Heal)))
            .collect();
        assert_eq!(
            seen,
            [(5_000, 1, false), (15_000, 2, false), (20_000, 1, true), (65_000, 4, false)]
        );
        let StepAction::Inject(last) = &steps[3].action else { panic!("not an injection") };
        assert_eq!(last.partition, Some(PartitionKind::Halves));
    }

    #[test]
    fn script_accepts_scenario_steps() {
        let steps = parse_script(
            "1s kill leader of t-0, n2 as k; 2s cut n1 from clients; 3s reconnect n1 from clients\n\
             4s slow n1 to 30kbit; 5s hurry n1; 6s heal k; 7s fill-disk n1",
        );
        let actual = steps.unwrap().into_iter().map(|step| match step.action {
            StepAction::FaultStep(fault_step) => format!("inject: {fault_step}"),
            StepAction::HealStep(heal_step) => format!("heal: {heal_step}"),
            other => format!("{other:?}"),
        });
        assert_eq!(
            actual.collect::<Vec<_>>(),
            [
                "inject: kill leader of t-0,n2",
                "inject: partition n1 from clients",
                "heal: heal-partition n1 from clients",
                "inject: throttle n1 to 30kbit",
                "heal: unthrottle n1",
                "Heal",
                "inject: fill-disk n1",
            ]
        );
        let invalid = parse_script("1s cut n1").unwrap_err().to_string();
        assert!(invalid.contains("expected `partition ENDS from ENDS"), "{invalid}");
    }

    #[test]
    fn invalid_script_reports_step_and_reason() {
        let reason = |text: &str| parse_script(text).unwrap_err().to_string();
        assert!(reason("5 kill one").contains("is not a time"));
        assert!(reason("5s explode one").contains("unknown fault `explode`"));
        assert!(reason("5s kill").contains("must be followed by a target"));
        assert!(reason("5s kill everything").contains("unknown target"));
        assert!(reason("5s kill one; 4s kill one").contains("step 2"));
        assert!(reason("5s heal x").contains("no active fault has the label `x`"));
        assert!(reason("5s kill one as a; 6s kill one as a").contains("not healed yet"));
        assert!(reason("5s partition").contains("followed by a shape"));
        assert!(reason("5s partition n1 from x9").contains("got `x9`"));
        assert!(reason("5s kill one two").contains("unexpected argument `two`"));
    }
}
