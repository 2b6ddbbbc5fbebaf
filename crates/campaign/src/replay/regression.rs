//! Turns reduced steps into a test that cannot pass because nothing happened.
//!
//! A step is *required* if it has no `try`: the run is then UNKNOWN unless the step succeeds. A wait
//! is required if it succeeded in every reproduction, and on a correct broker too. A wait that only
//! the defect satisfies, such as for the election of a replica outside the ISR, stays optional.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use checkers::clause_of;
use diagnosis::{Cause, DefectId};
use nemesis::FaultKind;
use nemesis::{Action, Condition, Start, Step};

use super::comments::capitalized;
use super::removal::{is_fault, refers_to};
use super::trial::Satisfied;
use crate::result::Target;

/// Timeout of the wait for the first message that a rule intercepts.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_TITLE_CHARS: usize = 80;

/// Requires the faults and waits that were `satisfied`. An attempt then ends as soon as it cannot
/// reach its state.
pub(super) fn requiring(mut steps: Vec<Step>, satisfied: &Satisfied) -> Vec<Step> {
    for (number, step) in (1..).zip(&mut steps) {
        // An optional `inject` is repeated until it has an effect.
        let can_be_required =
            step.start == Start::Next && !matches!(step.action, Action::Inject(_));
        step.may_fail &= !(can_be_required && satisfied.contains(&number));
    }
    steps
}

/// Returns true if a required wait was not `satisfied`, so that the run skipped the later steps.
pub(super) fn has_unmet_wait(steps: &[Step], satisfied: &Satisfied) -> bool {
    (1..).zip(steps).any(|(number, step)| {
        let waits = is_wait(step) || matches!(step.start, Start::When(..));
        waits && !step.may_fail && !step.follows && !satisfied.contains(&number)
    })
}

/// The steps of a reproduction, with a wait for the effect of each rule for messages.
#[derive(Clone)]
pub(super) struct Draft(Vec<(Step, Origin)>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Reduced,
    Added,
}

impl Draft {
    pub(super) fn new(steps: Vec<Step>) -> Self {
        let is_sequence =
            steps.iter().all(|it| it.start == Start::Next && it.action != Action::Track);
        let mut waits = BTreeMap::<_, Vec<_>>::new();
        for (wait, range) in
            (0..steps.len()).rev().filter(|_| is_sequence).filter_map(|at| effect_of(&steps, at))
        {
            // As the condition of a step that has none, it costs no step. The rule needs some time.
            let is_free = |at: &usize| {
                steps.get(*at).is_some_and(|it| it.acts() && !it.follows)
                    && !is_wait(&steps[at - 1])
                    && !waits.contains_key(at)
                    && !steps[*range.start()..*at].iter().all(Step::acts)
            };
            let position = range.clone().rfind(is_free).unwrap_or(*range.end());
            waits.entry(position).or_default().push(wait);
        }
        let mut all: Vec<_> = steps.into_iter().map(|it| (it, Origin::Reduced)).collect();
        for (position, waits) in waits.into_iter().rev() {
            all.splice(position..position, waits.into_iter().map(|it| (it, Origin::Added)));
        }
        Self(all)
    }

    /// Returns the number of steps in the test, if a correct broker satisfies all.
    pub(super) fn length(self) -> usize {
        folded(&self.0.into_iter().map(|it| it.0).collect::<Vec<_>>()).len()
    }

    /// Returns the steps for a correct broker, which may not reach every state.
    pub(super) fn optional(&self) -> Vec<Step> {
        let optional = |(step, _): &(Step, Origin)| Step {
            may_fail: step.may_fail || is_wait(step),
            ..step.clone()
        };
        self.0.iter().map(optional).collect()
    }

    /// Returns the test, given what a correct broker `satisfied` of [`Self::optional`]. Without such a
    /// run, no wait for a new leader or ISR member is required.
    pub(super) fn finish(self, satisfied: Option<&Satisfied>) -> Vec<Step> {
        let steps = (1..).zip(self.0).filter_map(|(number, (step, origin))| {
            let is_reached = match satisfied {
                Some(satisfied) => satisfied.contains(&number),
                None => origin == Origin::Reduced && !step.conditions().any(may_need_defect),
            };
            let may_fail = step.may_fail || (is_wait(&step) && !is_reached);
            (origin == Origin::Reduced || is_reached).then_some(Step { may_fail, ..step })
        });
        folded(&steps.collect::<Vec<_>>())
    }

