//! The phases of a run.
//!
//! 1. Start the cluster, [adapt](super::start::discovery) the plan to its brokers, and start any
//!    [application](super::clients::application).
//! 2. Run the plan's program: the clients, the faults and any upgrade. The first fault waits for
//!    the clients' [progress](super::record::progress).
//! 3. Heal all faults and wait for recovery. Complete the upgrade.
//! 4. Apply `--final-restart` and `--final-election`, and wait for recovery after each. Every
//!    recovery is [audited](super::finish::hidden_losses). Wait for the application to finish.
//! 5. Let the workloads finish, restart nodes and resolve their pending writes.
//! 6. Wait for open transactions to end, and send the closing transactions and writes.
//! 7. Do the final reads. A client library other than the rig's own repeats the writes and the reads.
//! 8. Stop the nodes and read their disks.
//! 9. Destroy the cluster. Perform an application's [reference runs](super::clients::reference).
//! 10. Run the checkers on the stored history.
//!
//! A failure of the rig or its backend ends the run at once, with phases 9 and 10.
//!
//! On an existing cluster, phases 1, 8 and 9 are omitted. On a [shared](super::rounds::shared_cluster) one,
//! later runs only create their topics in phase 1, phase 8 only pauses the nodes, and phase 9 follows
//! the last run.

mod final_reads;
mod observers;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use checkers::Verdict;
use cluster::Cluster;
use cluster::compose::Project;
use cluster::probe::CoordinatorKind;
use history::{ObserverEvent, RigFailureValue};
use history::{PromiseValue, Record};
use nemesis::{ActiveFaults, NemesisRunner, RunnerOptions};
use nemesis::{Interpreter, Mode, Program, RemainingUpgrade};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::warn;
use workloads::registry::with_queue;
use workloads::{Application, ClientSet};
use workloads::{ClientDriver, ClusterControl as _, QueueClients, QueuePlan, Workload};

use super::check::early_checks;
use super::check::judge::judge;
use super::clients::application;
use super::clients::client_driver;
use super::clients::records::start_verifying;
use super::clients::reference;
use super::existing::attachment::{Assignment, Attachment};
use super::existing::hooks::HookSource;
use super::finish::hidden_losses::Audit;
use super::finish::recovery::Recovery;
use super::observe::decisions::Decisions;
use super::observe::feedback::Feedback;
use super::observe::node_logs::NodeLogs;
use super::observe::observer::ProbeRequests;
use super::observe::reactions::Reactions;
use super::observe::reported_configs;
use super::observe::shortages;
use super::record::progress::{MAX_DELAY_MS, Progress, first_step};
use super::record::recorder::Recorder;
use super::start::bring_up::{Prepared, Startup};
use super::start::discovery::{self, Adapted};
use super::start::host::Host;
use crate::plan::BUILD_KEY;
use crate::plan::Plan;
use crate::plan::guarantee::promise;
use crate::plan::load::probing::ProbeEvents;
use crate::plan::run_config::run_config;
use crate::process::console::{Console, RUNNING, Watched};
use crate::process::exit::Failure;
use crate::process::interrupt::Interrupts;
use crate::scenario::Player;
use crate::store::build::Build;
use crate::store::{FileCallsSeen, RunDir, TestFile};

/// The way in which a run ended.
#[derive(Debug)]
pub enum Ended {
    /// The run produced a verdict.
    Judged(Box<Verdict>),
    /// The user aborted the run. The history is kept.
    Aborted,
}

/// Executes `plan` and checks the resulting history.
///
/// # Errors
/// Fails if the cluster cannot be started or the rig fails. Misbehavior of the cluster is reported
/// in the verdict instead.
pub async fn run_test(
    plan: &Plan,
    prepared: Prepared,
    run_dir: &RunDir,
    test: &mut TestFile,
    console: &Console,
    interrupts: &Interrupts,
) -> Result<Ended, Failure> {
    run_on(&Host::default(), plan, prepared, run_dir, test, console, interrupts).await
}

