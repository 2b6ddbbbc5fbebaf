//! Two brokers on loopback, of which the first is also the controller, and the CPU time of their requests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::Request;
use procfs::process::Process;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::sleep;
use wire::Connection;

use crate::Fallible;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Nothing may expire or move by itself during a measurement.
const CONFIGS: &str = "\
auto.leader.rebalance.enable=false
broker.session.timeout.ms=90000
group.initial.rebalance.delay.ms=0
replica.fetch.backoff.ms=5
replica.lag.time.max.ms=90000
transaction.state.log.min.isr=1
";

/// The listener that receives a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum To {
    First,
    Second,
    /// The first node's listener for other brokers.
    Peers,
    /// A broker would forward the request, and delay the response by 20 ms.
    Controller,
}

pub(crate) struct Cluster {
    nodes: Vec<Child>,
    /// By [`To`].
    connections: Vec<Connection>,
    /// The CPU time of each successful request by API key, while that is measured.
    pub(crate) samples: Option<BTreeMap<i16, Vec<Duration>>>,
    _directory: TempDir,
}

impl Cluster {
    pub(crate) async fn start(program: &Path) -> Fallible<Self> {
        // The syncs of a real disk would only add time.
        let directory = tempfile::tempdir_in("/dev/shm")?;
        let sockets: Result<Vec<_>, _> = (0..5).map(|_| TcpListener::bind("127.0.0.1:0")).collect();
        let addresses: Result<Vec<_>, _> = sockets?.into_iter().map(|it| it.local_addr()).collect();
        let [first, second, peers, controller, other_peers] = addresses?[..] else {
            return Err("too few ports".into());
        };
        let roles = [
            format!(
                "broker,controller\nlisteners=CLIENT://{first},BROKER://{peers},CONTROLLER://{controller}"
            ),
            format!("broker\nlisteners=CLIENT://{second},BROKER://{other_peers}"),
        ];
        let mut nodes = Vec::new();
        for (id, roles) in (1..).zip(roles) {
            let data = directory.path().join(id.to_string());
            let path = data.with_extension("properties");
            let (data, voters) =
                (data.display(), format!("controller.quorum.voters=1@{controller}"));
            fs::write(
                &path,
                format!(
                    "{CONFIGS}node.id={id}\nlog.dirs={data}\n{voters}\nprocess.roles={roles}\n"
                ),
            )?;
            let mut command = Command::new(program);
            command
                .args(["broker", "--config"])
                .arg(path)
                .stdout(Stdio::null())
                .stderr(Stdio::null());
            let node = command.kill_on_drop(true).spawn();
            nodes.push(node.map_err(|error| format!("cannot run {}: {error}", program.display()))?);
        }
        let (mut connections, deadline) = (Vec::new(), Instant::now() + TIMEOUT);
        while let Some(address) = [first, second, peers, controller].get(connections.len()) {
            match Connection::open(&address.to_string()).await {
                Ok(connection) => connections.push(connection),
                Err(error) if Instant::now() > deadline => return Err(error.into()),
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
        Ok(Self { nodes, connections, samples: None, _directory: directory })
    }

    /// Returns the keys of the APIs that any listener serves.
    pub(crate) fn served(&self) -> BTreeSet<i16> {
        let is_served =
            |key| self.connections.iter().any(|it| it.supported_versions(key).is_some());
        (0..i16::from(u8::MAX)).filter(|key| is_served(*key)).collect()
    }

    /// Repeats `request` until `error` finds no error code in its response, because the state that an
    /// earlier request has changed can still be on its way.
    pub(crate) async fn call<R: Request>(
        &mut self,
        to: To,
        version: i16,
        request: &R,
        error: impl Fn(&R::Response) -> i16,
    ) -> Fallible<R::Response> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let before = self.samples.is_some().then(|| self.cpu_time()).transpose()?;
            let connection = &mut self.connections[to as usize];
            let response = connection.send_generic(version..=version, request).await?;
            if let Some(error) = ResponseError::try_from_code(error(&response)) {
                if Instant::now() > deadline {
                    return Err(format!("{} fails: {error}", std::any::type_name::<R>()).into());
                }
                sleep(Duration::from_millis(1)).await;
                continue;
            }
            if let Some(before) = before {
                let cost = self.await_idle(Duration::from_millis(2)).await?.saturating_sub(before);
                self.samples.get_or_insert_default().entry(R::KEY).or_default().push(cost);
            }
            return Ok(response);
        }
    }

    /// Waits until the nodes use less than a twentieth of a `period`, and returns their CPU time.
    pub(crate) async fn await_idle(&self, period: Duration) -> Fallible<Duration> {
        let (mut last, deadline) = (self.cpu_time()?, Instant::now() + TIMEOUT);
        while Instant::now() < deadline {
            sleep(period).await;
            let now = self.cpu_time()?;
            if now.saturating_sub(last) < period / 20 {
                return Ok(now);
            }
            last = now;
        }
        Err("the nodes do not become idle".into())
    }

    /// A process's own counter has a resolution of 10 ms, so this adds up those of its threads.
    fn cpu_time(&self) -> Fallible<Duration> {
        let mut ns = 0;
        for node in &self.nodes {
            let process = Process::new(node.id().ok_or("a node has exited")?.try_into()?)?;
            let threads = process.tasks()?.flatten().filter_map(|it| it.schedstat().ok());
            ns += threads.map(|it| it.sum_exec_runtime).sum::<u64>();
        }
        Ok(Duration::from_nanos(ns))
    }
}
