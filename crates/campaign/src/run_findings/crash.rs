//! Identifies a crash by its exception and top stack frames, which only the node's log contains.
//!
//! The id is `crash:EXCEPTION:FRAME:FRAME:FRAME`, from the root cause of a Java exception, or
//! `crash:panic:FILE:LINE`. It omits messages, packages, line numbers of frames and the runtime's
//! own frames, which differ between runs or releases. A crash gets an id only if the history ties
//! it to one fatal message, because the log also holds the errors of the node's other processes.
//!
//! A run without a crash may still have a [first root exception](first_root_exception), in the same form.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use checkers::Example;
use diagnosis::CRASH_PREFIX;
use history::{History, NodeEvent};

use crate::directories::subdirectories;

const MAX_FRAMES: usize = 3;
const RUNTIME_PACKAGES: [&str; 5] = ["java.", "javax.", "jdk.", "sun.", "scala."];
/// The packages of the exceptions that a defect throws. A healthy broker reports faults with those of
/// `java.io`, `java.util.concurrent` and its own packages.
const DEFECT_PACKAGES: [&str; 2] = ["java.lang", "java.util"];
const INTERRUPTED: &str = "InterruptedException";
const PANIC: &str = "panicked at ";
const FATAL_MESSAGES: [&str; 3] =
    ["Encountered fatal fault", "Exiting Kafka due to fatal exception", PANIC];
/// The number of lines that a dying process may still log. A new Kafka process logs more than this
/// when it prints its configs.
const MAX_LINES_BEFORE_EXIT: usize = 200;

/// The logs of one run's nodes, each read on first use.
pub(crate) struct Crashes<'a> {
    history: &'a History,
    run_dir: &'a Path,
    logs: RefCell<BTreeMap<String, Vec<String>>>,
}

impl<'a> Crashes<'a> {
    pub(crate) fn new(history: &'a History, run_dir: &'a Path) -> Self {
        Self { history, run_dir, logs: RefCell::default() }
    }

    /// Returns the id of an occurrence of `anomaly`, if that is a crash with a stack trace.
    pub(crate) fn identify(&self, anomaly: &str, example: &Example) -> Option<String> {
        let History { node_logs, waits, .. } = self.history;
        let index = *example.ops.first()?;
        let earlier = &node_logs[..node_logs.partition_point(|it| it.index <= index)];
        let message = match anomaly {
            "fatal-fault" | "dead-thread" | "controller-fault" => &earlier.last()?.value,
            "node-crash" => {
                let node = example.key.as_ref()?;
                if let Some(wait) = waits.iter().find(|wait| wait.index == index) {
                    let excerpt = wait.value.observed.exited.get(node)?;
                    return self.with_log(node, |log| of_exit(log, excerpt));
                }
                let last = &earlier.iter().rfind(|it| it.value.node == *node)?.value;
                matches!(last.event, NodeEvent::FatalFault | NodeEvent::Panic).then_some(last)?
            }
            _ => return None,
        };
        let position = usize::try_from(message.line).ok()?.checked_sub(1)?;
        self.with_log(&message.node, |log| of_message(log.get(position..)?))
    }

    fn with_log(&self, node: &str, find: impl Fn(&[String]) -> Option<String>) -> Option<String> {
        let read = || read_log(&self.run_dir.join(node));
        find(self.logs.borrow_mut().entry(node.to_owned()).or_insert_with(read))
    }
}

fn read_log(node_dir: &Path) -> Vec<String> {
    let bytes = fs::read(node_dir.join("logs/stdout.log"));
    String::from_utf8_lossy(&bytes.unwrap_or_default()).lines().map(str::to_owned).collect()
}

/// Identifies the earliest error of any node whose root cause suggests a defect. Blocks the thread.
pub(crate) fn first_root_exception(run_dir: &Path) -> Option<String> {
    let of_node = |dir: PathBuf| {
        let log = read_log(&dir);
        let errors = log.iter().enumerate().filter(|(_, line)| line.contains("] ERROR "));
        let mut traces =
            errors.filter_map(|(at, line)| Some((line, Trace::parse(&log[at + 1..])?)));
        // A message starts with its time.
        traces.find(|(_, it)| it.suggests_defect()).map(|(line, it)| (line.clone(), it.to_string()))
    };
    subdirectories(run_dir).into_iter().filter_map(of_node).min().map(|(_, id)| id)
}

