//! Serves the status at `/metrics` for Prometheus.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::http::{StatusCode, header};
use axum::response::Redirect;
use axum::routing::get;
use cluster::probe::PartitionView;
use history::Key;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _, text};
use prometheus_client::metrics::MetricType::{self, Counter, Gauge};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;
use rig::process::exit::Failure;
use tokio::net::TcpListener;
use tracing::{info, warn};

use super::monitor::Monitor;
use super::status::{Partition, Status};

const DEFAULT_PORT: u16 = 9464;
const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

type Sample = fn(&Partition, &PartitionView) -> f64;

/// The name, type, help text and value of each metric with `topic` and `partition` labels.
const PARTITION_METRICS: &[(&str, MetricType, &str, Sample)] = &[
    ("available", Gauge, "0 during an outage", |it, _| it.down_for_ns.is_none().into()),
    ("outages", Counter, "Outages, including an ongoing one", |it, _| it.outages as f64),
    ("unavailable_seconds", Counter, "Time in outages", |it, _| it.unavailable_ns as f64 / 1e9),
    ("acknowledged_sends", Counter, "Acknowledged sends", |it, _| it.sends.ok as f64),
    ("failed_sends", Counter, "Sends that definitely failed", |it, _| it.sends.fail as f64),
    ("indeterminate_sends", Counter, "Sends with unknown outcome", |it, _| it.sends.info as f64),
    ("consumed_records", Counter, "Records that polls returned", |it, _| it.consumed as f64),
    ("leader_changes", Counter, "Observed leader changes", |it, _| it.leader_changes as f64),
    ("isr_changes", Counter, "Observed ISR changes", |it, _| it.isr_changes as f64),
    ("leader", Gauge, "Leader ID, or -1", |_, it| it.leader.map_or(-1.0, |node| node.id().into())),
    ("in_sync_replicas", Gauge, "Size of the ISR", |_, it| it.isr.len() as f64),
    ("replicas", Gauge, "Number of replicas", |_, it| it.replicas.len() as f64),
];

/// Listens on `address`. The default is a loopback port: the usual one if it is free, or else any.
pub(crate) async fn bind_metrics(address: Option<SocketAddr>) -> Result<TcpListener, Failure> {
    let defaults = [DEFAULT_PORT, 0].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let addresses = if address.is_some() { address.as_slice() } else { &defaults };
    TcpListener::bind(addresses).await.map_err(|error| {
        Failure::usage(format!("--metrics: cannot listen on {}: {error}", addresses[0]))
    })
}

/// Serves requests until dropped.
pub(super) async fn serve(listener: TcpListener, monitor: Arc<Monitor>) {
    if let Ok(address) = listener.local_addr() {
        info!("metrics at http://{address}/metrics");
    }
    let scrape = move || async move {
        let body = encode(&monitor).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR);
        ([(header::CONTENT_TYPE, CONTENT_TYPE)], body)
    };
    let router = axum::Router::new()
        .route("/metrics", get(scrape))
        .route("/", get(|| async { Redirect::temporary("/metrics") }));
    if let Err(error) = axum::serve(listener, router).await {
        warn!("the metrics endpoint failed: {error}");
    }
}

fn encode(monitor: &Monitor) -> Result<String, fmt::Error> {
    let (mut registry, mut body) = (Registry::with_prefix("highwater_watch"), String::new());
    let latency = monitor.latency.clone();
    registry.register("send_latency_seconds", "Latency of acknowledged sends", latency);
    registry.register_collector(Box::new(monitor.snapshot()));
    text::encode(&mut body, &registry).map(|()| body)
}

impl Collector for Status {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let unknown = PartitionView::default();
        for (name, kind, help, sample) in PARTITION_METRICS {
            let mut family = encoder.encode_descriptor(name, help, None, *kind)?;
            for (key, partition) in &self.partitions {
                let value =
                    sample(partition, self.metadata.partitions.get(key).unwrap_or(&unknown));
                let labels = labels(key);
                let mut metric = family.encode_family(&labels)?;
                match kind {
                    Counter => ConstCounter::new(value).encode(metric)?,
                    _ => metric.encode_gauge(&value)?,
                }
            }
        }
        let help = "1 if the broker responded to the last Metadata request";
        let mut family = encoder.encode_descriptor("broker_reachable", help, None, Gauge)?;
        for (node, reachable) in &self.metadata.reachable {
            family.encode_family(&[("broker", node.id())])?.encode_gauge(&i64::from(*reachable))?;
        }
        Ok(())
    }
}

/// Returns a partition's labels. Legal topic names need no escaping.
fn labels(key: &Key) -> [(&str, &str); 2] {
    let (topic, partition) = key.as_str().rsplit_once('-').unwrap_or_default();
    [("topic", topic), ("partition", partition)]
}
