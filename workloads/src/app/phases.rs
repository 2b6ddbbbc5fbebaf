//! The phases that wait for the application: its start, and the end of its processing.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::deadline::Deadline;
use cluster::{BackendError, Status};
use history::application::{ApplicationValue, Declaration, Mode, Referenced, Settled};
use history::wait::Timing;
use history::{Expiry, Key};
use tokio::time::sleep;
use tracing::{info, warn};

use super::inputs::Input;
use super::spec::{Output, Require, partitions_of};
use super::tally::{Goal, Wait};
use super::{Application, Interrupted, Pace, SAMPLE_INTERVAL};

/// The start is abandoned once every instance was found exited in this many samples. The backoff
/// between restarts adds up to that after about five exits.
const MAX_EXITED_SAMPLES: u32 = 32;

impl Application {
    /// Starts the instances, and waits until they process records. Returns false if they never did.
    ///
    /// # Errors
    /// Fails if an instance cannot be started.
    pub async fn start(&self, interrupted: Interrupted<'_>) -> Result<bool, BackendError> {
        self.record(ApplicationValue::Declared(self.declaration()));
        self.create_failover_group().await;
        self.cluster.start_instances().await?;
        let outputs: Vec<&str> = self.spec.outputs.iter().map(Output::name).collect();
        info!("waiting for the application's first record to reach {}", outputs.join(" or "));
        let goal = match self.spec.inputs.iter().map(Input::used_partitions).sum() {
            0 => Goal::FirstDelivery,
            partitions if self.spec.has_reference() => Goal::Consumption(partitions),
            partitions => Goal::Probes(partitions),
        };
        let is_over = AtomicBool::new(false);
        let pace = || if is_over.load(Ordering::Relaxed) { Pace::Stop } else { Pace::Probe };
        let waiting = async {
            let is_abandoned = || interrupted() || is_over.load(Ordering::Relaxed);
            let timing = self.wait(goal, &is_abandoned).await;
            is_over.store(true, Ordering::Relaxed);
            timing
        };
        let (timing, (), ()) =
            tokio::join!(waiting, self.send_inputs(&pace), self.detect_crash_loop(&is_over));
        let has_started = self.tally().has_started();
        self.has_started.store(has_started, Ordering::Relaxed);
        if has_started {
            info!("the application is processing records");
            let probes = self.tally().recognized;
            if probes > 0 {
                self.record(ApplicationValue::Started { probes });
            }
            self.survey_groups(&mut *self.groups.lock().await, true).await;
            self.set_observing(true);
        } else {
            self.explain_failed_start().await;
            self.record_settled(timing).await;
        }
        Ok(has_started)
    }

    /// Returns the result of [`start`](Self::start).
    pub fn has_started(&self) -> bool {
        self.has_started.load(Ordering::Relaxed)
    }

    /// Waits until the application has processed everything, or has stopped making progress.
    /// Without a recovered cluster, it only records the application's state.
    pub async fn settle(&self, is_recovered: bool, interrupted: Interrupted<'_>) {
        self.set_observing(false);
        let is_abandoned = || !is_recovered || interrupted();
        info!("waiting for the application to finish");
        if !is_abandoned() {
            self.survey_groups(&mut *self.groups.lock().await, false).await;
            if self.spec.mode() != Mode::Source {
                self.expect_logged_inputs().await;
            }
        }
        let timing = if self.spec.mode() == Mode::Source {
            self.settle_source(&is_abandoned).await
        } else if self.spec.has_reference() {
            self.wait(Goal::Drained(self.spec.output_delay), &is_abandoned).await
        } else {
            self.wait(Goal::Inputs(self.spec.guarantee), &is_abandoned).await
        };
        if let Some(group) = self.spec.group.as_ref().filter(|_| self.tally().committed.is_empty())
        {
            warn!("the group `{group}` never consumed the application's input; check `group`");
        }
        self.record_settled(timing).await;
    }

    /// Waits for one more printed id or accepted request, and then for all outputs.
    async fn settle_source(&self, is_abandoned: Interrupted<'_>) -> Timing {
        self.sample_printed();
        let (reported, is_over) = (self.tally().expected, AtomicBool::new(false));
        let pace = || if is_over.load(Ordering::Relaxed) { Pace::Stop } else { Pace::Send };
        let waiting = async {
            let timing = self.wait(Goal::ReportAfter(reported), is_abandoned).await;
            is_over.store(true, Ordering::Relaxed);
            timing
        };
        let (reporting, ()) = tokio::join!(waiting, self.send_inputs(&pace));
        let delivering = self.wait(Goal::Deliveries, is_abandoned).await;
        let is_complete = self.tally().wait(Goal::Deliveries, true) == Wait::Done;
        if is_complete { reporting } else { delivering }
    }

    fn declaration(&self) -> Declaration {
        let spec = &self.spec;
        let outputs = partitions_of(&spec.output_topics());
        let outputs = outputs.iter().map(|tp| Key::new(&tp.0, tp.1).to_string()).collect();
        let references = spec.outputs.iter().filter(|output| output.reference.is_some());
        let references = references
            .map(|it| Referenced { topic: it.topic.clone(), is_keyed: it.keys().is_some() });
        Declaration {
            mode: spec.mode(),
            guarantee: spec.guarantee,
            ordered: spec.is_ordered,
            outputs,
            instances: self.instances().map(|node| node.name.to_string()).collect(),
            services: spec.services.iter().map(ToString::to_string).collect(),
            failover: spec.failover.is_some(),
            require_all: spec.require == Require::All,
            has_store: spec.has_store(),
            foreign_ids: spec.has_foreign_ids,
            references: references.collect(),
        }
    }

