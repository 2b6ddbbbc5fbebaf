//! Flags for faults through hooks, on pods or in a Compose project, and their effect on a plan.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use cluster::NodeSpec;
use cluster::kubernetes::PodMap;
use history::Effect;
use history::decision::UNCLEAN_ELECTION;
use nemesis::hooks::HookFile;
use nemesis::{Action, FaultKind, Needs, NodeTarget, PartitionKind, Rhythm};
use nemesis::{Limits, PROJECT_FAULTS, PodFaults};
use rig::plan::Plan;
use rig::plan::options::patch::PlanPatch;
use rig::plan::syntax::flag::GivenFlag;
use rig::plan::text::plan_text;
use rig::process::console::print_notice;
use rig::process::exit::Failure;
use rig::run::Attachment;
use rig::run::existing::hooks::{Faults, HookSource};
use tracing::info;

use super::attach::{AttachArgs, parse_bootstrap};
use super::compose;
use super::pods::PodArgs;

/// Half of it is for a pod to be rescheduled and its broker to rejoin the ISRs.
const POD_FAULT_INTERVAL: Duration = Duration::from_secs(60);

/// The reason why an existing cluster does not get a fault by default.
const NOT_NAMED: &str = "a restart can erase data, so it must be named in --nemesis";

const NOT_WITH_COMPOSE: [&str; 8] = [
    "hooks",
    "show_hook_output",
    "selector",
    "namespace",
    "kube_context",
    "fault_image",
    "plan",
    "print_scenario",
];
/// The shapes of partitions that consist of whole links between nodes.
const PROJECT_SHAPES: [PartitionKind; 6] = [
    PartitionKind::IsolateOne,
    PartitionKind::Halves,
    PartitionKind::MajoritiesRing,
    PartitionKind::Bridge,
    PartitionKind::OneWay,
    PartitionKind::LeaderFromFollowers,
];

/// Options for faults on an existing cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "Plan (existing cluster)")]
pub(crate) struct HookArgs {
    /// Test the running Docker Compose project of this name.
    ///
    /// Finds its brokers and controllers, and pauses and partitions their containers. It kills
    /// them only if you name that fault. Of several clusters, it tests the largest, or the one
    /// with a broker in --bootstrap-server. Needs root. See
    /// docs/existing-cluster.md#compose-projects.
    #[arg(long, value_name = "PROJECT", group = "existing", conflicts_with_all = NOT_WITH_COMPOSE)]
    pub(crate) compose: Option<String>,
    /// TOML file with the commands or HTTP requests that inject faults into an existing cluster.
    ///
    /// --nemesis then defaults to all faults in the file. They affect one broker at a time, unless
    /// --target, --network-partition or --nemesis-script selects others. See
    /// docs/existing-cluster.md#hooks.
    #[arg(long, value_name = "FILE", requires = "bootstrap_server")]
    hooks: Option<PathBuf>,
    /// Copy the output of hooks to standard error.
    ///
    /// It is discarded by default, because it may contain secrets.
    #[arg(long, requires = "hooks")]
    show_hook_output: bool,
    /// Inject faults even if a broker is down or a partition is under-replicated.
    #[arg(long, requires = "injector")]
    ignore_health: bool,
    /// Highwater's image, for the ephemeral containers that kill, pause and partition brokers.
    #[arg(long, value_name = "IMAGE", requires = "selector", conflicts_with = "hooks")]
    #[arg(help_heading = "Plan (Kubernetes)")]
    fault_image: Option<String>,
}

/// Arguments of `heal`.
#[derive(Debug, Args)]
pub(crate) struct HealArgs {
    /// Run directory or name (default: every run in the results directory).
    #[arg(value_name = "RUN")]
    pub(crate) run: Option<String>,
    /// Results directory.
    #[arg(long, default_value = "results", value_name = "DIR")]
    pub(crate) results: PathBuf,
    /// Hooks file to use, if the run's file has moved.
    #[arg(long, value_name = "FILE", requires = "run")]
    pub(crate) hooks: Option<PathBuf>,
    /// Also list and remove the topics and groups that the runs left.
    #[arg(long)]
    pub(crate) cleanup: bool,
    /// Comma-separated brokers for --cleanup (default: those of each run).
    #[arg(long, value_name = "HOST:PORT", requires = "cleanup")]
    pub(crate) bootstrap_server: Option<String>,
    /// Properties file with the TLS and SASL settings for --cleanup.
    ///
    /// Needs --bootstrap-server, so that a stored run cannot choose who receives the credentials.
    #[arg(long, value_name = "FILE", requires = "bootstrap_server")]
    pub(crate) command_config: Option<PathBuf>,
    /// List what would be healed or removed, without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Copy the output of hooks to standard error.
    #[arg(long)]
    pub(crate) show_hook_output: bool,
    #[command(flatten)]
    pub(crate) pods: PodArgs,
}

