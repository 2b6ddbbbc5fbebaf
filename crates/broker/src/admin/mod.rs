//! The admin listener: health, metrics and state of a node over HTTP.
//!
//! | path | response |
//! |---|---|
//! | `/healthz` | 200 while the broker serves (or the node is a pure controller), otherwise 503 |
//! | `/metrics` | Prometheus metrics |
//! | `/v1/partitions` | the state of each local replica |
//! | `/v1/clock` | this node's wall clock, in epoch milliseconds |
//! | `/v1/metadata` | the metadata as this node has applied it |
//! | `/v1/metadata-log` | the latest entries that this node has applied |

/// The Prometheus metrics of a node.
pub mod metrics {
    pub use crate::metrics::*;
}

use std::sync::Arc;

use axum::Json;
use axum::Router;
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tracing::warn;

use crate::clock;
use crate::lifecycle::Stage;
use crate::server::services::NodeServices;

/// State shared by the HTTP handlers.
#[derive(Clone, Debug)]
pub(crate) struct AdminState {
    pub(crate) services: Arc<NodeServices>,
    /// The broker's lifecycle stage, or `None` on a controller-only node.
    pub(crate) stage: Option<watch::Receiver<Stage>>,
}

/// Serves until `stop` turns true.
pub(crate) async fn accept(
    listener: TcpListener,
    admin: AdminState,
    mut stop: watch::Receiver<bool>,
) {
    let router = Router::new()
        .route("/healthz", get(health))
        .route("/metrics", get(metrics_text))
        .route("/v1/partitions", get(partitions))
        .route("/v1/clock", get(wall_clock))
        .route("/v1/metadata", get(metadata))
        .route("/v1/metadata-log", get(metadata_log))
        .with_state(admin);
    let until = async move {
        // Ignore the error: it means that the node has already shut down.
        let _ = stop.wait_for(|stop| *stop).await;
    };
    if let Err(error) = axum::serve(listener, router).with_graceful_shutdown(until).await {
        warn!(%error, "admin listener failed and has stopped");
    }
}

async fn health(State(admin): State<AdminState>) -> (StatusCode, Json<Value>) {
    let stage = admin.stage.as_ref().map(|stage| *stage.borrow());
    let leadership = admin.services.quorum.leadership();
    let leader = leadership.borrow().leader.as_ref().map(|(id, _)| id.0);
    let healthy = leader.is_some() && stage.is_none_or(|stage| stage == Stage::Serving);
    let code = if healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let stage = stage.map(|stage| format!("{stage:?}").to_lowercase());
    (code, Json(json!({ "broker": stage, "controller": leader })))
}

async fn metrics_text(State(admin): State<AdminState>) -> impl IntoResponse {
    let services = &admin.services;
    let summary = services.replicas.summary();
    let text = services.metrics.text(&summary, services.state.borrow().index);
    let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    ([(header::CONTENT_TYPE, kind)], text)
}

async fn partitions(State(admin): State<AdminState>) -> Json<Value> {
    let replicas = admin.services.replicas.all();
    let metadata = admin.services.image();
    let replicas: Vec<_> =
        replicas.iter().map(|replica| replica.describe_with(&metadata.0)).collect();
    Json(json!({ "node": admin.services.config.node, "partitions": replicas }))
}

async fn wall_clock() -> Json<Value> {
    Json(json!({ "wall_ms": clock::wall_ms() }))
}

#[derive(serde::Deserialize)]
struct LogRange {
    from: Option<i64>,
}

async fn metadata_log(
    State(admin): State<AdminState>,
    Query(range): Query<LogRange>,
) -> Json<Value> {
    Json(admin.services.quorum.describe_log(range.from))
}

async fn metadata(State(admin): State<AdminState>) -> Json<Value> {
    let applied = admin.services.state.borrow().clone();
    let leadership = admin.services.quorum.leadership();
    let leadership = leadership.borrow();
    Json(json!({
        "node": admin.services.config.node,
        "index": applied.index,
        "term": leadership.term,
        "controller": leadership.leader.as_ref().map(|(id, _)| id.0),
        "image": applied.state.0,
    }))
}
