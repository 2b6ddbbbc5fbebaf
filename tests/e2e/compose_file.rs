//! Tests `--system compose.yml` beside the running original, with the real Docker Compose.

use std::fs;
use std::process::Command;

use cluster::docker::BASE_TAG;
use libtest_mimic::Trial;
use nix::sys::signal::Signal;

use crate::driver::{PROGRAM, Running, eventually, highwater, json, output_text};
use crate::evidence::TestDir;
use crate::needs::Need::{Compose, Docker, Serial, Time};
use crate::needs::trial;

/// Writes a node's config from its variables, and leaves a mark in a mounted directory.
const START: &str = r#"echo "$HOSTNAME" >>/marks/started
cat >/tmp/node.properties <<END
node.id=$ID
process.roles=$ROLES
listeners=$LISTENERS
controller.quorum.voters=1@hw-team-controller:9092
controller.listener.names=CONTROLLER
listener.security.protocol.map=IN:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=IN
log.dirs=/data
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
replica.lag.time.max.ms=3000
END
cat /safety.properties >>/tmp/node.properties
echo "connecting with $DB_PASSWORD"
exec /highwater broker --config /tmp/node.properties
"#;
/// The IDs and ports are not the rig's, and everything that a copy could share has a fixed name.
const FILE: &str = r#"name: hw-team
x-node: &node
  image: IMAGE
  command: [sh, /start]
  restart: always
  networks: [shared]
services:
  controller:
    <<: *node
    container_name: hw-team-controller
    environment: { ID: "1", ROLES: controller, LISTENERS: "CONTROLLER://hw-team-controller:9092" }
    volumes: [MOUNTS]
  a:
    <<: *node
    environment: { ID: "4", ROLES: broker, LISTENERS: "IN://a:9093", DB_PASSWORD: hunter2222 }
    volumes: [MOUNTS, "./data:/data"]
  b:
    <<: *node
    environment: { ID: "3", ROLES: broker, LISTENERS: "IN://b:9094" }
    volumes: [MOUNTS, "named:/data"]
  c:
    <<: *node
    environment: { ID: "2", ROLES: broker, LISTENERS: "IN://c:29092" }
    volumes: [MOUNTS]
    depends_on: [controller]
volumes:
  named: { name: hw-team-named }
networks:
  shared: { name: hw-team-shared, internal: true }
"#;
const SAFE: &str = "min.insync.replicas=2\n";
const UNSAFE: &str = "min.insync.replicas=1\nunclean.leader.election.enable=true\n";

pub(crate) fn trials() -> [Trial; 3] {
    let needs = [Docker, Compose, Serial];
    [
        trial("compose_file::copy_leaves_the_running_original_alone", &needs, isolation),
        trial("compose_file::what_a_copy_lacks_is_named", &needs, refusals),
        trial(
            "compose_file::unsafe_config_fails_and_replays_until_it_is_fixed",
            &[Docker, Compose, Serial, Time],
            unsafe_config,
        ),
    ]
}

struct Team(TestDir);

