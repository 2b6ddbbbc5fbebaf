//! Tests `--compose` on containers with the labels, network and aliases that Docker Compose gives them.

use std::fs;
use std::process::Command;
use std::time::Duration;

use cluster::docker::BASE_TAG;
use libtest_mimic::Trial;
use nix::sys::signal::Signal;
use wire::requests;

use crate::driver::{PROGRAM, Running, highwater, json, output_text, within};
use crate::evidence::TestDir;
use crate::loopback::call;
use crate::needs::Need::{Docker, Serial};
use crate::needs::trial;

/// Short timeouts, which the rig must find in the nodes' files.
const CONFIG: &str = "controller.quorum.voters=9@n9:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=BROKER
log.dirs=/var/lib/kafka
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
replica.lag.time.max.ms=5000
min.insync.replicas=2
";
/// Starts a node, but exits instead if `/exit-once` exists.
const START: &str = "rm /exit-once 2>/dev/null && exit 1; exec /highwater broker --config $1";
/// Runs a node as a child whose pid is in `/pid`, and starts it again if `/supervised` exists.
const START_AS_CHILD: &str = "while :; do /highwater broker --config $1 & echo $! >/pid; wait $!
code=$?; [ -e /supervised ] || exit $code; done";
const NODES: [u32; 4] = [9, 1, 2, 3];

pub(crate) fn trials() -> [Trial; 6] {
    [
        trial(
            "compose::default_run_is_valid_and_touches_no_other_container",
            &[Docker, Serial],
            default_run,
        ),
        trial(
            "compose::project_is_whole_after_sigkill_during_each_fault",
            &[Docker, Serial],
            sigkill,
        ),
        trial("compose::named_kill_spares_memory_and_ends_with_service", &[Docker, Serial], kill),
        trial("compose::own_exit_of_a_node_is_a_crash", &[Docker, Serial], crash),
        trial(
            "compose::partition_outlasts_restarts_and_spares_others",
            &[Docker, Serial],
            partition,
        ),
        trial("compose::nodes_are_found_by_metadata_and_resolver", &[Docker, Serial], discovery),
    ]
}

/// Three in-repo brokers and a controller, without published ports.
pub(crate) struct Project {
    name: String,
    configs: TestDir,
}

