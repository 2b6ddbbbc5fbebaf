//! Simulation steps, their random generator and their replayable text format.

use std::error::Error;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use goldenscript::{Command, Context, Runner};
use proptest::prelude::*;
use replication::types::NodeId;

use crate::cluster::{Cluster, NODES};

/// Delivery of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    Now,
    Late,
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Append(i32),
    Fetch(i32, Delivery),
    Alter(i32, Delivery),
    Deliver(usize),
    Metadata(i32),
    Tick(i32),
    Fence(i32),
    Unfence(i32),
    Kill(i32),
    Restart(i32),
    Time(u64),
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let node = || 0..NODES;
    let delivery = || prop_oneof![4 => Just(Delivery::Now), 1 => Just(Delivery::Late), 1 => Just(Delivery::Lost)];
    prop_oneof![
        6 => node().prop_map(Step::Append),
        12 => (node(), delivery()).prop_map(|(id, delivery)| Step::Fetch(id, delivery)),
        6 => (node(), delivery()).prop_map(|(id, delivery)| Step::Alter(id, delivery)),
        3 => any::<usize>().prop_map(Step::Deliver),
        6 => node().prop_map(Step::Metadata),
        3 => node().prop_map(Step::Tick),
        1 => node().prop_map(Step::Fence),
        2 => node().prop_map(Step::Unfence),
        1 => node().prop_map(Step::Kill),
        2 => node().prop_map(Step::Restart),
        3 => (1..30_u64).prop_map(Step::Time),
    ]
}

impl Step {
    /// Applies the step and checks the invariants.
    pub(crate) fn play(self, cluster: &mut Cluster) {
        match self {
            Self::Append(id) => cluster.append(NodeId(id)),
            Self::Fetch(id, delivery) => cluster.fetch(NodeId(id), delivery),
            Self::Alter(id, delivery) => cluster.alter(NodeId(id), delivery),
            Self::Deliver(which) => cluster.deliver(which),
            Self::Metadata(id) => cluster.metadata(NodeId(id)),
            Self::Tick(id) => cluster.tick(NodeId(id)),
            Self::Fence(id) => cluster.fence(NodeId(id)),
            Self::Unfence(id) if cluster.is_up(NodeId(id)) => cluster.unfence(NodeId(id)),
            Self::Unfence(_) => {}
            Self::Kill(id) => cluster.kill(NodeId(id)),
            Self::Restart(id) => cluster.restart(NodeId(id)),
            Self::Time(ms) => cluster.now = cluster.now + ms,
        }
        cluster.check();
    }
}

impl fmt::Display for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Now => "now",
            Self::Late => "late",
            Self::Lost => "lost",
        })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Append(id) => write!(f, "append {id}"),
            Self::Fetch(id, delivery) => write!(f, "fetch {id} {delivery}"),
            Self::Alter(id, delivery) => write!(f, "alter {id} {delivery}"),
            Self::Deliver(which) => write!(f, "deliver {which}"),
            Self::Metadata(id) => write!(f, "metadata {id}"),
            Self::Tick(id) => write!(f, "tick {id}"),
            Self::Fence(id) => write!(f, "fence {id}"),
            Self::Unfence(id) => write!(f, "unfence {id}"),
            Self::Kill(id) => write!(f, "kill {id}"),
            Self::Restart(id) => write!(f, "restart {id}"),
            Self::Time(ms) => write!(f, "time {ms}"),
        }
    }
}

impl TryFrom<&Command> for Step {
    type Error = Box<dyn Error>;

    fn try_from(command: &Command) -> Result<Self, Box<dyn Error>> {
        let mut arguments = command.consume_args();
        let first = arguments.next_pos().ok_or("expected a number")?;
        let delivery = match arguments.next_pos() {
            None | Some("now") => Delivery::Now,
            Some("late") => Delivery::Late,
            Some("lost") => Delivery::Lost,
            Some(other) => return Err(format!("expected now, late or lost, got `{other}`").into()),
        };
        arguments.reject_next()?;
        let id = || first.parse::<i32>();
        Ok(match command.name.as_str() {
            "append" => Self::Append(id()?),
            "fetch" => Self::Fetch(id()?, delivery),
            "alter" => Self::Alter(id()?, delivery),
            "deliver" => Self::Deliver(first.parse()?),
            "metadata" => Self::Metadata(id()?),
            "tick" => Self::Tick(id()?),
            "fence" => Self::Fence(id()?),
            "unfence" => Self::Unfence(id()?),
            "kill" => Self::Kill(id()?),
            "restart" => Self::Restart(id()?),
            "time" => Self::Time(first.parse()?),
            other => return Err(format!("unknown step `{other}`").into()),
        })
    }
}

/// Replays saved steps and prints the state after each. Reports the first invariant violation and
/// stops.
pub(crate) struct Trace {
    cluster: Cluster,
    /// The violation that ended the run.
    pub(crate) broken: Option<String>,
}

impl Trace {
    pub(crate) fn new() -> Self {
        Self { cluster: Cluster::new(), broken: None }
    }

    fn guarded(&mut self, action: impl FnOnce(&mut Cluster)) {
        if self.broken.is_some() {
            return;
        }
        let cluster = &mut self.cluster;
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| action(cluster))) {
            self.broken = Some(words_of(&*panic));
        }
    }
}

/// Extracts a panic's message.
pub(crate) fn words_of(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("a panic").to_owned()
}

impl Runner for Trace {
    type Command = Step;

    fn run(&mut self, step: &Step, _: &Context) -> Result<String, Box<dyn Error>> {
        if self.broken.is_some() {
            return Ok(String::new());
        }
        self.guarded(|cluster| step.play(cluster));
        Ok(self
            .broken
            .as_ref()
            .map_or_else(|| self.cluster.to_string(), |reason| format!("BROKEN: {reason}")))
    }

    fn end_script(&mut self) -> Result<(), Box<dyn Error>> {
        self.guarded(Cluster::heal);
        Ok(())
    }
}

/// Formats the steps and resulting states as a replayable script.
pub(crate) fn format_script(steps: &[Step]) -> String {
    let lines: Vec<String> = steps.iter().map(|step| format!("{step}\n---\n")).collect();
    let mut trace = Trace::new();
    let text =
        goldenscript::generate(&mut trace, &lines.join("\n")).unwrap_or_else(|e| e.to_string());
    match trace.broken {
        Some(reason) => format!("{text}\n{reason}"),
        None => text,
    }
}
