//! The parser of programs, with steps such as `pause L` or `await isr of t-0 is L,F within 20s`.

use std::str::FromStr;
use std::time::Duration;

use cluster::probe::CoordinatorKind;
use cluster::{NodeName, no_such};
use history::NodeEvent;
use history::risky_state::RiskyState;
use serde::Deserialize as _;

use super::condition::{condition, duration_of, expectable_condition, offset_of};
use super::fault_step::{FaultStep, HealStep, spaced};
use super::step::{
    Acks, Action, ApplicationStep, DEFAULT_TIMEOUT, Injection, LOGGER, Program, RecordKey, Start,
    Step, TransactionStep, Trigger, UpgradeStep,
};
use crate::fault::spec::Victims;
use crate::faults::FaultKind;
use crate::nodes::selector::{Selector, fault_nodes, key_of, names, nodes};
use crate::nodes::target::NodeTarget;

impl FromStr for Program {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_steps(text).map(|steps| Self { steps })
    }
}

/// Parses one step per line. `#` starts a comment.
///
/// # Errors
/// Reports the first invalid line, or that there are no steps.
pub fn parse_steps(text: &str) -> Result<Vec<Step>, String> {
    let steps = numbered_steps(text).map(|(number, line, step)| {
        step.map_err(|reason| format!("step line {number}, `{line}`: {reason}"))
    });
    let steps = steps.collect::<Result<Vec<_>, _>>()?;
    if steps.is_empty() {
        return Err("`steps` is empty".into());
    }
    Ok(steps)
}

/// Yields the one-based number, text and parse result of each line that contains a step.
pub fn numbered_steps(text: &str) -> impl Iterator<Item = (usize, &str, Result<Step, String>)> {
    history::fault::step_lines(text).map(|(number, line)| (number, line, line.parse()))
}

impl FromStr for Step {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let step = Self::read(text)?;
        if let Action::FaultStep(fault) = &step.action {
            fault.check_for_verdict()?;
        }
        Ok(step)
    }
}

impl Step {
    /// Parses a step, even one that a run with a verdict may not use.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        let (start, text) = match text.split_whitespace().next() {
            Some(word @ ("at" | "when" | "on" | "with")) => {
                let colon = || format!("expected `{word} …: STEP`");
                let (start, text) = text.split_once(':').ok_or_else(colon)?;
                (parse_start(&spaced(start).split_whitespace().collect::<Vec<_>>())?, text)
            }
            _ => (Start::Next, text),
        };
        let words = spaced(text);
        let mut words: &[&str] = &words.split_whitespace().collect::<Vec<_>>();
        let mut prefix = |required: &str| match words {
            [first, rest @ ..] if *first == required => {
                words = rest;
                true
            }
            _ => false,
        };
        let (follows, may_fail) = (prefix("then"), prefix("try"));
        let (words, id) = match words {
            // In `begin B as A`, the last word is a transactional ID.
            [rest @ .., "as", id] if rest.first() != Some(&"begin") => (rest, Some(id_of(id)?)),
            words => (words, None),
        };
        let step = Self { start, action: parse(words)?, may_fail, follows, id };
        match step.action {
            Action::FaultStep(_) | Action::Inject(_) => Ok(step),
            _ if id.is_some() => Err("`as N` applies only to steps that inject a fault".into()),
            Action::Track | Action::Join | Action::Aim(..)
                if step != step.action.clone().into() =>
            {
                Err(format!("`{}` takes no prefix", step.action))
            }
            _ => Ok(step),
        }
    }
}

/// Parses the clause before the colon.
fn parse_start(words: &[&str]) -> Result<Start, String> {
    Ok(match split_timeout(words)? {
        (["at", time], None) => Start::At(duration_of(time)?, None),
        (["at", time, "or", "up", "to", lead, "earlier", "on", logged @ ..], None) => {
            let trigger = Trigger { events: events(logged)?, lead: duration_of(lead)? };
            Start::At(duration_of(time)?, Some(trigger))
        }
        (["when", rest @ ..], limit) => {
            Start::When(condition(rest)?, limit.unwrap_or(DEFAULT_TIMEOUT))
        }
        (["on", logged @ ..], limit) => {
            Start::Logged(events(logged)?, limit.unwrap_or(DEFAULT_TIMEOUT))
        }
        (["with", id], None) => Start::With(id_of(id)?),
        _ => {
            return Err("expected `at TIME [or up to TIME earlier on EVENTS]:`, `when CONDITION \
                        [within TIME]:`, `on EVENTS [within TIME]:` or `with N:`"
                .into());
        }
    })
}

