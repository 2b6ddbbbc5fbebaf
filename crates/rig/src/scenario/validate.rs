//! Validates a scenario, so that a mistake is reported before the cluster starts and is
//! not mistaken for a violation.

use std::collections::{BTreeMap, BTreeSet};

use cluster::no_such;
use history::{COORDINATOR_TOPICS, METADATA_PARTITION, topic_of};
use history::{Effect, Key};
use nemesis::{
    Acks, Action, ApplicationStep, Condition, Injection, LOGGER, NodeTarget, Start, Step,
    TransactionStep,
};
use nemesis::{FaultKind, HealTarget, Known as Scope, Selector};
use workloads::registry::TRANSACTIONAL;

use super::file::Scenario;
use super::unknown_name::UnknownName;
use crate::plan::ClusterPlan;
use crate::plan::nodes::config_validation::{check_step_config, check_topic_settings};
use crate::plan::nodes::system::SystemKind;

const MAX_PARTITIONS: u32 = 10_000;
const MAX_RECORDS: usize = 1_000_000;

/// Validates the cluster and topic parameters, the expected anomalies and all steps.
///
/// # Errors
/// Returns the first problem found.
pub(super) fn check(scenario: &Scenario, steps: &[Step]) -> Result<(), String> {
    let (brokers, topic) = (scenario.cluster.brokers, &scenario.topic);
    if brokers == 0 || topic.partitions == 0 {
        return Err("a scenario needs at least one broker and one partition".into());
    }
    let (max_brokers, max_controllers) = (ClusterPlan::MAX_BROKERS, ClusterPlan::MAX_CONTROLLERS);
    if brokers > max_brokers
        || scenario.cluster.controllers > max_controllers
        || topic.partitions > MAX_PARTITIONS
    {
        return Err(format!(
            "a scenario can have at most {max_brokers} brokers, {max_controllers} controllers and \
             {MAX_PARTITIONS} partitions"
        ));
    }
    let systems = SystemKind::ALL.map(SystemKind::name);
    let mut by_name = scenario.expect.keys().chain(scenario.cluster.system_config.keys());
    if let Some(name) =
        by_name.find(|name| !systems.contains(&name.as_str()) && !name.starts_with("./"))
    {
        return Err(no_such("system", name, systems));
    }
    if topic.replication_factor.is_some_and(|replicas| !(1..=brokers).contains(&replicas)) {
        return Err(format!(
            "`replication-factor` must be between 1 and {brokers}, the number of brokers"
        ));
    }
    check_topic_settings(None, &topic.config)
        .map_err(|reason| format!("`topic.config`: {reason}"))?;
    if let Some(unknown) = UnknownName::find(scenario) {
        return Err(unknown.to_string());
    }
    let workloads = &scenario.load.workloads;
    if let Some(name) = workloads.iter().find(|name| !TRANSACTIONAL.contains(&name.as_str())) {
        return Err(no_such("transactional workload", name, TRANSACTIONAL));
    }
    let any_step = |matches: fn(&Action) -> bool| steps.iter().any(|step| matches(&step.action));
    let loads = steps.iter().filter(|step| step.action == Action::Load(true)).count();
    if !workloads.is_empty() && loads != 1 {
        return Err("`load.workloads` needs exactly one `load on` step".into());
    }
    if (!workloads.is_empty() || any_step(|it| matches!(it, Action::Transaction(..))))
        && any_step(|it| matches!(it, Action::Delete(_)))
    {
        return Err("a scenario with transactions cannot delete a topic".into());
    }
    let steps: Vec<(usize, Step)> = steps.iter().map(|step| (0, step.clone())).collect();
    all(scenario, &steps).into_iter().next().map_or(Ok(()), |(_, reason)| Err(reason))
}

/// Returns an error for each invalid step, with the step's number.
pub(super) fn all(scenario: &Scenario, steps: &[(usize, Step)]) -> Vec<(Option<usize>, String)> {
    let mut known = Known::new(scenario);
    let mut found = Vec::new();
    for (number, step) in steps {
        if let Err(reason) = known.take(step) {
            found.push((Some(*number), format!("`{step}`: {reason}")));
        }
        if let Action::Delete(topic) = &step.action {
            known.deleted_at.insert(topic, *number);
        }
    }
    found.extend(known.deleted.keys().filter_map(|topic| {
        let number = known.deleted_at.get(topic.as_str())?;
        Some((Some(*number), format!("`delete {topic}`: must be followed by `create {topic}`")))
    }));
    found
}

