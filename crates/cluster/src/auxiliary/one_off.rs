//! Runs a command to completion with an auxiliary node's files, environment and network.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::time::sleep;

use super::definition::CommandLine;
use super::node::AuxiliaryNode;
use crate::backend::{Backend, BackendError, Output};
use crate::shared::deadline::Deadline;

const MAX_OUTPUT_MIB: u64 = 256;
const SIZE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Runs `command`, or else the command of the node's image. A node runs one at a time.
///
/// # Errors
/// Kills the command and fails if it exceeds `timeout` or the limit on its output.
pub(super) async fn run(
    backend: &dyn Backend,
    node: &AuxiliaryNode,
    command: Option<&CommandLine>,
    timeout: Duration,
) -> Result<Output, BackendError> {
    let program = command.and_then(|it| it.0.first()).or(node.definition().image.as_ref());
    let program = program.map_or("", String::as_str);
    let failed = |reason: String| BackendError::Failed {
        context: format!("{}: cannot run `{program}`", node.name),
        reason,
    };
    let files = OutputFiles(node.logs("command-"));
    let launch = node.launch(command, files.0.clone()).map_err(|it| failed(it.to_string()))?;
    let deadline = Deadline::for_attempt(timeout);
    let too_large = async {
        while !files.exceed_limit() {
            sleep(SIZE_POLL_INTERVAL).await;
        }
    };
    let cancel = deadline.run(too_large).map(drop).boxed();
    let code = backend.run_auxiliary(node.name, &launch, cancel).await?;
    if files.exceed_limit() {
        return Err(failed(format!("it printed more than {MAX_OUTPUT_MIB} MiB")));
    }
    let code = code.ok_or_else(|| BackendError::Deadline {
        node: node.name,
        awaited: format!("`{program}` to exit"),
        waited_ms: deadline.elapsed().as_millis(),
    })?;
    let read = async |path: &PathBuf| {
        let bytes = tokio::fs::read(path).await.map_err(|error| failed(error.to_string()))?;
        Ok::<_, BackendError>(String::from_utf8_lossy(&bytes).into_owned())
    };
    Ok(Output { code, stdout: read(&files.0[0]).await?, stderr: read(&files.0[1]).await? })
}

/// The files for a command's stdout and stderr, which are removed on drop.
struct OutputFiles([PathBuf; 2]);

impl OutputFiles {
    fn exceed_limit(&self) -> bool {
        let sizes = self.0.iter().filter_map(|path| fs::metadata(path).ok());
        sizes.map(|file| file.len()).sum::<u64>() > MAX_OUTPUT_MIB << 20
    }
}

impl Drop for OutputFiles {
    fn drop(&mut self) {
        for path in &self.0 {
            // Fails only if the file was never created.
            let _ = fs::remove_file(path);
        }
    }
}
