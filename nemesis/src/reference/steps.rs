//! The reference for steps, which `highwater scenario guide` prints and `docs/reference/steps.md`
//! repeats. Tests parse every example, and fail if a verb or a fault's step has none.

use std::fmt::Write as _;

use crate::program::step::Step;

/// Examples and their meaning.
type Row = (&'static [&'static str], &'static str);

const SECTIONS: &[(&str, &[Row])] = &[
    ("Names", NAMES),
    ("Clients", CLIENTS),
    ("Processes", PROCESSES),
    ("Disks", DISKS),
    ("Network", NETWORK),
    ("Messages", MESSAGES),
    ("Admin requests", ADMIN),
    ("Operator actions", OPERATOR),
    ("Healing", HEALING),
    ("Waiting and checking", WAITING),
    ("Schedules", SCHEDULES),
    ("Applications", APPLICATIONS),
];

const NAMES: &[Row] = &[
    (
        &["let L = leader of t-0", "let F,G = followers of t-0"],
        "binds a capitalized name to the nodes that match now, or one name to each node, with followers in the order of their election",
    ),
    (
        &["let C = group-coordinator of g", "let C = txn-coordinator of A"],
        "binds a name to the coordinator of this group or transactional ID, waiting up to 30 s \
         for one",
    ),
];

const CLIENTS: &[Row] = &[
    (
        &["send 10 to t-0 acks=all within 5s"],
        "sends unique values, all of which must be acknowledged",
    ),
    (
        &["send 5 to t-0 key=a", "send 1 to t-0 key=a tombstone"],
        "sends with a record key. If the scenario enables compaction on any topic, superseded \
         records and expired tombstones count as removed on purpose, and the disks of that \
         partition are not compared. All other records then get unique keys",
    ),
    (&["attempt 10 to t-0 acks=1 within 5s"], "sends unique values and accepts any outcome"),
    (&["read t-0"], "reads from the start of the log to its current end"),
    (&["load on", "load off"], "starts or stops the background workload; can be repeated"),
    (
        &["writes off", "writes on"],
        "pauses or resumes that workload's producers; its consumers continue",
    ),
    (
        &["transactions off", "transactions on"],
        "makes that workload end its transactions and begin no more, or resumes them",
    ),
    (
        &["lanes 0", "lanes 1 over 3s"],
        "runs this phase of every `[[lane]]` concurrently, at once or spread over this time. Each \
         phase must run once, in order",
    ),
    (
        &["lanes 2 within 500ms"],
        "starts this phase, and continues after this time at the latest. A slower lane skips the \
         steps that remain when the next phase starts. No lane observes its state afterwards",
    ),
    (
        &["begin A", "begin B as A"],
        "begins a transaction of the producer with this capitalized name. A new or failed \
         producer is started first. Its transactional ID is its name or follows `as`, so `B` \
         fences `A`",
    ),
    (
        &["send 2 to t-0 in A", "send 1 to t-0 key=a tombstone in A"],
        "sends unique values in that transaction, all of which must be acknowledged",
    ),
    (
        &["send-offsets t-0 at 5 for g in A"],
        "adds an offset commit for group `g` to that transaction, without joining the group",
    ),
    (
        &["commit A", "abort A", "abandon A"],
        "ends the transaction within 8 s, or closes the producer and leaves the transaction open. \
         `commit` aborts if a send has failed",
    ),
];

