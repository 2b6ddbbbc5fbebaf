//! Reads JSON pages from the admin port of the in-repo broker.

use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use reqwest::{Client, redirect};
use serde::de::DeserializeOwned;
use wire::WireError;

use crate::nodes::node::ADMIN_PORT;
use crate::nodes::node::NodeSpec;

/// The HTTP client shared by all probes. It ignores HTTP proxies, which cannot reach the nodes'
/// private network. Pooling is off because a connection to a killed node would stall the first
/// probe after its restart.
static CLIENT: LazyLock<reqwest::Result<Client>> = LazyLock::new(|| {
    Client::builder()
        .no_proxy()
        .pool_max_idle_per_host(0)
        .redirect(redirect::Policy::none())
        .build()
});

/// Fetches and decodes the page of `node` at `path`, which starts with a slash.
///
/// # Errors
/// The request failed or timed out, or the response could not be decoded.
pub(crate) async fn admin_page<T: DeserializeOwned>(
    node: &NodeSpec,
    path: &str,
    timeout: Duration,
) -> Result<T, WireError> {
    get_json((node.address, ADMIN_PORT).into(), path, timeout).await
}

async fn get_json<T: DeserializeOwned>(
    address: SocketAddr,
    path: &str,
    timeout: Duration,
) -> Result<T, WireError> {
    let address = address.to_string();
    let body = async {
        let response = CLIENT.as_ref()?.get(format!("http://{address}{path}")).send().await?;
        anyhow::Ok(response.error_for_status()?.bytes().await?)
    };
    match tokio::time::timeout(timeout, body).await {
        Ok(Ok(body)) => serde_json::from_slice(&body)
            .map_err(|error| WireError::Garbled { address, reason: error.to_string() }),
        Ok(Err(error)) => {
            Err(WireError::Broken { address, reason: error.root_cause().to_string() })
        }
        Err(_) => Err(WireError::Deadline { address, waited_ms: timeout.as_millis() }),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// Responds to the first request of each connection, and then leaves the connection open.
    async fn serve(status: &str, body: &str) -> SocketAddr {
        let response = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let mut open = Vec::new();
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                stream.write_all(response.as_bytes()).await.unwrap();
                open.push(stream);
            }
        });
        address
    }

    #[tokio::test]
    async fn each_probe_opens_a_new_connection() {
        let address = serve("200 OK", "7").await;
        for _ in 0..3 {
            assert_eq!(get_json::<u32>(address, "/", TIMEOUT).await.unwrap(), 7);
        }
    }

    #[tokio::test]
    async fn error_status_and_invalid_json_are_different_errors() {
        let address = serve("503 Service Unavailable", "7").await;
        let error = get_json::<u32>(address, "/", TIMEOUT).await.unwrap_err();
        assert!(matches!(&error, WireError::Broken { reason, .. } if reason.contains("503")));

        let address = serve("200 OK", "<html>").await;
        let error = get_json::<u32>(address, "/", TIMEOUT).await.unwrap_err();
        assert!(matches!(error, WireError::Garbled { .. }), "{error}");
    }
}
