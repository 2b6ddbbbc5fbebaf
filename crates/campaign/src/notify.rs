//! Posts new findings, fixes and incomplete campaigns to a webhook. The URL is a credential, so no
//! message or file contains it.
//!
//! A request times out after 10 s. Connection errors, timeouts and the statuses 408, 429 and 5xx
//! are retried twice, after `Retry-After` (at most 30 s) if given. A Slack message has the first
//! ten findings, or 10 kB of them.

use std::error::Error;
use std::time::Duration;

use reqwest::header::RETRY_AFTER;
use reqwest::redirect::Policy;
use reqwest::{Client, StatusCode, Url};
use rig::process::exit::Failure;
use serde::Serialize;
use serde_json::{Value, json};
use tracing::{error, info};

use crate::findings::{NewFinding, NewFindings};
use crate::reporting::Status;

/// The environment variable that holds the URL.
pub const URL_VARIABLE: &str = "HIGHWATER_NOTIFY_URL";
const MAX_ATTEMPTS: u32 = 3;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF: Duration = Duration::from_secs(2);
const MAX_RETRY_AFTER: Duration = Duration::from_secs(30);
const MAX_SLACK_FINDINGS: usize = 10;
/// Slack rejects a section with more than 3,000 characters, and each has four lines.
const MAX_SLACK_LINE: usize = 700;
/// Users report that Slack rejects blocks with about 13,000 characters in total.
const MAX_SLACK_BYTES: usize = 10_000;

/// The format of a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Payload {
    Json,
    Slack,
}

/// What a campaign announces. This is the JSON payload.
#[derive(Clone, Debug, Serialize)]
pub struct Announcement {
    pub status: Status,
    pub summary: String,
    pub builds: Vec<String>,
    pub findings: NewFindings,
    pub fixed: Vec<Fix>,
}

/// A finding that was announced earlier, and that a later build no longer has.
#[derive(Clone, Debug, Serialize)]
pub struct Fix {
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) system: String,
    pub(crate) build: Option<String>,
}

impl Announcement {
    /// Announces a campaign that an error has ended. Omits its message, which may quote any input.
    pub fn of_error(command: &str, failure: &Failure) -> Self {
        let (status, code) = (Status::Incomplete, failure.exit as u8);
        let summary =
            format!("Highwater {command}: {}: it ended with error code {code}", status.name());
        let (builds, findings, fixed) = Default::default();
        Self { status, summary, builds, findings, fixed }
    }

    /// Returns the ids of the findings that the register has.
    pub fn ids(&self) -> Vec<String> {
        self.findings.ids().into_iter().chain(self.fixed.iter().map(|it| it.id.clone())).collect()
    }
}

pub struct Webhook {
    url: Url,
    payload: Payload,
    timeout: Duration,
    backoff: Duration,
}

#[derive(Debug, thiserror::Error)]
enum PostError {
    #[error("the webhook responded with {status}")]
    Rejected { status: StatusCode, retry_after: Option<Duration> },
    #[error("{0}")]
    Transport(String),
}

impl From<reqwest::Error> for PostError {
    fn from(error: reqwest::Error) -> Self {
        let error = error.without_url();
        let mut cause: &dyn Error = &error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        Self::Transport(cause.to_string())
    }
}

