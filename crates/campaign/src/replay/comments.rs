//! Says what each step of a reduced scenario does to the cluster.

use std::collections::BTreeSet;

use cluster::relay::{ClientAction, Message, Side};
use history::lane::{LanePlan, Step as LaneStep};
use nemesis::constructors::InterceptArgs;
use nemesis::{Action, Condition, Start, Step};
use nemesis::{FaultKind, FaultStep, Selector};

use super::removal::refers_to;

/// Formats `steps` with a comment above each. `lanes` are those of their scenario.
pub fn commented(steps: &[Step], lanes: &[LanePlan]) -> String {
    let entries = steps.iter().enumerate().map(|(position, step)| {
        let what = describe(step, &steps[..position], lanes);
        let comment = match &step.start {
            Start::When(condition, _) => format!("Once {}, {what}", state(condition)),
            _ => capitalized(&what),
        };
        format!("# {}.\n{step}", comment.replace(char::is_control, " "))
    });
    entries.collect::<Vec<_>>().join("\n")
}

/// Capitalizes a sentence, unless it starts with the name of a node or a topic.
pub(super) fn capitalized(text: &str) -> String {
    let is_word =
        text.split(' ').next().is_some_and(|it| it.bytes().all(|it| it.is_ascii_lowercase()));
    match text.split_at_checked(1) {
        Some((first, rest)) if is_word => first.to_uppercase() + rest,
        _ => text.to_owned(),
    }
}

fn nodes(who: &[Selector]) -> String {
    let name = |it: &Selector| match it {
        Selector::Leader(_) | Selector::Followers(_) | Selector::Controllers => format!("the {it}"),
        Selector::All => "all nodes".to_owned(),
        _ => it.to_string(),
    };
    who.iter().map(name).collect::<Vec<_>>().join(" and ")
}

fn describe(step: &Step, earlier: &[Step], lanes: &[LanePlan]) -> String {
    let has_load = earlier.iter().rev().find_map(|it| match it.action {
        Action::Load(on) | Action::Writes(on) => Some(on),
        _ => None,
    });
    match &step.action {
        Action::Load(true) => "start the producers and consumers".to_owned(),
        Action::Load(false) => "stop the producers and consumers".to_owned(),
        Action::Writes(true) => "resume the producers".to_owned(),
        Action::Writes(false) => {
            "pause the producers, whose writes could hide a stuck state".to_owned()
        }
        Action::Wait(_) if has_load == Some(true) => "let the clients write and read".to_owned(),
        Action::Wait(_) => "let the brokers react".to_owned(),
        Action::Let(names, who) => {
            let verb = if names.len() == 1 { "stands" } else { "stand" };
            format!("from here on, {} {verb} for {}", names.join(" and "), nodes(who))
        }
        Action::Send { must: true, .. } => "write records that must be acknowledged".to_owned(),
        Action::Send { .. } => "write records that may or may not be acknowledged".to_owned(),
        Action::FaultStep(fault) => effect(fault),
        Action::Heal(_) | Action::HealStep(_) => {
            match earlier.iter().rfind(|it| refers_to(step, it)).map(|it| &it.action) {
                Some(Action::FaultStep(fault)) => recovery(fault),
                Some(action) => format!("undo `{action}`"),
                None => "end these faults".to_owned(),
            }
        }
        Action::HealAll => "end all faults".to_owned(),
        Action::Await(condition, _) if step.may_fail => {
            format!("wait until {}, which a correct broker need not reach", state(condition))
        }
        Action::Await(condition, _) => format!("wait until {}", state(condition)),
        Action::Expect(condition, _) | Action::ExpectFor(condition, _) => {
            format!("fail unless {}", state(condition))
        }
        Action::ExpectRecovery(_) => "fail unless every partition recovers".to_owned(),
        Action::Elect(_) | Action::ElectAll => "elect the preferred leader".to_owned(),
        Action::Probe => "record the state of every replica".to_owned(),
        Action::Lanes(phase, _) | Action::LanesWithin(phase, _) => {
            let steps = lanes.iter().filter_map(|it| it.phases.get(*phase)).flatten();
            let mut seen = BTreeSet::new();
            let names: Vec<_> = steps.map(LaneStep::name).filter(|it| seen.insert(*it)).collect();
            if names.is_empty() {
                return "let the lane read its state again".to_owned();
            }
            format!("send the requests of phase {phase} below: {}", names.join(", "))
        }
        Action::Track => "run the next steps beside those of the other tracks".to_owned(),
        Action::Join => "wait for all tracks".to_owned(),
        action => format!("run `{action}`; see `highwater scenario guide`"),
    }
}

