//! Sends inputs as HTTP requests.
//!
//! A 2xx response is recorded like an id that a source prints: the application has promised to
//! deliver it. Any other request may or may not have an output, and is never resent.

use std::time::Duration;

use cluster::{AuxiliaryNode, Syntax};
use history::application::ApplicationValue;
use reqwest::Client;
use reqwest::redirect::Policy;
use tokio::sync::mpsc::UnboundedReceiver;

use super::inputs::InputRecord;
use super::{Application, Interrupted};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a client that stays on the run's network. It keeps no idle connections, because they
/// would outlive a killed node.
pub(super) fn client() -> reqwest::Result<Client> {
    Client::builder().no_proxy().redirect(Policy::none()).pool_max_idle_per_host(0).build()
}

impl Application {
    /// Sends one request at a time. All records of `pending` go to the same instance.
    pub(super) async fn post(
        &self,
        url: &str,
        mut pending: UnboundedReceiver<InputRecord>,
        is_stopped: Interrupted<'_>,
    ) {
        let instances: Vec<&AuxiliaryNode> = self.instances().collect();
        while let Some(record) = pending.recv().await.filter(|_| !is_stopped()) {
            let node = instances[record.partition.unsigned_abs() as usize % instances.len()];
            let result = self.request(url, node, &record).await;
            if result.is_ok() && !self.tally().is_probe(&record.id) {
                let (instance, ids) = (node.name.to_string(), vec![record.id.clone()]);
                self.record(ApplicationValue::Reported { instance, ids });
                self.tally().expect(&record.id);
            }
            self.tally().http_error = result.err().map(|error| format!("{error:#}"));
        }
    }

    async fn request(
        &self,
        url: &str,
        node: &AuxiliaryNode,
        record: &InputRecord,
    ) -> anyhow::Result<()> {
        let url = Syntax::BRACES.expand(url, |name| match name {
            "id" => Some(record.id.clone()),
            "key" => Some(record.key.clone()),
            "address" => Some(node.address.to_string()),
            _ => None,
        });
        let mut request = self.http.post(self.cluster.expand(&url)).timeout(TIMEOUT);
        let headers = &record.payload.headers;
        if !headers.keys().any(|name| name.eq_ignore_ascii_case("content-type")) {
            request = request.header("content-type", "application/json");
        }
        for (name, value) in headers {
            request = request.header(name.as_str(), value.as_deref().unwrap_or_default());
        }
        let sent = request.body(record.payload.value.clone().unwrap_or_default()).send().await;
        let status = sent.map_err(reqwest::Error::without_url)?.status();
        anyhow::ensure!(status.is_success(), "the response was {status}");
        Ok(())
    }
}