impl Webhook {
    /// Validates `url`. The payload defaults to Slack's for Slack's own host.
    pub fn new(url: &str, payload: Option<Payload>) -> Result<Self, Failure> {
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| {
            Failure::usage(format!("--notify or {URL_VARIABLE} must be an http:// or https:// URL"))
        })?;
        let is_slack = url.host_str() == Some("hooks.slack.com");
        let payload = payload.unwrap_or(if is_slack { Payload::Slack } else { Payload::Json });
        Ok(Self { url, payload, timeout: REQUEST_TIMEOUT, backoff: BACKOFF })
    }

    /// Posts `announcement`, if it has a finding or a fix, or if silence would suggest a pass. A failure
    /// is only logged, so that the exit code still reports the findings. Returns true if the webhook has
    /// received it.
    pub async fn notify(&self, announcement: &Announcement) -> bool {
        let Announcement { status, findings, fixed, .. } = announcement;
        if findings.0.is_empty() && fixed.is_empty() && *status != Status::Incomplete {
            return false;
        }
        let body = match self.payload {
            Payload::Json => json!(announcement),
            Payload::Slack => slack_message(announcement),
        };
        let posted = self.post(&body).await;
        match &posted {
            Ok(()) => info!("posted the result to the webhook"),
            Err(reason) => error!("failed to post the result: {reason}"),
        }
        posted.is_ok()
    }

    async fn post(&self, body: &Value) -> Result<(), PostError> {
        // Following a redirect would drop the body, and pass the URL on in the Referer header.
        let mut client = Client::builder().timeout(self.timeout).redirect(Policy::none());
        if matches!(self.url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]")) {
            client = client.no_proxy();
        }
        let client = client.build()?;
        for attempt in 1..MAX_ATTEMPTS {
            let delay = match self.post_once(&client, body).await {
                Err(PostError::Transport(_)) => None,
                Err(PostError::Rejected { status, retry_after })
                    if status.is_server_error() || matches!(status.as_u16(), 408 | 429) =>
                {
                    retry_after
                }
                result => return result,
            };
            tokio::time::sleep(delay.unwrap_or(self.backoff * attempt).min(MAX_RETRY_AFTER)).await;
        }
        self.post_once(&client, body).await
    }

    async fn post_once(&self, client: &Client, body: &Value) -> Result<(), PostError> {
        let response = client.post(self.url.clone()).json(body).send().await?;
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let header = response.headers().get(RETRY_AFTER);
        let seconds = header.and_then(|value| value.to_str().ok()?.parse().ok());
        Err(PostError::Rejected { status, retry_after: seconds.map(Duration::from_secs) })
    }
}

/// Builds a message from `plain_text` sections, because Slack has no escape for `*` or `_`.
fn slack_message(Announcement { summary, builds, findings, fixed, .. }: &Announcement) -> Value {
    let of_finding = |it: &NewFinding| {
        [&it.title(), &it.example, &it.explain(), &it.command]
            .map(|line| slack_line(line))
            .join("\n")
    };
    let of_fix = |it: &Fix| slack_line(&format!("fixed: {} {} on {}", it.id, it.name, it.system));
    let entries: Vec<_> =
        findings.0.iter().map(of_finding).chain(fixed.iter().map(of_fix)).collect();
    let builds = (!builds.is_empty()).then(|| slack_line(&format!("build: {}", builds.join("; "))));
    let mut sections =
        vec![[slack_line(summary)].into_iter().chain(builds).collect::<Vec<_>>().join("\n")];
    for (shown, section) in entries.iter().enumerate() {
        let bytes: usize = sections.iter().chain([section]).map(String::len).sum();
        if shown == MAX_SLACK_FINDINGS || bytes > MAX_SLACK_BYTES {
            sections.push(format!("and {} more", entries.len() - shown));
            break;
        }
        sections.push(section.clone());
    }
    let blocks = sections.iter().map(|text| {
        json!({ "type": "section", "text": { "type": "plain_text", "text": text, "emoji": false } })
    });
    json!({ "text": sections[0], "mrkdwn": false, "blocks": blocks.collect::<Vec<_>>() })
}

