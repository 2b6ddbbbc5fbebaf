//! Starts the background tasks, and runs the periodic ones: ISR shrinking (R6), checkpoints, retention, compaction.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tracing::{info, warn};

use crate::blocking;
use crate::clock;
use crate::log::OffsetCheckpoint;
use crate::replica::partition::{Outbox, Partition};
use crate::replica::replicas::{Replicas, ReplicasContext};
use crate::replica::store::StoreError;
use crate::replica::{isr_requests, sync};

/// Interval between `flush.ms` checks.
const FLUSH_CHECK: Duration = Duration::from_secs(1);
/// Interval between checks for busy logs.
const WRITEBACK_CHECK: Duration = Duration::from_millis(250);

impl Replicas {
    /// Starts the background tasks. Logs are opened later, when metadata assigns them.
    pub(crate) fn open(context: ReplicasContext) -> Arc<Self> {
        let (proposals, proposed) = mpsc::unbounded_channel();
        let (unsynced, to_sync) = mpsc::unbounded_channel();
        let outbox = Outbox { proposals, unsynced: Some(unsynced), fatal: context.fatal.clone() };
        tokio::spawn(sync::run(to_sync, context.fatal.clone()));
        let times = &context.config.times;
        tokio::spawn(isr_requests::run(
            context.config.node,
            proposed,
            context.broker_epoch.clone(),
            Arc::clone(&context.controllers),
            times.controller_request,
        ));
        let replicas = Arc::new(Self::new(context, outbox));
        if replicas.context().config.roles.broker {
            start(&replicas);
        }
        replicas
    }
}

/// Spawns the periodic tasks, which exit once `replicas` is dropped.
fn start(replicas: &Arc<Replicas>) {
    let times = &replicas.context().config.times;
    // R6: check twice per `replica.lag.time.max.ms`.
    every(times.replica_lag_max / 2, replicas, |replicas| {
        for partition in replicas.all() {
            partition.tick();
        }
    });
    every(times.high_watermark_checkpoint, replicas, |replicas| {
        log_failure(
            "cannot write replication-offset-checkpoint",
            replicas.checkpoint_high_watermarks(),
        );
    });
    every(times.recovery_point_checkpoint, replicas, |replicas| {
        log_failure(
            "cannot write recovery-point-offset-checkpoint",
            flush_and_checkpoint(replicas),
        );
    });
    every(FLUSH_CHECK, replicas, |replicas| {
        for partition in replicas.unsynced() {
            partition.request_sync_if_due();
        }
    });
    every(WRITEBACK_CHECK, replicas, |replicas| {
        for partition in replicas.unsynced() {
            log_failure("cannot write back a busy log", partition.write_back());
        }
    });
    every(times.compaction_check, replicas, compact);
    every(times.retention_check, replicas, apply_retention);
}

pub(super) fn apply_retention(replicas: &Arc<Replicas>) {
    let silent = replicas.context().config.times.producer_id_expiration;
    let silent_ms = i64::try_from(silent.as_millis()).unwrap_or(i64::MAX);
    for partition in replicas.all() {
        match partition.apply_retention(clock::wall_ms().saturating_sub(silent_ms)) {
            Ok(0) => {}
            Ok(bytes) => {
                info!(partition = partition.key(), bytes, "deleted segments past retention");
                replicas.fetchers.revisit(partition.id);
            }
            Err(error) => warn!(partition = partition.key(), %error, "cannot apply retention"),
        }
    }
}

pub(super) fn compact(replicas: &Arc<Replicas>) {
    let mut has_compacted = false;
    for partition in replicas.all() {
        let before = partition.cleaned_to();
        match partition.compact() {
            Ok(bytes) if bytes > 0 => info!(partition = partition.key(), bytes, "compacted log"),
            Ok(_) => {}
            Err(error) => warn!(partition = partition.key(), %error, "cannot compact log"),
        }
        if partition.cleaned_to() != before {
            has_compacted = true;
            replicas.fetchers.revisit(partition.id);
        }
    }
    if has_compacted {
        log_failure(
            "cannot write cleaner-offset-checkpoint",
            replicas.write_checkpoint(OffsetCheckpoint::CleanedTo, Partition::cleaned_to),
        );
    }
}

fn log_failure(what: &str, outcome: Result<(), StoreError>) {
    if let Err(error) = outcome {
        warn!(%error, "{what}");
    }
}

/// Runs `work` periodically on the blocking thread pool.
fn every(period: Duration, replicas: &Arc<Replicas>, work: fn(&Arc<Replicas>)) {
    let replicas: Weak<Replicas> = Arc::downgrade(replicas);
    let period = period.max(Duration::from_millis(1));
    tokio::spawn(async move {
        let mut ticks = interval_at(Instant::now() + period, period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let Some(replicas) = replicas.upgrade() else { return };
            if let Err(error) = blocking::run(move || work(&replicas)).await {
                warn!(%error, "background task failed");
            }
        }
    });
}

pub(super) fn flush_and_checkpoint(replicas: &Arc<Replicas>) -> Result<(), StoreError> {
    for partition in replicas.all() {
        partition.sync_if_changed().map_err(StoreError::broken)?;
        partition.write_producer_snapshot()?;
    }
    replicas.checkpoint_recovery_points()
}
