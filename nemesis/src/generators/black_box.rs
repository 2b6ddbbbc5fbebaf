//! Steered episodes for any broker. They need only Metadata responses, and aim at the black-box
//! risky states.
//!
//! `L` is the broker that Metadata names as the leader of one partition. A system may have no real
//! leaders, or report every replica as in sync, so a wait for its reaction is optional and bounded.
//! Where that reaction is a lease's expiry, which Metadata need not show, the fault also lasts for
//! the declared failover time.
//!
//! If the brokers are services behind a proxy, Metadata names only that proxy. The episodes that need
//! a failover then take each broker in turn, and the others a random one.
//!
//! A lone broker has nothing to fail over to, and only its disk to keep its data. It gets short
//! crashes, with time to serve its clients between them.
//!
//! Invariants:
//!
//! - Only a lone broker loses power. No other fault damages a disk, and a service fails only as a
//!   correct one may. The checkers therefore permit no other loss.
//! - The only expectation is the recovery after each episode.
//! - The first episode of a run kills a broker, or pauses it if kills are left out. The second affects
//!   a service if there is one.

use std::time::Duration;

use cluster::NodeName;
use cluster::Protocol;
use cluster::network::Plane;
use cluster::relay::{ClientAction, ErrorCode, Message, Side};
use history::Key;
use history::risky_state::RiskyState;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha8Rng;

use super::builder::Builder;
use super::services::cut_off;
use crate::faults::FaultKind;
use crate::nodes::selector::Selector;
use crate::program::condition::Condition;
use crate::program::constructors::{self, InterceptArgs, NodeFault, PartitionArgs};
use crate::program::step::{Action, Program, Step};

/// Time in which the producers find their brokers, and every partition receives records.
const WRITES: Duration = Duration::from_millis(1_500);
/// Time allowed for a reaction that Metadata shows, unless the failover time is longer.
const REACTION: Duration = Duration::from_secs(10);
/// Time in which a service's client gives up its retries, as those of AWS's SDKs do.
const RETRIES: Duration = Duration::from_secs(4);
/// The number of lost responses in a row.
const LOST_RESPONSES: u64 = 3;

/// The properties of a run that determine its black-box episodes.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the properties are independent")]
pub struct BlackBoxConfig {
    /// The nodes, or else the services that are the real brokers.
    pub brokers: Vec<NodeName>,
    /// True if a healthy broker may serve no client.
    pub has_standbys: bool,
    /// True if a lone broker can lose power.
    pub has_disks: bool,
    /// The services that faults may affect, each with the protocol of its proxy.
    pub services: Vec<(NodeName, Option<Protocol>)>,
    pub partitions: Vec<Key>,
    /// True if brokers replicate over a listener that a fault can block by itself.
    pub has_broker_listener: bool,
    /// False if other episodes test the brokers.
    pub targets_brokers: bool,
    pub failover_time: Option<Duration>,
    /// The time after which the controller fences a silent broker, if that is known.
    pub session_timeout: Option<Duration>,
    /// The time after which a leader drops a follower that is cut off, if that is known.
    pub shrink_time: Option<Duration>,
    pub recovery_limit: Duration,
    /// An episode with one of these faults is omitted.
    pub left_out: Vec<FaultKind>,
}