const PROCESSES: &[Row] = &[
    (
        &["kill L", "stop L", "pause L", "begin-stop L"],
        "sends SIGKILL, SIGTERM or SIGSTOP; `begin-stop` does not wait for the exit",
    ),
    (
        &["restart L,F"],
        "performs a rolling restart with SIGTERM, waiting for each node to rejoin its ISRs",
    ),
    (
        &["upgrade L", "downgrade L", "begin-upgrade L", "begin-downgrade L"],
        "performs such a restart into the release of `--upgrade-to`, or back to the initial one; \
         the `begin-` forms wait only until the first node has exited. Without that flag, the \
         scenario is unsupported",
    ),
    (
        &["finalize-upgrade"],
        "raises `metadata.version` to the highest level that every broker supports; no \
         `downgrade` may follow",
    ),
    (
        &["ensure upgrade n1", "ensure downgrade n1", "ensure finalize-upgrade"],
        "repeats the step until no fault defeats it. If the steps end first, it runs after the \
         final recovery",
    ),
    (
        &["boot L"],
        "starts the processes without healing anything else, and waits until they respond or \
         exit; reports `node-crash` for one that had exited by itself",
    ),
    (&["set-clock F by +20s"], "shifts the wall clock forward or backward"),
    (
        &[
            "hold-thread L at entry of Partition.makeLeader",
            "delay-thread L at exit of LogSegment.flush by 2s",
        ],
        "holds or delays the threads that reach this method of Kafka",
    ),
    (
        &["halt L at exit of UnifiedLog.appendAsLeader", "throw L at entry of FileRecords.append"],
        "ends the process there with code 143, without its shutdown hooks; or throws an \
         `IOException`, which the method must declare. `start L` removes the failpoint, and \
         restarts the node if it was reached",
    ),
];

const DISKS: &[Row] = &[
    (
        &["crash L before rename of *checkpoint"],
        "kills the node `before` or `after` the next matching `create`, `sync`, `rename`, \
         `truncate` or `unlink`. The pattern matches the end of the path, and `*` does not match \
         `/`. Times out after 30 s, or as a final `waiting 5s` says; the next two rows take that \
         too. A stopped node is started and crashes during startup",
    ),
    (
        &[
            "fail L sync of *.log with EIO",
            "delay L rename of *checkpoint by 2s",
            "begin-delay L sync of *.log by 9s",
        ],
        "fails the next matching call with `EIO` or `ENOSPC`, or delays it; other calls are \
         unaffected. `begin-delay` does not wait for the delay to end. Use `start L` if the node \
         exits",
    ),
    (
        &["power-off L", "power-off L before rename of *checkpoint*"],
        "kills the nodes and discards unsynced data, immediately or at a call as with `crash`; \
         `during sync of FILE` keeps half of the file's new data",
    ),
    (
        &["lose-tail L"],
        "kills the nodes, and tears one of the last 16 batches above the recovery point in each of \
         their logs of `[topic]`, unless a flush config may have synced it. Unlike `power-off`, it needs no root",
    ),
    (
        &["fill-disk L", "fill-disk L but 64KiB", "fail-disk L", "slow-disk L"],
        "fills the disk, optionally leaving some space; fails every access; delays every access \
         by 100 ms",
    ),
    (
        &["fail-log-dir L", "fail-log-dir L of t-0"],
        "makes the first log directory, or the one that holds this partition, inaccessible; needs \
         `log-dirs = 2` or more",
    ),
    (
        &["fail-remote-store L", "delay-remote-store all by 2s", "repair-remote-store"],
        "fails or delays these brokers' calls to the remote store; ends that. Needs \
         `tiered-storage = true`",
    ),
    (
        &["replace-disk L"],
        "kills brokers that are not controllers and gives them empty disks; `start L` starts them",
    ),
    (
        &["reformat-controller C"],
        "does the same to controllers, which remain voters although they have lost their votes \
         and metadata",
    ),
    (
        &["corrupt t-0 on F by flip-bit"],
        "corrupts a replica on a stopped node; also `truncate 20` (bytes), `empty-segment` (the \
         last rolled one; only crash recovery checks it), `remove-segment 0` (counted from the \
         oldest), `remove-directory` (the partition's), \
         `zero-sector` (the first of the last segment), \
         `empty-epochs`, `stale-epochs 1` (drops the newest epoch) and `set-hw 5`. \
         `__cluster_metadata-0` names the metadata log",
    ),
    (&["sync all"], "flushes all written data to disk"),
];

