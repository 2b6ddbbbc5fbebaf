//! The rig's side of failpoints: actions at the entry or exit of a method of a node.
//!
//! The rig and the node's agent (`agent/`) communicate through files in the node's `failpoints`
//! directory. Files need no listener, are unaffected by network faults, and outlive the process:
//!
//! | file | the rig | the agent |
//! |---|---|---|
//! | `ID.rule` | creates it atomically | arms the rule, also after a restart |
//! | `ID.journal` | creates it empty | appends `armed METHODS`, `unknown NAME CANDIDATES` or `error TEXT`, and then `reached THREAD` before each action |
//! | `ID.release` | renames the rule to this | disarms the rule, resumes its threads and deletes the file |

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;
use std::{fmt, fs, io};

use serde::Serialize;
use tokio::time::sleep;

use crate::backend::{BackendError, Status};
use crate::cluster::Cluster;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::shared::deadline::Deadline;
use crate::shared::text::suggestions::most_similar;

/// Timeout for the agent to respond, which includes the start of its JVM.
const AGENT_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_SUGGESTIONS: usize = 3;
/// The number of thread names that a journal's summary keeps.
const MAX_THREADS: usize = 8;

/// What happens to a thread that reaches a failpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailpointAction {
    /// It waits for the release.
    Hold,
    /// It waits for this time, or for the release.
    Delay(Duration),
    /// The process exits at once, without its shutdown hooks.
    Halt,
    /// The method throws the `IOException` that it declares.
    Throw,
}

/// The start of a method, or its normal return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edge {
    Entry,
    Exit,
}

impl FromStr for Edge {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "entry" => Ok(Self::Entry),
            "exit" => Ok(Self::Exit),
            _ => Err(format!("expected `entry` or `exit`, got `{text}`")),
        }
    }
}

impl fmt::Display for Edge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Entry { "entry" } else { "exit" })
    }
}

/// A method as `Class.method`, with any trailing part of the class's package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MethodName(String);

impl FromStr for MethodName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_identifier = |part: &str| {
            !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || "_$".contains(c))
        };
        if text.contains('.') && text.split('.').all(is_identifier) {
            Ok(Self(text.to_owned()))
        } else {
            Err(format!("expected a method such as Partition.makeLeader, got `{text}`"))
        }
    }
}

/// A rule for a node's agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failpoint {
    pub action: FailpointAction,
    pub edge: Edge,
    pub method: MethodName,
    /// Selects only threads that have this method on their stack.
    pub caller: Option<MethodName>,
    /// The number of calls that each process lets pass first.
    pub skip: u32,
    /// The maximum number of calls that the action applies to.
    pub limit: Option<u32>,
}

impl Failpoint {
    /// Formats the rule as Java properties.
    fn rule(&self) -> String {
        let Self { edge, method: MethodName(method), skip, .. } = self;
        let action = match self.action {
            FailpointAction::Hold => "hold".to_owned(),
            FailpointAction::Delay(delay) => format!("delay\ndelay_ms={}", delay.as_millis()),
            FailpointAction::Halt => "halt".to_owned(),
            FailpointAction::Throw => "throw".to_owned(),
        };
        let caller = self.caller.as_ref().map(|it| format!("caller={}\n", it.0));
        let (caller, limit) = (caller.unwrap_or_default(), self.limit.unwrap_or(u32::MAX));
        format!(
            "action={action}\nedge={edge}\nmethod={method}\n{caller}skip={skip}\nlimit={limit}\n"
        )
    }
}

impl fmt::Display for Failpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {} of {}", self.edge, self.method.0)?;
        self.caller.iter().try_for_each(|caller| write!(f, " from {}", caller.0))
    }
}

/// A summary of a failpoint's journal on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FailpointJournal {
    /// The full names of the instrumented methods.
    pub methods: Vec<String>,
    /// The number of calls that the action applied to.
    pub reached: u64,
    /// True if one of those calls was in the node's last process.
    #[serde(skip)]
    pub is_reached_since_start: bool,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    threads: BTreeSet<String>,
    /// The reason why the node's last process could not arm the rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl FailpointJournal {
    /// Summarizes `text`, except for a last line that is still being written.
    fn parse(text: &str) -> Self {
        let mut journal = Self::default();
        for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            // Each process writes one other line, when it arms the rule.
            journal.is_reached_since_start = line.starts_with("reached ");
            match line.split_once(' ').unwrap_or((line, "")) {
                ("armed", methods) => {
                    journal.methods = methods.split(' ').map(str::to_owned).collect();
                    journal.error = None;
                }
                ("reached", thread) => {
                    journal.reached += 1;
                    if journal.threads.len() < MAX_THREADS {
                        journal.threads.insert(thread.to_owned());
                    }
                }
                ("unknown", names) => journal.error = Some(unknown_name(names)),
                (_, reason) => journal.error = Some(reason.to_owned()),
            }
        }
        journal
    }
}

/// Formats the error for the first of `names`. The others exist.
fn unknown_name(names: &str) -> String {
    let mut names = names.split(' ');
    let name = names.next().unwrap_or_default();
    let similar = most_similar(name, names, MAX_SUGGESTIONS);
    format!("this release has no `{name}`; similar names are `{}`", similar.join("`, `"))
}

impl NodeSpec {
    /// Returns the agent's directory, which exists only if the node runs with the agent.
    pub(crate) fn failpoints_dir(&self) -> PathBuf {
        self.dir.join("failpoints")
    }

