//! Waits for a container to exit and reads its output.

use std::time::Duration;

use reqwest::Method;
use serde::Deserialize;

use super::engine::{Content, Engine};
use super::engine_error::EngineError;
use super::stream::split_outputs;
use crate::backend::Output;

/// Waits for a started container to exit. Returns its output, or `None` on timeout.
pub(super) async fn output(
    engine: &Engine,
    id: &str,
    deadline: Duration,
) -> Result<Option<Output>, EngineError> {
    let Some(code) = wait(engine, id, deadline).await? else {
        return Ok(None);
    };
    let both = [("stdout", "1"), ("stderr", "1")];
    let frames = engine.bytes(&format!("/containers/{id}/logs"), &both).await?;
    let (stdout, stderr) = split_outputs(&frames);
    Ok(Some(Output { code, stdout, stderr }))
}

/// Waits for a started container to exit. Returns its exit code, or `None` on timeout.
pub(super) async fn wait(
    engine: &Engine,
    id: &str,
    deadline: Duration,
) -> Result<Option<i32>, EngineError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Ended {
        status_code: i32,
    }
    let path = format!("/containers/{id}/wait");
    let not_running = [("condition", "not-running")];
    match engine
        .request_json::<Ended>(Method::POST, &path, &not_running, Content::Nothing, deadline)
        .await
    {
        Ok(ended) => Ok(Some(ended.status_code)),
        Err(EngineError::Deadline { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}
