//! Runs shell scripts as drivers. Request 1 is `hello`, and request 2 opens a client.

use std::fs::{self, File};
use std::process::Command;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use cluster::deadline::Deadline;
use history::{Function, Key, Kind};

use super::client_driver::{ClientDriver, StartError};
use super::session::Session;
use crate::clients::api::{Aftermath, Batch, Queued};
use crate::queue::producer::{Completion, Producer};
use crate::shared::journal::tests::Events;
use crate::shared::records::writer::Sizing;
use crate::{Acks, Context, ProducerPlan, QueueClients, QueuePlan, Stop};

const HELLO: &str = r#"ok 1 ',"driver":{"protocol":1,"name":"sh","version":"'$!'","config_names":"java","features":["producer","consumer","later"]}'"#;
const TIMEOUT: Duration = Duration::from_secs(30);

struct Rig {
    session: Arc<Session>,
    driver: Arc<ClientDriver>,
    events: Arc<Events>,
    context: Context,
}

impl Rig {
    fn start(script: &str, timeout: Duration) -> Result<Self, StartError> {
        let functions = r#"say() { read -r _; printf '%s\r\n\n' "$1"; }
            ok() { say '{"id":'$1',"type":"ok"'"$2}"; }"#;
        let mut command = Command::new("/bin/sh");
        command.arg("-c").arg(format!("{functions}\n{script}\nwhile read -r _; do :; done"));
        let (events, log) = (Arc::new(Events::default()), File::create("/dev/null").unwrap());
        let session = Session::start(command, log, events.clone(), timeout).unwrap();
        let driver = Arc::new(ClientDriver::connect(Arc::clone(&session))?);
        let clients = QueueClients::new(QueuePlan::default(), "", events.clone()).unwrap();
        clients.set_client_driver(Arc::clone(&driver));
        Ok(Self { session, driver, events, context: clients.context() })
    }

    fn after_open(script: &str) -> Self {
        Self::start(&format!("{HELLO}; ok 2; {script}"), TIMEOUT).unwrap()
    }

    /// Sends one record, closes the producer, and returns the type of the send's completion.
    fn send(&self, acks: Acks) -> Kind {
        let (report, reports) = mpsc::channel();
        let spec = self.context.producer_spec(ProducerPlan { acks, ..ProducerPlan::default() }, "");
        let completion = Completion::alone(report);
        Producer::start(&self.context, &spec, Sizing::MINIMAL, completion)
            .unwrap()
            .send(0, 7, None);
        assert_eq!(reports.iter().count(), 1);
        let events = self.events.0.lock().unwrap();
        events.iter().rfind(|event| event.function == Function::Send).unwrap().kind
    }

    fn poll(&self) -> Batch {
        let spec = self.context.consumer_spec("c", "g");
        self.context.driver.consumer(&spec).unwrap().poll(Duration::ZERO, 9)
    }

    fn assert_failed(&self, expected: &str) {
        let failure = self.session.failure().unwrap_or_default();
        assert!(failure.contains(expected), "`{failure}` lacks `{expected}`");
    }
}

