//! Formats programs in the syntax that `parse.rs` reads, without default values.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use cluster::probe::CoordinatorKind;
use history::NodeEvent;

use super::condition::{Condition, OffsetKind};
use super::fault_step::compact;
use super::step::{
    Acks, Action, ApplicationStep, DEFAULT_TIMEOUT, Injection, LOGGER, Program, RecordKey, Start,
    Step, TransactionStep, UpgradeStep,
};
use crate::nodes::selector::Selector;

fn list<T: Display>(items: &[T]) -> String {
    items.iter().map(T::to_string).collect::<Vec<_>>().join(",")
}

/// Formats a duration as one word.
fn time(duration: Duration) -> String {
    match duration.subsec_nanos() {
        0 => format!("{}s", duration.as_secs()),
        nanos if nanos % 1_000_000 == 0 => format!("{}ms", duration.as_millis()),
        nanos => format!("{}s{nanos}ns", duration.as_secs()),
    }
}

fn within(timeout: Duration) -> String {
    if timeout == DEFAULT_TIMEOUT { String::new() } else { format!(" within {}", time(timeout)) }
}

fn keyed(key: Option<&RecordKey>) -> String {
    key.map_or_default(|it| format!(" key={}{}", it.name, word(it.is_tombstone, " tombstone", "")))
}

fn events(events: &[NodeEvent]) -> String {
    if events.is_empty() { "any".to_owned() } else { list(events) }
}

const fn word(is_set: bool, set: &'static str, unset: &'static str) -> &'static str {
    if is_set { set } else { unset }
}

impl Display for Program {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.steps.iter().map(Step::to_string).collect::<Vec<_>>().join("\n"))
    }
}

impl Step {
    /// Formats the step without its start. The history has this text.
    pub fn command(&self) -> String {
        let (then, attempt) = (word(self.follows, "then ", ""), word(self.may_fail, "try ", ""));
        let id = self.id.map_or_default(|id| format!(" as {id}"));
        format!("{then}{attempt}{}{id}", self.action)
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.start {
            Start::Next => {}
            Start::At(due, None) => write!(f, "at {}: ", time(*due))?,
            Start::At(due, Some(trigger)) => {
                let (due, lead) = (time(*due), time(trigger.lead));
                write!(f, "at {due} or up to {lead} earlier on {}: ", events(&trigger.events))?;
            }
            Start::When(condition, timeout) => write!(f, "when {condition}{}: ", within(*timeout))?,
            Start::Logged(logged, timeout) => {
                write!(f, "on {}{}: ", events(logged), within(*timeout))?;
            }
            Start::With(id) => write!(f, "with {id}: ")?,
        }
        f.write_str(&self.command())
    }
}

impl Display for Action {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Track => f.write_str("track"),
            Self::Join => f.write_str("join"),
            Self::End => f.write_str("end"),
            Self::Let(names, nodes) => write!(f, "let {} = {}", list(names), list(nodes)),
            Self::LetCoordinator(name, kind, id) => {
                let kind = word(*kind == CoordinatorKind::Group, "group", "txn");
                write!(f, "let {name} = {kind}-coordinator of {id}")
            }
            Self::Send { count, key, acks, limit, must, record_key } => {
                write!(f, "{} {count} to {key}", word(*must, "send", "attempt"))?;
                f.write_str(match acks {
                    Acks::None => " acks=0",
                    Acks::Leader => " acks=1",
                    Acks::All => "",
                })?;
                write!(f, "{}{}", keyed(record_key.as_ref()), within(*limit))
            }
            Self::Transaction(producer, step) => transaction(f, producer, step),
            Self::Read(key) => write!(f, "read {key}"),
            Self::Load(on) => write!(f, "load {}", word(*on, "on", "off")),
            Self::Writes(on) => write!(f, "writes {}", word(*on, "on", "off")),
            Self::Transactions(on) => write!(f, "transactions {}", word(*on, "on", "off")),
            Self::AwaitProgress(Duration::ZERO) => f.write_str("await progress"),
            Self::AwaitProgress(due) => write!(f, "await progress at {}", time(*due)),
            Self::FaultStep(step) => step.fmt(f),
            Self::Inject(injection) => write!(f, "inject {injection}"),
            Self::Ensure(step) => write!(f, "ensure {step}"),
            Self::HealStep(step) => step.fmt(f),
            Self::Heal(id) => write!(f, "heal {id}"),
            Self::HealAll => f.write_str("heal"),
            Self::Reassign(key, nodes) => write!(f, "reassign {key} to {}", list(nodes)),
            Self::CancelReassign(key) => write!(f, "cancel reassign {key}"),
            Self::Delete(topic) => write!(f, "delete {topic}"),
            Self::Create(topic) => write!(f, "create {topic}"),
            Self::User(name, exists) => {
                write!(f, "{} user {name}", word(*exists, "create", "delete"))
            }
            Self::Aim(aims, None) => write!(f, "aim {}", list(aims)),
            Self::Aim(aims, Some(name)) => write!(f, "aim {} named {name}", list(aims)),
            Self::AwaitCycle(limit) => write!(f, "await cycle{}", within(*limit)),
            Self::Probe => f.write_str("probe"),
            Self::ElectAll => f.write_str("elect all"),
            Self::Elect(key) => write!(f, "elect {key}"),
            Self::Configure(key, name, value) => write!(f, "configure {key} with {name}={value}"),
            Self::DeleteRecords(key, offset) => write!(f, "delete-records {key} before {offset}"),
            Self::Sync(nodes) => write!(f, "sync {}", list(nodes)),
            Self::Unregister(nodes) => write!(f, "unregister {}", list(nodes)),
            Self::AwaitHealed => f.write_str("await healed"),
            Self::Application(step) => step.fmt(f),
            Self::Boot(nodes) => write!(f, "boot {}", list(nodes)),
            Self::Await(condition, limit) => write!(f, "await {condition}{}", within(*limit)),
            Self::Expect(condition, limit) => write!(f, "expect {condition}{}", within(*limit)),
            Self::ExpectFor(condition, length) => {
                write!(f, "expect {condition} for {}", time(*length))
            }
            Self::ExpectRejected(request) => {
                let mut request = (**request).clone();
                if let Self::Send { must, .. } = &mut request {
                    *must = true;
                }
                write!(f, "expect rejected: {request}")
            }
            Self::ExpectRecovery(limit) => write!(f, "expect recovery{}", within(*limit)),
            Self::Lanes(phase, Duration::ZERO) => write!(f, "lanes {phase}"),
            Self::Lanes(phase, spread) => write!(f, "lanes {phase} over {}", time(*spread)),
            Self::LanesWithin(phase, limit) => write!(f, "lanes {phase} within {}", time(*limit)),
            Self::Wait(length) => write!(f, "sleep {}", time(*length)),
        }
    }
}