/// The names and state established by the steps validated so far.
#[allow(clippy::struct_excessive_bools, reason = "independent facts about earlier steps")]
struct Known<'a> {
    scope: Scope,
    brokers: u32,
    first_id: u32,
    /// The replication factor, or `None` once a reassignment may have changed it.
    replicas: Option<u32>,
    /// Whether `[producer]` sets `enable.idempotence=true`.
    requires_idempotence: bool,
    /// Labels of earlier fault steps.
    labels: BTreeSet<&'a str>,
    /// Numbers of earlier fault steps.
    ids: BTreeSet<u64>,
    /// The nodes that a fault may have terminated.
    faulted: Vec<Selector>,
    /// Topics that are deleted, with their partitions.
    deleted: BTreeMap<String, BTreeSet<Key>>,
    /// The number of the step that deleted a topic last.
    deleted_at: BTreeMap<&'a str, usize>,
    /// Whether every broker is also a controller.
    is_combined: bool,
    /// Whether the background workload is running.
    is_loaded: bool,
    is_finalized: bool,
    /// Whether `[options]` names an application, whose partitions only the plan knows.
    has_app: bool,
    log_dirs: u32,
    /// Existing SCRAM users.
    users: BTreeSet<&'a str>,
    /// The transactional ID of each producer, and whether it has an open transaction.
    producers: BTreeMap<&'a str, (&'a str, bool)>,
}

impl<'a> Known<'a> {
    fn new(scenario: &Scenario) -> Self {
        let topics = scenario.topic.names.iter();
        let partitions =
            i32::try_from(scenario.topic.partitions.min(MAX_PARTITIONS)).unwrap_or(i32::MAX);
        let keys = topics.flat_map(|topic| (0..partitions).map(|number| Key::new(topic, number)));
        let scope = Scope {
            keys: keys.collect(),
            nodes: scenario.cluster.brokers.saturating_add(scenario.cluster.controllers),
            names: BTreeSet::new(),
        };
        Self {
            scope,
            brokers: scenario.cluster.brokers,
            first_id: scenario.cluster.first_id,
            replicas: Some(scenario.replication_factor()),
            requires_idempotence: scenario
                .producer
                .get("enable.idempotence")
                .is_some_and(|value| value == "true"),
            labels: BTreeSet::new(),
            ids: BTreeSet::new(),
            faulted: Vec::new(),
            deleted: BTreeMap::new(),
            deleted_at: BTreeMap::new(),
            is_combined: scenario.cluster.controllers == 0,
            is_loaded: false,
            is_finalized: false,
            has_app: scenario.options.workload.app.is_some(),
            log_dirs: scenario.cluster.log_dirs,
            users: BTreeSet::new(),
            producers: BTreeMap::new(),
        }
    }

    fn check_selector(&self, selector: &Selector) -> Result<(), String> {
        if self.has_app && selector.depends_on_view() {
            return Ok(());
        }
        let Selector::Node(node) = selector else { return self.scope.who(selector) };
        let first = self.first_id;
        let last = first.saturating_add(self.scope.nodes).saturating_sub(1);
        // Instances and services depend on the flags, so the plan checks them.
        if node.is_auxiliary() || (first..=last).contains(&node.id()) {
            return Ok(());
        }
        Err(format!("unknown node {node}; the cluster has n{first} to n{last}"))
    }

    /// Notes the nodes that `step` may terminate. That is any node if it names none, or if it
    /// starts a track, which runs concurrently with later steps.
    fn note_faulted(&mut self, step: &Step) {
        if step.fault().is_some() || step.action == Action::Track {
            let who = references(&step.action).who;
            self.faulted.extend(if who.is_empty() { vec![Selector::All] } else { who });
        }
    }

