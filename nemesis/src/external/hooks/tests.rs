use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use cluster::NodeName;
use cluster::network::Cut;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::hooked::{UnsupportedCuts, nodes_to_isolate};
use super::injection::Node;
use super::journal::Process;
use super::template::Template;
use super::*;

/// Returns hooks for a `pause` that is active while the file `paused-ID` exists.
fn hooks(dir: &TempDir, overrides: &Value) -> Hooks {
    let mut pause = json!({
        "inject": { "command": ["touch", "paused-${id}"] },
        "verify": { "command": ["test", "-e", "paused-${id}"] },
        "heal": { "command": ["rm", "paused-${id}"] },
    });
    pause.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
    let file = serde_json::from_value(json!({ "faults": { "pause": pause } })).unwrap();
    let path = dir.path().join("hooks.toml");
    let journal = Journal::create(dir.path(), &path, Service::default())
        .or_else(|_| Journal::open(dir.path()));
    Hooks::new(file, &path, journal.unwrap())
}

/// Returns a pause of a node whose address is unknown, so that no heal waits for it.
fn pause() -> Injection {
    let node = Node { name: NodeName::new(2), endpoint: None };
    Injection {
        id: 1,
        fault: "pause".parse().unwrap(),
        node,
        peer: None,
        parameters: BTreeMap::new(),
    }
}

fn pause_at(endpoint: &str) -> Injection {
    Injection { node: Node { endpoint: Some(endpoint.to_owned()), ..pause().node }, ..pause() }
}

async fn heal_errors(hooks: &Hooks) -> Vec<String> {
    let mut errors = Vec::new();
    hooks.heal_all(|_, result| errors.extend(result.err().map(|it| it.to_string()))).await;
    errors
}

#[test]
fn template_keeps_other_braces_and_does_not_rescan_values() {
    let template = Template::try_from("{{.State}} $HOME $${id} ${id}".to_owned()).unwrap();
    let text = template.render(|_| Ok::<_, ()>("${env:X}".to_owned())).unwrap();
    assert_eq!(text, "{{.State}} $HOME ${id} ${env:X}");
    assert!(Template::try_from("${id".to_owned()).is_err());
}

