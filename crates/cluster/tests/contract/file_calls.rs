//! Backend contract tests for fault injection at file system calls.

use std::time::Duration;

use cluster::{AtCall, AwaitedCalls, CallPattern, FileCall, Side};

use super::links::{Lan, TIMEOUT};

/// Checks that a crash after a call waits for the call to complete. A released thread executes it
/// only when it is next scheduled.
pub(crate) async fn crash_after_call_lets_it_complete(lan: &Lan) {
    let node = &lan.nodes[0];
    let [here, there] = ["here", "there"].map(|name| node.data_dir().join(name));
    // A container takes much longer to start.
    let crashes = if lan.backend.name() == "docker" { 10 } else { 50 };
    for number in 0..crashes {
        std::fs::write(&here, "").expect("write the file");
        let _ = std::fs::remove_file(&there);
        lan.start(0, &format!("move {}", node.data_dir().display())).await;
        let call = CallPattern { call: FileCall::Rename, file: "there".to_owned() };
        let call = AwaitedCalls::Like(call);
        let then = AtCall::Kill(Side::After);
        let met = lan.backend.at_file_call(node.name, &call, then, TIMEOUT).await;
        met.expect("intercept the call");
        let ended = lan.backend.wait_exit(node.name, Duration::from_secs(5)).await;
        assert_eq!(ended.expect("wait for the node to exit"), 137);
        assert!(there.exists() && !here.exists(), "crash {number}");
    }
}

/// Checks that a file can be renamed while a call on it is delayed, and that the call then matches
/// the new name.
pub(crate) async fn delayed_call_matches_renamed_file(lan: &Lan) {
    let node = &lan.nodes[0];
    let [old, new] = ["old", "new"].map(|name| node.data_dir().join(name));
    std::fs::write(&old, "").expect("write the file");
    lan.start(0, &format!("sync {}", old.display())).await;
    let sync_of = |file: &str| {
        AwaitedCalls::Like(CallPattern { call: FileCall::Sync, file: file.to_owned() })
    };
    let late = AtCall::BeginDelay(Duration::from_secs(1));
    let met = lan.backend.at_file_call(node.name, &sync_of("old"), late, TIMEOUT).await;
    assert!(met.expect("intercept the call").path.ends_with("/old"));
    std::fs::rename(&old, &new).expect("rename the file");
    let then = AtCall::Kill(Side::Before);
    let met = lan.backend.at_file_call(node.name, &sync_of("new"), then, TIMEOUT).await;
    assert!(met.expect("intercept the call").path.ends_with("/new"));
    let ended = lan.backend.wait_exit(node.name, Duration::from_secs(5)).await;
    assert_eq!(ended.expect("wait for the node to exit"), 137);
}