fn events(words: &[&str]) -> Result<Vec<NodeEvent>, String> {
    if words == ["any"] {
        return Ok(Vec::new());
    }
    let event = |words: &[&str]| {
        let name = words.join(" ");
        let event = NodeEvent::deserialize(serde_json::Value::from(name.as_str())).ok();
        event.filter(|event| *event != NodeEvent::Unknown).ok_or_else(|| {
            format!("expected a logged event such as election or truncation, got `{name}`")
        })
    };
    words.split(|word| *word == ",").map(event).collect()
}

fn risky_states(words: &[&str]) -> Result<Vec<RiskyState>, String> {
    let risky_state = |words: &[&str]| {
        let (name, known) = (words.join(" "), RiskyState::ALL.iter().map(|it| it.name()));
        RiskyState::named(&name).ok_or_else(|| no_such("risky state", &name, known))
    };
    words.split(|word| *word == ",").map(risky_state).collect()
}

/// Parses a fault's ID. Larger IDs are reserved for the faults that the rig adds.
fn id_of(word: &str) -> Result<u64, String> {
    word.parse::<u32>().map(u64::from).map_err(|_| format!("`{word}` is not a fault number"))
}

/// Splits off a trailing `within TIME`.
fn split_timeout<'a>(words: &'a [&'a str]) -> Result<(&'a [&'a str], Option<Duration>), String> {
    match words {
        [rest @ .., "within", time] => Ok((rest, Some(duration_of(time)?))),
        words => Ok((words, None)),
    }
}

/// Parses `FAULT [SHAPE] [TARGET] [or Logger] [seed=N]`.
pub(crate) fn injection(words: &[&str], default_seed: u64) -> Result<Injection, String> {
    let (words, seed) = match words {
        [rest @ .., "seed", "=", seed] => {
            (rest, seed.parse().map_err(|_| format!("`{seed}` is not a seed"))?)
        }
        words => (words, default_seed),
    };
    let (words, prefers_logger) = match words {
        [rest @ .., "or", LOGGER] => (rest, true),
        words => (words, false),
    };
    let (verb, words) = words.split_first().ok_or("expected a fault")?;
    let fault: FaultKind = verb.parse()?;
    let (shape, words) = match words {
        [shape, rest @ ..] if fault.has_shape() => (Some(shape.parse()?), rest),
        [] if fault.has_shape() => return Err(format!("`{fault}` must be followed by a shape")),
        words => (None, words),
    };
    let target = match (words, fault.spec().victims) {
        ([], Victims::Target) => return Err(format!("`{fault}` must be followed by a target")),
        ([], Victims::Nobody) if prefers_logger => {
            return Err(format!("`{fault}` takes no target"));
        }
        ([], _) => None,
        ([target, ..], Victims::Nobody) => {
            return Err(format!("`{fault}` takes no target, got `{target}`"));
        }
        ([target], _) => Some(target.parse()?),
        ([_, extra, ..], _) => return Err(format!("unexpected argument `{extra}`")),
    };
    if target.as_ref().is_some_and(NodeTarget::is_auxiliary) {
        fault.check_auxiliary(shape)?;
    }
    Ok(Injection { fault, shape, target, prefers_logger, seed })
}

fn upgrade_step(words: &[&str]) -> Result<UpgradeStep, String> {
    let node = |word: &str| {
        let node = NodeName::try_from(word.to_owned()).ok().filter(|node| !node.is_auxiliary());
        node.ok_or_else(|| format!("expected a node such as n1, got `{word}`"))
    };
    match words {
        ["upgrade", word] => node(word).map(UpgradeStep::Upgrade),
        ["downgrade", word] => node(word).map(UpgradeStep::Downgrade),
        ["finalize-upgrade"] => Ok(UpgradeStep::Finalize),
        _ => Err("`ensure` takes `upgrade NODE`, `downgrade NODE` or `finalize-upgrade`".into()),
    }
}

/// Parses a step that a fault declares. Returns `None` if no fault declares its verb.
pub(crate) fn fault_or_heal(words: &[&str]) -> Option<Result<Action, String>> {
    let fault_step = FaultStep::read(words).map(|read| read.map(Action::FaultStep));
    fault_step.or_else(|| HealStep::read(words).map(|read| read.map(Action::HealStep)))
}

fn parse(words: &[&str]) -> Result<Action, String> {
    if let ["expect", "rejected:", rest @ ..] = words {
        return rejected_action(rest);
    }
    let (words, limit) = split_timeout(words)?;
    let timed = limit.unwrap_or(DEFAULT_TIMEOUT);
    if let Some(step) = application_step(words, limit)? {
        return Ok(Action::Application(step));
    }
    Ok(match words {
        ["send", rest @ .., "in", producer] if rest.last() != Some(&"=") => {
            transaction(producer, send_in_transaction(rest, limit)?)?
        }
        ["send", rest @ ..] => send(rest, timed, true)?,
        ["attempt", rest @ ..] => send(rest, timed, false)?,
        ["await", "progress"] if limit.is_none() => Action::AwaitProgress(Duration::ZERO),
        ["await", "progress", "at", time] if limit.is_none() => {
            Action::AwaitProgress(duration_of(time)?)
        }
        ["await", "healed"] if limit.is_none() => Action::AwaitHealed,
        ["await", "cycle"] => Action::AwaitCycle(limit.unwrap_or(DEFAULT_TIMEOUT)),
        ["await", rest @ ..] => Action::Await(condition(rest)?, timed),
        ["expect", "recovery"] => Action::ExpectRecovery(timed),
        ["expect", rest @ .., "for", time] => {
            Action::ExpectFor(expectable_condition(rest)?, duration_of(time)?)
        }
        ["expect", rest @ ..] => Action::Expect(expectable_condition(rest)?, timed),
        ["lanes", rest @ ..] => lanes(rest, limit)?,
        [verb, ..] if limit.is_some() && verbs().contains(verb) => {
            return Err("`within` applies only to send, attempt, await, expect and lanes".into());
        }
        ["track"] => Action::Track,
        ["join"] => Action::Join,
        ["end"] => Action::End,
        ["inject", rest @ ..] => Action::Inject(injection(rest, 0)?),
        ["ensure", rest @ ..] => Action::Ensure(upgrade_step(rest)?),
        ["heal", id] => Action::Heal(id_of(id)?),
        ["sleep", time] => Action::Wait(duration_of(time)?),
        ["let", name, "=", "txn-coordinator", "of", id] => Action::LetCoordinator(
            names(&[name])?.concat(),
            CoordinatorKind::Transaction,
            (*id).to_owned(),
        ),
        ["let", name, "=", "group-coordinator", "of", id] => Action::LetCoordinator(
            names(&[name])?.concat(),
            CoordinatorKind::Group,
            (*id).to_owned(),
        ),
        ["let", rest @ ..] => {
            let at =
                rest.iter().position(|word| *word == "=").ok_or("expected `let NAME = NODES`")?;
            Action::Let(names(&rest[..at])?, nodes(&rest[at + 1..])?)
        }
        ["begin", id @ producer] | ["begin", producer, "as", id] => {
            transaction(producer, TransactionStep::Begin { transactional_id: (*id).to_owned() })?
        }
        ["send-offsets", key, "at", offset, "for", group, "in", producer] => {
            let (partition, offset, group) =
                (key_of(key)?, offset_of(offset)?, (*group).to_owned());
            transaction(producer, TransactionStep::SendOffsets { partition, offset, group })?
        }
        ["commit", producer] => transaction(producer, TransactionStep::Commit)?,
        ["abort", producer] => transaction(producer, TransactionStep::Abort)?,
        ["abandon", producer] => transaction(producer, TransactionStep::Abandon)?,
        ["heal"] => Action::HealAll,
        ["read", key] => Action::Read(key_of(key)?),
        ["load", "on"] => Action::Load(true),
        ["load", "off"] => Action::Load(false),
        ["writes", "on"] => Action::Writes(true),
        ["writes", "off"] => Action::Writes(false),
        ["transactions", "on"] => Action::Transactions(true),
        ["transactions", "off"] => Action::Transactions(false),
        ["reassign", key, "to", rest @ ..] => Action::Reassign(key_of(key)?, nodes(rest)?),
        ["cancel", "reassign", key] => Action::CancelReassign(key_of(key)?),
        ["create", "user", name] => Action::User((*name).to_owned(), true),
        ["delete", "user", name] => Action::User((*name).to_owned(), false),
        ["delete", topic] => Action::Delete((*topic).to_owned()),
        ["create", topic] => Action::Create((*topic).to_owned()),
        ["aim", rest @ ..] => match rest.iter().position(|word| *word == "named") {
            Some(at) if at + 1 < rest.len() => {
                Action::Aim(risky_states(&rest[..at])?, Some(rest[at + 1..].join(" ")))
            }
            _ => Action::Aim(risky_states(rest)?, None),
        },
        ["probe"] => Action::Probe,
        ["elect", "all"] => Action::ElectAll,
        ["elect", key] => Action::Elect(key_of(key)?),
        ["configure", key, "with", name, "=", value @ ..] if !value.is_empty() => {
            Action::Configure(key_of(key)?, (*name).to_owned(), value.concat())
        }
        ["delete-records", key, "before", offset] => {
            Action::DeleteRecords(key_of(key)?, offset_of(offset)?)
        }
        ["unregister", rest @ ..] => Action::Unregister(nodes(rest)?),
        ["sync", rest @ ..] => Action::Sync(nodes(rest)?),
        ["boot", rest @ ..] => Action::Boot(nodes(rest)?),
        words => fault_or_heal(words).unwrap_or_else(|| Err(no_such_step(words)))?,
    })
}

fn application_step(
    words: &[&str],
    limit: Option<Duration>,
) -> Result<Option<ApplicationStep>, String> {
    let timeout = limit.unwrap_or(DEFAULT_TIMEOUT);
    Ok(Some(match (words, limit) {
        (["await", "outputs"], _) => ApplicationStep::AwaitOutputs(timeout),
        (["await", "interception"], _) => ApplicationStep::AwaitInterception(timeout),
        (["abort", "inputs"], None) => ApplicationStep::AbortInputs,
        (["evict", "exited"], None) => ApplicationStep::EvictExited,
        (["evict", rest @ ..], None) => match fault_nodes(rest)? {
            who if who.iter().all(Selector::is_instance) => ApplicationStep::Evict(who),
            _ => return Err("`evict` takes `exited`, `app`, or instances such as `app1`".into()),
        },
        _ => return Ok(None),
    }))
}

fn transaction(producer: &str, step: TransactionStep) -> Result<Action, String> {
    Ok(Action::Transaction(names(&[producer])?.concat(), step))
}

fn lanes(words: &[&str], limit: Option<Duration>) -> Result<Action, String> {
    let number =
        |phase: &str| phase.parse().map_err(|_| format!("`{phase}` is not the number of a phase"));
    match (words, limit) {
        ([phase], None) => Ok(Action::Lanes(number(phase)?, Duration::ZERO)),
        ([phase, "over", time], None) => Ok(Action::Lanes(number(phase)?, duration_of(time)?)),
        ([phase], Some(limit)) => Ok(Action::LanesWithin(number(phase)?, limit)),
        _ => Err("expected `lanes PHASE`, optionally with `over TIME` or `within TIME`".into()),
    }
}

fn count_of(word: &str) -> Result<usize, String> {
    word.parse().map_err(|_| format!("`{word}` is not a number of sends"))
}

/// Step keywords other than the fault and heal verbs.
const VERBS: [&str; 36] = [
    "lanes",
    "aim",
    "probe",
    "track",
    "join",
    "end",
    "inject",
    "ensure",
    "try",
    "then",
    "sleep",
    "heal",
    "let",
    "send",
    "send-offsets",
    "attempt",
    "begin",
    "commit",
    "abort",
    "abandon",
    "read",
    "load",
    "writes",
    "boot",
    "unregister",
    "evict",
    "sync",
    "reassign",
    "cancel",
    "delete",
    "delete-records",
    "create",
    "elect",
    "configure",
    "await",
    "expect",
];

pub(crate) fn verbs() -> Vec<&'static str> {
    VERBS.into_iter().chain(FaultStep::verbs()).chain(HealStep::verbs()).collect()
}