/// An episode's aim, whether the system can reach it, and its steps.
type Recipe = (RiskyState, bool, fn(&mut BlackBox<'_>));

/// Generates whole cycles until there are `count` episodes. Their faults have IDs above `last_id`.
pub fn black_box_episodes(
    config: &BlackBoxConfig,
    count: usize,
    last_id: u64,
    rng: &mut ChaCha8Rng,
) -> Program {
    use RiskyState as S;
    let (has_peers, has_services) = (config.brokers.len() > 1, !config.services.is_empty());
    let has_proxies = config.services.iter().any(|(_, protocol)| protocol.is_some());
    let fails_over = config.targets_brokers && has_peers;
    let is_lone = config.targets_brokers && !has_peers && !has_services;
    let has_kills = !config.left_out.contains(&FaultKind::KILL);
    let recipes: [Recipe; 14] = [
        (S::CrashWhileCutOff, fails_over && has_kills, |it| {
            fail_while_cut_off(it, NodeFault::Kill);
        }),
        (S::IsolatedBroker, fails_over && !has_kills, pause_while_cut_off),
        (S::ColdStart, config.targets_brokers && !has_peers && !is_lone, kill_all),
        (S::ColdStart, is_lone, |it| crash_alone(it, NodeFault::Kill)),
        (S::ColdStart, is_lone && config.has_disks, |it| crash_alone(it, NodeFault::PowerOff)),
        (S::ServiceRequestFailed, has_proxies, fail_requests),
        (S::ServiceCrash, has_services, kill_service),
        (S::Failback, fails_over, pause_in_turn),
        (S::ColdStart, fails_over, kill_all),
        (S::ServiceResponseLost, has_proxies, lose_responses),
        (S::ServiceRequestLate, has_proxies && has_peers, deliver_after_failover),
        (S::ServicePause, has_services, pause_services_in_turn),
        (S::IsolatedBroker, fails_over, isolate),
        (S::ServiceCutOff, has_services, cut_off_from_service),
    ];
    let usable: Vec<&Recipe> = recipes.iter().filter(|(_, applies, _)| *applies).collect();
    let mut steps = Vec::new();
    let mut last_id = last_id;
    for (aim, _, build) in usable.iter().cycle().take(count.next_multiple_of(usable.len().max(1))) {
        let Some(partition) = config.partitions.choose(rng) else { break };
        let service = config.services.choose(rng).map(|(name, _)| *name);
        let is_proxied = config.brokers.iter().any(|it| it.is_auxiliary());
        let broker = is_proxied.then(|| config.brokers.choose(rng).copied()).flatten();
        let target = broker.map_or_else(|| Selector::Named(LEADER.to_owned()), Selector::Node);
        let roles = Roles { partition, service, target };
        let mut it = BlackBox { last_id, ..BlackBox::new(config, rng, roles) };
        it.push(Action::Aim(vec![*aim], None));
        it.sleep(WRITES);
        it.bind_leader();
        build(&mut it);
        it.recover();
        last_id = it.last_id;
        if !it.steps.iter().filter_map(Step::fault).any(|it| config.left_out.contains(&it)) {
            steps.append(&mut it.steps);
        }
    }
    Program { steps }
}

/// Loses the writes that a broker acknowledges alone, if another one may succeed it without them.
fn fail_while_cut_off(it: &mut BlackBox<'_>, fault: NodeFault) {
    let listener = (it.config.has_broker_listener && !it.is_proxied()).then_some(Plane::Brokers);
    let args = PartitionArgs { is_one_way: false, listener };
    for target in it.each_target() {
        let cut = constructors::partition(target.clone(), it.brokers(), args);
        let cut = it.add_fault(cut);
        if !it.is_proxied() {
            let limit = REACTION.max(it.config.failover_time.unwrap_or_default())
                + it.config.shrink_time.unwrap_or_default();
            let is_alone = Condition::IsrIs(it.state.partition.clone(), target.clone());
            it.attempt(Action::Await(is_alone, limit));
        }
        it.sleep(WRITES);
        let failure = it.add_fault(fault.on(target));
        it.attempt(Action::Heal(cut));
        it.await_failover();
        if it.is_proxied() {
            it.attempt(Action::Heal(failure));
            it.sleep(RETRIES);
        }
    }
}

/// Loses the same writes without a kill. With `ZooKeeper`, which a partition does not cut off, no
/// other episode deposes a leader that has acknowledged writes alone.
fn pause_while_cut_off(it: &mut BlackBox<'_>) {
    it.name("pause-while-cut-off");
    fail_while_cut_off(it, NodeFault::Pause);
}

/// Loses what the broker has acknowledged but not stored, and makes it rebuild its state.
fn crash_alone(it: &mut BlackBox<'_>, fault: NodeFault) {
    // Groups must have the time to form again, and to commit.
    it.sleep(RETRIES);
    it.add_fault(fault.on(it.brokers()));
}

/// Loses the writes that were only in memory, and makes consumers read through empty caches.
fn kill_all(it: &mut BlackBox<'_>) {
    it.add_fault(NodeFault::Kill.on(it.brokers()));
}

/// Reuses offsets if a broker that returns trusts what it knew before its pause.
fn pause_in_turn(it: &mut BlackBox<'_>) {
    if it.is_proxied() {
        return pause_each(it, &it.config.brokers);
    }
    let first = it.add_fault(NodeFault::Pause.on(leader()));
    it.await_failover();
    it.bind_leader();
    it.attempt(Action::Heal(first));
    it.add_fault(NodeFault::Pause.on(leader()));
    it.await_failover();
}

/// Lets two brokers serve one partition, if the isolated one does not fence itself.
fn isolate(it: &mut BlackBox<'_>) {
    let args = PartitionArgs { is_one_way: false, listener: None };
    let others = if it.is_proxied() { it.brokers() } else { vec![Selector::All] };
    it.add_fault(constructors::partition(it.target(), others, args));
    for (service, _) in &it.config.services {
        it.add_fault(cut_off(it.state.target.clone(), *service));
    }
    it.await_failover();
}

fn cut_off_from_service(it: &mut BlackBox<'_>) {
    let Some(service) = it.state.service else { return };
    it.add_fault(cut_off(it.state.target.clone(), service));
    it.sleep(it.outage());
}

fn kill_service(it: &mut BlackBox<'_>) {
    let Some(service) = it.state.service else { return };
    it.add_fault(NodeFault::Kill.on(vec![Selector::Node(service)]));
    // A service may hold the brokers' leases, which must have the time to expire.
    it.sleep(WRITES + it.config.failover_time.unwrap_or_default());
}

fn pause_services_in_turn(it: &mut BlackBox<'_>) {
    let services: Vec<_> = it.config.services.iter().map(|(name, _)| *name).collect();
    pause_each(it, &services);
}

/// Like [`pause_in_turn`], for nodes that Metadata does not show.
fn pause_each(it: &mut BlackBox<'_>, nodes: &[NodeName]) {
    for node in nodes {
        let pause = it.add_fault(NodeFault::Pause.on(vec![Selector::Node(*node)]));
        it.sleep(it.outage());
        it.attempt(Action::Heal(pause));
        it.sleep(WRITES);
    }
}

/// Loses the writes that are acknowledged although their upload failed.
fn fail_requests(it: &mut BlackBox<'_>) {
    for (service, protocol) in it.proxies() {
        let action = match protocol {
            Protocol::Http => ClientAction::Reject(ErrorCode::SERVICE_UNAVAILABLE),
            Protocol::Tcp => ClientAction::Drop,
        };
        let rule = it.intercept(it.brokers(), service, rule(action, Side::Requests));
        it.sleep(RETRIES);
        it.attempt(Action::Heal(rule));
        it.sleep(WRITES);
    }
}

/// Repeats or loses writes, if a broker takes a request without a response for one without effect.
fn lose_responses(it: &mut BlackBox<'_>) {
    for (service, _) in it.proxies() {
        let args = InterceptArgs {
            limit: Some(LOST_RESPONSES),
            ..rule(ClientAction::Drop, Side::Answers)
        };
        let rule = it.intercept(it.brokers(), service, args);
        it.sleep(WRITES);
        it.attempt(Action::Heal(rule));
    }
}

/// Overwrites a successor's records, if a service accepts the request of a deposed broker.
fn deliver_after_failover(it: &mut BlackBox<'_>) {
    let mut rules = Vec::new();
    for (service, _) in it.proxies() {
        rules.push(it.intercept(it.target(), service, rule(ClientAction::Hold, Side::Requests)));
    }
    it.sleep(WRITES);
    it.add_fault(NodeFault::Pause.on(it.target()));
    it.await_failover();
    for rule in rules {
        it.attempt(Action::Heal(rule));
    }
    it.sleep(WRITES);
}

const fn rule(action: ClientAction, side: Side) -> InterceptArgs {
    InterceptArgs { action, side, message: Message::ANY, skip: 0, limit: None }
}

const LEADER: &str = "L";

fn leader() -> Vec<Selector> {
    vec![Selector::Named(LEADER.to_owned())]
}

struct Roles<'a> {
    partition: &'a Key,
    /// The service of an episode that affects only one.
    service: Option<NodeName>,
    /// The broker of an episode that affects only one: `L`, or a service.
    target: Selector,
}

type BlackBox<'a> = Builder<'a, BlackBoxConfig, Roles<'a>>;

impl BlackBox<'_> {
    fn brokers(&self) -> Vec<Selector> {
        self.config.brokers.iter().copied().map(Selector::Node).collect()
    }

    /// Returns true if the brokers are services, which Metadata does not show.
    fn is_proxied(&self) -> bool {
        self.state.target.auxiliary().is_some()
    }

    fn target(&self) -> Vec<Selector> {
        vec![self.state.target.clone()]
    }

    /// Returns the brokers that an episode must affect in turn to be sure to hit a leader.
    fn each_target(&self) -> Vec<Vec<Selector>> {
        let targets = if self.is_proxied() { self.brokers() } else { self.target() };
        targets.into_iter().map(|it| vec![it]).collect()
    }

    fn proxies(&self) -> Vec<(NodeName, Protocol)> {
        self.config.services.iter().filter_map(|(name, it)| Some((*name, (*it)?))).collect()
    }

    /// Returns the duration of a fault whose effect Metadata does not show.
    fn outage(&self) -> Duration {
        // A client first has to give up its request to the failed node.
        self.config.failover_time.map_or(2 * WRITES, |time| time + RETRIES)
    }

    /// Tells this episode from others with the same aim.
    fn name(&mut self, name: &str) {
        let aim = self.steps.iter_mut().rfind(|step| step.aims().is_some());
        if let Some(Step { action: Action::Aim(_, own), .. }) = aim {
            *own = Some(name.to_owned());
        }
    }

    fn intercept(&mut self, brokers: Vec<Selector>, service: NodeName, args: InterceptArgs) -> u64 {
        let service = vec![Selector::Node(service)];
        let (from, to) =
            if args.side == Side::Requests { (brokers, service) } else { (service, brokers) };
        self.add_fault(constructors::intercept(from, to, args))
    }

    fn bind_leader(&mut self) {
        self.bind(&[LEADER], Selector::Leader(self.state.partition.clone()));
    }

    /// Waits until another broker may have acknowledged writes in place of `L`.
    fn await_failover(&mut self) {
        if self.is_proxied() {
            return self.sleep(self.outage());
        }
        let failover_time = self.config.failover_time;
        self.steps.extend(failover_time.map(|time| Action::Wait(time).into()));
        // If `L` was the active controller too, its successor starts the session again.
        let reaction = REACTION + self.config.session_timeout.unwrap_or_default().saturating_mul(2);
        let limit = if failover_time.is_some() { WRITES } else { reaction };
        self.attempt(Action::Await(
            Condition::LeaderIsNot(self.state.partition.clone(), leader()),
            limit,
        ));
        // A producer first has to give up its request to `L`.
        self.sleep(RETRIES);
    }

    fn recover(&mut self) {
        let is_ready = if self.is_proxied() || self.config.has_standbys {
            // Any leader shows that a broker serves again.
            Condition::LeaderIs(self.state.partition.clone(), vec![Selector::All])
        } else {
            Condition::Respond(self.brokers())
        };
        self.heal_and_recover(is_ready, self.config.recovery_limit);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng as _;

    use super::*;

    fn cycle(change: fn(&mut BlackBoxConfig)) -> Program {
        let service = |name, protocol| (NodeName::service(name).unwrap(), Some(protocol));
        let mut config = BlackBoxConfig {
            brokers: [1, 2].map(NodeName::new).into(),
            has_standbys: false,
            has_disks: false,
            services: vec![service("s3", Protocol::Http), service("etcd", Protocol::Tcp)],
            partitions: vec![Key::new("t", 0)],
            has_broker_listener: true,
            targets_brokers: true,
            failover_time: Some(Duration::from_secs(12)),
            session_timeout: None,
            shrink_time: None,
            recovery_limit: Duration::from_secs(60),
            left_out: Vec::new(),
        };
        change(&mut config);
        black_box_episodes(&config, 1, 0, &mut ChaCha8Rng::seed_from_u64(1))
    }

    fn aims(program: &Program) -> Vec<RiskyState> {
        program.steps.iter().filter_map(Step::aims).flatten().copied().collect()
    }

    #[test]
    fn cycle_aims_at_every_risky_state_once_and_equals_its_parsed_text() {
        let program = cycle(|_| ());
        let mut aims = aims(&program);
        aims.sort();
        assert!(aims.iter().eq(RiskyState::ALL.iter().filter(|it| it.is_black_box())));
        assert_eq!(program.to_string().parse::<Program>().unwrap(), program);
        assert_eq!(program.steps.iter().flat_map(Step::needs).count(), 0);
    }

    #[test]
    fn leader_that_is_cut_off_gets_the_time_to_drop_its_followers() {
        let steps = cycle(|it| it.shrink_time = Some(Duration::from_secs(45))).to_string();
        assert!(steps.contains("await isr of t-0 is L within 57s"), "{steps}");
    }

    #[test]
    fn first_episode_kills_a_broker_on_any_number_of_them() {
        for program in [cycle(|_| ()), cycle(|it| it.brokers.truncate(1))] {
            let first = program.steps[1..].iter().take_while(|step| step.aims().is_none());
            assert!(first.filter_map(Step::fault).any(|fault| fault == FaultKind::KILL));
        }
    }

    #[test]
    fn system_gets_only_the_episodes_that_it_can_reach() {
        use RiskyState as S;
        let without_services = aims(&cycle(|it| it.services.clear()));
        assert_eq!(
            without_services,
            [S::CrashWhileCutOff, S::Failback, S::ColdStart, S::IsolatedBroker]
        );
        let of_services: BTreeSet<_> =
            aims(&cycle(|it| it.targets_brokers = false)).into_iter().collect();
        assert!(without_services.iter().all(|aim| !of_services.contains(aim)));
        assert!(
            cycle(|it| (it.targets_brokers, it.services) = (false, Vec::new())).steps.is_empty()
        );
    }

    #[test]
    fn without_kills_a_leader_that_is_cut_off_is_paused() {
        let program = cycle(|it| (it.services, it.left_out) = (Vec::new(), vec![FaultKind::KILL]));
        let faults: Vec<_> = program.steps.iter().filter_map(Step::fault).collect();
        let (pause, partition) = (FaultKind::PAUSE, FaultKind::PARTITION);
        assert_eq!(faults, [partition, pause, pause, pause, partition]);
        let kinds: BTreeSet<_> = program.steps.iter().filter_map(Step::block_name).collect();
        assert_eq!(kinds.len(), 3, "{kinds:?}");
        assert_eq!(program.to_string().parse::<Program>().unwrap(), program);
    }

    #[test]
    fn lone_broker_only_crashes_and_loses_power_if_it_has_a_disk() {
        let faults =
            |change| cycle(change).steps.iter().filter_map(Step::fault).collect::<Vec<_>>();
        let alone: fn(&mut BlackBoxConfig) =
            |it| (it.brokers, it.services) = (vec![NodeName::new(1)], Vec::new());
        assert_eq!(faults(alone), [FaultKind::KILL]);
        let with_disk = faults(|it| {
            (it.brokers, it.services, it.has_disks) = (vec![NodeName::new(1)], Vec::new(), true);
        });
        assert_eq!(with_disk, [FaultKind::KILL, FaultKind::POWER_OFF]);
    }

    #[test]
    fn brokers_behind_a_proxy_get_every_episode_in_place_of_it() {
        let program =
            cycle(|it| it.brokers = ["a", "b"].map(|it| NodeName::service(it).unwrap()).into());
        let text = program.to_string();
        assert_eq!(aims(&program), aims(&cycle(|_| ())));
        assert_eq!(text.parse::<Program>().unwrap(), program);
        for step in ["kill service-a,service-b", "from service-a,service-b to service-s3"] {
            assert!(text.replace(", ", ",").contains(step), "{step} in {text}");
        }
        assert!(!text.contains("kill L") && !text.contains("pause L"), "{text}");
    }
}
