//! Steered episodes that aim at the risky states in which an application loses or repeats records.
//!
//! The window between an output and its commit lasts milliseconds, so a timed kill rarely hits it.
//! An episode opens that window by holding one kind of message, and injects its fault once such a
//! message is held. A cycle has each episode once, starting with those that expose the most common
//! mistakes. The first cycle kills all instances, and later ones also single instances.
//!
//! Invariants:
//!
//! - An episode starts only once the application delivers records. One that has stalled therefore
//!   gets no further fault, and no restart that would hide the stall.
//! - No episode waits for a session timeout. It removes the instance from its groups instead.
//! - The cluster loses no committed record, and no service is restarted.
//! - Some fault is active from an episode's first injection until the application can work again.
//!   The program may end only while none is.

use std::num::NonZeroU64;
use std::time::Duration;

use cluster::NodeName;
use cluster::relay::{ClientAction, ClientApi, ErrorCode, Message, Side};
use history::Key;
use history::risky_state::RiskyState;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;

use super::builder::Builder;
use crate::faults::FaultKind;
use crate::nodes::selector::Selector;
use crate::program::condition::Condition;
use crate::program::constructors::{
    self, InterceptArgs, InterceptClientsArgs, NodeFault, PartitionArgs,
};
use crate::program::step::{Action, ApplicationStep, Program};

/// The faults that these episodes inject.
pub const APPLICATION_FAULTS: [FaultKind; 6] = [
    FaultKind::KILL,
    FaultKind::STOP,
    FaultKind::PAUSE,
    FaultKind::PARTITION,
    FaultKind::INTERCEPT,
    FaultKind::INTERCEPT_CLIENTS,
];
/// A little more than the default `auto.commit.interval.ms`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(6);
/// The same for `commit.interval.ms` of Kafka Streams without transactions.
const SLOW_COMMIT_INTERVAL: Duration = Duration::from_secs(32);
/// Time in which a working application sends a Produce request.
const WRITE_TIMEOUT: Duration = Duration::from_secs(4);
/// Time in which an application handles a response and sends its next requests.
const REACTION: Duration = Duration::from_millis(700);
/// Time in which the remaining members of a group take over. It is below `request.timeout.ms`.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(15);
/// Time allowed for a broker to be fenced, or to start.
const BROKER_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of lost responses in a row, which is within the default retries of clients.
const LOST_RESPONSES: u64 = 2;
const MAX_DEPLOYED_INSTANCES: u32 = 3;

/// The properties of a run that determine its application's episodes.
#[derive(Clone, Debug)]
pub struct ApplicationConfig {
    pub instances: u32,
    /// The output partitions on the tested cluster.
    pub outputs: Vec<Key>,
    /// The services that may hold an output.
    pub stores: Vec<NodeName>,
    /// True if the application has an input topic.
    pub consumes: bool,
    /// True if the application must skip aborted inputs, and the cluster has transactions.
    pub reads_committed: bool,
    /// True if brokers restart within a second. Others are paused instead of killed.
    pub has_fast_nodes: bool,
    pub time_limit: Duration,
    pub recovery_limit: Duration,
}