fn docker(words: &str) -> String {
    let output = Command::new("docker").args(words.split(' ')).output().expect("docker runs");
    assert!(output.status.success(), "docker {words}: {}", output_text(&output));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

impl Project {
    pub(crate) fn up(name: &str) -> Self {
        Self::up_with(name, START)
    }

    /// Starts each node with the script `start`.
    fn up_with(name: &str, start: &str) -> Self {
        // Fails if the engine has a project of this name, which must then not be removed.
        docker(&format!("network create --internal {name}_default"));
        let project = Self { name: name.to_owned(), configs: TestDir::new() };
        project.write("start", start);
        for id in NODES {
            let (role, listener) = if id == 9 {
                ("controller", "CONTROLLER://n9:9093".to_owned())
            } else {
                ("broker", format!("BROKER://n{id}:9092"))
            };
            let own = format!("node.id={id}\nprocess.roles={role}\nlisteners={listener}\n");
            project.write(&format!("n{id}.properties"), &(own + CONFIG));
            project.run(
                &format!("n{id}"),
                "",
                &format!("sh /config/start /config/n{id}.properties"),
            );
        }
        project
    }

    /// Writes a file into `/config` of every container.
    fn write(&self, file: &str, text: &str) {
        fs::write(self.configs.path().join(file), text).expect("a file");
    }

    /// Starts a service. `flags` are further ones of `docker run`, each with a space after it.
    fn run(&self, service: &str, flags: &str, command: &str) {
        let (name, dir) = (&self.name, self.configs.path().canonicalize().expect("a path"));
        docker(&format!(
            "run --detach --name {name}-{service}-1 --label com.docker.compose.project={name} \
             --network {name}_default --network-alias {service} --restart always \
             --volume {PROGRAM}:/highwater:ro --volume {}:/config:ro {flags}{BASE_TAG} {command}",
            dir.display()
        ));
    }

    /// Returns true if `service` can connect to the broker `peer`.
    fn reaches(&self, service: &str, peer: &str) -> bool {
        let (container, connect) =
            (format!("{}-{service}-1", self.name), format!(": </dev/tcp/{peer}/9092"));
        let words = ["exec", &container, "timeout", "1", "bash", "-c", &connect];
        Command::new("docker").args(words).output().expect("docker runs").status.success()
    }

    fn containers(&self) -> String {
        NODES.map(|id| format!("{}-n{id}-1", self.name)).join(" ")
    }

    /// Returns the ID, state and restart policy of each container.
    fn states(&self) -> String {
        let format = "{{.Id}},{{.State.Status}},{{.HostConfig.RestartPolicy.Name}}";
        docker(&format!("inspect --format {format} {}", self.containers()))
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        let run = |words: String| Command::new("docker").args(words.split_whitespace()).output();
        let name = &self.name;
        let listed =
            run(format!("ps --all --quiet --filter label=com.docker.compose.project={name}"));
        let ids = listed.map_or_default(|it| it.stdout);
        let _ = run(format!("rm --force {}", String::from_utf8_lossy(&ids)));
        let _ = run(format!("network rm {name}_default"));
    }
}

fn has_crash(results: &TestDir) -> bool {
    json(results.path(), "verdict.json")["checks"]["nodes.keep-running"]["status"] == "failed"
}

fn default_run() {
    let (project, other, results) =
        (Project::up("hw-test"), Project::up("hw-test-2"), TestDir::new());
    let all = format!("{} {}", project.containers(), other.containers());
    let starts = || docker(&format!("inspect --format {{{{.State.StartedAt}}}} {all}"));
    let (states, first_starts) = (project.states(), starts());
    let (code, text) = Running::spawn(results.path(), &["test", "--compose", "hw-test"]).wait();
    assert_eq!(code, Some(0), "{text}");
    assert!(text.contains("n9: hw-test-n9-1, controller"), "{text}");
    assert!(text.contains("<->n9"), "no episode has cut a broker from the controller: {text}");
    let verdict = json(results.path(), "verdict.json");
    let windows = verdict["stats"]["fault_windows"].as_array().expect("windows");
    for fault in ["pause", "partition"] {
        assert!(windows.iter().any(|it| it["fault"] == fault), "{fault}: {text}");
    }
    for check in
        ["nodes.keep-running", "followers.serve-committed", "fetch.sessions", "logs.scanned"]
    {
        assert_eq!(verdict["checks"][check]["status"], "passed", "{check}: {text}");
    }
    let resign = verdict["checks"]["leaders.resign"].to_string();
    assert!(resign.contains("skipped") && resign.contains("writes a quota"), "{resign}");
    let log = fs::read_to_string(results.path().join("latest/n1/logs/stdout.log")).expect("a log");
    assert!(log.contains("highwater-"), "{log}");
    assert_eq!((project.states(), starts()), (states, first_starts));

    let format = "{{range.NetworkSettings.Networks}}{{.IPAddress}}:9092{{end}}";
    let address = docker(&format!("inspect --format {format} hw-test-n1-1")).parse();
    let configs = requests::topic_configs(&[("unclean.leader.election.enable", "true")]);
    let lossy = vec![requests::new_topic("lossy", 1, 3).with_configs(configs)];
    call(address.expect("an address"), 7, &requests::create_topics(lossy, 10_000))
        .expect("a topic");
    let (code, text) = Running::spawn(results.path(), &["test", "--compose", "hw-test"]).wait();
    assert!(code == Some(64) && text.contains("lossy has unclean.leader.election"), "{text}");

    let misspelled = highwater(&["test", "--compose", "hw-tset"]);
    assert!(output_text(&misspelled).contains("did you mean `hw-test`"), "{misspelled:?}");
}

fn kill() {
    let (project, results) = (Project::up("hw-test"), TestDir::new());
    docker("update --restart no hw-test-n1-1");
    let states = project.states();
    let script = "--nemesis-script=1s kill n1 as k; 2s heal k";
    let flags = ["test", "--compose", "hw-test", "--time-limit=3s", script];
    let (code, text) = Running::spawn(results.path(), &flags).wait();
    assert_eq!(code, Some(0), "{text}");
    docker("exec hw-test-n1-1 touch /exit-once");
    let (code, text) = Running::spawn(results.path(), &flags).wait();
    assert!(text.contains("n1 has exited after the heal"), "{text}");
    assert!(code == Some(1) && has_crash(&results), "{text}");
    assert_eq!(project.states(), states);

    // The rig reads the file, so the node need not restart.
    docker("exec hw-test-n2-1 ln -s /dev/shm /data");
    let path = project.configs.path().join("n2.properties");
    let config = fs::read_to_string(&path).expect("a config");
    fs::write(path, config.replace("/var/lib/kafka", "/data")).expect("a config");
    let refused = highwater(&["test", "--compose", "hw-test", "--print-plan", script]);
    let text = output_text(&refused);
    assert!(refused.status.code() == Some(64) && text.contains("keeps /data in memory"), "{text}");
}

fn sigkill() {
    let project = Project::up("hw-test");
    let states = project.states();
    for step in ["kill n1,n2,n3", "pause n2", "partition n3 from all"] {
        let (results, script) = (TestDir::new(), format!("1s {step}"));
        // Each run starts only once the cluster is healthy again.
        let flags = ["test", "--compose", "hw-test", "--nemesis-script", &script];
        let mut run = Running::spawn(results.path(), &flags);
        run.await_log("\"outcome\":\"installed\"");
        run.signal(Signal::SIGKILL);
        let (_, text) = run.wait();
        assert!(text.contains("the supervisor has finished"), "{step}: {text}");
        assert_eq!(project.states(), states, "{step}");
        assert!(!results.path().join("latest/cleanup.json").exists(), "{step}: {text}");
    }
    let healthy = highwater(&["test", "--compose", "hw-test", "--print-plan"]);
    assert!(healthy.status.success(), "{}", output_text(&healthy));
}

fn crash() {
    let project = Project::up_with("hw-test", START_AS_CHILD);
    project.run("job", "", "sleep 1");
    project.write("signal", "kill -$1 $(cat /pid)");
    docker("exec hw-test-n2-1 touch /supervised");
    docker("update --restart no hw-test-n3-1");
    let script = "--nemesis-script=1s partition n3 from n1 as p; 5s heal p";
    for (node, signal, expected) in
        [("n9", "ABRT", 1), ("n1", "KILL", 2), ("n2", "ABRT", 2), ("n3", "ABRT", 1)]
    {
        let results = TestDir::new();
        let flags = ["test", "--compose", "hw-test", "--time-limit=6s", script];
        let mut run = Running::spawn(results.path(), &flags);
        run.await_log("\"outcome\":\"installed\"");
        docker(&format!("exec hw-test-{node}-1 sh /config/signal {signal}"));
        let (code, text) = run.wait();
        assert!(text.contains(&format!("{node} was not killed by the rig")), "{text}");
        // An older kernel does not report the exit code of a process whose container keeps running.
        let expected = if node == "n2" && text.contains("with code 134") { 1 } else { expected };
        assert_eq!(code, Some(expected), "{node}: {text}");
        assert_eq!(has_crash(&results), expected == 1, "{node}: {text}");
    }
}

fn partition() {
    let (project, results) = (Project::up("hw-test"), TestDir::new());
    let script = "--nemesis-script=1s partition n1 from n2 as p; 2s kill n1,n2 as k; \
                  8s heal k; 22s heal p";
    let flags = ["test", "--compose", "hw-test", "--time-limit=23s", script];
    let mut run = Running::spawn(results.path(), &flags);
    run.await_log("\"code\":137");
    // It gets the address of a node.
    project.run("app", "", "sleep infinity");
    run.await_log("\"outcome\":\"healed\"");
    for (from, to) in [("app", "n1"), ("app", "n2"), ("n1", "n3"), ("n3", "n2")] {
        within(Duration::from_secs(5), &format!("{from} reaches {to}"), || {
            project.reaches(from, to)
        });
    }
    assert!(!project.reaches("n1", "n2") && !project.reaches("n2", "n1"));
    let (code, text) = run.wait();
    assert_eq!(code, Some(0), "{text}");
    assert!(project.reaches("n1", "n2"));
}

fn discovery() {
    let project = Project::up("hw-test");
    project.run("job", "", "sleep 2");
    let own =
        "node.id=1\nprocess.roles=broker,controller\ncontroller.quorum.voters=1@localhost:9093
listeners=BROKER://:9092,CONTROLLER://:9093\nadvertised.listeners=BROKER://MIRROR.team.test:9092\n";
    project.write("mirror.properties", &format!("{CONFIG}{own}"));
    project.write("linked", "ln -sf /config/mirror.properties /link; exec sh /config/start /link");
    project.run("mirror", "--hostname mirror --domainname team.test ", "sh /config/linked");
    let plan = |flags: &[&str]| {
        output_text(&highwater(
            &[&["test", "--compose", "hw-test", "--print-plan"], flags].concat(),
        ))
    };
    let text = plan(&[]);
    assert!(text.contains("n9: hw-test-n9-1") && !text.contains("n1: hw-test-mirror-1"), "{text}");
    assert!(text.contains("--bootstrap-server hw-test-mirror-1:9092 selects it"), "{text}");
    let text = plan(&["--bootstrap-server", "mirror:9092", "--nemesis", "none"]);
    assert!(text.contains("at MIRROR.team.test:9092") && !text.contains("n9: "), "{text}");
}