/// Escapes the characters that form mentions and links, and truncates a long line.
fn slack_line(text: &str) -> String {
    let mut line = String::new();
    for character in text.chars() {
        match character {
            _ if line.len() >= MAX_SLACK_LINE => return line + "…",
            '&' => line.push_str("&amp;"),
            '<' => line.push_str("&lt;"),
            '>' => line.push_str("&gt;"),
            other => line.push(other),
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::{Arc, Mutex};

    use axum::{Json, Router};
    use tokio::net::TcpListener;

    use super::*;
    use crate::findings::Sighting;
    use crate::result::fixtures::record;

    fn findings() -> NewFindings {
        let mut findings = NewFindings::default();
        let run = Sighting { system: "kafka", command: "highwater test", dir: Path::new("run") };
        findings.add(&record(&["lost-write"]).assessment.findings, run);
        findings
    }

    fn announcement(summary: &str, findings: Vec<NewFinding>) -> Announcement {
        Announcement {
            summary: summary.to_owned(),
            findings: NewFindings(findings),
            status: Status::Failed,
            builds: Vec::new(),
            fixed: Vec::new(),
        }
    }

    #[test]
    fn slack_message_names_the_build_and_a_fix() {
        let fix = Fix { id: "1".into(), name: "a.b".into(), system: "kafka".into(), build: None };
        let (builds, fixed) = (vec!["kafka, commit 12".to_owned()], vec![fix]);
        let message =
            slack_message(&Announcement { builds, fixed, ..announcement("PASSED", Vec::new()) });
        assert_eq!(message["text"], "PASSED\nbuild: kafka, commit 12");
        assert_eq!(message["blocks"][1]["text"]["text"], "fixed: 1 a.b on kafka");
    }

    async fn listen() -> (TcpListener, Webhook) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/s3cret", listener.local_addr().unwrap());
        (listener, Webhook { backoff: Duration::ZERO, ..Webhook::new(&url, None).unwrap() })
    }

    /// Returns the bodies that a server receives if it responds with `statuses` in turn.
    async fn received(statuses: [u16; 4], announced: &Announcement) -> Vec<Value> {
        let (listener, webhook) = listen().await;
        let bodies = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&bodies);
        let router = Router::new().fallback(move |Json(body): Json<Value>| {
            let mut bodies = shared.lock().unwrap();
            bodies.push(body);
            std::future::ready(StatusCode::from_u16(statuses[bodies.len() - 1]).unwrap())
        });
        tokio::spawn(axum::serve(listener, router).into_future());
        webhook.notify(announced).await;
        bodies.lock().unwrap().clone()
    }

    #[tokio::test]
    async fn only_transient_failures_are_retried_and_at_most_twice() {
        for (statuses, requests) in [([429, 200, 200, 200], 2), ([503; 4], 3), ([404; 4], 1)] {
            let bodies = received(statuses, &announcement("headline", findings().0)).await;
            assert_eq!(bodies.len(), requests, "{statuses:?}");
            assert_eq!(bodies[0]["findings"][0]["name"], "lost-write");
        }
    }

    #[tokio::test]
    async fn campaign_without_news_is_posted_only_if_it_is_incomplete() {
        let of = |status| Announcement { status, ..announcement("headline", Vec::new()) };
        assert!(received([200; 4], &of(Status::Passed)).await.is_empty());
        assert!(received([200; 4], &of(Status::Failed)).await.is_empty());
        assert_eq!(received([200; 4], &of(Status::Incomplete)).await[0]["status"], "incomplete");
    }

    #[tokio::test]
    async fn silent_server_times_out_and_errors_omit_the_url() {
        let (_listener, webhook) = listen().await;
        let webhook = Webhook { timeout: Duration::from_millis(10), ..webhook };
        let error = webhook.post(&Value::Null).await.unwrap_err().to_string();
        assert!(error.contains("timed out") && !error.contains("s3cret"), "{error}");
        assert!(!Webhook::new("host/s3cret", None).err().unwrap().message.contains("s3cret"));
    }

    #[test]
    fn slack_message_is_escaped_and_within_slack_limits() {
        let finding = NewFinding { example: "<!channel> &".repeat(500), ..findings().0.remove(0) };
        let message = slack_message(&announcement("<@U1>", vec![finding.clone(); 60]));
        assert!(!message.to_string().contains(['<', '>']));
        let text = message["blocks"][1]["text"]["text"].as_str().unwrap();
        assert!(text.contains("&lt;!channel&gt; &amp;") && text.len() < 3000, "{text}");
        assert_eq!(message["blocks"][11]["text"]["text"], "and 50 more");
        let long = NewFinding { command: "x".repeat(900), ..finding };
        assert!(slack_message(&announcement("", vec![long; 10])).to_string().len() < 12_000);
    }
}