impl HookArgs {
    pub(crate) fn read(&self, given: &[GivenFlag]) -> Result<Option<HookSource>, Failure> {
        let Some(path) = &self.hooks else { return Ok(None) };
        let mut hooks = HookSource::read(path, self.show_hook_output)?;
        hooks.limits = self.limits(given);
        Ok(Some(hooks))
    }

    fn limits(&self, given: &[GivenFlag]) -> Limits {
        let skips_late = given.iter().all(|flag| flag.name != "nemesis-script");
        Limits {
            one_at_a_time: !names_targets(given),
            needs_health: !self.ignore_health,
            skips_late,
        }
    }

    /// Plans the faults on the pods of `map`. One that cannot be injected is an error if the user
    /// named it, and is otherwise left out.
    pub(crate) async fn plan_pod_faults(
        &self,
        plan: &mut Plan,
        map: PodMap,
        given: &[GivenFlag],
    ) -> Result<HookSource, Failure> {
        let defaults = choose_faults(plan, PodFaults::kinds(), given);
        let faults = PodFaults { map, image: self.fault_image.clone() };
        let obstacles = faults.preflight(&planned(plan)).await.map_err(Failure::unavailable)?;
        leave_out(plan, obstacles, &defaults)?;
        limit_faults(plan, "--selector", &[PartitionKind::IsolateOne], given)?;
        Ok(HookSource::for_pods(faults, self.limits(given)))
    }

    /// Finds the cluster of project `name`, and plans a run on it. Call it outside a runtime.
    pub(crate) fn plan_project(
        &self,
        name: &str,
        (attach, patch): (&AttachArgs, &PlanPatch),
        given: &[GivenFlag],
    ) -> Result<(Plan, Arc<Attachment>, HookSource), Failure> {
        let (plan, mut limits) = (patch.draft()?, self.limits(given));
        attach.prepare(&plan, given)?;
        let limit = patch.cluster.ready_limit.unwrap_or(compose::READY_TIMEOUT);
        let bootstrap = attach.bootstrap_server.as_deref().map(parse_bootstrap).transpose()?;
        let project = compose::find(name, bootstrap.as_deref(), limits.needs_health, limit)?;
        let (mut plan, attachment) = attach.connect_to(&project.bootstrap(), plan, given)?;
        plan.cluster.existing.iter_mut().for_each(|it| it.project = Some((&project).into()));
        let defaults = choose_faults(&mut plan, PROJECT_FAULTS, given);
        let obstacle = |fault| match fault {
            FaultKind::KILL => project.obstacle_to_kills(),
            FaultKind::PARTITION => project.obstacle_to_partitions(),
            FaultKind::PAUSE => None,
            _ => Some("--compose only kills, pauses and partitions containers".to_owned()),
        };
        let obstacles =
            planned(&plan).into_iter().filter_map(|it| Some((it, obstacle(it)?))).collect();
        leave_out(&mut plan, obstacles, &defaults)?;
        plan.steer_project(patch);
        if plan.is_steered() {
            // An episode overlaps its faults, and ends with a recovery.
            limits = Limits::default();
        } else {
            limit_faults(&mut plan, "--compose", &PROJECT_SHAPES, given)?;
        }
        Ok((plan, attachment, HookSource::for_project(project, limits)))
    }
}

/// Plans those of the `available` faults that cannot lose data, unless the user has listed the faults.
/// `all` names none. Returns the faults that it has chosen without their being named.
fn choose_faults(
    plan: &mut Plan,
    available: impl IntoIterator<Item = FaultKind>,
    given: &[GivenFlag],
) -> Vec<FaultKind> {
    plan.nemesis.left_out.clear();
    if !wants_all(plan, given) {
        return Vec::new();
    }
    let names = given.iter().filter(|flag| flag.name == "nemesis").flat_map(|flag| &flag.values);
    let names = names.flat_map(|list| list.split(','));
    let mut faults: BTreeSet<FaultKind> = names.filter_map(|it| it.trim().parse().ok()).collect();
    let unnamed = available.into_iter().filter(|fault| !faults.contains(fault));
    let (defaults, others): (Vec<_>, Vec<_>) = unnamed.partition(|it| it.heals_without_loss());
    faults.extend(&defaults);
    plan.nemesis.faults = faults.into_iter().collect();
    let planned = planned(plan);
    let others = others.into_iter().filter(|fault| !planned.contains(fault));
    plan.nemesis.left_out = others.map(|fault| (fault, NOT_NAMED.to_owned())).collect();
    defaults
}

