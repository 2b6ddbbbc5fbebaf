//! The commands and waits around an auxiliary node's first start.

use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::definition::{CommandLine, Ready};
use super::node::{AuxiliaryNode, indented_excerpt};
use super::one_off;
use crate::backend::{Backend, BackendError, Status};
use crate::shared::deadline::Deadline;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// A server may listen before it serves requests, as `postgres` does.
const SETUP_ATTEMPTS: u32 = 5;
const SETUP_BACKOFF: Duration = Duration::from_secs(1);

/// The startup of one node.
pub(super) struct Startup<'a> {
    pub(super) backend: &'a dyn Backend,
    pub(super) node: &'a AuxiliaryNode,
    /// Timeout for each command, and for becoming ready.
    pub(super) timeout: Duration,
}

impl Startup<'_> {
    /// Runs the `prepare` commands.
    pub(super) async fn prepare(&self) -> Result<(), BackendError> {
        for command in &self.node.definition().prepare {
            self.succeed("prepare", command, self.timeout).await?;
        }
        Ok(())
    }

    /// Waits until the started node is ready, and runs the `setup` commands.
    pub(super) async fn finish(&self) -> Result<(), BackendError> {
        if let Some(ready) = &self.node.definition().ready {
            self.await_ready(ready).await?;
        }
        for command in &self.node.definition().setup {
            let mut attempts = 1;
            while let Err(error) = self.succeed("setup", command, self.timeout).await {
                self.check_is_alive().await?;
                if attempts == SETUP_ATTEMPTS || matches!(error, BackendError::Deadline { .. }) {
                    return Err(error);
                }
                attempts += 1;
                sleep(SETUP_BACKOFF).await;
            }
        }
        Ok(())
    }

    async fn await_ready(&self, ready: &Ready) -> Result<(), BackendError> {
        let deadline = Deadline::after(self.timeout);
        while let Err(reason) = self.check(ready).await {
            self.check_is_alive().await?;
            if deadline.expiry().is_some() {
                let (name, waited_ms) = (self.node.name, deadline.elapsed().as_millis());
                return Err(BackendError::Failed {
                    context: format!("{name} is not ready after {waited_ms} ms"),
                    reason: reason + &self.node.log_tail(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn check(&self, ready: &Ready) -> Result<(), String> {
        match ready {
            Ready::Command(command) => {
                self.succeed("ready", command, CHECK_TIMEOUT).await.map_err(|it| it.to_string())
            }
            Ready::Port(port) => {
                let address = self.node.address;
                match timeout(CHECK_TIMEOUT, TcpStream::connect((address, port.get()))).await {
                    Ok(Ok(_)) => Ok(()),
                    _ => Err(format!(
                        "nothing accepts connections at {address}:{port}; the service must listen \
                         on {{{{address}}}} or 0.0.0.0"
                    )),
                }
            }
        }
    }

    async fn check_is_alive(&self) -> Result<(), BackendError> {
        match self.backend.status(self.node.name).await? {
            Status::Exited { code } => Err(BackendError::Failed {
                context: self.node.name.to_string(),
                reason: format!("its process exited with code {code}{}", self.node.log_tail()),
            }),
            _ => Ok(()),
        }
    }

    /// Runs a command of the definition's `key`, and fails unless it exits with code 0.
    async fn succeed(
        &self,
        key: &str,
        command: &CommandLine,
        timeout: Duration,
    ) -> Result<(), BackendError> {
        let output = one_off::run(self.backend, self.node, Some(command), timeout).await?;
        if output.code == 0 {
            return Ok(());
        }
        let program = command.0.first().map_or("", String::as_str);
        let printed = indented_excerpt(&[output.stdout, output.stderr].join("\n"));
        Err(BackendError::Failed {
            context: self.node.name.to_string(),
            reason: format!(
                "the `{key}` command `{program}` exited with code {}{printed}",
                output.code
            ),
        })
    }
}