    /// Like [`Self::finish`], but omits added waits, last first, while the test exceeds `max_steps`.
    pub(super) fn finish_within(
        self,
        mut satisfied: Option<Satisfied>,
        max_steps: usize,
    ) -> Vec<Step> {
        let mut added = (1..).zip(&self.0).filter(|it| it.1.1 == Origin::Added).collect::<Vec<_>>();
        loop {
            let test = self.clone().finish(satisfied.as_ref());
            match (added.pop(), &mut satisfied) {
                (Some((number, _)), Some(satisfied)) if test.len() > max_steps => {
                    satisfied.remove(&number);
                }
                _ => return test,
            }
        }
    }
}

const fn is_wait(step: &Step) -> bool {
    matches!(step.action, Action::Await(..))
}

const fn may_need_defect(condition: &Condition) -> bool {
    use Condition as C;
    matches!(
        condition,
        C::LeaderIs(..) | C::LeaderIsNot(..) | C::IsrIs(..) | C::IsrHas(..) | C::EpochIs(..)
    )
}

/// Returns the wait that shows that the rule at `position` took effect, and the positions up to
/// its heal. Returns `None` if the steps have such a wait.
fn effect_of(steps: &[Step], position: usize) -> Option<(Step, RangeInclusive<usize>)> {
    let (rule, later) = (&steps[position], &steps[position + 1..]);
    let Action::FaultStep(fault) = &rule.action else { return None };
    let is_awaited = later.first().is_some_and(|it| it.follows && is_wait(it))
        || later.iter().any(|it| is_wait(it) && refers_to(it, rule));
    if is_awaited || ![FaultKind::INTERCEPT, FaultKind::INTERCEPT_CLIENTS].contains(&fault.kind()) {
        return None;
    }
    let heal = later.iter().position(|it| it.action == Action::HealAll || refers_to(it, rule));
    let wait = Action::Await(Condition::Intercepted(fault.label().to_owned()), EFFECT_TIMEOUT);
    Some((wait.into(), position + 1..=position + 1 + heal.unwrap_or(later.len())))
}

/// Makes each required wait the condition of the next step, joins adjacent sleeps, and drops the
/// IDs and `then` prefixes that have become redundant.
fn folded(steps: &[Step]) -> Vec<Step> {
    let is_referenced = |id: u64| {
        steps.iter().any(|it| it.action == Action::Heal(id) || it.start == Start::With(id))
    };
    let mut all: Vec<Step> = Vec::new();
    for step in steps {
        if let Some(Step { action: Action::Wait(earlier), follows: false, .. }) = all.last_mut()
            && let Step { action: Action::Wait(time), start: Start::Next, follows: false, .. } =
                step
        {
            *earlier += *time;
            continue;
        }
        let last = all.last().filter(|it| !it.may_fail && !it.follows && !it.is_expectation());
        let is_named =
            matches!(step.action, Action::Inject(_)) || step.id.is_some_and(is_referenced);
        let mut step = Step {
            follows: step.follows && last.is_none(),
            id: step.id.filter(|_| is_named),
            ..step.clone()
        };
        let takes_condition = step.start == Start::Next
            && !step.may_fail
            && (step.acts() || matches!(step.action, Action::Wait(_)));
        if let Some(Step {
            action: Action::Await(condition, timeout), start: Start::Next, ..
        }) = last.filter(|_| takes_condition)
        {
            step.start = Start::When(condition.clone(), *timeout);
            all.pop();
        }
        all.push(step);
    }
    all
}

/// Returns a title such as `An acknowledged write was lost after a crash and a pause`.
pub fn title(target: &Target, steps: &[Step]) -> String {
    let mut faults: Vec<String> = Vec::new();
    for step in steps.iter().filter(|it| is_fault(it)) {
        let name = step.fault().map_or_else(|| "a reassignment".to_owned(), noun);
        faults.extend(Some(name).filter(|it| !faults.contains(it)));
    }
    let circumstances = match faults.split_last() {
        None => "without any fault".to_owned(),
        Some((last, [])) => format!("after {last}"),
        Some((last, others)) => format!("after {} and {last}", others.join(", ")),
    };
    let cause = target.defects.iter().find_map(DefectId::cause).map(Cause::title);
    let effect = target.anomalies.first().and_then(|it| clause_of(it)).map(capitalized);
    let titles = [cause, effect.as_ref().map(|it| format!("{it} {circumstances}")), effect];
    let short = titles.into_iter().flatten().find(|it| it.len() <= MAX_TITLE_CHARS);
    short.unwrap_or_else(|| target.to_string())
}