fn no_such_step(words: &[&str]) -> String {
    let Some(verb) = words.first() else { return "expected a step".into() };
    let verbs = verbs();
    if verbs.contains(verb) {
        return format!("invalid arguments for `{verb}`; see `highwater scenario guide`");
    }
    no_such("step", verb, verbs)
}

/// Parses the action that follows `expect rejected:`.
fn rejected_action(words: &[&str]) -> Result<Action, String> {
    match parse(words)? {
        Action::Send { count, key, acks, limit, record_key, .. } => {
            let send = Action::Send { count, key, acks, limit, record_key, must: false };
            Ok(Action::ExpectRejected(Box::new(send)))
        }
        request @ (Action::Reassign(..)
        | Action::CancelReassign(_)
        | Action::Elect(_)
        | Action::Configure(..)
        | Action::DeleteRecords(..)) => Ok(Action::ExpectRejected(Box::new(request))),
        _ => Err("`expect rejected:` supports only send, reassign, cancel reassign, elect, configure and delete-records".into()),
    }
}

fn send(words: &[&str], limit: Duration, must: bool) -> Result<Action, String> {
    const USAGE: &str = "expected `N to PARTITION [acks=all|1|0] [key=NAME [tombstone]]`, or `send N to PARTITION [key=NAME [tombstone]] in PRODUCER`";
    let [count, "to", key, options @ ..] = words else { return Err(USAGE.into()) };
    let (mut options, mut acks, mut name, mut is_tombstone) = (options, Acks::All, None, false);
    while !options.is_empty() {
        match options {
            ["acks", "=", "all", rest @ ..] => (acks, options) = (Acks::All, rest),
            ["acks", "=", "1", rest @ ..] => (acks, options) = (Acks::Leader, rest),
            ["acks", "=", "0", rest @ ..] => (acks, options) = (Acks::None, rest),
            ["key", "=", text, rest @ ..] => (name, options) = (Some((*text).to_owned()), rest),
            ["tombstone", rest @ ..] => (is_tombstone, options) = (true, rest),
            _ => return Err(USAGE.into()),
        }
    }
    if is_tombstone && name.is_none() {
        return Err("a tombstone needs `key=NAME`".into());
    }
    let record_key = name.map(|name| RecordKey { name, is_tombstone });
    let count = count_of(count)?;
    Ok(Action::Send { count, key: key_of(key)?, acks, limit, must, record_key })
}