/// Removes those of the `defaults` that have `obstacles`. Fails if another fault has one, or none remains.
fn leave_out(
    plan: &mut Plan,
    obstacles: BTreeMap<FaultKind, String>,
    defaults: &[FaultKind],
) -> Result<(), Failure> {
    let blocked = obstacles.iter().map(|(fault, why)| format!("cannot inject {fault}: {why}"));
    let unnamed = plan.nemesis.left_out.iter();
    let unnamed = unnamed.map(|(fault, why)| format!("not injecting {fault}: {why}"));
    let lines = blocked.chain(unnamed).collect::<Vec<_>>().join("\n");
    plan.nemesis.faults.retain(|fault| !defaults.contains(fault) || !obstacles.contains_key(fault));
    let remaining = planned(plan);
    if !obstacles.is_empty()
        && (remaining.is_empty() || remaining.iter().any(|it| obstacles.contains_key(it)))
    {
        return Err(Failure::usage(lines));
    }
    lines.lines().for_each(print_notice);
    plan.nemesis.left_out.extend(obstacles);
    Ok(())
}

/// Sets the default timing of scheduled faults on pods, in which each is injected once.
pub(crate) fn time_pod_faults(patch: &mut PlanPatch, given: &[GivenFlag]) {
    let is_unscheduled = |flag: &GivenFlag| {
        flag.name == "nemesis-script" || (flag.name == "nemesis" && flag.values == ["none"])
    };
    if !given.iter().any(is_unscheduled) {
        let interval = *patch.nemesis.nemesis_interval.get_or_insert(POD_FAULT_INTERVAL);
        patch.workload.time_limit.get_or_insert(interval.saturating_mul(4));
    }
}

/// Returns true unless the user named the faults.
fn wants_all(plan: &Plan, given: &[GivenFlag]) -> bool {
    let names_all = |names: &String| names.split(',').any(|name| name.trim() == "all");
    let flag = given.iter().find(|flag| flag.name == "nemesis");
    plan.nemesis.script.is_empty() && flag.is_none_or(|flag| flag.values.iter().any(names_all))
}

/// Returns the faults of the schedule, the script and the final restart.
fn planned(plan: &Plan) -> Vec<FaultKind> {
    let restarts = |fault: FaultKind| plan.last_steps.final_restart && fault.spec().name == "kill";
    FaultKind::all().filter(|fault| plan.nemesis.uses(*fault) || restarts(*fault)).collect()
}

/// Returns true if the user chose the brokers that faults affect.
fn names_targets(given: &[GivenFlag]) -> bool {
    given.iter().any(|flag| matches!(flag.name.as_str(), "target" | "nemesis-script"))
}

/// Logs the planned faults. Fails if the health check lacks an ACL, or if the cluster does not
/// tolerate the loss of a broker and the user did not choose the targets. Then has the nodes of
/// pods pull the agents' image.
pub(crate) async fn announce_faults(
    plan: &Plan,
    hooks: &HookSource,
    nodes: &[NodeSpec],
) -> Result<(), Failure> {
    if plan.is_steered() {
        info!("the episodes will pause single brokers, and cut them off from the other nodes");
    } else {
        info!("planned faults on the {}", plan_text(plan));
    }
    check_cluster(plan, hooks.limits, nodes).await?;
    let Faults::Pods(pods) = &hooks.faults else { return Ok(()) };
    Box::pin(pods.pull_image(&planned(plan))).await.map_err(Failure::unavailable)
}

