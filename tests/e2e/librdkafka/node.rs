//! Runs nodes as child processes.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use crate::driver::PROGRAM;
use crate::loopback::own_address;

/// Timeout for every wait in these tests.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Polls `is_so` until it returns a value.
pub(crate) fn eventually<T>(what: &str, mut is_so: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(found) = is_so() {
            return found;
        }
        assert!(started.elapsed() < TIMEOUT, "timed out after {TIMEOUT:?} waiting for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// A cluster whose nodes are stopped on drop.
pub(crate) struct Cluster {
    nodes: Vec<Node>,
    /// Arguments for `ulimit`, applied before each node starts.
    file_limit: Option<&'static str>,
    _temp_dir: TempDir,
}

struct Node {
    address: String,
    config: PathBuf,
    log: PathBuf,
    process: Option<Child>,
}

impl Cluster {
    /// Starts `count` nodes with a minimal config plus `settings`.
    pub(crate) fn start(count: usize, settings: &[(&str, &str)]) -> Self {
        Self::start_limited(count, settings, None)
    }

    /// Like `start`, with a file descriptor limit given as `ulimit` arguments.
    pub(crate) fn start_limited(
        count: usize,
        settings: &[(&str, &str)],
        file_limit: Option<&'static str>,
    ) -> Self {
        let mut cluster = Self::lay_out(count, settings, file_limit);
        (1..=count).for_each(|node| cluster.begin(node));
        cluster
    }

    fn lay_out(count: usize, settings: &[(&str, &str)], file_limit: Option<&'static str>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let addresses: Vec<String> = (0..count).map(|_| own_address().to_string()).collect();
        let voters: Vec<String> =
            (1..).zip(&addresses).map(|(id, address)| format!("{id}@{address}:9093")).collect();
        let node = |(id, address): (usize, &String)| {
            let dir = directory.path().join(format!("n{id}"));
            fs::create_dir(&dir).unwrap();
            let mut text = format!(
                "node.id={id}\ncontroller.quorum.voters={}\nlog.dirs={}\n\
                 listeners=CLIENT://{address}:9092,BROKER://{address}:9091,CONTROLLER://{address}:9093\n\
                 offsets.topic.num.partitions=1\noffsets.topic.replication.factor={count}\n",
                voters.join(","),
                dir.join("data").display(),
            );
            for (name, value) in settings {
                let _ = writeln!(text, "{name}={value}");
            }
            let config = dir.join("server.properties");
            fs::write(&config, text).unwrap();
            Node { address: address.clone(), config, log: dir.join("log"), process: None }
        };
        let nodes = (1..).zip(&addresses).map(node).collect();
        Self { nodes, file_limit, _temp_dir: directory }
    }

    /// Starts a node on the data directory extracted from `archive`.
    pub(crate) fn start_on(archive: &Path) -> Self {
        let mut cluster = Self::lay_out(1, &[], None);
        let data = cluster.nodes[0].config.with_file_name("data");
        fs::create_dir(&data).unwrap();
        let decompressed =
            Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(data).status();
        assert!(decompressed.unwrap().success(), "{}", archive.display());
        cluster.begin(1);
        cluster
    }

    /// Starts the process of a stopped node.
    pub(crate) fn begin(&mut self, node: usize) {
        let node = &mut self.nodes[node - 1];
        assert!(node.process.is_none());
        let log = File::options().create(true).append(true).open(&node.log).unwrap();
        let mut command = match self.file_limit {
            None => Command::new(PROGRAM),
            Some(limit) => {
                let mut shell = Command::new("sh");
                shell.args(["-c", &format!("ulimit {limit} && exec \"$0\" \"$@\"")]).arg(PROGRAM);
                shell
            }
        };
        let process = command
            .args(["broker", "--config"])
            .arg(&node.config)
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .stdin(Stdio::null())
            .spawn();
        node.process = Some(process.unwrap());
    }

    /// Waits until the node has been unfenced `times` times. An earlier client would see no
    /// brokers, and librdkafka may then never retry.
    pub(crate) fn await_serving(&self, node: usize, times: usize) {
        let log = &self.nodes[node - 1].log;
        eventually("the node to serve", || {
            let result = fs::read_to_string(log).unwrap_or_default();
            (result.matches("now=Serving").count() >= times).then_some(())
        });
    }

    /// Kills the node with SIGKILL.
    pub(crate) fn kill(&mut self, node: usize) {
        self.end(node, Signal::SIGKILL);
    }

    /// Sends SIGTERM and returns the shutdown time.
    pub(crate) fn stop(&mut self, node: usize) -> Duration {
        let started = Instant::now();
        self.end(node, Signal::SIGTERM);
        started.elapsed()
    }

    /// Sends SIGTERM to all nodes and returns the shutdown time.
    pub(crate) fn stop_all(&mut self) -> Duration {
        let started = Instant::now();
        let processes: Vec<Child> =
            self.nodes.iter_mut().filter_map(|node| node.process.take()).collect();
        for process in &processes {
            kill(Pid::from_raw(i32::try_from(process.id()).unwrap()), Signal::SIGTERM).unwrap();
        }
        for mut process in processes {
            process.wait().unwrap();
        }
        started.elapsed()
    }

    fn end(&mut self, node: usize, by: Signal) {
        let Some(mut process) = self.nodes[node - 1].process.take() else { return };
        kill(Pid::from_raw(i32::try_from(process.id()).unwrap()), by).unwrap();
        process.wait().unwrap();
    }

    /// Returns the node's client address.
    pub(crate) fn address(&self, node: usize) -> String {
        format!("{}:9092", self.nodes[node - 1].address)
    }

    /// Reads the first segment file of partition 0 of `topic` from the node's disk.
    pub(crate) fn segment(&self, node: usize, topic: &str) -> Vec<u8> {
        self.data_file(node, &format!("{topic}-0/00000000000000000000.log"))
    }

    /// Reads a file in the node's data directory.
    pub(crate) fn data_file(&self, node: usize, name: &str) -> Vec<u8> {
        fs::read(self.nodes[node - 1].config.with_file_name("data").join(name)).unwrap()
    }

    /// Returns `bootstrap.servers`.
    pub(crate) fn bootstrap(&self) -> String {
        let all: Vec<String> = (1..=self.nodes.len()).map(|node| self.address(node)).collect();
        all.join(",")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for node in 1..=self.nodes.len() {
            self.end(node, Signal::SIGKILL);
        }
        if std::thread::panicking() {
            for node in &self.nodes {
                let log = fs::read_to_string(&node.log).unwrap_or_default();
                let last: Vec<&str> = log.lines().rev().take(40).collect();
                println!("--- {}", node.address);
                last.iter().rev().for_each(|line| println!("{line}"));
            }
        }
    }
}
