//! Tests `--compose` on containers with the labels, network and aliases that Docker Compose gives them.

use std::fs;
use std::process::Command;

use cluster::docker::BASE_TAG;
use libtest_mimic::Trial;
use nix::sys::signal::Signal;
use wire::requests;

use crate::driver::{PROGRAM, Running, highwater, json, output_text};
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
const NODES: [u32; 4] = [9, 1, 2, 3];

pub(crate) fn trials() -> [Trial; 3] {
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
        let configs = TestDir::new();
        let dir = configs.path().canonicalize().expect("a path").display().to_string();
        // Fails if the engine has a project of this name, which must then not be removed.
        docker(&format!("network create --internal {name}_default"));
        let project = Self { name: name.to_owned(), configs };
        let run = |service: &str, command: &str| {
            docker(&format!(
                "run --detach --name {name}-{service}-1 --label com.docker.compose.project={name} \
                 --network {name}_default --network-alias {service} --restart always \
                 --volume {PROGRAM}:/highwater:ro --volume {dir}:/config:ro {BASE_TAG} {command}"
            ));
        };
        fs::write(format!("{dir}/start"), START).expect("a script");
        for id in NODES {
            let (role, listener) = if id == 9 {
                ("controller", "CONTROLLER://n9:9093".to_owned())
            } else {
                ("broker", format!("BROKER://n{id}:9092"))
            };
            let own = format!("node.id={id}\nprocess.roles={role}\nlisteners={listener}\n");
            fs::write(format!("{dir}/n{id}.properties"), own + CONFIG).expect("a config");
            run(&format!("n{id}"), &format!("sh /config/start /config/n{id}.properties"));
        }
        project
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
        for words in [
            format!("rm --force {}", self.containers()),
            format!("network rm {}_default", self.name),
        ] {
            let _ = Command::new("docker").args(words.split(' ')).output();
        }
    }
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
    docker("exec hw-test-n1-1 touch /exit-once");
    let script = "--nemesis-script=1s kill n1 as k; 2s heal k";
    let flags = ["test", "--compose", "hw-test", "--time-limit=3s", script];
    let (code, text) = Running::spawn(results.path(), &flags).wait();
    assert!(code == Some(0) && text.contains("n1 has exited after the heal"), "{text}");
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