fn docker(words: &[&str]) -> String {
    let output = Command::new("docker").args(words).output().expect("docker runs");
    assert!(output.status.success(), "docker {words:?}: {}", output_text(&output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Returns the containers, networks and volumes of all runs.
fn leftovers() -> String {
    let lists = [&["container", "ls", "--all"][..], &["network", "ls"], &["volume", "ls"]];
    lists.map(|it| docker(&[it, &["--quiet", "--filter", "label=highwater.run"]].concat())).concat()
}

impl Team {
    fn new() -> Self {
        let team = Self(TestDir::new());
        let mounts = format!(
            "'{PROGRAM}:/highwater:ro', './start:/start:ro', './marks:/marks', \
             './safety.properties:/safety.properties'"
        );
        team.write("compose.yml", &FILE.replace("IMAGE", BASE_TAG).replace("MOUNTS", &mounts));
        team.write("start", START);
        team.write("safety.properties", SAFE);
        team
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).expect("a file");
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap_or_default()
    }

    fn file(&self) -> String {
        self.0.path().join("compose.yml").display().to_string()
    }

    fn compose(&self, words: &[&str]) -> String {
        docker(&[&["compose", "--file", &self.file()], words].concat())
    }

    fn spawn(&self, results: &TestDir, words: &[&str]) -> Running {
        Running::spawn(results.path(), &[words, &["--system", &self.file()]].concat())
    }

    /// Returns the starts of the original's containers, and the topics on its shared storage.
    fn state(&self) -> String {
        let ids = self.compose(&["ps", "--all", "--quiet"]);
        let format = ["inspect", "--format", "{{.Name}} {{.State.Status}} {{.State.StartedAt}}"];
        let starts = docker(&format.into_iter().chain(ids.lines()).collect::<Vec<_>>());
        let topics = ["a", "b"]
            .map(|it| self.compose(&["exec", "-T", it, "sh", "-c", "echo /data/*-[0-9]"]));
        [starts, topics.concat(), self.read("marks/started")].join("\n")
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        let down = ["compose", "--file", &self.file(), "down", "--volumes", "--timeout", "0"];
        let _ = Command::new("docker").args(down).output();
    }
}

fn isolation() {
    let (team, results) = (Team::new(), TestDir::new());
    team.compose(&["up", "--detach"]);
    eventually("the original's nodes", || team.read("marks/started").lines().count() == 4);
    let state = team.state();

    let script = "--nemesis-script=1s partition n1 from n2,n3 on brokers as p; 2s kill all as k; \
                  3s heal k; 5s heal p; 6s partition n2 from clients as c; 7s heal c";
    let (code, text) =
        team.spawn(&results, &["test", "--rate=100", "--time-limit=8s", script]).wait();
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains("n1 is c, n2 is b, n3 is a, n4 is controller"), "{text}");
    let verdict = json(results.path(), "verdict.json");
    for check in ["followers.serve-committed", "logs.scanned"] {
        assert_eq!(verdict["checks"][check]["status"], "passed", "{}", verdict["checks"]);
    }
    let stored =
        |name: &str| fs::read_to_string(results.path().join("latest").join(name)).expect(name);
    assert!(stored("n3/logs/stdout.log").contains("connecting with [hidden]"));
    assert!(!stored("test.json").contains("hunter2222"));
    assert!(!crate::driver::history_text(results.path()).contains(&team.file()));
    assert_eq!((team.state(), leftovers()), (state.clone(), String::new()));

    let results = TestDir::new();
    let mut run = team.spawn(&results, &["test", "--nemesis-script=1s pause n1"]);
    run.await_log("\"outcome\":\"installed\"");
    run.signal(Signal::SIGKILL);
    run.wait();
    eventually("the removal of the copy", || leftovers().is_empty());
    assert_eq!(team.state(), state);
}

fn refusals() {
    let team = Team::new();
    let fails = |flags: &str, code, expected: &str| {
        let file = team.file();
        let words =
            ["test", "--print-plan", "--system", &file].into_iter().chain(flags.split_whitespace());
        let output = highwater(&words.collect::<Vec<_>>());
        let text = output_text(&output);
        assert!(output.status.code() == Some(code) && text.contains(expected), "{flags}: {text}");
    };
    fails("--system-config min.insync.replicas=2", 0, "3 brokers");
    fails("--system-config min.insync.replicas=1", 64, "set min.insync.replicas in compose.yml");
    fails("--format json", 0, r#""delivery_timeout_ms": 20000"#);
    fails("", 0, "200 operations per second");
    fails("--brokers 5", 64, "has --brokers 3 and --controllers 1");
    fails("--nemesis power-off", 64, "which a copy of a Compose file lacks");
    let file = team.read("compose.yml");
    team.write(
        "compose.yml",
        &file.replace("  b:\n", "  b:\n    tmpfs: /data\n").replace("named:/data", "named:/other"),
    );
    fails("--nemesis kill", 64, "b keeps /data in memory");
    team.write("compose.yml", &file.replace("  b:\n", "  b:\n    privileged: true\n"));
    fails("", 64, "the service b has `privileged`");
    team.write("compose.yml", &file.replace("ID: \"3\"", "ID: three"));
    fails("", 69, "b exited with code");
    assert_eq!(leftovers(), "");
}

fn unsafe_config() {
    let (team, results) = (Team::new(), TestDir::new());
    team.write("safety.properties", UNSAFE);
    let (code, text) = team.spawn(&results, &["test", "--rate=100", "--workload=queue"]).wait();
    assert_eq!(code, Some(1), "{text}");
    assert!(
        json(results.path(), "verdict.json")["anomalies"].get("lost-write").is_some(),
        "{text}"
    );
    let history = results.path().join("latest/history.jsonl").display().to_string();
    let unnamed = output_text(&highwater(&["replay", &history]));
    assert!(unnamed.contains("name it with --system"), "{unnamed}");
    for (configs, expected) in [(UNSAFE, 1), (SAFE, 0)] {
        team.write("safety.properties", configs);
        let attempts = if expected == 1 { "--attempts=3" } else { "--attempts=1" };
        let replay = ["replay", &history, attempts, "--until-reproduced"];
        let (code, text) = team.spawn(&TestDir::new(), &replay).wait();
        assert_eq!(code, Some(expected), "{text}");
    }
}