async fn check_cluster(plan: &Plan, limits: Limits, nodes: &[NodeSpec]) -> Result<(), Failure> {
    if limits.needs_health
        && !planned(plan).is_empty()
        && let Some(reason) = cluster::missing_acl(nodes).await.map_err(Failure::unavailable)?
    {
        return Err(Failure::usage(format!(
            "{reason}. Grant exactly that to this principal, use a super user, or pass \
             --ignore-health. With allow.everyone.if.no.acl.found=true, an ACL on anything else, \
             such as a wildcard or prefix, locks out all who rely on that default"
        )));
    }
    if plan.is_steered()
        && let Some(topic) = cluster::unclean_topic(nodes).await.map_err(Failure::unavailable)?
    {
        return Err(Failure::usage(format!(
            "topic {} has {UNCLEAN_ELECTION}=true, so the episodes can lose its records. To accept \
             that, choose the brokers with --target, such as `--target one`",
            topic.escape_debug()
        )));
    }
    if !limits.one_at_a_time || plan.nemesis.faults.is_empty() {
        return Ok(());
    }
    match cluster::intolerance(nodes).await.map_err(Failure::unavailable)? {
        Some(reason) => Err(Failure::usage(format!(
            "{reason}, so a fault on one broker can make data unavailable or lose it. To accept \
             that, choose the brokers with --target, such as `--target one`"
        ))),
        None => Ok(()),
    }
}

/// A hook erases a disk without waiting until no partition depends on it, so no schedule may.
fn can_schedule(fault: FaultKind) -> bool {
    fault.spec().is_scheduled() && !fault.has_effect(Effect::DiskLoss)
}

/// Replaces the plan's default faults with those that `file` names, and its default targets and
/// shapes. Checks that the hooks can inject every planned fault on every broker.
pub(crate) fn plan_faults(
    plan: &mut Plan,
    file: &HookFile,
    given: &[GivenFlag],
) -> Result<(), Failure> {
    let is_default = wants_all(plan, given);
    let (nemesis, nodes) = (&mut plan.nemesis, plan.cluster.roles());
    if is_default {
        nemesis.faults = file.faults().filter(|fault| can_schedule(*fault)).collect();
        nemesis.left_out.clear();
        if nemesis.faults.is_empty() {
            return Err(Failure::usage("--hooks: the file has no fault that can be scheduled"));
        }
    }
    if let Some(fault) = nemesis.faults.iter().find(|fault| !can_schedule(**fault)) {
        return Err(Failure::usage(format!("--hooks: {fault} can only be a step of a script")));
    }
    for fault in planned(plan) {
        if file.faults().all(|hooked| hooked != fault) {
            return Err(Failure::usage(format!("--hooks: the file has no [faults.{fault}]")));
        }
        let checked = nodes.iter().try_for_each(|(node, _)| file.check(fault, *node));
        checked.map_err(|error| Failure::usage(format!("--hooks: [faults.{fault}]: {error}")))?;
    }
    limit_faults(plan, "--hooks", file.shapes(), given)
}