    /// Samples the application until it reaches `goal` or is silent for too long. An expired wait
    /// ends with a sample that was taken after the expiry and showed no progress.
    pub(super) async fn wait(&self, goal: Goal, is_abandoned: Interrupted<'_>) -> Timing {
        let patience = Deadline::after(self.spec.patience);
        let delay = if let Goal::Drained(delay) = goal { delay } else { self.spec.output_delay };
        let mut silence = Deadline::after(delay);
        let mut best = 0;
        loop {
            let (expiry, is_silent) =
                (patience.expiry(), silence.expiry() == Some(Expiry::Elapsed));
            let is_stable = self.sample(goal).await;
            let progress = self.tally().progress(goal);
            let wait = self.tally().wait(goal, is_stable);
            let has_advanced = progress > best;
            if wait == Wait::Done || is_abandoned() {
                return patience.timing(None);
            } else if wait == Wait::ForOutputDelay && is_silent && !has_advanced {
                let budget_ms = silence.timing(None).budget_ms;
                return Timing { budget_ms, ..patience.timing(Some(Expiry::Elapsed)) };
            } else if expiry == Some(Expiry::HardLimit) || (expiry.is_some() && !has_advanced) {
                return patience.timing(expiry);
            }
            if has_advanced {
                best = progress;
                patience.progress();
            }
            if has_advanced || wait != Wait::ForOutputDelay {
                silence = Deadline::after(delay);
            }
            let is_costly = self.spec.has_store() || matches!(goal, Goal::Drained(_));
            sleep(if is_costly { 2 * SAMPLE_INTERVAL } else { SAMPLE_INTERVAL }).await;
        }
    }

    /// Samples the offsets before the outputs, so that the outputs are at least as recent.
    async fn sample(&self, goal: Goal) -> bool {
        let mut groups = self.groups.lock().await;
        let mut outputs = self.outputs.lock().await;
        if goal != Goal::Leftovers {
            self.sample_groups(&mut groups).await;
        }
        let has_stages = matches!(goal, Goal::Inputs(_)) && self.tally().has_stages;
        if has_stages || matches!(goal, Goal::Drained(_)) {
            // Only a reference run waits without a start, and it has no other workload.
            if !self.has_started() {
                self.survey_groups(&mut groups, true).await;
            }
            let lag = self.lag(&groups).await;
            self.tally().is_drained = lag.is_ok_and(|lag| lag.is_drained());
        }
        if goal != Goal::Deliveries {
            self.sample_printed();
        }
        self.sample_outputs(&mut outputs).await
    }

    /// Sets `is_over` if all instances keep exiting. Returns once it is set.
    async fn detect_crash_loop(&self, is_over: &AtomicBool) {
        let mut exited_samples = vec![0; self.instances().count()];
        while !is_over.load(Ordering::Relaxed) {
            for (node, count) in self.instances().zip(&mut exited_samples) {
                let status = self.cluster.backend().status(node.name).await;
                *count += u32::from(matches!(status, Ok(Status::Exited { .. })));
            }
            if exited_samples.iter().all(|count| *count >= MAX_EXITED_SAMPLES) {
                is_over.store(true, Ordering::Relaxed);
            }
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    async fn explain_failed_start(&self) {
        let error = self.outputs.lock().await.error.clone();
        let first_output = self.tally().first_output.clone();
        if let Some(error) = &self.tally().http_error {
            warn!("the last request to `input.url` failed: {error}");
        }
        match (first_output, error) {
            (Some((text, found)), _) => {
                let found = found.map_or("no id".to_owned(), |id| format!("`{id}`"));
                let expected = self.spec.inputs.first().map_or_else(
                    || "one that an instance prints".to_owned(),
                    |input| format!("one like `{}`", input.record(self.seed, (1, 1), 0).id),
                );
                warn!("no output has a known id: `id` finds {found} in `{text}`, not {expected}");
            }
            (None, Some(error)) => warn!("cannot read the application's output: {error}"),
            (None, None) => warn!("the application produced no output"),
        }
    }

    pub(super) async fn record_settled(&self, mut timing: Timing) {
        let mut exited = BTreeMap::new();
        for name in self.instances().map(|node| node.name).chain(self.spec.services.clone()) {
            if let Ok(Status::Exited { code }) = self.cluster.backend().status(name).await {
                exited.insert(name.to_string(), format!("exited with code {code}"));
            }
        }
        let logs = self.instances().map(|node| (node.name.to_string(), node.log_tail())).collect();
        let lag = self.intermediate_lag().await.unwrap_or_else(|error| {
            warn!("cannot measure the lag in the application's intermediate topics: {error}");
            // Records may be waiting there, so the wait does not show that they are lost.
            timing.expiry = None;
            BTreeMap::new()
        });
        self.record(ApplicationValue::Settled(Settled { timing, logs, exited, lag }));
    }
}