fn effect(fault: &FaultStep) -> String {
    let (first, second) = ends(fault);
    if let Some(rule) = fault.args::<InterceptArgs>() {
        return interception(rule, &first, &second);
    }
    match fault.kind() {
        FaultKind::KILL => format!("crash {first}"),
        FaultKind::STOP => format!("shut {first} down gracefully"),
        FaultKind::PAUSE => format!("freeze {first}"),
        FaultKind::PARTITION => format!("drop the packets from {first} to {second}"),
        kind => {
            let sentence = kind.spec().sentence.split(". ").next().unwrap_or_default();
            format!("on {first}: {}", sentence.trim_end_matches('.'))
        }
    }
}

/// Names the nodes of the first two selectors of `fault`.
fn ends(fault: &FaultStep) -> (String, String) {
    let mut ends = fault.who().map(nodes);
    (ends.next().unwrap_or_default(), ends.next().unwrap_or_default())
}

fn recovery(fault: &FaultStep) -> String {
    let (first, second) = ends(fault);
    if let Some(rule) = fault.args::<InterceptArgs>() {
        return format!("let the {} messages of {first} pass again", rule.message);
    }
    match fault.kind() {
        FaultKind::KILL | FaultKind::STOP => format!("restart {first}"),
        FaultKind::PAUSE => format!("let {first} continue"),
        FaultKind::PARTITION => format!("reconnect {first} to {second}"),
        kind => format!("let {first} recover from the {kind} fault"),
    }
}

fn interception(rule: &InterceptArgs, from: &str, to: &str) -> String {
    let (client, server) = if rule.side == Side::Requests { (from, to) } else { (to, from) };
    let text = match (rule.message, rule.action) {
        (message, ClientAction::Observe) => format!("count the {message} messages of {client}"),
        (Message::FETCH, ClientAction::Delay(_)) => {
            format!("make {client} replicate slowly from {server}")
        }
        (message, ClientAction::Delay(_)) => {
            format!("slow down the {message} requests of {client}")
        }
        (message, ClientAction::Reject(_)) => format!("reject the {message} requests of {client}"),
        (Message::FETCH, _) => format!("keep {client} from replicating the records of {server}"),
        (Message::BROKER_HEARTBEAT, _) => format!("cut off the heartbeats of {client}"),
        (Message::ALTER_PARTITION, _) if rule.side == Side::Requests => {
            format!("keep the ISR changes of {client} from the controller")
        }
        (Message::ALTER_PARTITION, _) => {
            format!("keep {client} from learning the results of its ISR changes")
        }
        (Message::QUORUM, _) => format!("keep new metadata from {to}"),
        (message, _) => format!("keep the {message} messages of {from} from {to}"),
    };
    match rule.skip {
        0 => text,
        count => format!("{text}, after {count} more"),
    }
}

fn state(condition: &Condition) -> String {
    let who = nodes(condition.who());
    match condition {
        Condition::LeaderIs(key, _) if who.is_empty() => format!("{key} has no leader"),
        Condition::LeaderIs(key, _) => format!("{} leads {key}", who.replace(" and ", " or ")),
        Condition::LeaderIsNot(key, _) => format!("another broker than {who} leads {key}"),
        Condition::IsrIs(key, _) => format!("the ISR of {key} is exactly {who}"),
        Condition::IsrHas(key, _) => format!("the ISR of {key} has {who}"),
        Condition::IsrLacks(key, _) => format!("the ISR of {key} lacks {who}"),
        Condition::Fenced(_) => format!("the controller has fenced {who}"),
        Condition::Alive(_) => format!("the controller has unfenced {who}"),
        Condition::Reached(_, key, _, offset) => {
            format!("{key} has reached offset {offset} on {who}")
        }
        Condition::Commits(key) => format!("the leader of {key} commits its whole log"),
        Condition::Intercepted(label) => {
            format!("one of the {} was intercepted", label.replace(" , ", " and "))
        }
        condition => condition.to_string(),
    }
}