    fn failpoint_file(&self, id: u64, extension: &str) -> PathBuf {
        self.failpoints_dir().join(format!("{id}.{extension}"))
    }

    fn failpoint_journal(&self, id: u64) -> io::Result<FailpointJournal> {
        let bytes = fs::read(self.failpoint_file(id, "journal"))?;
        Ok(FailpointJournal::parse(&String::from_utf8_lossy(&bytes)))
    }
}

impl Cluster {
    /// Arms `failpoint` under `id`, and waits until the node has instrumented the method. A stopped
    /// node is started, with the failpoint armed before its own code runs.
    ///
    /// # Errors
    /// After [`BackendError::State`], the failpoint is not armed. After any other error it may be.
    pub async fn arm_failpoint(
        &self,
        node: NodeName,
        id: u64,
        failpoint: &Failpoint,
    ) -> Result<FailpointJournal, BackendError> {
        let rejected = |reason: &str| BackendError::state(node, "arm a failpoint", reason);
        let spec = self.spec(node)?;
        if !spec.failpoints_dir().is_dir() {
            return Err(rejected("the node was started without the failpoint agent"));
        }
        let status = self.backend().status(node).await?;
        if matches!(status, Status::Paused { .. }) {
            return Err(rejected("the node is paused"));
        }
        let [new, rule, journal] = ["new", "rule", "journal"].map(|it| spec.failpoint_file(id, it));
        fs::write(&journal, "")
            .and_then(|()| fs::write(&new, failpoint.rule()))
            .and_then(|()| fs::rename(&new, &rule))
            .map_err(|error| rejected(&error.to_string()))?;
        let failed = |error: &dyn fmt::Display| BackendError::cannot("arm a failpoint", error);
        if !status.is_alive() {
            self.start(node).await.map_err(|error| failed(&error))?;
        }
        let response =
            || spec.failpoint_journal(id).ok().filter(|it| *it != FailpointJournal::default());
        let journal = self.await_agent(node, response).await?;
        let journal = journal.ok_or_else(|| failed(&"the node has exited"))?;
        let Some(reason) = &journal.error else { return Ok(journal) };
        self.release_failpoint(node, id).await?;
        // It lists every candidate name, and no thread can reach this failpoint.
        fs::remove_file(spec.failpoint_file(id, "journal")).map_err(|error| failed(&error))?;
        Err(if status.is_alive() { rejected(reason) } else { failed(reason) })
    }

    /// Disarms failpoint `id`, and waits until the node has resumed its threads or has exited.
    /// Idempotent.
    pub async fn release_failpoint(
        &self,
        node: NodeName,
        id: u64,
    ) -> Result<FailpointJournal, BackendError> {
        let spec = self.spec(node)?;
        let failed = |error: io::Error| BackendError::cannot("release a failpoint", &error);
        let release = spec.failpoint_file(id, "release");
        unless_missing(fs::rename(spec.failpoint_file(id, "rule"), &release)).map_err(failed)?;
        if matches!(self.backend().status(node).await?, Status::Paused { .. }) {
            return Err(BackendError::state(node, "release a failpoint", "the node is paused"));
        }
        self.await_agent(node, || (!release.exists()).then_some(())).await?;
        unless_missing(fs::remove_file(release)).map_err(failed)?;
        unless_missing(spec.failpoint_journal(id)).map_err(failed)
    }

    /// Returns how often the action of failpoint `id` has applied on all nodes, or `None` if `id` is
    /// not a failpoint.
    pub fn failpoint_reached(&self, id: u64) -> Option<u64> {
        let journals = self.nodes().iter().filter_map(|node| node.failpoint_journal(id).ok());
        journals.map(|journal| journal.reached).reduce(u64::saturating_add)
    }

    /// Polls `response`. Returns `None` if the node has exited without responding.
    async fn await_agent<T>(
        &self,
        node: NodeName,
        response: impl Fn() -> Option<T>,
    ) -> Result<Option<T>, BackendError> {
        let deadline = Deadline::after(AGENT_TIMEOUT);
        loop {
            // Check the process first, because it may halt right after it has responded.
            let is_alive = self.backend().status(node).await?.is_alive();
            let response = response();
            if response.is_some() || !is_alive {
                return Ok(response);
            }
            if deadline.expiry().is_some() {
                let (awaited, waited_ms) =
                    ("the failpoint agent".to_owned(), deadline.elapsed().as_millis());
                return Err(BackendError::Deadline { node, awaited, waited_ms });
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_counts_complete_lines_across_restarts() {
        let text =
            "armed a.B.c\nreached main\nerror no memory\narmed d.B.c\nreached io 1\nreached m";
        let journal = FailpointJournal::parse(text);
        assert_eq!((journal.reached, journal.error), (2, None));
        assert_eq!(journal.methods, ["d.B.c"]);
        assert_eq!(journal.threads, ["io 1", "main"].map(str::to_owned).into());
        assert!(journal.is_reached_since_start);
        assert!(!FailpointJournal::parse("reached main\narmed a.B.c\n").is_reached_since_start);
        assert_eq!(FailpointJournal::parse("armed a.B"), FailpointJournal::default());
    }

    #[test]
    fn unknown_method_is_reported_with_the_most_similar_names() {
        let text = "unknown Log.apend Log.close Log.appendAll Log.roll Log.append Log.depend\n";
        assert_eq!(
            FailpointJournal::parse(text).error.unwrap(),
            "this release has no `Log.apend`; similar names are `Log.append`, `Log.depend`, \
             `Log.appendAll`"
        );
    }
}
