//! Tests of files that are not UTF-8.

use history::History;

use crate::{ImportError, Input, Options, convert};

const HEADER: &[u8] = b"event,topic,partition,offset,value\n";

fn read(files: &[Vec<u8>], options: &Options) -> Result<History, ImportError> {
    let input = |(name, bytes): (char, &Vec<u8>)| Input {
        name: format!("{name}.csv"),
        bytes: bytes.clone(),
    };
    let files: Vec<Input> = ('a'..).zip(files).map(input).collect();
    convert(&files.iter().map(|file| file as _).collect::<Vec<_>>(), options)?.into_history()
}

/// Returns the ids of one file that acknowledges `sent`, and of another that reads `polled` there.
fn ids(sent: &[u8], polled: &[u8]) -> Result<Vec<String>, String> {
    let file = |event: &[u8], id| [HEADER, event, b",orders,0,7,", id, b"\n"].concat();
    let history = read(&[file(b"acknowledged", sent), file(b"read", polled)], &Options::default());
    let ids = history.map_err(|error| error.to_string())?.source.ids;
    Ok(ids.iter().map(ToString::to_string).collect())
}

#[test]
fn ids_that_are_not_utf_8_are_compared_as_bytes() {
    assert_eq!(ids(b"caf\xe9-1", b"caf\xe9-1").unwrap(), [r"caf\xE9-1"]);
    assert_eq!(ids(b"caf\xe9-1", b"caf\xe8-1").unwrap(), [r"caf\xE9-1", r"caf\xE8-1"]);
    assert_eq!(ids(b"caf\xe9-1", "café-2".as_bytes()).unwrap(), [r"caf\xE9-1", "café-2"]);
    assert_eq!(ids(b"caf\xe9-1", b"cafe-1").unwrap().len(), 2);
    assert_eq!(ids(b"\x01\xc4\xff", b"\x01\xc3\xa9").unwrap().len(), 2);
}

#[test]
fn id_that_may_be_in_two_encodings_is_rejected_with_both_lines() {
    assert_eq!(
        ids(b"caf\xe9-1", "café-1".as_bytes()).unwrap_err(),
        "a.csv, line 2: the value `caf\\xE9-1` is not UTF-8, so it may or may not be `café-1` of \
         b.csv:2; save the file as UTF-8"
    );
    // Windows-1251, Shift JIS, and a no-break space.
    for (text, bytes) in
        [("да-1", &b"\xe4\xe0-1"[..]), ("表-1", b"\x95\x5c-1"), ("a-1", b"a-1\xa0")]
    {
        let error = ids(text.as_bytes(), bytes).unwrap_err();
        assert!(error.starts_with("b.csv, line 2: the value"), "{error}");
    }
}

#[test]
fn names_and_numbers_of_a_windows_1252_spreadsheet_match() {
    let file = b"event;topic;partition;offset;Pi\xe8ce;error\r\n\
                 confirm\xe9;orders;0;1\xa0007;5;\xa0\r\nread;orders\xa0;0;1007;5;\r\n";
    let options = Options {
        map: vec!["value=Pièce".parse().unwrap()],
        events: vec!["confirmé=acknowledged".parse().unwrap()],
        ..Options::default()
    };
    let history = read(&[file.into()], &options).unwrap();
    assert_eq!((history.operations.len(), &history.logs[0].records[..]), (2, &[(1007, 5)][..]));
}

#[test]
fn utf_16_needs_a_byte_order_mark() {
    let text = "\u{feff}event,topic,partition,offset,value\nread,orders,0,7,é\n";
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> = text.encode_utf16().flat_map(unit).collect();
        let error = read(&[bytes[2..].into()], &Options::default()).unwrap_err();
        assert!(error.reason.contains("UTF-16 without a byte order mark"), "{error}");
        assert_eq!(&*read(&[bytes], &Options::default()).unwrap().source.ids[0], "é");
    }
}