const NETWORK: &[Row] = &[
    (
        &[
            "partition L from F, controllers",
            "partition-one-way L from F",
            "partition L from F on brokers",
        ],
        "drops packets in both directions, from the first to the second, or on one listener \
         (`brokers` or `controllers`)",
    ),
    (
        &[
            "impair L from F, clients by delay=50ms jitter=20ms loss=5%",
            "impair-one-way L from F by loss=5%",
        ],
        "degrades links in both directions, or from the first to the second; also `duplicate=2%`, \
         `reorder=5%`, `corrupt=1%` and `rate=500kbit`",
    ),
    (&["throttle F to 30kbit"], "limits outbound bandwidth to this rate per second"),
];

const MESSAGES: &[Row] = &[
    (
        &["hold responses Fetch from L to F", "hold requests EndTxn from clients to L first 1"],
        "holds each message of this API, and those after it on its connection, until `release`. A \
         request is then delivered even if its sender has disconnected",
    ),
    (
        &[
            "drop requests any from F to L after 1 first 2",
            "drop responses Produce from L to clients",
        ],
        "discards the message and closes its connection. In all of these steps, `any` matches all \
         APIs, `after 1` lets one message pass first, and `first 2` intercepts only two",
    ),
    (
        &[
            "delay requests quorum from L to F by 300ms",
            "delay responses Fetch from all to clients by 300ms",
        ],
        "holds each message for this long; the delays of pipelined messages add up. `quorum` \
         matches the elections and replication of the metadata log",
    ),
    (
        &[
            "detach requests AlterPartition from L to controllers first 1",
            "detach requests Produce from clients to L first 1",
        ],
        "holds the request and disconnects its sender, so that the retry overtakes it",
    ),
    (
        &[
            "reject AlterPartition from L to controllers with INELIGIBLE_REPLICA",
            "reject requests Produce from clients to L with NOT_ENOUGH_REPLICAS",
            "reject responses Produce from L to clients with REQUEST_TIMED_OUT",
        ],
        "responds with this error. The receiver never sees a rejected request, but has handled \
         the request of a rejected response",
    ),
    (
        &["observe requests Vote from L to F", "observe requests EndTxn from clients to L"],
        "only counts the messages, for `await … intercepted`. Like any rule, it is an active \
         fault until `release`",
    ),
    (
        &["spoof F at t-0"],
        "impersonates these followers in Fetch requests, so that the leader considers them caught \
         up",
    ),
    (
        &[
            "stall-clients 3 on L by length-prefix 1000000",
            "stall-clients 10 on L by unread-fetch at t-0",
            "stall-clients 50 on L by abandoned-fetch at t-0",
        ],
        "opens up to 500 connections per broker that only announce a request of this many bytes, \
         that never read their Fetch responses, or that close while a fetch waits. The fetches \
         need the leader of a partition with records, and unread responses block only if it holds \
         more than about 100 kB",
    ),
];

const ADMIN: &[Row] = &[
    (
        &["reassign t-0 to L,F,N", "cancel reassign t-0"],
        "reassigns the partition to these replicas, or cancels a reassignment in progress. To move a \
         coordinator, name its partition of `__transaction_state` or `__consumer_offsets`",
    ),
    (&["elect t-0", "elect all"], "runs a preferred leader election"),
    (&["add-partitions 2 to t"], "adds partitions, which other steps cannot name"),
    (&["configure t-0 with unclean.leader.election.enable=true"], "changes a topic config"),
    (
        &["configure-broker L with num.replica.fetchers=2"],
        "changes a dynamic config of these brokers. Retention, cleanup policy, minimum ISR and \
         unclean elections must be set with `configure`",
    ),
    (&["delete-records t-0 before 10"], "advances the log start offset to 10"),
    (
        &["delete t", "create t"],
        "deletes a topic that no client is using; recreates it with the scenario's configs. The \
         history names the new partitions `t.2-0` and so on",
    ),
    (&["unregister F"], "unregisters these brokers, which must not be running"),
    (
        &["create user alice", "delete user alice"],
        "creates or deletes a SCRAM user. At the end, every broker must reflect the last change \
         (`wrong-user`)",
    ),
];

