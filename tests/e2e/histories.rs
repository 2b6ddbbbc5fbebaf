//! Tests importing, checking and exporting external histories.

use std::fs;

use crate::driver::{highwater, output_text};
use crate::evidence::TestDir;

/// A lost write: offset 11 is acknowledged but never read, although offset 12 is.
const LOST: &str = "time,event,topic,partition,offset,value\n\
    2026-12-20T10:00:00Z,send,orders,0,,1\n\
    2026-12-20T10:00:01Z,acknowledged,orders,0,10,1\n\
    2026-12-20T10:00:02Z,send,orders,0,,2\n\
    2026-12-20T10:00:03Z,acknowledged,orders,0,11,2\n\
    2026-12-20T10:00:04Z,send,orders,0,,3\n\
    2026-12-20T10:00:05Z,acknowledged,orders,0,12,3\n\
    2026-12-20T10:00:06Z,read,orders,0,10,1\n\
    2026-12-20T10:00:07Z,read,orders,0,12,3\n";

/// The verdict is independent of encoding and delimiter. Parse errors give the line and the cause.
pub(crate) fn application_records_are_checked() {
    let test_dir = TestDir::new();
    let path = test_dir.path().join("orders.csv");
    let path = path.to_string_lossy();
    let whole = LOST.replace(
        "read,orders,0,12,3",
        "read,orders,0,11,2\n2026-12-20T10:00:08Z,Read,orders,0,12,3",
    );
    let wide: Vec<u8> = LOST.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let windows_1252 = |letter: u8| {
        let sent = b"event,topic,partition,offset,value\nacknowledged,orders,0,0,caf\xe9\n";
        [&sent[..], b"read,orders,0,0,caf", &[letter], b"\n"].concat()
    };
    for (bytes, code, printed) in [
        (LOST.as_bytes().to_vec(), 1, "lost-write"),
        (LOST.replace(',', ";").replace('\n', "\r\n").into_bytes(), 1, "lost-write"),
        ([b"\xff\xfe".to_vec(), wide].concat(), 1, "lost-write"),
        (whole.into_bytes(), 0, "VALID"),
        (windows_1252(0xe9), 0, "VALID"),
        (windows_1252(0xe8), 1, "lost-write"),
        (LOST.replace("0,11,2", "0,eleven,2").into_bytes(), 65, "line 5: invalid offset `eleven`"),
    ] {
        fs::write(&*path, bytes).expect("a file");
        let checked = highwater(&["check", "--from", "records", &path]);
        assert_eq!(checked.status.code(), Some(code), "{}", output_text(&checked));
        assert!(output_text(&checked).contains(printed), "{printed}: {}", output_text(&checked));
    }
}

/// An imported history round-trips through the Jepsen format.
pub(crate) fn history_round_trips_through_jepsen() {
    let test_dir = TestDir::new();
    let place = |name: &str| test_dir.path().join(name).to_string_lossy().into_owned();
    fs::write(place("orders.csv"), LOST).expect("a file");
    for words in [
        ["import", "--from=records", &place("orders.csv"), "--output", &place("first.jsonl")],
        ["export", "--to=jepsen", &place("first.jsonl"), "--output", &place("history.edn")],
        ["import", "--from=jepsen", &place("history.edn"), "--output", &place("second.jsonl")],
    ] {
        let done = highwater(&words);
        assert_eq!(done.status.code(), Some(0), "{}", output_text(&done));
    }
    let read = |name: &str| fs::read_to_string(place(name)).expect("a history");
    assert_eq!(read("first.jsonl"), read("second.jsonl"));
}