#[tokio::test]
async fn fault_is_journaled_before_injection_and_healed_after_reopening() {
    let dir = TempDir::new().unwrap();
    let copy_journal = json!({ "inject": { "command": ["cp", "faults.jsonl", "paused-${id}"] } });
    let first = hooks(&dir, &copy_journal);
    first.inject(&pause()).await.unwrap();
    let marker = dir.path().join("paused-2");
    assert!(fs::read_to_string(&marker).unwrap().contains(r#""fault":"pause""#));
    assert!(first.is_down(NodeName::new(2)) && !first.is_down(NodeName::new(1)));
    assert!(matches!(Journal::open(dir.path()), Err(JournalError::Locked)));
    drop(first);
    assert!(heal_errors(&hooks(&dir, &json!({}))).await.is_empty());
    assert!(!marker.exists());
    assert_eq!(Journal::open(dir.path()).unwrap().unhealed(), []);
}

#[tokio::test]
async fn failed_injection_needs_heal_only_if_it_started() {
    for (command, error, unhealed) in [
        (json!(["./missing"]), "`inject` failed: cannot start the program", 0),
        (json!(["false"]), "`inject` failed: exit code 1", 1),
        (json!(["sleep", "600"]), "`inject` failed: timed out", 1),
        (json!(["true"]), "`verify` failed: exit code 1", 1),
    ] {
        let dir = TempDir::new().unwrap();
        let hooks = hooks(&dir, &json!({ "inject": { "command": command }, "timeout": "1s" }));
        let actual = hooks.inject(&pause()).await.unwrap_err().to_string();
        assert!(actual.starts_with(error), "{actual}");
        assert_eq!(hooks.unhealed().len(), unhealed, "{error}");
    }
}

#[tokio::test]
async fn fault_is_not_injected_if_its_heal_program_cannot_run() {
    for program in ["no-such-program", "./faults.jsonl"] {
        let dir = TempDir::new().unwrap();
        let hooks = hooks(&dir, &json!({ "heal": { "command": [program] } }));
        let result = hooks.inject(&pause()).await;
        assert!(matches!(result, Err(HookError::MissingProgram("heal"))), "{result:?}");
        assert!(hooks.unhealed().is_empty() && !dir.path().join("paused-2").exists());
    }
}

#[tokio::test]
async fn fault_is_injected_only_if_its_precondition_holds() {
    for (program, is_injected) in [("false", false), ("true", true)] {
        let dir = TempDir::new().unwrap();
        let hooks = hooks(&dir, &json!({ "precondition": { "command": [program] } }));
        assert_eq!(hooks.inject(&pause()).await.is_ok(), is_injected);
        assert_eq!(hooks.unhealed().len(), usize::from(is_injected));
        assert_eq!(dir.path().join("paused-2").exists(), is_injected);
    }
}

#[tokio::test]
async fn heal_counts_only_if_verified() {
    let (yes, no) = (json!({ "command": ["true"] }), json!({ "command": ["false"] }));
    let echo = |output| json!({ "command": ["cat"], "stdin": "up ${id}\n", "output": output });
    for (overrides, error) in [
        (json!({ "heal": yes, "timeout": "1s" }), Some("`verify` still succeeds after `heal`")),
        (json!({ "heal": no }), Some("`heal` failed: exit code 1")),
        (json!({ "heal": no, "verify-heal": echo("up") }), Some("`heal` failed: exit code 1")),
        (json!({ "heal": no, "verify-heal": echo("up 2") }), None),
    ] {
        let dir = TempDir::new().unwrap();
        let hooks = hooks(&dir, &overrides);
        hooks.inject(&pause()).await.unwrap();
        assert_eq!(heal_errors(&hooks).await, error.as_slice());
        assert_eq!(hooks.unhealed().is_empty(), error.is_none());
        assert_eq!(hooks.failed_heals().is_empty(), error.is_none());
    }
}

#[tokio::test]
async fn heal_does_not_overtake_running_inject_command() {
    let dir = TempDir::new().unwrap();
    let hooks = hooks(&dir, &json!({ "timeout": "10ms" }));
    let (number, pid) = (hooks.journal().injecting(&pause(), None).unwrap(), std::process::id());
    let process = Process { pid, start_ticks: cluster::start_ticks(pid).unwrap() };
    hooks.journal().spawned(number, process).unwrap();
    assert!(heal_errors(&hooks).await[0].contains("still running"));
}

#[tokio::test]
async fn advertised_host_must_be_dns_name_or_ip_address() {
    let dir = TempDir::new().unwrap();
    let hooks = hooks(&dir, &json!({ "heal": { "command": ["echo", "${host}"] } }));
    for host in ["-v", "a b", "a;b", "$(a)", "a/b", "a@b", "a?b", "..", "a\nb", "a\"", ""] {
        let result = hooks.inject(&pause_at(&format!("{host}:1"))).await;
        assert!(matches!(result, Err(HookError::Placeholder(_))), "{host}");
    }
    assert!(hooks.unhealed().is_empty() && !dir.path().join("paused-2").exists());
    for (endpoint, host) in [("kafka_1.a-b.test:1", "kafka_1.a-b.test"), ("[::1]:1", "::1")] {
        let injection = pause_at(endpoint);
        let (_, invoker) = hooks.prepare(&injection).unwrap();
        assert_eq!(injection.value(invoker.file, "host").unwrap(), host);
    }
}

#[tokio::test]
async fn http_hook_sends_secrets_but_does_not_store_them_or_follow_redirects() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = std::thread::spawn(move || {
        ["200 OK", "200 OK", "307 Moved\r\nlocation: /"].map(|status| {
            let (mut stream, _) = listener.accept().unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 6\r\n\r\ns3cret").unwrap();
            head
        })
    });
    let request = json!({
        "url": "http://${host}:${port}/${id}?key=s3cret",
        "method": "put",
        "headers": { "x-token": "${env:PATH}" },
        "output-contains": "cret",
    });
    let dir = TempDir::new().unwrap();
    let hooks = hooks(&dir, &json!({ "inject": request, "verify": request, "heal": request }));
    let evidence = hooks.inject(&pause_at(&address)).await.unwrap().to_string();
    assert_eq!(heal_errors(&hooks).await, ["`heal` failed: HTTP status 307"]);
    let ([head, ..], token) = (server.join().unwrap(), std::env::var("PATH").unwrap());
    assert_eq!(head[0], "PUT /2?key=s3cret HTTP/1.1");
    assert!(head.contains(&format!("x-token: {token}")));
    let stored = evidence + &fs::read_to_string(dir.path().join(Journal::FILE_NAME)).unwrap();
    assert!(!stored.contains("s3cret") && !stored.contains(&token), "{stored}");
}

#[test]
fn stored_journal_loads_and_partial_last_line_is_overwritten() {
    let dir = TempDir::new().unwrap();
    let torn = concat!(include_str!("faults-1.jsonl"), r#"{"entry":"inject","number":3,"injec"#);
    fs::write(dir.path().join(Journal::FILE_NAME), torn).unwrap();
    let open = || Journal::open(dir.path()).unwrap();
    let unhealed = || open().unhealed().iter().map(ToString::to_string).collect::<Vec<_>>();
    assert_eq!(unhealed(), ["partition n3->n1", "slow n2"]);
    open().healed(1).unwrap();
    assert_eq!(unhealed(), ["slow n2"]);
}

#[test]
fn node_isolation_must_block_exactly_the_requested_links() {
    let [a, b, c] = [1, 2, 3].map(NodeName::new);
    let mut cuts: BTreeSet<Cut> =
        [(a, b), (b, a), (b, c), (c, b)].map(|it| Cut::nodes(it.0, it.1)).into();
    assert_eq!(nodes_to_isolate(&cuts, &[a, b, c].into()), Ok(vec![b]));
    cuts.pop_last();
    assert_eq!(nodes_to_isolate(&cuts, &[a, b, c].into()), Err(UnsupportedCuts::Links));
}

#[tokio::test]
async fn injection_that_arrives_after_the_first_heal_is_healed_again() {
    let dir = TempDir::new().unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (injection, address) = (pause(), listener.local_addr().unwrap());
    let overrides = json!({
        "inject": { "url": format!("http://{address}/") },
        "heal": { "command": ["sh", "-c", "rm -f paused-2; touch healed"] },
    });
    let driver = hooks(&dir, &overrides);
    tokio::select! {
        result = driver.inject(&injection) => panic!("{result:?}"),
        _ = listener.accept() => {}
    }
    drop(driver);
    let (supervisor, marker) = (hooks(&dir, &overrides), dir.path().join("paused-2"));
    let late_server = async {
        while !dir.path().join("healed").exists() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        fs::write(&marker, "").unwrap();
    };
    assert_eq!(tokio::join!(heal_errors(&supervisor), late_server).0, [""; 0]);
    assert!(!marker.exists() && supervisor.unhealed().is_empty());
}

#[test]
fn stored_journal_of_pods_names_their_scope_and_the_agent() {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join(Journal::FILE_NAME), include_str!("faults-2.jsonl")).unwrap();
    let journal = Journal::open(dir.path()).unwrap();
    assert_eq!(journal.pods().unwrap().to_string(), "pods app=kafka in namespace k1");
    let sites: Vec<_> = journal.pending().into_iter().map(|pending| pending.pod).collect();
    assert_eq!(json!(sites), json!([{ "name": "kafka-2", "agent": "highwater-partition-0" }]));
}

#[test]
fn fault_whose_heal_is_due_is_skipped_unless_it_is_scripted() {
    for skips_late in [true, false] {
        let dir = TempDir::new().unwrap();
        let limits = limits::Limits { skips_late, ..Default::default() };
        let (hooks, now) = (hooks(&dir, &json!({})).with_limits(limits), std::time::Instant::now());
        hooks.set_heal_time(1, now);
        hooks.set_heal_time(2, now + std::time::Duration::from_secs(600));
        assert_eq!([1, 2].map(|id| hooks.require_timely(id).is_err()), [skips_late, false]);
    }
}

#[test]
fn journal_of_a_project_has_the_containers_to_restore() {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join(Journal::FILE_NAME), include_str!("faults-3.jsonl")).unwrap();
    let journal = Journal::open(dir.path()).unwrap();
    let [pending] = &journal.pending()[..] else { panic!("{journal:?}") };
    assert_eq!((journal.project(), &*pending.injection.to_string()), (Some("team"), "kill n1"));
    assert_eq!(pending.rank(), Some([172, 18, 0, 3].into()));
}