#[test]
fn send_has_the_drivers_outcome_except_with_acks_0_or_after_possible_retries() {
    for (fields, acks, expected) in [
        (r#""type":"ok","offset":0"#, Acks::All, Kind::Ok),
        (r#""type":"ok","offset":-1"#, Acks::None, Kind::Info),
        (r#""type":"fail","error":"e""#, Acks::All, Kind::Fail),
        (r#""type":"info","error":"e""#, Acks::All, Kind::Info),
        // Only the idempotent producer retries.
        (r#""type":"fail","error":"NOT_ENOUGH_REPLICAS""#, Acks::All, Kind::Info),
        (r#""type":"fail","error":"TOPIC_AUTHORIZATION_FAILED""#, Acks::Leader, Kind::Fail),
    ] {
        let rig = Rig::after_open(&format!(r#"say '{{"id":3,{fields}}}'; ok 4"#));
        assert_eq!(rig.send(acks), expected, "{fields}");
        rig.driver.finish();
        assert_eq!(rig.session.failure(), None);
    }
}

#[test]
fn broken_driver_makes_pending_send_indeterminate_and_stops_the_workload() {
    for (script, reason) in [
        ("read -r _; echo boom >&2; exit 3", "(exit status: 3) after logging `boom`"),
        ("say connected", "printed `connected`"),
        (r#"say '{"id":3}'"#, "missing field `type`"),
        (r#"ok 3 ',"ofset":1'"#, "unknown field `ofset`"),
        (r#"ok 3 ',"error":"e"'"#, "not allowed with `ok`"),
        ("ok 2", "already had a response"),
        ("read -r _; ok 4", "without responding to 1 of its sends"),
    ] {
        let (rig, stop) = (Rig::after_open(script), Stop::new());
        rig.context.driver.stop_on_failure(&stop);
        assert_eq!(rig.send(Acks::All), Kind::Info, "{script}");
        rig.assert_failed(reason);
        assert!(stop.is_stopped());
        assert_eq!(rig.send(Acks::All), Kind::Fail, "a later send never reaches the driver");
    }
}

#[test]
fn hung_driver_is_killed_with_its_children() {
    let script = format!("sleep 600 & {HELLO}; ok 2; wait");
    let rig = Rig::start(&script, Duration::from_secs(1)).unwrap();
    let stat = format!("/proc/{}/stat", rig.driver.name().trim_start_matches("sh "));
    let is_running = || fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z"));
    assert!(is_running());
    assert_eq!(rig.send(Acks::All), Kind::Info);
    rig.assert_failed("did not respond to `close`");
    let deadline = Deadline::after(TIMEOUT);
    while is_running() {
        assert_eq!(deadline.expiry(), None);
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn fatal_error_makes_the_next_send_report_a_broken_producer() {
    let rig = Rig::after_open(r#"say '{"id":3,"type":"info","error":"e","fatal":true}'; ok 4"#);
    let (report, reports) = mpsc::channel();
    let spec = rig.context.producer_spec(ProducerPlan::default(), "");
    let completion = Completion::alone(report);
    let producer = Producer::start(&rig.context, &spec, Sizing::MINIMAL, completion).unwrap();
    assert_eq!(producer.send(0, 1, None), Queued::Yes);
    reports.recv().unwrap();
    assert_eq!(producer.send(0, 2, None), Queued::Broken);
}

#[test]
fn poll_accepts_only_records_that_the_workload_can_have_written() {
    let rig = |fields: &str| {
        Rig::after_open(&format!(r#"ok 3 ',"records":[{{"topic":"orders",{fields}}}]'; ok 4"#))
    };
    for fields in [
        r#""partition":0,"offset":5,"value":"7 abc""#,
        r#""partition":0,"offset":5,"value":null,"headers":{"highwater-value":"7"}"#,
    ] {
        assert_eq!(rig(fields).poll().records[&Key::new("orders", 0)], [(5, 7)]);
    }
    for (fields, reason) in [
        (r#""partition":9,"offset":5,"value":"7""#, "orders-9, which is not a test partition"),
        (r#""partition":0,"offset":-1,"value":"7""#, "offset -1 is out of range"),
        (r#""partition":0,"offset":5,"value":"Nw==""#, "does not start with an integer"),
    ] {
        let rig = rig(fields);
        assert_eq!(rig.poll().fault.unwrap().aftermath, Aftermath::Lost);
        rig.assert_failed(reason);
    }
}

#[test]
fn whole_records_are_sent_and_verified_only_with_the_records_feature() {
    // Returns the fields of the send as a polled record, after `sed` has edited them.
    let totals = |feature: &str, edit: &str| {
        let script = format!(
            r#"{}; ok 2; read -r send; echo '{{"id":3,"type":"ok","offset":0}}'; ok 4; ok 5
            record=$(printf '%s' "${{send#*'"op":"send",'}}" | sed '{edit}')
            ok 6 ',"records":[{{"offset":0,"timestamp_type":"CreateTime",'"$record]"; ok 7"#,
            HELLO.replace("later", feature)
        );
        let rig = Rig::start(&script, TIMEOUT).unwrap();
        rig.send(Acks::All);
        assert_eq!(rig.poll().records[&Key::new("orders", 0)], [(0, 7)]);
        rig.context.verifier.finish();
        format!("{:?}", rig.events.0.lock().unwrap())
    };
    let wrong_key = r#"s/"key":null/"key":"k"/"#;
    for (feature, edit, expected) in [
        ("records", "", r#""verified": Number(1)"#),
        ("records", wrong_key, r#""defect": String("key")"#),
        ("records", r#"s/"timestamp":1/"timestamp":2/"#, r#""defect": String("timestamp")"#),
        ("later", wrong_key, r#""prefixes": Number(1)"#),
        ("later", r#"s/"7 /"7 x/"#, r#""defect": String("unrecognized")"#),
    ] {
        let events = totals(feature, edit);
        assert!(events.contains(expected), "{feature}, {edit}: {events}");
    }
}

#[test]
fn unidentifiable_whole_record_fails_the_poll_after_the_preceding_records() {
    let record = |value| {
        format!(
            r#"{{"topic":"orders","partition":0,"offset":5,"value":"{value}","timestamp":1,"timestamp_type":"CreateTime"}}"#
        )
    };
    let (hello, records) = (HELLO.replace("later", "records"), ["7", "x"].map(record).join(","));
    let script = format!(r#"{hello}; ok 2; ok 3 ',"records":[{records}]'; ok 4"#);
    let rig = Rig::start(&script, TIMEOUT).unwrap();
    let mut consumer = rig.context.driver.consumer(&rig.context.consumer_spec("c", "g")).unwrap();
    assert_eq!(consumer.poll(Duration::ZERO, 9).count, 1);
    assert!(consumer.poll(Duration::ZERO, 9).fault.unwrap().error.starts_with("bad-payload: "));
    assert_eq!(rig.session.failure(), None);
}

#[test]
fn handshake_error_names_the_cause() {
    for (script, expected) in [
        (HELLO.replace(r#""protocol":1"#, r#""protocol":2"#), "protocol version 2"),
        (HELLO.replace(r#""producer","consumer","#, ""), "declares neither"),
        ("ok 1".to_owned(), "no `driver` field"),
        ("echo no module >&2; exit 1".to_owned(), "after logging `no module`"),
    ] {
        let error = Rig::start(&script, TIMEOUT).err().unwrap().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn secret_override_is_masked_in_the_drivers_stderr() {
    let script = format!(r#"{HELLO}; read -r line; printf '%s\n' "${{line#*sasl.}}" >&2; exit"#);
    let rig = Rig::start(&script, TIMEOUT).unwrap();
    let extra = [("sasl.password".to_owned(), "hunter2".to_owned())].into();
    let spec = rig.context.producer_spec(ProducerPlan { extra, ..ProducerPlan::default() }, "");
    let completion = Completion::alone(mpsc::channel().0);
    Producer::start(&rig.context, &spec, Sizing::MINIMAL, completion).unwrap();
    rig.assert_failed(r#"password":"[hidden]""#);
}