fn transaction(f: &mut Formatter<'_>, producer: &str, step: &TransactionStep) -> fmt::Result {
    match step {
        TransactionStep::Begin { transactional_id: id } if id == producer => {
            write!(f, "begin {producer}")
        }
        TransactionStep::Begin { transactional_id: id } => write!(f, "begin {producer} as {id}"),
        TransactionStep::Send { partition, count, record_key } => {
            write!(f, "send {count} to {partition}{} in {producer}", keyed(record_key.as_ref()))
        }
        TransactionStep::SendOffsets { partition, offset, group } => {
            write!(f, "send-offsets {partition} at {offset} for {group} in {producer}")
        }
        TransactionStep::Commit => write!(f, "commit {producer}"),
        TransactionStep::Abort => write!(f, "abort {producer}"),
        TransactionStep::Abandon => write!(f, "abandon {producer}"),
    }
}

impl Display for ApplicationStep {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::AwaitOutputs(limit) => write!(f, "await outputs{}", within(*limit)),
            Self::AwaitInterception(limit) => write!(f, "await interception{}", within(*limit)),
            Self::Evict(instances) => write!(f, "evict {}", list(instances)),
            Self::EvictExited => f.write_str("evict exited"),
            Self::AbortInputs => f.write_str("abort inputs"),
        }
    }
}

impl Display for Injection {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.fault)?;
        if let Some(shape) = self.shape {
            write!(f, " {shape}")?;
        }
        if let Some(target) = &self.target {
            write!(f, " {target}")?;
        }
        if self.prefers_logger {
            write!(f, " or {LOGGER}")?;
        }
        write!(f, " seed={}", self.seed)
    }
}

impl Display for UpgradeStep {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Upgrade(node) => write!(f, "upgrade {node}"),
            Self::Downgrade(node) => write!(f, "downgrade {node}"),
            Self::Finalize => f.write_str("finalize-upgrade"),
        }
    }
}

impl Display for Condition {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let nodes = list(self.who());
        let is_one = matches!(self.who(), [Selector::Node(_) | Selector::Named(_)]);
        let be = word(is_one, "is", "are");
        match self {
            Self::LeaderIs(key, _) if nodes.is_empty() => write!(f, "leader of {key} is none"),
            Self::LeaderIs(key, _) => write!(f, "leader of {key} is {nodes}"),
            Self::LeaderIsNot(key, _) => write!(f, "leader of {key} is not {nodes}"),
            Self::IsrIs(key, _) => write!(f, "isr of {key} is {nodes}"),
            Self::IsrHas(key, _) => write!(f, "isr of {key} has {nodes}"),
            Self::IsrLacks(key, _) => write!(f, "isr of {key} lacks {nodes}"),
            Self::EpochIs(key, epoch) => write!(f, "epoch of {key} is {epoch}"),
            Self::Respond(_) => write!(f, "{nodes} {}", word(is_one, "responds", "respond")),
            Self::Alive(_) => write!(f, "{nodes} {be} alive"),
            Self::Fenced(_) => write!(f, "{nodes} {be} fenced"),
            Self::Reached(kind, key, _, offset) => {
                let kind = word(*kind == OffsetKind::LogEnd, "leo", "hw");
                write!(f, "{kind} of {key} on {nodes} reaches {offset}")
            }
            Self::Commits(key) => write!(f, "hw of {key} reaches end"),
            Self::CatchesUp(key, _) => write!(f, "leo of {key} on {nodes} reaches end"),
            Self::Finds(key, age, offset) => {
                write!(f, "lookup of {key} since {} finds {offset}", time(*age))
            }
            Self::Compacted(key, offset) => write!(f, "offset {offset} of {key} is compacted"),
            Self::KeyIs(key, name, Some(offset)) => {
                write!(f, "key {name} of {key} is at offset {offset}")
            }
            Self::KeyIs(key, name, None) => write!(f, "key {name} of {key} is absent"),
            Self::Intercepted(label) => write!(f, "{} intercepted", compact(label)),
        }
    }
}