#[test]
fn stored_journal_says_how_to_see_that_a_node_serves() {
    let dir = TempDir::new().unwrap();
    let stored = include_str!("faults-4.jsonl");
    fs::write(dir.path().join(Journal::FILE_NAME), stored).unwrap();
    let first: Value = serde_json::from_str(stored.lines().next().unwrap()).unwrap();
    assert_eq!(json!(Journal::open(dir.path()).unwrap().service()), first["service"]);
}

/// Starts a node that responds while the file `up` exists in `dir`, and returns its address.
async fn node_in(dir: &TempDir) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, up) = (listener.local_addr().unwrap().to_string(), dir.path().join("up"));
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            if client.read(&mut [0; 100]).await.is_ok() && up.exists() {
                let _ = client.write_all(&[0]).await;
            }
        }
    });
    address
}

#[tokio::test]
async fn fault_stays_in_the_journal_until_its_node_serves() {
    let dir = TempDir::new().unwrap();
    let overrides = json!({ "heal": { "command": ["rm", "-f", "paused-2"] }, "timeout": "1s" });
    let driver = hooks(&dir, &overrides);
    driver.inject(&pause_at(&node_in(&dir).await)).await.unwrap();
    assert!(heal_errors(&driver).await[0].starts_with("n2 does not serve again"));
    assert!(driver.problems().await[0].starts_with("pause n2 is not healed: n2 does not serve"));
    drop(driver);
    let later = hooks(&dir, &overrides);
    assert_eq!(later.unhealed().len(), 1);
    fs::write(dir.path().join("up"), "").unwrap();
    assert!(heal_errors(&later).await.is_empty() && later.unhealed().is_empty());
}