/// Identifies the last fatal message in `excerpt`, which ends with the last line before an exit.
fn of_exit(log: &[String], excerpt: &str) -> Option<String> {
    let mut lines = excerpt.lines().map(str::trim).rev();
    let last = lines.clone().next()?;
    let fatal = lines.find(|line| FATAL_MESSAGES.iter().any(|text| line.contains(text)))?;
    let rest = &log[log.iter().rposition(|line| line.trim() == fatal)?..];
    let mut before_exit = rest.iter().take(MAX_LINES_BEFORE_EXIT);
    before_exit.any(|line| line.trim() == last).then(|| of_message(rest))?
}

/// Identifies the message that `log` starts with.
fn of_message(log: &[String]) -> Option<String> {
    let (message, trace) = log.split_first()?;
    if let Some((_, location)) = message.split_once(PANIC) {
        let mut parts = location.split(':');
        let (file, line) = (parts.next()?, parts.next()?.parse::<u32>().ok()?);
        return Some(format!("{CRASH_PREFIX}panic:{}:{line}", file.rsplit("src/").next()?));
    }
    Trace::parse(trace).map(|trace| format!("{CRASH_PREFIX}{trace}"))
}

/// The root cause of a Java exception, and the top frames of the system.
struct Trace<'a> {
    package: &'a str,
    class: &'a str,
    frames: Vec<String>,
}

impl<'a> Trace<'a> {
    /// Parses the lines after a message, up to the next one.
    fn parse(lines: &'a [String]) -> Option<Self> {
        let (mut package, mut class) = class_of(lines.first()?)?;
        // A cause omits the frames that it shares with the exception that wraps it.
        let (mut frames, mut enclosing) = (Vec::new(), Vec::new());
        for line in lines.iter().take_while(|line| !line.starts_with('[')) {
            if let Some(cause) = line.strip_prefix("Caused by: ") {
                (package, class) = class_of(cause)?;
                enclosing.splice(..0, frames.drain(..));
            } else {
                frames.extend(line.strip_prefix("\tat ").and_then(frame_of));
            }
        }
        frames.append(&mut enclosing);
        frames.dedup();
        frames.truncate(MAX_FRAMES);
        (!frames.is_empty()).then_some(Self { package, class, frames })
    }

    fn suggests_defect(&self) -> bool {
        DEFECT_PACKAGES.contains(&self.package) && self.class != INTERRUPTED
    }
}

impl fmt::Display for Trace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.class, self.frames.join(":"))
    }
}

/// Returns the package and the name in `package.Name: message`.
fn class_of(line: &str) -> Option<(&str, &str)> {
    line.split(':').next().filter(|name| !name.contains(' '))?.rsplit_once('.')
}