    /// Returns true if no fault can have terminated the nodes of `selector`.
    fn is_running(&self, selector: &Selector) -> bool {
        self.faulted.iter().all(|faulted| {
            matches!((faulted, selector), (Selector::Node(a), Selector::Node(b)) if a != b)
        })
    }

    /// Validates a step and applies its effect on the state.
    fn take(&mut self, step: &'a Step) -> Result<(), String> {
        self.note_faulted(step);
        if matches!(step.start, Start::Logged(..)) {
            self.scope.names.insert(LOGGER.to_owned());
        }
        for References { key, who, label } in references_of(step) {
            let only_observes = matches!(step.action, Action::Inject(_) | Action::Await(..));
            let key =
                key.filter(|it| !(is_internal_target(step, it) || self.has_app && only_observes));
            key.into_iter().try_for_each(|key| self.scope.key(key))?;
            who.iter().try_for_each(|who| self.check_selector(who))?;
            if let Some(label) = label.filter(|label| !self.labels.contains(label)) {
                return Err(format!("no earlier fault step has the arguments `{label}`"));
            }
        }
        if let (Start::With(id), _) | (_, Action::Heal(id)) = (&step.start, &step.action)
            && !self.ids.contains(id)
        {
            return Err(format!("no earlier step ends with `as {id}`"));
        }
        if let Some(id) = step.id.filter(|id| !self.ids.insert(*id)) {
            return Err(format!("an earlier step also ends with `as {id}`"));
        }
        check_step_config(&step.action)?;
        let has_effect = |effect| step.fault().is_some_and(|fault| fault.has_effect(effect));
        match &step.action {
            Action::Configure(_, name, value) => {
                check_topic_settings(None, &[(name.clone(), value.clone())].into())?;
            }
            Action::Let(names, _) => self.scope.names.extend(names.iter().cloned()),
            Action::LetCoordinator(name, ..) => drop(self.scope.names.insert(name.clone())),
            _ if has_effect(Effect::ReleaseChange) => {
                if self.is_finalized && step.is_downgrade() {
                    return Err("an upgrade cannot be rolled back after `finalize-upgrade`".into());
                }
                self.is_finalized |= step.fault() == Some(FaultKind::FINALIZE_UPGRADE);
            }
            _ if (has_effect(Effect::LogDirFailure) || has_effect(Effect::LogDirMove))
                && self.log_dirs < 2 =>
            {
                return Err("`[cluster]` needs `log-dirs = 2` or more".into());
            }
            _ if self.is_combined
                && step.fault().is_some_and(FaultKind::needs_dedicated_controllers) =>
            {
                return Err("replacing the disk of a combined node would erase its Raft vote; `[cluster]` needs `controllers = 1`".into());
            }
            Action::FaultStep(fault_step) => drop(self.labels.insert(fault_step.label())),
            Action::Load(true) | Action::ExpectRecovery(_) if !self.deleted.is_empty() => {
                let topics: Vec<&str> = self.deleted.keys().map(String::as_str).collect();
                return Err(format!(
                    "{} is deleted; recreate it with `create` first",
                    topics.join(", ")
                ));
            }
            Action::Load(true) if self.is_loaded => {
                return Err("the workload is already running".into());
            }
            Action::AwaitProgress(_) if !self.is_loaded => {
                return Err("no workload is running; add `load on` first".into());
            }
            Action::Load(on) => self.is_loaded = *on,
            Action::Delete(_) if self.is_loaded => {
                return Err("the workload is using the topic; add `load off` first".into());
            }
            Action::User(name, true) => drop(self.users.insert(name)),
            Action::User(name, false) if !self.users.remove(name.as_str()) => {
                return Err(format!("no earlier step creates user {name}"));
            }
            Action::Delete(topic) => self.delete(topic)?,
            Action::Create(topic) => {
                let partitions = self.deleted.remove(topic);
                let partitions = partitions
                    .ok_or("`create` only recreates a topic that an earlier step deleted")?;
                self.scope.keys.extend(partitions);
            }
            Action::Reassign(..) => self.replicas = None,
            Action::Transaction(producer, step) => self.transact(producer, step)?,
            _ => {}
        }
        if step.may_fail { Ok(()) } else { self.check_feasible(&step.action) }
    }