/// Like [`run_test`], with the cluster of `host` if it has one.
pub(super) async fn run_on(
    host: &Host,
    plan: &Plan,
    prepared: Prepared,
    run_dir: &RunDir,
    test: &mut TestFile,
    console: &Console,
    interrupts: &Interrupts,
) -> Result<Ended, Failure> {
    let header = history::Header::Run { plan: recorded_plan(plan, None) };
    let recorder = Recorder::create(run_dir.path(), header)
        .map_err(|error| Failure::internal(format!("{}: {error}", run_dir.path().display())))?;
    let extensions = prepared.extensions.clone();
    let run = Run {
        workloads: workloads_of(plan, &prepared),
        plan,
        program: &plan.program()?,
        stored: run_dir,
        recorder: Arc::new(recorder),
        interrupts,
        attachment: extensions.attachment,
        hooks: extensions.hooks,
        host,
        is_decided: Cell::new(false),
    };
    if run.program.steps.iter().any(|step| step.aims().is_some()) {
        run.recorder.track_risky_states();
    }
    let outcome = tokio::select! {
        biased;
        () = interrupts.aborted() => None,
        _ = run.recorder.failed() => Some(Ok(())),
        result = run.all(prepared, test, console) => Some(result),
    };
    // Close the history first, or the clients of an aborted run would record the teardown.
    let closed = run.recorder.close();
    if !host.is_shared {
        host.destroy(run_dir).await;
    }
    match outcome {
        None => return Ok(Ended::Aborted),
        Some(result) => result?,
    }
    closed.map_err(|error| {
        Failure::internal(format!("{error}; free some space and run again with the same --seed"))
    })?;
    let verdict = judge(&run_dir.history(), &extensions.checkers)?;
    Ok(Ended::Judged(Box::new(verdict)))
}

/// Returns `plan` as a history has it, without credentials or paths.
fn recorded_plan(plan: &Plan, build: Option<&Build>) -> serde_json::Value {
    let mut plan = json!(plan.clone().portable());
    if let Some(build) = build {
        plan[BUILD_KEY] = json!(build);
    }
    plan
}

fn workloads_of(plan: &Plan, prepared: &Prepared) -> Vec<&'static dyn Workload> {
    with_queue(&[plan.workloads(), prepared.extensions.workloads.clone()].concat())
}

#[derive(Clone)]
struct Run<'a> {
    plan: &'a Plan,
    program: &'a Program,
    workloads: Vec<&'static dyn Workload>,
    stored: &'a RunDir,
    recorder: Arc<Recorder>,
    interrupts: &'a Interrupts,
    attachment: Option<Arc<Attachment>>,
    hooks: Option<HookSource>,
    host: &'a Host,
    /// True once the history has proven a violation that ended the faults.
    is_decided: Cell<bool>,
}