/// Returns `Class.method`. A closure counts as the method that defines it.
fn frame_of(frame: &str) -> Option<String> {
    let name = frame.split('(').next()?.rsplit('/').next()?;
    if RUNTIME_PACKAGES.iter().any(|package| name.starts_with(package)) {
        return None;
    }
    let mut parts = name.rsplit('.');
    let method = parts.next()?.split('$').find(|it| !["", "anonfun", "lambda"].contains(it))?;
    Some(format!("{}.{method}", parts.next()?.split('$').next()?))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const FATAL: &str = "[12:00:01] ERROR Encountered fatal fault: cannot start";
    const TRACE: &str = "java.lang.RuntimeException: in /data/t-0\nsecond line\n\
        \tat kafka.log.Logs$.$anonfun$find$2(Logs.scala:15)\n\
        \tat scala.Option.getOrElse(Option.scala:201)\n\
        \tat kafka.log.Logs$.find(Logs.scala:14)\n\
        \tat kafka.server.Publisher.lambda$update$0(Publisher.java:9)\n\
        \tat kafka.queue.Queue$Handler.run(Queue.java:1)\n\
        \tat kafka.Main.main(Main.java:1)";
    const ID: &str = "crash:RuntimeException:Logs.find:Publisher.update:Queue.run";

    fn lines(text: &str) -> Vec<String> {
        text.lines().map(str::to_owned).collect()
    }

    #[test]
    fn id_has_the_root_cause_and_the_top_frames_of_the_system() {
        let cause = "Caused by: java.io.IOException\n\tat java.base/java.io.File.open(File.java:1)\n\
                     \tat kafka.log.Index.<init>(Index.java:2)\n\t... 5 more";
        for (log, expected) in [
            (format!("{FATAL}\n{TRACE}\n[12:00:02] ERROR next\n{cause}"), Some(ID)),
            (
                format!("{FATAL}\n{TRACE}\n{cause}"),
                Some("crash:IOException:Index.<init>:Logs.find:Publisher.update"),
            ),
            (format!("{FATAL}\n[12:00:02] ERROR next\n{TRACE}"), None),
            (format!("{FATAL}\njava.lang.OutOfMemoryError: Java heap space"), None),
            ("thread 'a' panicked at b/src/log/c.rs:12:5:".into(), Some("crash:panic:log/c.rs:12")),
        ] {
            assert_eq!(of_message(&lines(&log)).as_deref(), expected, "{log}");
        }
    }

    #[test]
    fn first_root_exception_is_the_earliest_of_any_node_that_suggests_a_defect() {
        let dir = tempfile::tempdir().unwrap();
        let error = |second: u8, level: &str, class: &str| {
            format!(
                "[12:00:0{second}] {level} failed\n{class}: x\n\tat kafka.Log.roll(Log.java:1)\n"
            )
        };
        let write = |node: &str, errors: &[String]| {
            fs::create_dir_all(dir.path().join(node).join("logs")).unwrap();
            fs::write(dir.path().join(node).join("logs/stdout.log"), errors.concat()).unwrap();
            first_root_exception(dir.path())
        };
        let harmless = [
            error(1, "ERROR", "java.io.IOException"),
            error(1, "ERROR", "java.util.concurrent.TimeoutException"),
            error(1, "ERROR", "java.lang.InterruptedException"),
            error(1, "WARN", "java.lang.IllegalStateException"),
        ];
        assert_eq!(write("n1", &harmless), None);
        write("n2", &[error(3, "ERROR", "java.lang.NullPointerException")]);
        let first = write("n3", &[error(2, "ERROR", "java.util.NoSuchElementException")]);
        assert_eq!(first.as_deref(), Some("NoSuchElementException:Log.roll"));
    }

    #[test]
    fn exit_does_not_take_the_id_of_an_earlier_process() {
        for (later_lines, expected) in [(3, Some(ID)), (MAX_LINES_BEFORE_EXIT, None)] {
            let log = format!(
                "{FATAL}\n{TRACE}\n{}[12:00:09] last",
                "[12:00:02] x\n".repeat(later_lines)
            );
            let id = of_exit(&lines(&log), &format!("exited\n  {FATAL}\n  …\n  [12:00:09] last"));
            assert_eq!(id.as_deref(), expected);
        }
    }

    #[test]
    fn crash_has_the_id_of_its_own_node_unless_that_logged_events_afterwards() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("n1/logs")).unwrap();
        fs::write(dir.path().join("n1/logs/stdout.log"), format!("start\n{FATAL}\n{TRACE}"))
            .unwrap();
        let event = |index: u64, event: &str| -> Value {
            json!({ "index": index, "time": index, "process": "observer", "type": "info",
                    "f": "node-log", "value": { "node": "n1", "event": event, "line": 2 } })
        };
        let text = format!("{}\n{}\n", event(0, "fatal-fault"), event(1, "election"));
        let history = History::read(text.as_bytes()).unwrap();
        for (anomaly, node, index, expected) in [
            ("fatal-fault", "n1", 0, Some(ID)),
            ("node-crash", "n1", 0, Some(ID)),
            ("node-crash", "n2", 0, None),
            ("node-crash", "n1", 2, None),
            ("stuck-replica", "n1", 0, None),
        ] {
            let example =
                Example { key: Some(node.into()), ops: vec![index], ..Example::default() };
            let id = Crashes::new(&history, dir.path()).identify(anomaly, &example);
            assert_eq!(id.as_deref(), expected, "{anomaly} {node} {index}");
        }
    }
}