    fn transact(&mut self, name: &'a str, step: &'a TransactionStep) -> Result<(), String> {
        match (step, self.producers.get_mut(name)) {
            (TransactionStep::Begin { .. }, Some((_, true))) => {
                return Err(format!("{name} already has an open transaction"));
            }
            (TransactionStep::Begin { transactional_id }, Some((id, _)))
                if id != transactional_id =>
            {
                return Err(format!(
                    "{name} has the transactional ID {id}; use `begin {name} as {id}`"
                ));
            }
            (TransactionStep::Begin { transactional_id }, _) => {
                self.producers.insert(name, (transactional_id, true));
            }
            (_, Some((_, is_open @ true))) => {
                *is_open = matches!(
                    step,
                    TransactionStep::Send { .. } | TransactionStep::SendOffsets { .. }
                );
            }
            _ => return Err(format!("{name} has no open transaction; add `begin {name}` first")),
        }
        Ok(())
    }

    /// Rejects a step that would fail on every cluster.
    fn check_feasible(&self, action: &Action) -> Result<(), String> {
        let is_controller = |selector: &Selector| match selector {
            Selector::Node(node) => node.id().saturating_sub(self.first_id) >= self.brokers,
            Selector::Controller | Selector::Controllers | Selector::All => !self.is_combined,
            _ => false,
        };
        Err(match action {
            Action::Send { acks: Acks::None, must: true, .. } => {
                "`send` waits for acknowledgements, which acks=0 never gets; use `attempt`".into()
            }
            Action::Send { acks: Acks::None | Acks::Leader, .. } if self.requires_idempotence => {
                "enable.idempotence=true in `[producer]` requires acks=all".into()
            }
            Action::Send { count, .. }
            | Action::Transaction(_, TransactionStep::Send { count, .. })
                if *count > MAX_RECORDS =>
            {
                format!("a step can send at most {MAX_RECORDS} records")
            }
            Action::HealStep(_) if self.labels.is_empty() && self.ids.is_empty() => {
                "no earlier step injects a fault that this step could heal".into()
            }
            Action::Unregister(nodes) if nodes.iter().any(|it| self.is_running(it)) => {
                "a running broker cannot be unregistered; add `stop` or `kill` first".into()
            }
            Action::Reassign(_, nodes)
            | Action::Await(Condition::IsrIs(_, nodes) | Condition::IsrHas(_, nodes), _)
            | Action::Expect(Condition::IsrIs(_, nodes) | Condition::IsrHas(_, nodes), _)
                if nodes.iter().any(is_controller) =>
            {
                "a dedicated controller cannot hold a replica".into()
            }
            Action::FaultStep(step)
                if step.kind() == FaultKind::REPLACE_DISK
                    && references(action).who.iter().any(is_controller) =>
            {
                "`replace-disk` does not apply to a controller, which would forget its Raft vote; \
                 name only brokers, or use `reformat-controller`"
                    .into()
            }
            Action::Let(names, nodes) => match self.count(nodes) {
                Some(count) if names.len() > 1 && names.len() != count as usize => {
                    format!("cannot bind {} names to {count} nodes", names.len())
                }
                _ => return Ok(()),
            },
            _ => return Ok(()),
        })
    }

    /// Returns the number of nodes that `selectors` match, if it is known in advance.
    fn count(&self, selectors: &[Selector]) -> Option<u32> {
        match selectors {
            [Selector::Node(_) | Selector::Leader(_) | Selector::Controller] => Some(1),
            [Selector::Followers(_)] => self.replicas?.checked_sub(1),
            [Selector::Outsiders(_)] => self.brokers.checked_sub(self.replicas?),
            [Selector::All] => Some(self.scope.nodes),
            _ => None,
        }
    }

    fn delete(&mut self, topic: &str) -> Result<(), String> {
        let of_topic = |key: &Key| key.split().is_some_and(|(of, _)| of == topic);
        let (removed, left): (BTreeSet<Key>, _) =
            self.scope.keys.iter().cloned().partition(of_topic);
        if removed.is_empty() {
            let topics = left.iter().filter_map(|key: &Key| Some(key.split()?.0));
            let topics: BTreeSet<&str> = topics.collect();
            return Err(no_such("topic", topic, topics));
        }
        self.scope.keys = left;
        self.deleted.insert(topic.to_owned(), removed);
        Ok(())
    }
}