const OPERATOR: &[Row] = &[
    (
        &["remove-controller C", "replace-controller C"],
        "removes controllers from the voters; kills them and gives them empty disks. Both need the \
         config `kraft.version=1`",
    ),
    (&["add-controller C"], "heals the faults on these controllers, which makes them voters again"),
    (
        &["decommission F"],
        "reassigns all replicas of these brokers, then stops, unregisters and erases them",
    ),
    (
        &["add-broker F"],
        "starts decommissioned brokers, and reassigns their former replicas to them",
    ),
    (
        &["move-log-dir L", "move-log-dir L partition t-0", "begin-move-log-dir L"],
        "moves all replicas, or this one, to the broker's next log directory; does so without \
         waiting. Needs `log-dirs = 2` or more",
    ),
];

const HEALING: &[Row] = &[
    (
        &[
            "start L",
            "resume L",
            "power-on L",
            "free-disk L",
            "repair-disk L",
            "repair-log-dir L",
            "unthrottle-disk L",
            "unthrottle L",
            "reset-clock L",
        ],
        "heals the faults on these nodes; the verbs are interchangeable",
    ),
    (
        &["heal-partition", "heal-partition L from F"],
        "heals all network partitions, or the one with the same arguments",
    ),
    (
        &["repair", "repair L from F by loss=5%"],
        "heals all impairments, or the one with the same arguments",
    ),
    (
        &["release", "release responses Fetch from L to F"],
        "removes all rules for messages and threads, or the one with the same arguments. Waits up \
         to 2 s for brokers to respond to held client requests",
    ),
    (
        &["reset-config", "reset-config L with num.replica.fetchers=2"],
        "deletes all configs of `configure-broker`, or the one with the same arguments",
    ),
    (
        &["close-clients", "close-clients 3 on L by length-prefix 1000000"],
        "closes all connections of `stall-clients`, or those with the same arguments",
    ),
    (&["kill L as 1", "heal 1"], "numbers any fault step; heals only that fault"),
    (&["heal"], "heals all faults and starts nodes that have exited"),
];

const WAITING: &[Row] = &[
    (
        &["await leader of t-0 is F within 20s"],
        "waits for the condition; a timeout ends the scenario as incomplete, so it cannot pass",
    ),
    (&["expect leader of t-0 is F within 20s"], "waits for the condition; a timeout is an anomaly"),
    (
        &["expect leader of t-0 is F for 2s"],
        "reports an anomaly unless the condition holds throughout",
    ),
    (
        &["expect rejected: configure t-0 with min.insync.replicas=0"],
        "reports an anomaly if the request is accepted. Also takes `reassign`, `cancel reassign`, \
         `elect`, `delete-records` and `send` (no record may be acknowledged)",
    ),
    (
        &["expect recovery within 20s"],
        "reports an anomaly unless the cluster recovers fully; unknown while a fault is active",
    ),
    (&["probe"], "records the state of every replica that responds promptly"),
    (&["await healed"], "waits until the other tracks have healed their faults"),
    (&["sleep 300ms"], "waits for this long"),
];

const APPLICATIONS: &[Row] = &[
    (
        &[
            "hold requests Produce from app to all",
            "reject Produce from app1 to n1 with TOPIC_AUTHORIZATION_FAILED",
        ],
        "like the steps for `clients`, but only for instances of `--app`, and with any error code",
    ),
    (
        &["await outputs within 20s", "await interception within 5s"],
        "waits until the application delivers records again; until an active rule has intercepted \
         a message",
    ),
    (
        &["evict app1", "evict exited"],
        "removes an instance from its consumer groups, as the expiry of its session would; does so \
         from now on for each instance that is down",
    ),
    (&["abort inputs"], "writes inputs in a transaction, and aborts it"),
];

