//! Tests the HTML report and `highwater serve`.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::Signal;

use crate::driver::{PROGRAM, highwater, output_text, send};
use crate::evidence::TestDir;

/// Writes a history with a lost write, and with HTML markup in a topic name. Returns its path.
fn lossy(test_dir: &Path) -> String {
    let key = "<b>x</b>-0";
    let lines = [
        format!(r#""process":0,"type":"invoke","f":"send","value":[["send","{key}",1]]"#),
        format!(r#""process":0,"type":"ok","f":"send","value":[["send","{key}",[0,1]]]"#),
        format!(r#""process":0,"type":"invoke","f":"send","value":[["send","{key}",2]]"#),
        format!(r#""process":0,"type":"ok","f":"send","value":[["send","{key}",[1,2]]]"#),
        format!(
            r#""process":1,"type":"invoke","f":"assign","value":["{key}"],"seek-to-beginning":true"#
        ),
        format!(
            r#""process":1,"type":"ok","f":"assign","value":["{key}"],"seek-to-beginning":true"#
        ),
        r#""process":1,"type":"invoke","f":"poll","value":[["poll"]]"#.to_owned(),
        format!(r#""process":1,"type":"ok","f":"poll","value":[["poll",{{"{key}":[[1,2]]}}]]"#),
    ];
    let mut text = String::new();
    for (index, line) in lines.iter().enumerate() {
        let time = index * 400_000_000;
        text.push_str(
            &[
                r#"{"index":"#,
                &index.to_string(),
                r#","time":"#,
                &time.to_string(),
                ",",
                line,
                "}\n",
            ]
            .concat(),
        );
    }
    let path = test_dir.join("lossy.jsonl");
    fs::write(&path, text).expect("a history");
    path.to_string_lossy().into_owned()
}

/// Loads a page in Chromium and returns the DOM after scripts have run, and the console output.
fn rendered(address: &str) -> (String, String) {
    let profile = tempfile::tempdir().expect("a directory");
    let output = Command::new("chromium")
        .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--enable-logging=stderr"])
        .args(["--virtual-time-budget=5000", "--window-size=1280,900", "--dump-dom"])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(address)
        .stdin(Stdio::null())
        .output()
        .expect("Chromium runs");
    let console = String::from_utf8_lossy(&output.stderr);
    let console =
        console.lines().filter(|line| line.contains("CONSOLE")).collect::<Vec<_>>().join("\n");
    (String::from_utf8_lossy(&output.stdout).into_owned(), console)
}

/// Plots render, an anomaly's URL fragment opens its evidence, and the console stays empty.
pub(crate) fn selecting_an_anomaly_shows_its_evidence() {
    let test_dir = TestDir::new();
    let history = lossy(test_dir.path());
    let made = highwater(&["report", &history]);
    assert_eq!(made.status.code(), Some(0), "{}", output_text(&made));
    let page = test_dir.path().join("lossy.html");
    let (plain, console) = rendered(&format!("file://{}", page.display()));
    assert_eq!(console, "", "the page has script errors");
    assert!(plain.matches("<canvas").count() >= 4, "plots are missing");
    assert!(plain.contains("data-anomaly=\"lost-write\"") && !plain.contains("class=\"proof\""));
    assert!(!plain.contains("<b>x</b>"), "user text was not escaped");
    assert!(plain.contains("<dt>lost-write</dt>"), "the anomaly is not among the terms");
    let (open, console) = rendered(&format!("file://{}#lost-write", page.display()));
    assert_eq!(console, "");
    assert!(
        open.contains("class=\"proof\"") && open.contains("History lines"),
        "no evidence is shown"
    );
}

/// Follows the links from the latest night in `results` to its only finding and that one's test, in the
/// night's directory and in `serve`.
pub(crate) fn finding_offers_its_test(results: &Path) {
    let link = |page: &str, text: &str| {
        let before = page.split(text).next().filter(|it| it.len() < page.len());
        let (_, tag) = before
            .and_then(|it| it.rsplit_once("href=\""))
            .unwrap_or_else(|| panic!("{text}: {page}"));
        tag.split('"').next().expect("an address").trim_start_matches("./").to_owned()
    };
    let finding = |address: String| {
        let (page, console) = rendered(&address);
        for expected in
            ["only in this build", "5 writes lost", "Timeline of t-0", "the baseline</td>"]
        {
            assert!(page.contains(expected) && console.is_empty(), "{expected}: {page}\n{console}");
        }
        link(&page, ".toml</a>")
    };
    let (night, served) = (results.join("nightly/latest"), Served::start(results));
    let (page, _) = rendered(&format!("file://{}/report.html", night.display()));
    let test =
        finding(format!("file://{}/{}", night.display(), link(&page, "Page of the finding")));
    let stored = fs::read_to_string(night.join("findings").join(test)).expect("the test is stored");
    assert!(stored.contains("Regression test"), "{stored}");
    let (_, page) = served.call("GET /", &served.address);
    let test = finding(format!("http://{}{}", served.address, link(&page, "Page of the finding")));
    assert!(served.call(&format!("GET {test}"), &served.address).1.ends_with(&stored));
    assert_eq!(served.call("GET /finding/00000000", &served.address).0, 404);
}

/// A `highwater serve` process that is stopped on drop.
struct Served {
    child: Child,
    address: String,
}

impl Served {
    fn start(results: &Path) -> Self {
        let mut child = Command::new(PROGRAM)
            .args(["serve", "--bind", "127.0.0.1:0", "--results"])
            .arg(results)
            .stdin(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the process starts");
        let mut line = String::new();
        BufReader::new(child.stderr.take().expect("the output is piped"))
            .read_line(&mut line)
            .expect("a line");
        let address = line.split("http://").nth(1).and_then(|rest| rest.split(';').next());
        let address = address.unwrap_or_else(|| panic!("no address in `{line}`")).to_owned();
        Self { child, address }
    }

    /// Sends `request` without normalizing its path, and returns the status code and raw response.
    fn call(&self, request: &str, host: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).expect("it listens");
        let request = format!("{request} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).expect("a response");
        let response = String::from_utf8_lossy(&response).into_owned();
        let status = response.split(' ').nth(1).and_then(|code| code.parse().ok());
        (status.unwrap_or_else(|| panic!("{response}")), response)
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        send(Signal::SIGTERM, &self.child);
        let _ = self.child.wait();
    }
}

/// The server rejects paths outside the results directory, foreign `Host` headers and mutating
/// methods.
pub(crate) fn only_the_store_is_served() {
    let test_dir = TestDir::new();
    let results = test_dir.path().join("results");
    let run = results.join("kept/20260101T000000.000Z");
    fs::create_dir_all(&run).expect("a directory");
    fs::copy(lossy(test_dir.path()), run.join("history.jsonl")).expect("a history");
    fs::write(test_dir.path().join("secret"), "secret").expect("a file");
    std::os::unix::fs::symlink(test_dir.path().join("secret"), run.join("out")).expect("a link");
    let served = Served::start(&results);
    let here = served.address.clone();
    let at = |path: &str| served.call(&format!("GET {path}"), &here);
    assert_eq!(at("/").0, 200);
    for path in ["/runs", "/nights", "/nights.json", "/findings", "/findings.json"] {
        assert_eq!(at(path).0, 200, "{path}");
    }
    let (status, page) = at("/run/kept/20260101T000000.000Z");
    assert!(status == 200 && page.contains("lost-write"), "{status}");
    assert_eq!(at("/file/kept/20260101T000000.000Z/history.jsonl").0, 200);
    for outside in [
        "/file/../secret",
        "/file/%2e%2e/secret",
        "/file/kept/..%2f..%2f..%2fsecret",
        "/file/kept/20260101T000000.000Z/out",
        "/file//etc/passwd",
        "/night/..",
    ] {
        let (status, response) = at(outside);
        assert!(status == 404 && !response.contains("secret\n"), "{outside}: {status}");
    }
    assert_eq!(served.call("GET /", "rebound.example").0, 403);
    for method in ["POST", "PUT", "DELETE"] {
        assert_eq!(served.call(&format!("{method} /"), &here).0, 405, "{method}");
    }
}
