//! Scripted fault schedules: their syntax, their order, and their form in a plan.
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
//!
//! A plan stores each step in the syntax of programs, which also states its ID and its seed:
//! `at 5s: try inject kill followers:orders-0 seed=1 as 1`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serializer, de};
use thiserror::Error;

use super::fault_step::spaced;
use crate::fault::outcome::millis;
use crate::faults::FaultKind;
use crate::program::condition::duration_of;
use crate::program::parse::{fault_or_heal, injection};
use crate::program::step::{Action, Injection, Program, Step};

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
pub fn parse_script(text: &str) -> Result<Vec<Step>, ScriptError> {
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
    Ok(steps)
}

/// Returns the script that runs each action at its time.
pub fn script_of(actions: impl IntoIterator<Item = (Duration, Action)>) -> Vec<Step> {
    (1..).zip(actions).map(|(number, (time, action))| timed(time, action, number)).collect()
}

/// Creates step `number` of a script, whose times are whole milliseconds.
fn timed(time: Duration, action: Action, number: u64) -> Step {
    let step = Step::at(Duration::from_millis(millis(time)), action);
    Step { id: step.fault().map(|_| number), ..step }
}

/// Formats `script` for [`parse_script`].
pub fn script_text(script: &[Step]) -> String {
    let mut text = String::new();
    for step in script {
        let words = match &step.action {
            Action::Inject(Injection { fault, shape, target, .. }) => {
                let shape = shape.map_or_default(|shape| format!(" {shape}"));
                let target = target.as_ref().map_or_default(|it| format!(" {it}"));
                format!("{fault}{shape}{target}")
            }
            Action::Heal(id) => format!("heal f{id}"),
            action => action.to_string(),
        };
        let label = step.id.map_or_default(|id| format!(" as f{id}"));
        let _ = writeln!(text, "{}ms {words}{label}", millis(step.time().unwrap_or_default()));
    }
    text
}

/// Returns the track that runs `script`. Steps with the same time run in the order of their numbers,
/// except that `heal` has the number of its fault. An earlier fault thus ends before the next starts.
pub(crate) fn to_track(script: &[Step]) -> Program {
    let mut steps: Vec<(u64, &Step)> = (1..).zip(script).collect();
    steps.sort_by_key(|(number, step)| match step.action {
        Action::Heal(id) => (step.time(), id),
        _ => (step.time(), step.id.unwrap_or(*number)),
    });
    Program { steps: steps.into_iter().map(|(_, step)| step.clone()).collect() }
}

pub(crate) fn serialize<S: Serializer>(script: &[Step], output: S) -> Result<S::Ok, S::Error> {
    output.collect_seq(script.iter().map(Step::to_string))
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Step>, D::Error> {
    let read = |text: &String| {
        stored_step(text).map_err(|it| de::Error::custom(format!("script step `{text}`: {it}")))
    };
    Vec::<String>::deserialize(input)?.iter().map(read).collect()
}

fn stored_step(text: &str) -> Result<Step, String> {
    let step = Step::read(text)?;
    let is_fault_or_heal = matches!(
        step.action,
        Action::Inject(_) | Action::FaultStep(_) | Action::Heal(_) | Action::HealStep(_)
    );
    let time = step.time().unwrap_or_default();
    if is_fault_or_heal && step == timed(time, step.action.clone(), step.id.unwrap_or_default()) {
        Ok(step)
    } else {
        Err("expected `at TIME: try FAULT as N` or `at TIME: try HEAL`".to_owned())
    }
}

fn parse_step(line: &str, number: u64, labels: &mut BTreeMap<String, u64>) -> Result<Step, String> {
    let mut words = line.split_whitespace();
    let time = words.next().unwrap_or_default();
    let time = duration_of(time.trim_end_matches(':'))?;
    let verb = words.next().ok_or("a fault or `heal` must follow the time")?;
    let rest: Vec<&str> = words.collect();
    if verb == "heal" {
        let [label] = rest[..] else {
            return Err("`heal` takes exactly one label".into());
        };
        let id = labels
            .remove(label)
            .ok_or_else(|| format!("no active fault has the label `{label}`"))?;
        return Ok(timed(time, Action::Heal(id), number));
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
    Ok(timed(time, action, number))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn script_parses_times_and_resolves_labels() {
        let steps = parse_script(
            "5s kill followers:t-0 as f  # comment\n 15s: pause leader as l; 20s heal f\n\n1m5s partition halves",
        )
        .unwrap();
        assert_eq!(
            Program { steps }.to_string(),
            "at 5s: try inject kill followers:t-0 seed=1 as 1\n\
             at 15s: try inject pause leader seed=2 as 2\n\
             at 20s: try heal 1\n\
             at 65s: try inject partition halves seed=4 as 4"
        );
    }

    #[test]
    fn heal_precedes_a_later_fault_with_the_same_time() {
        let script = parse_script("1s kill n1 as a; 2s kill n2; 2s start n2; 2s heal a").unwrap();
        let track = to_track(&script);
        let order = track.steps.iter().map(|step| script.iter().position(|it| it == step).unwrap());
        assert_eq!(order.collect::<Vec<_>>(), [0, 3, 1, 2]);
    }

    #[test]
    fn script_survives_a_plan_and_its_own_syntax() {
        let script = parse_script(
            "1s kill n1+n2 as a; 1500ms partition isolate-one zone; 2s heal a; 3s topics\n\
             4s impair n1 from clients by delay=20ms; 5s repair; 6s fill-disk n1,n2\n\
             7s reject Fetch from n1 to n2 with OFFSET_OUT_OF_RANGE",
        )
        .unwrap();
        let stored = serialize(&script, serde_json::value::Serializer).unwrap();
        assert_eq!(deserialize(stored).unwrap(), script);
        assert_eq!(parse_script(&script_text(&script)).unwrap(), script);
    }

    #[test]
    fn stored_step_must_be_a_timed_fault_or_heal() {
        for text in
            ["at 1s: try read t-0", "try kill n1 as 1", "at 1s: try kill n1", "at 1s: heal 1"]
        {
            let error = deserialize(json!([text])).unwrap_err().to_string();
            assert!(error.starts_with(&format!("script step `{text}`: expected `at")), "{error}");
        }
    }

    #[test]
    fn script_accepts_scenario_steps() {
        let steps = parse_script(
            "1s kill leader of t-0, n2 as k; 2s partition n1 from clients; 3s heal-partition n1 from clients\n\
             4s throttle n1 to 30kbit; 5s unthrottle n1; 6s heal k; 7s fill-disk n1",
        );
        let actual = steps.unwrap().into_iter().map(|step| match step.action {
            Action::FaultStep(fault_step) => format!("inject: {fault_step}"),
            Action::HealStep(heal_step) => format!("heal: {heal_step}"),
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
                "Heal(1)",
                "inject: fill-disk n1",
            ]
        );
        let invalid = parse_script("1s partition-one-way n1").unwrap_err().to_string();
        assert!(invalid.contains("expected `partition-one-way ENDS from ENDS"), "{invalid}");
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