const SCHEDULES: &[Row] = &[
    (
        &["track", "join", "end"],
        "starts a sequence of steps that runs beside the neighboring tracks; waits for all \
         tracks; ends the steps of all tracks",
    ),
    (
        &["aim deposed-leader, uncommitted-tail", "aim below-min-isr named followers fail"],
        "starts a block that lasts until the next `aim` of its track. Blocks whose risky states the \
         run has not reached go first, so they must not depend on each other. After the first, named \
         blocks keep their order until each has run once, unless one has the first kill, pause or \
         partition",
    ),
    (
        &["await cycle within 5m"],
        "waits until another track has completed one block of each name, or without a name, of each \
         list of risky states",
    ),
    (
        &["await progress", "await progress at 4s"],
        "after `load on`: waits until every workload has made progress. Restarts the clock of \
         `at`, which stands still at the given time until then",
    ),
    (
        &["inject kill leader seed=7", "inject partition halves", "inject pause one or Logger"],
        "injects a fault as a random schedule does, with a shape or a `--target`. The seed \
         decides its other choices. With `or Logger`, the node whose event starts the step \
         replaces the target. A timed `try inject … as N` without effect is repeated every second \
         until `heal N` is due",
    ),
];

const NODES: &[Row] = &[
    (&["n1", "L"], "this node; the nodes that `let` bound to this name"),
    (
        &["leader of t-0", "followers of t-0"],
        "the partition's current leader, or its other replicas",
    ),
    (&["outsiders of t-0"], "the brokers without a replica of the partition"),
    (&["controller", "controllers"], "the active controller, or every controller"),
    (&["all"], "every broker and controller"),
    (&["clients"], "the clients; only for links and messages"),
    (
        &["app1", "app", "service-db"],
        "an instance of the application under test, all of them, or the service `db`; only for \
         faults on processes and links",
    ),
];

const PREFIXES: &[Row] = &[
    (
        &["try"],
        "continues even if the step fails. A wait for nodes to respond or be alive then also ends if one of them exits with an error",
    ),
    (&["then"], "skips the step if the previous one failed or was skipped"),
    (
        &["at 4s:"],
        "starts it at this time since the first step, or when the previous step of its track ends \
         if that is later",
    ),
    (&["when isr of t-0 lacks F within 5s:"], "starts it when the condition holds"),
    (
        &["on election,truncation within 5s:"],
        "starts it when a node next logs one of these events, or `any`. The name `Logger` is \
         bound to that node",
    ),
    (
        &["at 14s or up to 10s earlier on election:"],
        "starts it on the event, ahead of its track's other timed steps, or else at the time",
    ),
    (&["with 1:"], "starts it together with the step that ends with `as 1`"),
];

const CONDITIONS: &[Row] = &[
    (&["leader of t-0 is L,F"], "one of these leads the partition"),
    (&["leader of t-0 is not L"], "another broker is the leader"),
    (&["leader of t-0 is none"], "the partition has no leader"),
    (&["isr of t-0 is L,F"], "the ISR is exactly these nodes"),
    (&["isr of t-0 has F"], "the ISR contains these nodes"),
    (&["isr of t-0 lacks F"], "the ISR contains none of these nodes"),
    (&["hw of t-0 on F reaches 10"], "the high watermark on these nodes is at least 10"),
    (
        &["hw of t-0 reaches end"],
        "the high watermark reaches the leader's log end offset as of the start of the step. \
         After a leader change, the target is the new leader's log end offset and the timeout \
         restarts",
    ),
    (&["leo of t-0 on F reaches 10"], "the log end offset on these nodes is at least 10"),
    (
        &["leo of t-0 on F reaches end"],
        "it reaches the leader's log end offset as of the start of the step, or of the last leader \
         change",
    ),
    (&["epoch of t-0 is 3"], "the leader epoch is 3"),
    (
        &["lookup of t-0 since 1h finds 10"],
        "a timestamp lookup on the leader for one hour ago returns offset 10",
    ),
    (
        &["offset 3 of t-0 is compacted"],
        "the leader's log has no record at this offset, but a consumer can read past it",
    ),
    (
        &["key a of t-0 is at offset 4", "key a of t-0 is absent"],
        "a `read_committed` read of the leader's log ends with the value at this offset for the \
         key. An absent key has no record, or ends with a tombstone. Each transaction marker takes \
         one offset",
    ),
    (&["L,F respond"], "these nodes respond"),
    (&["L,F are alive"], "every responding broker lists them as alive"),
    (&["L is fenced"], "at least one responding broker does not list it as alive"),
    (
        &["responses Fetch from L to F intercepted"],
        "the rule with these arguments has intercepted a message, or a thread if it is a \
         failpoint",
    ),
];