/// The partition, nodes and label that a step refers to.
#[derive(Debug, Default)]
struct References<'a> {
    key: Option<&'a Key>,
    who: Vec<Selector>,
    /// Label of an earlier fault step.
    label: Option<&'a str>,
}

impl<'a> References<'a> {
    fn key(key: &'a Key) -> Self {
        Self { key: Some(key), ..Self::default() }
    }

    fn who(who: &[Selector]) -> Self {
        Self { who: who.to_vec(), ..Self::default() }
    }

    fn both(key: &'a Key, who: &'a [Selector]) -> Self {
        Self { key: Some(key), ..Self::who(who) }
    }
}

/// Returns true if `key` is of a topic that no scenario declares, and `step` can act on that.
fn is_internal_target(step: &Step, key: &Key) -> bool {
    match step.action {
        Action::Reassign(..) => COORDINATOR_TOPICS.contains(&topic_of(key.as_str())),
        _ => {
            key.as_str() == METADATA_PARTITION
                && step.fault().is_some_and(|it| it.has_effect(Effect::ReplicaCorruption))
        }
    }
}

/// Returns the selectors that `step` resolves.
pub fn selectors_of(step: &Step) -> impl Iterator<Item = Selector> {
    references_of(step).flat_map(|it| it.who)
}

/// Returns the partitions that `step` names, also in its selectors.
pub fn partitions_of(step: &Step) -> impl Iterator<Item = Key> {
    let selected = selectors_of(step).filter_map(|selector| match selector {
        Selector::Leader(key) | Selector::Followers(key) | Selector::Outsiders(key) => Some(key),
        _ => None,
    });
    references_of(step).filter_map(|it| it.key.cloned()).chain(selected)
}

fn references_of(step: &Step) -> impl Iterator<Item = References<'_>> {
    step.conditions().map(in_condition).chain([references(&step.action)])
}

fn references(action: &Action) -> References<'_> {
    match action {
        Action::Read(key)
        | Action::Elect(key)
        | Action::CancelReassign(key)
        | Action::Configure(key, ..)
        | Action::DeleteRecords(key, _)
        | Action::Transaction(
            _,
            TransactionStep::Send { partition: key, .. }
            | TransactionStep::SendOffsets { partition: key, .. },
        )
        | Action::Send { key, .. } => References::key(key),
        Action::Reassign(key, who) => References::both(key, who),
        Action::Let(_, who) | Action::Sync(who) | Action::Boot(who) | Action::Unregister(who) => {
            References::who(who)
        }
        Action::Application(ApplicationStep::Evict(who)) => References::who(who),
        Action::FaultStep(fault_step) => References {
            key: fault_step.key(),
            who: fault_step.who().flatten().cloned().collect(),
            label: None,
        },
        Action::HealStep(heal_step) => match &heal_step.what {
            HealTarget::Nodes(who) => References::who(who),
            HealTarget::All(_) => References::default(),
            HealTarget::Label(label) => References { label: Some(label), ..References::default() },
        },
        Action::Inject(Injection { target: Some(target), .. }) => match target {
            NodeTarget::Leader(Some(key)) | NodeTarget::Followers(Some(key)) => {
                References::key(key)
            }
            NodeTarget::Nodes(nodes) => {
                References::who(&nodes.iter().copied().map(Selector::Node).collect::<Vec<_>>())
            }
            _ => References::default(),
        },
        Action::Ensure(step) => References::who(step.node().map(Selector::Node).as_slice()),
        Action::ExpectRejected(request) => references(request),
        _ => References::default(),
    }
}