/// Replaces the default targets and shapes, and rejects what the faults of `flag` cannot do.
fn limit_faults(
    plan: &mut Plan,
    flag: &str,
    supported: &[PartitionKind],
    given: &[GivenFlag],
) -> Result<(), Failure> {
    let (nemesis, nodes) = (&mut plan.nemesis, plan.cluster.roles());
    if nemesis.rhythm == Rhythm::Incidents {
        return Err(Failure::usage(format!("{flag} supports --nemesis-rhythm steady and bursts")));
    }
    if let Some((fault, _)) = nemesis.needs().find(|(_, needs)| *needs == Needs::FileCalls) {
        return Err(Failure::usage(format!("{flag} cannot inject {fault} at a file system call")));
    }
    let scripted = nemesis.script.iter().filter_map(|step| match &step.action {
        Action::Inject(injection) => injection.shape,
        _ => None,
    });
    let mut shapes = scripted.chain(nemesis.partitions.iter().copied());
    if let Some(shape) = shapes.find(|shape| !supported.contains(shape)) {
        let supported: Vec<String> = supported.iter().map(ToString::to_string).collect();
        return Err(Failure::usage(format!(
            "{flag}: `partition` cannot create the shape {shape}; it supports [{}]",
            supported.join(", ")
        )));
    }
    let is_limited = !names_targets(given);
    if is_limited {
        nemesis.targets = vec![NodeTarget::One, NodeTarget::Leader(None)];
    }
    if nemesis.partitions.is_empty() && nemesis.faults.iter().any(|fault| fault.has_shape()) {
        let shapes = if is_limited { &[PartitionKind::IsolateOne] } else { supported };
        nemesis.partitions.extend(shapes.iter().filter(|it| it.min_nodes() <= nodes.len()));
    }
    plan.cluster.node_needs.clear();
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn example(name: &str) -> HookFile {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/hooks");
        match HookSource::read(&dir.join(name), false).unwrap().faults {
            Faults::File(file, _) => file,
            Faults::Pods(_) | Faults::Project(_) => unreachable!(),
        }
    }

    #[test]
    fn examples_set_default_faults_and_shapes() {
        for (name, faults, shapes) in
            [("docker-compose.toml", 4, 1), ("ssh-systemd.toml", 4, 5), ("strimzi.toml", 2, 0)]
        {
            let mut plan = Plan::default();
            plan_faults(&mut plan, &example(name), &[GivenFlag::new("target", "all")]).unwrap();
            assert_eq!(
                (plan.nemesis.faults.len(), plan.nemesis.partitions.len()),
                (faults, shapes)
            );
        }
    }

    #[test]
    fn default_faults_affect_one_broker() {
        let mut plan = Plan::default();
        plan_faults(&mut plan, &example("ssh-systemd.toml"), &[]).unwrap();
        assert_eq!(plan.nemesis.targets, [NodeTarget::One, NodeTarget::Leader(None)]);
        assert_eq!(plan.nemesis.partitions, [PartitionKind::IsolateOne]);
    }

    #[test]
    fn fault_that_can_lose_data_is_chosen_only_by_its_name() {
        let all = ["kill", "stop", "pause", "partition"].map(|it| it.parse::<FaultKind>().unwrap());
        for (flag, values, expected) in [
            ("seed", "1", &all[2..]),
            ("target", "all", &all[2..]),
            ("nemesis-interval", "5s", &all[2..]),
            ("nemesis", "all", &all[2..]),
            ("nemesis", "all,stop", &all[1..]),
        ] {
            let values = values.split(',').map(Into::into).collect();
            let (mut plan, given) = (Plan::default(), [GivenFlag { name: flag.into(), values }]);
            assert_eq!(choose_faults(&mut plan, all, &given), all[2..]);
            assert_eq!(plan.nemesis.faults, expected, "{flag}");
            assert!(plan.nemesis.left_out.keys().eq(&all[..4 - expected.len()]), "{flag}");
        }
    }

    #[test]
    fn obstacle_is_an_error_only_for_a_named_fault_or_the_last_one() {
        let (kill, pause, partition) = (FaultKind::KILL, FaultKind::PAUSE, FaultKind::PARTITION);
        for (named, blocked, expected) in [
            ("pause", vec![partition], Ok(vec![pause])),
            ("kill", vec![kill], Err("cannot inject kill: no")),
            ("all", vec![pause, partition], Err("not injecting kill: a restart")),
        ] {
            let given =
                [GivenFlag { name: "nemesis".into(), values: vec!["all".into(), named.into()] }];
            let mut plan = Plan::default();
            let defaults = choose_faults(&mut plan, PROJECT_FAULTS, &given);
            let obstacles = blocked.into_iter().map(|it| (it, "no".to_owned())).collect();
            match (leave_out(&mut plan, obstacles, &defaults), expected) {
                (Ok(()), Ok(faults)) => assert_eq!(plan.nemesis.faults, faults),
                (Err(error), Err(text)) => assert!(error.message.contains(text), "{error}"),
                other => panic!("{named}: {other:?}"),
            }
        }
    }

    #[test]
    fn schedule_never_erases_a_disk() {
        let given = [GivenFlag { name: "nemesis".into(), values: vec!["replace-disk".into()] }];
        let mut plan = Plan::default();
        plan.nemesis.faults = vec!["replace-disk".parse().unwrap()];
        let error = plan_faults(&mut plan, &example("strimzi.toml"), &given).unwrap_err();
        assert!(error.message.contains("replace-disk can only be a step of a script"), "{error}");
    }

    #[test]
    fn fault_or_shape_without_hook_is_rejected() {
        let given = [GivenFlag { name: "nemesis".into(), values: vec!["kill,pause".into()] }];
        let mut plan = Plan::default();
        let error = plan_faults(&mut plan, &example("strimzi.toml"), &given).unwrap_err();
        assert!(error.message.contains("no [faults.pause]"), "{error}");
        plan.nemesis.partitions = vec![PartitionKind::Bridge];
        let error = plan_faults(&mut plan, &example("docker-compose.toml"), &given).unwrap_err();
        assert!(error.message.contains("shape bridge"), "{error}");
    }
}