/// Formats the reference as Markdown.
pub fn step_reference() -> String {
    let mut text = String::from(
        "# Scenario steps\n\n## Steps\n\nA scenario has one step per line, and `#` starts a \
         comment. `within` defaults to 30 seconds. Progress and CPU starvation extend that time.\n",
    );
    for (title, rows) in SECTIONS {
        let _ = write!(text, "\n### {title}\n\n{}", table("step", rows));
    }
    let _ = write!(
        text,
        "\n## Nodes\n\nSteps take a comma-separated list of these.\n\n{}\n## Prefixes\n\nA prefix \
         with a colon comes first, as in `at 4s: then try kill L`.\n\n{}\n## Conditions\n\n\
         | condition | holds when | `expect` takes it |\n|---|---|---|\n",
        table("nodes", NODES),
        table("prefix", PREFIXES)
    );
    for (examples, meaning) in CONDITIONS {
        let is_expectable = |it: &&str| format!("expect {it}").parse::<Step>().is_ok();
        let expect = if examples.iter().all(is_expectable) { "yes" } else { "no" };
        let _ = writeln!(text, "| `{}` | {meaning} | {expect} |", examples.join("`, `"));
    }
    text
}

fn table(subject: &str, rows: &[Row]) -> String {
    let mut text = format!("| {subject} | meaning |\n|---|---|\n");
    for (examples, meaning) in rows {
        let _ = writeln!(text, "| `{}` | {meaning} |", examples.join("`, `"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FaultKind;
    use crate::program::parse::verbs;
    use crate::program::step::Action;

    fn examples(rows: &'static [Row]) -> impl Iterator<Item = &'static str> {
        rows.iter().flat_map(|(examples, _)| examples.iter().copied())
    }

    fn parsed(text: &str) -> Step {
        text.parse().unwrap_or_else(|error| panic!("`{text}`: {error}"))
    }

    fn verb(text: &str) -> &str {
        text.split(' ').next().unwrap()
    }

    #[test]
    fn every_example_parses_and_uses_the_verb_that_is_printed() {
        let steps = SECTIONS.iter().flat_map(|(_, rows)| examples(rows)).map(str::to_owned);
        let steps = steps
            .chain(examples(NODES).map(|nodes| format!("partition {nodes} from n2")))
            .chain(examples(PREFIXES).map(|prefix| format!("{prefix} kill L")))
            .chain(examples(CONDITIONS).map(|condition| format!("await {condition}")));
        for step in steps {
            assert_eq!(verb(&parsed(&step).to_string()), verb(&step));
        }
    }

    #[test]
    fn every_verb_and_every_step_of_a_fault_has_an_example() {
        let steps: Vec<&str> = SECTIONS.iter().flat_map(|(_, rows)| examples(rows)).collect();
        for required in verbs() {
            let mut all = steps.iter().copied().chain(examples(PREFIXES));
            assert!(all.any(|step| verb(step) == required), "`{required}` has no example");
        }
        for fault in FaultKind::all() {
            let injects =
                |step| matches!(parsed(step).action, Action::FaultStep(it) if it.kind() == fault);
            for form in fault.spec().steps {
                let has_example = steps.iter().any(|it| verb(it) == form.verb() && injects(it));
                assert!(has_example, "`{}` has no example", form.pattern);
            }
        }
    }
}