fn in_condition(condition: &Condition) -> References<'_> {
    let label = if let Condition::Intercepted(label) = condition { Some(&**label) } else { None };
    References { key: condition.key(), who: condition.who().to_vec(), label }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(steps: &str, rest: &str) -> Result<Scenario, String> {
        Scenario::parse("s", &format!("title='x'\nabout='y'\nsteps='''\n{steps}'''\n{rest}"))
    }

    #[test]
    fn unknown_references_and_invalid_step_order_are_rejected() {
        for (steps, rest, message) in [
            ("read zz-0", "", "`read zz-0`: unknown partition zz-0; expected one of t-0"),
            ("expect leader of t-1 is n1", "", "unknown partition t-1"),
            ("read __consumer_offsets-0", "", "unknown partition"),
            ("reassign __cluster_metadata-0 to n1", "", "unknown partition"),
            ("kill leader of u-0", "", "unknown partition u-0"),
            ("kill n5", "", "unknown node n5; the cluster has n1 to n4"),
            ("kill L", "", "L is not defined"),
            ("kill L\nlet L = n1", "", "L is not defined"),
            (
                "partition n1 from n2\nheal-partition n1 from n3",
                "",
                "no earlier fault step has the arguments `n1 from n3`",
            ),
            ("delete u", "", "unknown topic `u`; expected t"),
            ("delete t\nread t-0\ncreate t", "", "unknown partition t-0"),
            ("send 5 to t-0 acks=0", "", "use `attempt`"),
            (
                "send 5 to t-0 acks=1",
                "[producer]\n'enable.idempotence'='true'",
                "requires acks=all",
            ),
            ("heal 1", "", "no earlier step ends with `as 1`"),
            ("kill n1 as 1\nwith 2: kill n2", "", "no earlier step ends with `as 2`"),
            ("kill n1 as 1\nkill n2 as 1", "", "also ends with `as 1`"),
            ("inject kill n9", "", "unknown node n9"),
            ("when isr of u-0 has n1: heal", "", "unknown partition u-0"),
            ("kill Logger", "", "Logger is not defined"),
            ("await progress", "", "add `load on` first"),
            ("start n1", "", "no earlier step injects"),
            ("unregister leader of t-0", "", "a running broker"),
            ("stop n1\nunregister n2", "", "a running broker"),
            ("reassign t-0 to n1,n4", "", "dedicated controller"),
            ("replace-disk controllers", "", "or use `reformat-controller`"),
            ("let F,G,H = followers of t-0", "", "3 names to 2 nodes"),
            ("heal", "[cluster]\nbrokers=61", "at most 60"),
            ("kill n4", "[cluster]\nfirst-id = 0", "has n0 to n3"),
            ("heal", "[cluster.system-config.kafak]", "system `kafak`"),
            ("heal", "[[variant]]\nname='v'\ntopic-config={'retention.ms'='x'}", "retention.ms"),
            ("delete t", "", "followed by `create t`"),
            ("create t", "", "an earlier step deleted"),
            ("create user a\ndelete user a\ndelete user a", "", "no earlier step creates user a"),
            ("load on\ndelete t\ncreate t", "", "add `load off` first"),
            ("load on\nload on", "", "already running"),
            ("delete t\nexpect recovery\ncreate t", "", "t is deleted"),
            ("replace-disk n1", "[cluster]\ncontrollers=0", "needs `controllers = 1`"),
            ("read t-0", "[topic]\nreplication-factor=9", "between 1 and 3"),
            ("read t-0", "[cluster]\nbrokers=0", "at least one broker"),
            (
                "read t-0",
                "[expect]\nkafka.anomalies=['lost-writes']",
                "unknown anomaly `lost-writes`",
            ),
        ] {
            let error = parse(steps, rest).unwrap_err();
            assert!(error.contains(message), "{steps}: {error}");
        }
    }

    #[test]
    fn references_to_earlier_steps_are_accepted() {
        let steps =
            "let L,F = leader of t-1, n2\npartition L from F\nheal-partition L from F\nkill L";
        parse(steps, "[topic]\npartitions=2").unwrap();
        parse("attempt 5 to t-0 acks=0\ntry start n1\nlet F,G = followers of t-0", "").unwrap();
        parse("stop n1\nunregister n1\ntry unregister n2", "").unwrap();
        parse("kill leader of t-0\nunregister n2", "").unwrap();
        parse("reformat-controller n1\nstart n1", "[cluster]\ncontrollers=0").unwrap();
        parse("load on\nload off\ndelete t\ncreate t\nread t-0\nload on", "").unwrap();
    }
}