impl Run<'_> {
    async fn all(
        &self,
        prepared: Prepared,
        test: &mut TestFile,
        console: &Console,
    ) -> Result<(), Failure> {
        // Start the client driver first, so that a wrong command does not cost a cluster startup.
        let starting = async {
            let driver = self.start_client_driver().await?;
            test.versions.extend(driver.iter().map(|driver| ("client".to_owned(), driver.name())));
            Box::pin(self.identify_build(&prepared, test)).await;
            let cluster = self.startup().start_cluster(prepared.clone(), test).await?;
            Ok::<_, Failure>((driver, cluster))
        };
        let started = tokio::select! {
            biased;
            () = self.interrupts.stopped() => return Err(Failure::interrupted_before_start()),
            started = Box::pin(starting) => started,
        };
        let (driver, cluster) = match started {
            Err(failure) if Box::pin(self.startup().has_backend_failed()).await => {
                self.record_failure(failure.message);
                return Ok(());
            }
            started => started?,
        };
        let adapting =
            Box::pin(Adapted::new(self.plan, &cluster, self.host, self.recorder.clone()));
        let adapted = tokio::select! {
            biased;
            () = self.interrupts.stopped() => return Err(Failure::interrupted_before_start()),
            adapted = adapting => adapted?,
        };
        let workloads = workloads_of(&adapted.plan, &prepared);
        let run = Run { plan: &adapted.plan, workloads, ..self.clone() };
        let started = (driver, Arc::clone(&cluster));
        let failure = async {
            match self.project() {
                Some(project) => project.watch(self.recorder.clone()).await,
                None => cluster.backend().failure().await,
            }
        };
        tokio::select! {
            biased;
            reason = Box::pin(failure) => {
                self.record_failure(reason);
                Ok(())
            }
            result = Box::pin(run.after_start(&adapted, started, &prepared, test, console)) => result,
        }
    }

    /// Heals all faults. Returns false if the rig has failed, which the events of faults need not show.
    async fn heal(&self, runner: &NemesisRunner) -> bool {
        // On an existing cluster, an earlier heal may have failed.
        if (!runner.heal_all().await.problems.is_empty() || self.hooks.is_some())
            && let Some(problem) = runner.restore().await.first()
        {
            self.record_failure(format!("cannot restore the cluster: {problem}"));
            return false;
        }
        true
    }

    fn project(&self) -> Option<&Arc<Project>> {
        self.hooks.as_ref().and_then(HookSource::project)
    }

    fn record_failure(&self, reason: String) {
        warn!("ending the run: {reason}");
        self.recorder.record(ObserverEvent::RigFailure(RigFailureValue { reason }).into());
    }

    async fn after_start(
        &self,
        adapted: &Adapted,
        (driver, cluster): (Option<Arc<ClientDriver>>, Arc<Cluster>),
        prepared: &Prepared,
        test: &TestFile,
        console: &Console,
    ) -> Result<(), Failure> {
        let recorder: Arc<dyn Record> = Arc::clone(&self.recorder) as Arc<dyn Record>;
        let progress = Arc::new(Progress::new(self.plan, self.program, Arc::clone(&recorder)));
        let clients = QueueClients::new(self.queue_plan(), &cluster.bootstrap(), progress.clone())?;
        self.pace(&clients, &progress);
        adapted.configure(&cluster, &clients);
        let verifier = start_verifying(self.plan, self.program, &clients);
        if let Some(driver) = &driver {
            clients.set_client_driver(Arc::clone(driver));
            clients.warm_up().await?;
        }
        let app = application::create(self.plan, &cluster, Arc::clone(&recorder)).await?;
        let workloads =
            Arc::new(ClientSet::new(self.workloads.clone()).with_application(app.clone()));
        let faults = Arc::new(ActiveFaults::default());
        adapted.record_system(&cluster, self.program, &*recorder);
        let promise = Box::pin(self.record_configs(&cluster, test)).await;
        self.host.carried.record(&*recorder);
        let decisions = Box::pin(Decisions::start(self.plan, &cluster, recorder.clone())).await;
        let node_logs = self.node_logs(&cluster);
        let mut nemesis_runner = self.nemesis_runner(&cluster, Arc::clone(&faults))?;
        let probe_requests = ProbeRequests::new();
        let reactions = Arc::new(Reactions::new(self.recorder.clone()));
        let mut watching = self.observe(&cluster, &verifier, &probe_requests, &reactions);
        watching.spawn(Arc::clone(&node_logs).follow());
        let program = self.start_application(app.as_ref(), &mut watching).await?;
        let (phase, watched_phase) = watch::channel(RUNNING);
        let time_limit = Duration::from_millis(self.plan.expected_ms());
        let panel = console.watch(Watched {
            live: Arc::clone(clients.live()),
            faults,
            phase: watched_phase,
            limit: self.plan.scenario.is_none().then_some(time_limit),
        });
        let feedback = Feedback {
            progress: &progress,
            assignment: self.assignment(),
            cluster: &cluster,
            recorder: &self.recorder,
            probes: ProbeEvents::default(),
            reactions: &reactions,
        };
        let load = (&clients, &workloads, Duration::from_millis(self.queue_plan().time_limit_ms));
        let mut player = Player::new(self.plan, &cluster, load, recorder, promise, &feedback);
        player.resume_lanes(&self.host.lasting_lanes);
        player.sample_cleanup_configs(&mut watching);
        player.record_states(&mut watching);
        let upgrade =
            Box::pin(self.run_program(program, player, &nemesis_runner, &node_logs)).await?;
        if self.interrupts.is_stopped() {
            self.recorder.record(ObserverEvent::Interrupted(json!({})).into());
        }
        phase.send_replace("healing");
        if !self.heal(&nemesis_runner).await {
            return Ok(());
        }
        phase.send_replace("recovering");
        let mut recovery = Recovery {
            cluster: &cluster,
            nemesis: &mut nemesis_runner,
            recorder: &*self.recorder,
            timeout: Duration::from_millis(self.plan.recovery_limit_ms),
            audit: Audit {
                plan: self.plan,
                program: self.program,
                clients: &clients,
                probe_requests,
            },
            is_recovered: false,
            silent: BTreeSet::new(),
        };
        self.recover_after_faults(&mut recovery, upgrade).await;
        if let Some(app) = &app {
            phase.send_replace("waiting for the application");
            let interrupted = || self.interrupts.is_stopped();
            Box::pin(application::finish(app, &mut recovery, &interrupted)).await?;
        }
        phase.send_replace("reading back");
        let result = self.read_back(adapted, &clients, &workloads, &mut recovery).await;
        Box::pin(self.read_carried(&clients, &recovery)).await;
        Box::pin(self.describe_quorum(&recovery)).await;
        let replay = Box::pin(application::read_back(app.as_deref(), &recovery)).await?;
        client_driver::finish(driver).await?;
        drop(watching);
        Box::pin(decisions.finish()).await;
        discovery::record_trailing_bytes(&cluster, &*self.recorder);
        node_logs.poll();
        phase.send_replace("reading disks");
        self.read_disks(&cluster, Arc::clone(&verifier)).await;
        verifier.finish();
        self.store_file_calls(&cluster);
        let of_nodes = node_logs.take_final_shortages(&cluster).await;
        shortages::record_final(of_nodes, self.stored.path(), &*self.recorder);
        drop(panel);
        let Self { plan, stored, host, interrupts, .. } = self;
        Box::pin(reference::run_all(replay, plan, prepared, stored, host, interrupts)).await;
        result
    }

    fn node_logs(&self, cluster: &Arc<Cluster>) -> Arc<NodeLogs> {
        let node_logs = self.host.node_logs(cluster, self.recorder.clone());
        if let Some(project) = self.project() {
            node_logs.add_controllers(cluster, project.controllers().into_keys());
        }
        node_logs
    }

    /// Later runs on a shared cluster keep the build with which it started.
    async fn identify_build(&self, prepared: &Prepared, test: &mut TestFile) {
        if self.attachment.is_none() && self.host.cluster.get().is_none() {
            test.build = Build::of_run(&self.plan.cluster, prepared).await;
        }
    }

    fn startup(&self) -> Startup<'_> {
        Startup {
            plan: self.plan,
            workloads: &self.workloads,
            stored: self.stored,
            attachment: self.attachment.as_deref(),
            host: self.host,
        }
    }

    /// Starts the application, if there is one, and returns the program to run. The program is empty
    /// if the application does not work even without faults.
    async fn start_application(
        &self,
        app: Option<&Arc<Application>>,
        watching: &mut JoinSet<()>,
    ) -> Result<&Program, Failure> {
        static NO_STEPS: Program = Program { steps: Vec::new() };
        if let Some(app) = app {
            watching.spawn(Arc::clone(app).observe());
            if !Box::pin(app.start(&|| self.interrupts.is_stopped())).await? {
                return Ok(&NO_STEPS);
            }
            if self.plan.is_steered() {
                let aims = self.program.steps.iter().filter_map(|step| step.aims());
                app.record_aims(&aims.flatten().copied().collect());
            }
        }
        Ok(self.program)
    }

    /// Returns the clients' plan. If the faults may be delayed, so may the end of the workload, and
    /// the run stops the clients itself.
    fn queue_plan(&self) -> QueuePlan {
        let mut queue = self.plan.queue.clone();
        if first_step(self.program).is_some() {
            let extra_ms = MAX_DELAY_MS + self.plan.overtime_ms();
            queue.time_limit_ms = queue.time_limit_ms.saturating_add(extra_ms);
        }
        queue
    }

    fn pace(&self, clients: &QueueClients, progress: &Progress) {
        clients.set_starting(progress.is_starting());
        clients.set_traffic(&self.plan.traffic());
        if self.plan.completes_cycle() {
            let expected_ms = self.plan.expected_ms().saturating_add(MAX_DELAY_MS);
            clients.set_expected_duration(Duration::from_millis(expected_ms));
        }
    }

    fn nemesis_runner(
        &self,
        cluster: &Arc<Cluster>,
        faults: Arc<ActiveFaults>,
    ) -> Result<NemesisRunner, Failure> {
        let plan = self.plan;
        let options = RunnerOptions {
            hooks: self.hooks.as_ref().map(|it| it.begin(self.stored, plan)).transpose()?,
            zones: plan.cluster.zones(),
            coordinated: [
                (CoordinatorKind::Group, plan.groups()),
                (CoordinatorKind::Transaction, plan.transactional_ids()),
            ]
            .into(),
            placement: plan.cluster.placement(),
            recovery_timeout: Duration::from_millis(plan.recovery_limit_ms),
            step_timeout: None,
        };
        Ok(NemesisRunner::new(Arc::clone(cluster), self.recorder.clone(), faults, options))
    }

    async fn start_client_driver(&self) -> Result<Option<Arc<ClientDriver>>, Failure> {
        match client_driver::start(self.plan, self.stored.path(), self.recorder.clone()).await? {
            Some(driver) if self.plan.has_transactions() && !driver.has_transactions() => {
                Err(Failure::usage(format!(
                    "--client: this run uses transactions, which need the driver features \
                     `producer`, `consumer` and `transactions`; {} lacks one",
                    driver.name()
                )))
            }
            Some(driver) if self.plan.has_share_workload() && !driver.has_share_consumers() => {
                Err(Failure::usage(format!(
                    "--client: the share workload needs the driver feature `share`, which {} lacks",
                    driver.name()
                )))
            }
            driver => Ok(driver),
        }
    }

    /// Stores the file system calls that each node made, if they were traced for fault injection.
    fn store_file_calls(&self, cluster: &Cluster) {
        let nodes = cluster.nodes().iter().map(|node| node.name);
        let seen =
            nodes.filter_map(|node| Some((node, cluster.backend().file_calls_seen(node).ok()?)));
        let seen: FileCallsSeen = seen.collect();
        if !seen.is_empty()
            && let Err(error) = self.stored.write_file_calls(&seen)
        {
            warn!("{error:#}");
        }
    }

    /// Waits for recovery both before and after the final restart and election, because either
    /// could hide that the cluster was stuck.
    async fn recover_after_faults(&self, recovery: &mut Recovery<'_>, upgrade: RemainingUpgrade) {
        recovery.wait("recovery.after-heal").await;
        if !upgrade.is_empty() {
            recovery.read_logs().await;
            upgrade.finish(recovery.nemesis, || self.interrupts.is_stopped()).await;
            recovery.wait("recovery.after-upgrade").await;
        }
        if self.plan.last_steps.final_restart && !self.interrupts.is_stopped() {
            recovery.read_logs().await;
            recovery.restart_all(false).await;
        }
        if self.plan.last_steps.final_election && !self.interrupts.is_stopped() {
            recovery.read_logs().await;
            recovery.elect_preferred_leaders().await;
        }
    }

    /// Records the plan and the configs that the brokers report. Returns the resulting guarantees.
    async fn record_configs(&self, cluster: &Cluster, test: &TestFile) -> Option<PromiseValue> {
        let reported = reported_configs::request(self.plan, cluster).await;
        reported_configs::note_flush_configs(self.plan, cluster, &reported);
        let promise = promise(self.plan, cluster, &reported);
        self.record_promises(promise.as_ref(), test.build.as_ref());
        if !reported.is_empty() {
            self.recorder.record(ObserverEvent::ReportedConfigs(reported).into());
        }
        promise
    }

    /// Records the plan with its build, and the run config, durability guarantee and SLOs that the
    /// checkers enforce.
    fn record_promises(&self, promise: Option<&PromiseValue>, build: Option<&Build>) {
        self.recorder.record(ObserverEvent::Plan(recorded_plan(self.plan, build)).into());
        self.recorder.record(ObserverEvent::RunConfig(run_config(self.plan, self.program)).into());
        let promise = promise.map(|it| self.host.carried.extend_guarantees(it.clone()));
        self.recorder.record(ObserverEvent::Promise(promise.unwrap_or_default()).into());
        for slo in &self.plan.slos {
            self.recorder.record(ObserverEvent::Slo(slo.clone()).into());
        }
    }

    fn assignment(&self) -> Assignment {
        self.attachment.as_deref().map_or_default(Attachment::assignment)
    }

    async fn run_program(
        &self,
        program: &Program,
        player: Player<'_>,
        runner: &NemesisRunner,
        node_logs: &NodeLogs,
    ) -> Result<RemainingUpgrade, Failure> {
        let (plan, logged) = (self.plan, node_logs.subscribe());
        let mode = match plan.scenario {
            Some(_) => Mode::Scenario(Duration::from_millis(plan.duration_ms())),
            None if plan.has_episodes() => Mode::Episodes,
            None => Mode::Schedule,
        };
        let stopped = async {
            tokio::select! {
                () = self.interrupts.stopped() => {}
                // The clients end early if their driver fails.
                () = player.load_ended(), if mode == Mode::Schedule => {}
                () = Box::pin(early_checks::report(self.stored.history(), plan.is_black_box())) => {
                    self.is_decided.set(true);
                }
            }
        };
        // A diagnosis needs the state before the first fault, which can precede the first periodic probe.
        if plan.scenario.is_some() && plan.probing.interval_ms > 0 {
            player.probe().await;
        }
        let mut interpreter = Interpreter::new(runner, &player, &logged, mode, plan.seed);
        // A script's author chose each duration. On a user's cluster, the time limit comes first.
        if !plan.nemesis.script.is_empty() && self.attachment.is_none() {
            interpreter = interpreter.with_max_delay(Duration::from_millis(MAX_DELAY_MS));
        }
        let upgrade = interpreter.run(program, stopped).await;
        // Stopping the load waits for pending sends, which must not prolong a user's outage, an episode
        // for the long delivery timeout of a steered run, or a scenario that has missed its state.
        let heals_first = self.hooks.is_some() || plan.is_steered() || player.is_aborted();
        let healing = async {
            if heals_first {
                runner.heal_all().await;
            }
        };
        tokio::join!(player.finish(runner), Box::pin(healing)).0?;
        Ok(upgrade)
    }
}