fn send_in_transaction(words: &[&str], limit: Option<Duration>) -> Result<TransactionStep, String> {
    match send(words, DEFAULT_TIMEOUT, true)? {
        Action::Send { count, key, acks: Acks::All, record_key, .. } if limit.is_none() => {
            Ok(TransactionStep::Send { partition: key, count, record_key })
        }
        _ => Err("a send in a transaction needs acks=all, and takes no `within`".into()),
    }
}

#[cfg(test)]
mod tests {
    use history::Key;

    use super::super::condition::{Condition, OffsetKind};
    use super::*;
    use crate::nodes::selector::Selector;

    fn action(text: &str) -> Action {
        text.parse::<Step>().unwrap().action
    }

    #[test]
    fn tombstone_needs_a_record_key() {
        let expected = Some(RecordKey { name: "a".into(), is_tombstone: true });
        let send = action("send 1 to t-0 key=a tombstone acks=1");
        assert!(
            matches!(send, Action::Send { record_key, acks: Acks::Leader, .. } if record_key == expected)
        );
        assert!("send 1 to t-0 tombstone".parse::<Step>().unwrap_err().contains("key=NAME"));
    }

    #[test]
    fn send_in_a_transaction_takes_a_record_key_but_no_other_option() {
        let record_key = Some(RecordKey { name: "a".into(), is_tombstone: true });
        let send = TransactionStep::Send { partition: Key::from("t-0"), count: 1, record_key };
        assert_eq!(
            action("send 1 to t-0 key=a tombstone in A"),
            Action::Transaction("A".into(), send)
        );
        assert!(matches!(action("send 1 to t-0 key=in tombstone"), Action::Send { .. }));
        for text in ["send 1 to t-0 acks=1 in A", "send 1 to t-0 in A within 1s"] {
            assert!(text.parse::<Step>().unwrap_err().contains("needs acks=all"), "{text}");
        }
    }