#[tokio::test]
async fn heal_does_not_wait_while_another_fault_is_active() {
    let dir = TempDir::new().unwrap();
    let (hooks, address) = (hooks(&dir, &json!({})), node_in(&dir).await);
    let other = Injection { node: Node { name: NodeName::new(3), endpoint: None }, ..pause() };
    for injection in [pause_at(&address), other] {
        hooks.inject(&injection).await.unwrap();
    }
    let [first, second] = &hooks.active()[..] else { panic!("{:?}", hooks.active()) };
    hooks.begin_heal(first).await.unwrap();
    assert!(hooks.await_service().await.is_empty());
    assert!(hooks.unhealed().len() == 2 && !hooks.is_down(NodeName::new(2)));
    fs::write(dir.path().join("up"), "").unwrap();
    hooks.begin_heal(second).await.unwrap();
    assert!(hooks.await_service().await.is_empty() && hooks.unhealed().is_empty());
}

#[tokio::test]
async fn node_that_exits_after_its_start_is_started_again() {
    let dir = TempDir::new().unwrap();
    // The node exits once its first start has been verified, as with an old session in ZooKeeper.
    let kill = json!({
        "inject": { "command": ["true"] },
        "verify": { "command": ["test", "!", "-e", "up"] },
        "heal": { "command": ["sh", "-c", "test ! -e started || touch up; touch started"] },
        "verify-heal": { "command": ["true"] },
    });
    let file = serde_json::from_value(json!({ "faults": { "kill": kill } })).unwrap();
    let path = dir.path().join("hooks.toml");
    let hooks =
        Hooks::new(file, &path, Journal::create(dir.path(), &path, Service::default()).unwrap());
    let kill = Injection { fault: "kill".parse().unwrap(), ..pause_at(&node_in(&dir).await) };
    hooks.inject(&kill).await.unwrap();
    assert!(heal_errors(&hooks).await.is_empty() && hooks.unhealed().is_empty());
    assert_eq!(hooks.awaited.repeats_of(0), 1);
}