/// An episode's aim, whether the application can reach it, and its steps.
type Recipe = (RiskyState, bool, fn(&mut Episode<'_>));

/// Generates `cycles` cycles of episodes.
pub fn application_episodes(
    config: &ApplicationConfig,
    cycles: u64,
    rng: &mut ChaCha8Rng,
) -> Program {
    use RiskyState as S;
    let (produces, consumes) = (!config.outputs.is_empty(), config.consumes);
    let is_exact = consumes && config.reads_committed;
    let recipes: [Recipe; 10] = [
        (S::CrashBeforeCommit, is_exact, |it| {
            crash_during_commit(it, Side::Requests, SLOW_COMMIT_INTERVAL);
        }),
        (S::AbortedInput, is_exact, abort_inputs),
        (S::WritesHeld, produces || !config.stores.is_empty(), crash_with_writes_in_flight),
        (S::OutputLeaderFailure, produces, fail_output_leader),
        (S::CrashBeforeCommit, !is_exact, |it| {
            crash_during_commit(it, Side::Requests, COMMIT_INTERVAL);
        }),
        (S::WritesRejected, produces, reject_writes),
        (S::CrashAfterCommit, consumes, |it| {
            crash_during_commit(it, Side::Answers, COMMIT_INTERVAL);
        }),
        (S::WritesUnacknowledged, produces, lose_responses),
        (S::ZombieInstance, consumes && config.instances > 1, pause_through_rebalance),
        (S::RollingDeploy, true, deploy),
    ];
    let mut it = Episode::new(config, rng, Roles { victim: NodeName::ALL_INSTANCES });
    for cycle in 0..cycles {
        for (aim, _, build) in recipes.iter().filter(|(_, applies, _)| *applies) {
            let hits_all = cycle == 0 || it.rng.random_bool(0.5);
            it.state.victim = if hits_all { NodeName::ALL_INSTANCES } else { it.any_instance() };
            it.push(Action::Aim(vec![*aim], None));
            it.await_outputs(config.time_limit);
            build(&mut it);
        }
    }
    Program { steps: it.steps }
}

fn abort_inputs(it: &mut Episode<'_>) {
    it.attempt(Action::Application(ApplicationStep::AbortInputs));
}

/// Loses the records whose offsets are committed, or whose ids are reported, before the
/// acknowledgement of their output.
fn crash_with_writes_in_flight(it: &mut Episode<'_>) {
    let (config, mut faults) = (it.config, Vec::new());
    if !config.outputs.is_empty() {
        faults.push(it.intercept(ClientAction::Hold, Side::Requests, ClientApi::PRODUCE));
        it.await_interception(WRITE_TIMEOUT);
    }
    if !config.stores.is_empty() {
        let stores = config.stores.iter().copied().map(Selector::Node).collect();
        let args = PartitionArgs { is_one_way: false, listener: None };
        faults.push(it.add_fault(constructors::partition(it.victims(), stores, args)));
    }
    it.sleep(COMMIT_INTERVAL);
    it.crash(&faults);
}

/// Loses the outputs that are written without acks=all. A write is delayed until replication stops,
/// because that may also stop the inputs and the commits.
fn fail_output_leader(it: &mut Episode<'_>) {
    let config = it.config;
    let Some(partition) = config.outputs.choose(it.rng).cloned() else { return };
    let leader = || vec![Selector::Named("L".to_owned())];
    it.bind(&["L"], Selector::Leader(partition));
    let delay = rule(ClientAction::Delay(REACTION), Side::Requests, ClientApi::PRODUCE);
    let instances = vec![Selector::Node(NodeName::ALL_INSTANCES)];
    it.add_fault(constructors::intercept_some_clients(instances, leader(), delay));
    it.await_interception(WRITE_TIMEOUT);
    let (action, side, message) = (ClientAction::Drop, Side::Answers, Message::FETCH);
    let replication = InterceptArgs { action, side, message, skip: 0, limit: None };
    it.add_fault(constructors::intercept(leader(), vec![Selector::All], replication));
    it.sleep(REACTION * 3 / 2);
    it.attempt(Action::Probe);
    it.add_fault(
        if config.has_fast_nodes { NodeFault::Kill } else { NodeFault::Pause }.on(leader()),
    );
    it.attempt(Action::Await(Condition::Fenced(leader()), BROKER_TIMEOUT));
    it.attempt(Action::Probe);
    it.heal_all();
    it.attempt(Action::Await(Condition::Alive(leader()), BROKER_TIMEOUT));
    it.push(Action::ExpectRecovery(config.recovery_limit));
}

/// Holding the request repeats the outputs that precede their commit. Holding the response loses
/// those that follow it.
fn crash_during_commit(it: &mut Episode<'_>, side: Side, timeout: Duration) {
    let apis = [ClientApi::OFFSET_COMMIT, ClientApi::END_TXN];
    let faults = apis.map(|api| it.intercept(ClientAction::Hold, side, api));
    it.await_interception(timeout);
    it.crash(&faults);
}

/// Loses the records whose failed writes are ignored. Clients do not retry this error, so it stands
/// in for a `delivery.timeout.ms` of minutes. A correct application may give up, and is restarted.
fn reject_writes(it: &mut Episode<'_>) {
    let reject = ClientAction::Reject(ErrorCode::UNKNOWN_SERVER_ERROR);
    let fault = it.intercept(reject, Side::Requests, ClientApi::PRODUCE);
    it.await_interception(WRITE_TIMEOUT);
    it.sleep(COMMIT_INTERVAL);
    it.crash(&[fault]);
}

/// Repeats the outputs of a producer that retries without idempotence.
fn lose_responses(it: &mut Episode<'_>) {
    let mut args = rule(ClientAction::Drop, Side::Answers, ClientApi::PRODUCE);
    args.limit = NonZeroU64::new(LOST_RESPONSES);
    it.add_fault(constructors::intercept_some_clients(it.victims(), vec![Selector::All], args));
    it.await_interception(WRITE_TIMEOUT);
    it.sleep(REACTION);
    it.heal_all();
}

/// Repeats the outputs of an instance that is not fenced. It is paused in the middle of a write.
fn pause_through_rebalance(it: &mut Episode<'_>) {
    it.state.victim = it.any_instance();
    if !it.config.outputs.is_empty() {
        it.intercept(ClientAction::Hold, Side::Requests, ClientApi::PRODUCE);
        it.await_interception(WRITE_TIMEOUT);
    }
    it.take_down(NodeFault::Pause);
    it.await_outputs(REBALANCE_TIMEOUT);
    it.heal_all();
}

/// Loses the records that a shutdown commits but does not flush. Slow writes keep some in flight.
fn deploy(it: &mut Episode<'_>) {
    for number in 1..=it.config.instances.min(MAX_DEPLOYED_INSTANCES) {
        it.state.victim = NodeName::instance(number);
        if number > 1 {
            it.await_outputs(it.config.time_limit);
        }
        it.intercept(ClientAction::Delay(REACTION / 2), Side::Answers, ClientApi::PRODUCE);
        it.sleep(REACTION);
        it.take_down(NodeFault::Stop);
        it.heal_all();
    }
}

const fn rule(action: ClientAction, side: Side, api: ClientApi) -> InterceptClientsArgs {
    InterceptClientsArgs { action, side, api, skip: 0, limit: None }
}

struct Roles {
    /// The instance, or all instances, that the current episode targets.
    victim: NodeName,
}

type Episode<'a> = Builder<'a, ApplicationConfig, Roles>;

impl Episode<'_> {
    fn any_instance(&mut self) -> NodeName {
        NodeName::instance(self.rng.random_range(1..=self.config.instances.max(1)))
    }

    fn victims(&self) -> Vec<Selector> {
        vec![Selector::Node(self.state.victim)]
    }

    fn heal_all(&mut self) {
        self.push(Action::HealAll);
    }

    fn await_outputs(&mut self, limit: Duration) {
        self.attempt(Action::Application(ApplicationStep::AwaitOutputs(limit)));
    }

    fn await_interception(&mut self, limit: Duration) {
        self.attempt(Action::Application(ApplicationStep::AwaitInterception(limit)));
    }

    fn intercept(&mut self, action: ClientAction, side: Side, api: ClientApi) -> u64 {
        let args = rule(action, side, api);
        self.add_fault(constructors::intercept_some_clients(
            self.victims(),
            vec![Selector::All],
            args,
        ))
    }

    fn take_down(&mut self, fault: NodeFault) {
        self.add_fault(fault.on(self.victims()));
        self.attempt(Action::Application(ApplicationStep::Evict(self.victims())));
    }

    /// Kills and restarts the victim. The requests that `faults` hold are lost with it, as they are
    /// when a host fails.
    fn crash(&mut self, faults: &[u64]) {
        self.take_down(NodeFault::Kill);
        self.intercept(ClientAction::Drop, Side::Requests, ClientApi::ANY);
        for id in faults {
            self.attempt(Action::Heal(*id));
        }
        self.heal_all();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng as _;

    use super::*;
    use crate::program::step::Step;

    fn program(change: fn(&mut ApplicationConfig)) -> Program {
        let mut config = ApplicationConfig {
            instances: 2,
            outputs: vec![Key::new("out", 0)],
            stores: vec![NodeName::try_from("service-db".to_owned()).unwrap()],
            consumes: true,
            reads_committed: true,
            has_fast_nodes: true,
            time_limit: Duration::from_secs(100),
            recovery_limit: Duration::from_secs(60),
        };
        change(&mut config);
        application_episodes(&config, 2, &mut ChaCha8Rng::seed_from_u64(1))
    }

    fn aims(program: &Program) -> BTreeSet<RiskyState> {
        program.steps.iter().filter_map(Step::aims).flatten().copied().collect()
    }

    #[test]
    fn program_aims_at_every_risky_state_with_the_listed_faults_and_equals_its_parsed_text() {
        let program = program(|_| ());
        let all = RiskyState::ALL.iter().copied().filter(|it| it.is_of_application());
        assert_eq!(aims(&program), all.collect());
        let parsed: Program = program.to_string().parse().unwrap();
        let faults: BTreeSet<_> = parsed.steps.iter().filter_map(Step::fault).collect();
        assert_eq!((parsed, faults), (program, APPLICATION_FAULTS.into()));
    }

    #[test]
    fn single_sink_without_services_gets_only_the_episodes_that_it_can_reach() {
        use RiskyState as S;
        let program = program(|it| {
            (it.instances, it.reads_committed) = (1, false);
            (it.outputs, it.stores) = (Vec::new(), Vec::new());
        });
        assert_eq!(
            aims(&program),
            [S::CrashBeforeCommit, S::CrashAfterCommit, S::RollingDeploy].into()
        );
    }

    #[test]
    fn steps_for_instances_reject_other_nodes() {
        for step in [
            "evict n1",
            "hold requests Produce from app,n1 to all",
            "hold requests Produce from app to service-db",
            "hold responses Produce from app to all",
            "reject Produce from clients to all with UNKNOWN_SERVER_ERROR",
        ] {
            assert!(step.parse::<Step>().is_err(), "{step}");
        }
    }
}