    #[test]
    fn valid_steps_parse_to_actions() {
        let (key, limit) = (Key::from("t-0"), Duration::from_secs(5));
        let named = |name: &str| vec![Selector::Named(name.to_owned())];
        assert_eq!(
            action("send 10 to t-0 acks=1 within 5s"),
            Action::Send {
                count: 10,
                key: key.clone(),
                acks: Acks::Leader,
                limit,
                must: true,
                record_key: None
            }
        );
        assert_eq!(
            action("let L,F = leader of t-0, n2"),
            Action::Let(
                vec!["L".to_owned(), "F".to_owned()],
                vec![Selector::Leader(key.clone()), Selector::Node(NodeName::new(2))]
            )
        );
        assert_eq!(
            action("await hw of t-0 on F reaches 10 within 5s"),
            Action::Await(
                Condition::Reached(OffsetKind::HighWatermark, key.clone(), named("F"), 10),
                limit
            )
        );
        assert_eq!(
            action("expect isr of t-0 lacks F for 5s"),
            Action::ExpectFor(Condition::IsrLacks(key.clone(), named("F")), limit)
        );
        let tried: Step = "try await leader of t-0 is none within 5s".parse().unwrap();
        assert!(tried.may_fail);
        assert_eq!(
            tried.action,
            Action::Await(Condition::LeaderIs(key.clone(), Vec::new()), limit)
        );
        assert_eq!(action("sleep 5s"), Action::Wait(limit));
        let then: Step = "then expect hw of t-0 reaches end within 5s".parse().unwrap();
        assert!(then.follows && !then.may_fail && !tried.follows);
        assert_eq!(then.action, Action::Expect(Condition::Commits(key.clone()), limit));
        let rejected = action("expect rejected: send 5 to t-0 within 5s");
        let send = Action::Send {
            count: 5,
            key: key.clone(),
            acks: Acks::All,
            limit,
            must: false,
            record_key: None,
        };
        assert_eq!(rejected, Action::ExpectRejected(Box::new(send)));
        assert_eq!(action("cancel reassign t-0"), Action::CancelReassign(key.clone()));
        assert_eq!(action("delete t"), Action::Delete("t".into()));
        assert_eq!(action("create user alice"), Action::User("alice".into(), true));
        assert_eq!(action("delete user alice"), Action::User("alice".into(), false));
        let both: Step = "then try heal".parse().unwrap();
        assert!(both.follows && both.may_fail && both.action == Action::HealAll);
        assert_eq!(
            action("configure t-0 with cleanup.policy=compact,delete"),
            Action::Configure(key.clone(), "cleanup.policy".into(), "compact,delete".into())
        );
        assert_eq!(
            action("await leader of t-0 is not L"),
            Action::Await(Condition::LeaderIsNot(key, named("L")), DEFAULT_TIMEOUT)
        );
        let cut = action("partition-one-way L from controllers on controllers");
        assert!(matches!(cut, Action::FaultStep(fault_step) if fault_step.kind().has_shape()));
        assert!(matches!(action("start L"), Action::HealStep(_)));
    }

    #[test]
    fn invalid_step_reports_line_and_reason() {
        for (text, message) in [
            ("jump n1", "unknown step `jump`"),
            ("kill x9", "got `x9`"),
            ("kill clients", "`clients` is valid only"),
            ("kill n1,", "expected one or more nodes"),
            ("partition n1 from clients on brokers", "does not apply to clients"),
            ("partition n1 from n2 on clients", "`on brokers` or `on controllers`"),
            ("read t", "not a partition"),
            ("send ten to t-0", "not a number of sends"),
            ("kill n1 within 5s", "`within` applies only"),
            ("expect rejected: kill n1", "supports only send"),
            ("at 5s kill n1", "expected `at …: STEP`"),
            ("on sunrise: kill n1", "got `sunrise`"),
            ("at 1s: track", "takes no prefix"),
            ("read t-0 as 1", "only to steps that inject"),
            ("ensure kill n1", "`ensure` takes"),
            ("await it", "expected `leader of PARTITION"),
            ("await n1 responds within never", "`never`"),
        ] {
            let error = parse_steps(&format!("# why\n{text}")).unwrap_err();
            assert!(error.contains(message) && error.contains("line 2"), "{error}");
        }
        assert!(parse_steps("# nothing").is_err());
    }
}
