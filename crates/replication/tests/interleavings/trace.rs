//! Runs one sequence of steps, and reads and writes it as a script.

use std::error::Error;

use goldenscript::{Command, Context, Runner};

use crate::cluster::{Cluster, Setup};
use crate::node::Node;
use crate::steps::{Kind, STEPS, Step};

/// More than a replica needs to fetch a trace's records one by one.
const MAX_RECOVERY_ROUNDS: usize = 500;

pub(crate) struct Trace(pub(crate) Cluster);

impl Trace {
    pub(crate) fn of(setup: Setup, steps: &[Step]) -> Self {
        let mut trace = Self(Cluster::new(setup));
        for step in steps {
            trace.play(*step);
        }
        trace
    }

    /// Takes the step, unless it is impossible or exceeds the failure bound.
    pub(crate) fn play(&mut self, step: Step) {
        if let Some(next) = self.0.after(step).filter(|it| !it.observer.exceeds_failure_bound) {
            self.0 = next;
        }
    }

    /// Lets the cluster run without faults. It must reach a full ISR that has committed every record.
    pub(crate) fn recover(&mut self) -> Result<(), String> {
        for _ in 0..MAX_RECOVERY_ROUNDS {
            for step in STEPS.iter() {
                if step.kind(&self.0) == Kind::Progress {
                    self.play(*step);
                }
            }
            let (state, observer) = (self.0.partition(), &self.0.observer);
            if let Some(violation) = observer.violation {
                return Err(format!("{violation:?}"));
            }
            let Some(leader) = state.leader.map(|id| self.0.node(id.0)) else { continue };
            let is_in_sync = |node: &Node| {
                state.isr.contains(&node.id)
                    && node.log == leader.log
                    && node.high_watermark == node.log_end()
            };
            if state.replicas.iter().all(|id| is_in_sync(self.0.node(id.0)))
                && !state.is_reassigning()
            {
                return Ok(());
            }
        }
        Err(format!("the cluster did not recover: {}; {:?}", self.0, self.0.partition()))
    }
}

impl TryFrom<&Command> for Step {
    type Error = Box<dyn Error>;

    fn try_from(command: &Command) -> Result<Self, Box<dyn Error>> {
        let (mut words, mut arguments) = (vec![command.name.as_str()], command.consume_args());
        while let Some(word) = arguments.next_pos() {
            words.push(word);
        }
        arguments.reject_next()?;
        let line = words.join(" ");
        let step = STEPS.iter().find(|step| step.to_string() == line);
        Ok(*step.ok_or_else(|| format!("unknown step `{line}`"))?)
    }
}

impl Runner for Trace {
    type Command = Step;

    fn run(&mut self, step: &Step, _: &Context) -> Result<String, Box<dyn Error>> {
        self.play(*step);
        Ok(self.0.to_string())
    }
}

/// Formats the steps and the state after each as a script.
pub(crate) fn format_script(setup: Setup, steps: &[Step]) -> String {
    let lines: Vec<String> = steps.iter().map(|step| format!("{step}\n---\n")).collect();
    let script = goldenscript::generate(&mut Trace::of(setup, &[]), &lines.join("\n")).unwrap();
    format!("# {setup:?}\n\n{script}")
}