fn noun(fault: FaultKind) -> String {
    match fault {
        FaultKind::KILL => "a crash".to_owned(),
        FaultKind::STOP => "a shutdown".to_owned(),
        FaultKind::PAUSE => "a pause".to_owned(),
        FaultKind::PARTITION => "a network partition".to_owned(),
        FaultKind::INTERCEPT | FaultKind::INTERCEPT_CLIENTS => "message faults".to_owned(),
        kind => format!("the fault {kind}"),
    }
}

#[cfg(test)]
mod tests {
    use nemesis::Program;

    use super::super::comments::commented;
    use super::*;

    const RULE: &str = "responses Fetch from n1 to n2";

    fn parse(text: &str) -> Vec<Step> {
        text.parse::<Program>().unwrap().steps
    }

    /// Returns the test, given the numbers of the steps that a correct broker does not satisfy.
    fn test(unreached: Option<&[u64]>) -> Vec<String> {
        let steps = parse(&format!(
            "try hold {RULE} as 4\nsleep 1s\nsleep 500ms\ntry kill n1\nthen try await n1 is fenced\n\
             try pause n3\ntry await leader of t-0 is n2\nheal"
        ));
        let draft = Draft::new(requiring(steps, &(1..=8).collect()));
        assert!(draft.optional().iter().all(|it| it.may_fail == is_wait(it)));
        let satisfied = unreached.map(|it| (1..=9).filter(|number| !it.contains(number)).collect());
        draft.finish(satisfied.as_ref()).iter().map(Step::to_string).collect()
    }

    #[test]
    fn wait_is_required_only_if_a_correct_broker_satisfies_it() {
        let steps = |kill: &str, end: &[&str]| -> Vec<String> {
            let start =
                [&format!("hold {RULE}"), "sleep 1500ms", kill, "when n1 is fenced: pause n3"];
            start.iter().chain(end).map(|it| (*it).to_owned()).collect()
        };
        let (kill, optional) = (
            format!("when {RULE} intercepted within 3s: kill n1"),
            ["try await leader of t-0 is n2", "heal"],
        );
        assert_eq!(test(Some(&[])), steps(&kill, &["when leader of t-0 is n2: heal"]));
        assert_eq!(test(Some(&[8])), steps(&kill, &optional));
        assert_eq!(test(Some(&[4, 8])), steps("kill n1", &optional));
        assert_eq!(test(None), steps("kill n1", &optional));
    }

    #[test]
    fn step_that_failed_in_a_reproduction_stays_optional() {
        let steps =
            requiring(parse("try kill n1\ntry kill n2\nat 1s: try kill n3"), &[1, 3].into());
        assert!(steps.iter().map(|it| it.may_fail).eq([false, true, true]));
    }

    #[test]
    fn every_step_has_a_comment_and_the_title_is_short() {
        let steps = parse(&test(Some(&[8])).join("\n"));
        let text = commented(&steps, &[]);
        assert_eq!((parse(&text), text.matches("# ").count()), (steps.clone(), steps.len()));
        assert!(text.contains("# Once the controller has fenced n1, freeze n3.\n"), "{text}");
        let target = |defect: &str| Target {
            anomalies: vec!["G1a".into()],
            defects: vec![defect.to_owned().into()],
        };
        let effect = "A failed or aborted write was read";
        let expected = format!("{effect} after message faults, a crash and a pause");
        assert_eq!(title(&target("a"), &steps), expected);
        assert_eq!(title(&target("a"), &[]), format!("{effect} without any fault"));
        assert_eq!(title(&target("unclean-election"), &[]), Cause::UncleanElection.title());
        let text = commented(&parse("let L = leader of t-0\nkill L as 1\nheal 1"), &[]);
        assert!(
            text.contains("L stands for the leader of t-0.") && text.contains("# Restart L."),
            "{text}"
        );
    }
}
