//! Checks that programs survive printing and parsing, and how they split into tracks.

use std::time::Duration;

use cluster::NodeName;
use cluster::network::Plane;
use cluster::probe::CoordinatorKind;
use cluster::relay::{ClientAction, Message, Side};
use history::{Key, NodeEvent};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::condition::{Condition, OffsetKind};
use super::constructors::{self, ImpairArgs, InterceptArgs, NodeFault, PartitionArgs};
use super::step::{
    Acks, Action, DEFAULT_TIMEOUT, Injection, Program, RecordKey, Start, Step, TransactionStep,
    Trigger, UpgradeStep,
};
use crate::nodes::target::NodeTarget;
use crate::{FaultKind, FaultStep, PartitionKind, Selector, Victims};

fn key() -> impl Strategy<Value = Key> {
    (select(vec!["t", "a-b.c_d"]), 0..20).prop_map(|(topic, number)| Key::new(topic, number))
}

fn time() -> impl Strategy<Value = Duration> {
    prop_oneof![
        Just(Duration::ZERO),
        Just(DEFAULT_TIMEOUT),
        (0..100_000_u64).prop_map(Duration::from_millis),
        any::<u64>().prop_map(Duration::from_nanos),
    ]
}

fn nodes() -> impl Strategy<Value = Vec<Selector>> {
    let one = (key(), 1..9_u32).prop_flat_map(|(key, id)| {
        select(vec![
            Selector::Node(NodeName::new(id)),
            Selector::Named(format!("F{id}")),
            Selector::Leader(key.clone()),
            Selector::Followers(key.clone()),
            Selector::Outsiders(key),
            Selector::Controller,
            Selector::Controllers,
            Selector::All,
        ])
    });
    vec(one, 1..4)
}

/// Returns conditions. The first eleven can be expected.
fn conditions(key: &Key, nodes: &[Selector], time: Duration, offset: i64) -> Vec<Condition> {
    let (key, nodes) = (|| key.clone(), || nodes.to_vec());
    vec![
        Condition::LeaderIs(key(), nodes()),
        Condition::LeaderIs(key(), Vec::new()),
        Condition::LeaderIsNot(key(), nodes()),
        Condition::IsrIs(key(), nodes()),
        Condition::IsrHas(key(), nodes()),
        Condition::IsrLacks(key(), nodes()),
        Condition::Reached(OffsetKind::HighWatermark, key(), nodes(), offset),
        Condition::Commits(key()),
        Condition::Finds(key(), time, offset),
        Condition::KeyIs(key(), "a".to_owned(), Some(offset)),
        Condition::KeyIs(key(), "a".to_owned(), None),
        Condition::CatchesUp(key(), vec![Selector::All]),
        Condition::Reached(OffsetKind::LogEnd, key(), nodes(), offset),
        Condition::EpochIs(key(), 3),
        Condition::Compacted(key(), offset),
        Condition::Respond(nodes()),
        Condition::Alive(nodes()),
        Condition::Fenced(nodes()),
        Condition::Intercepted("responses Fetch from n1 , L to all".to_owned()),
    ]
}

fn injection() -> impl Strategy<Value = Injection> {
    let target = key().prop_flat_map(|key| {
        select(vec![
            NodeTarget::Minority,
            NodeTarget::Leader(Some(key)),
            NodeTarget::Followers(None),
            NodeTarget::Coordinator(CoordinatorKind::Group),
            NodeTarget::Coordinator(CoordinatorKind::Transaction),
            NodeTarget::Zone,
            NodeTarget::Nodes([1, 3].map(NodeName::new).into()),
        ])
    });
    let fault = select(FaultKind::scheduled().collect::<Vec<_>>());
    let shape = select(PartitionKind::all().collect::<Vec<_>>());
    (fault, shape, target, any::<(bool, u64)>()).prop_map(|(fault, shape, target, (flag, seed))| {
        let victims = fault.spec().victims;
        let has_target = victims == Victims::Target || (victims == Victims::Shape && flag);
        Injection {
            fault,
            shape: fault.has_shape().then_some(shape),
            target: has_target.then_some(target),
            prefers_logger: victims == Victims::Target && flag,
            seed,
        }
    })
}

fn fault_steps(from: &[Selector], to: &[Selector]) -> Vec<FaultStep> {
    let (from, to) = (|| from.to_vec(), || to.to_vec());
    let impairment = "delay=5ms loss=1%".parse().unwrap();
    let (action, side, message) = (ClientAction::Drop, Side::Answers, Message::FETCH);
    vec![
        NodeFault::Kill.on(from()),
        format!("fill-disk {} but 64KiB", crate::nodes::selector::list(&from()))
            .try_into()
            .unwrap(),
        constructors::throttle(from(), 30),
        constructors::partition(
            from(),
            to(),
            PartitionArgs { is_one_way: false, listener: Some(Plane::Brokers) },
        ),
        constructors::impair(from(), to(), ImpairArgs { is_one_way: false, impairment }),
        constructors::intercept(
            from(),
            to(),
            InterceptArgs { action, side, message, skip: 2, limit: None },
        ),
    ]
}

fn actions(key: &Key, nodes: &[Selector], time: Duration, count: u8, flag: bool) -> Vec<Action> {
    let (key, name, offset) = (|| key.clone(), || "A".to_owned(), i64::from(count));
    let record_key =
        || count.is_multiple_of(2).then(|| RecordKey { name: name(), is_tombstone: flag });
    let send = |must| Action::Send {
        count: count.into(),
        key: key(),
        acks: [Acks::None, Acks::Leader, Acks::All][usize::from(count % 3)],
        limit: time,
        must,
        record_key: record_key(),
    };
    let conditions = conditions(&key(), nodes, time, offset);
    let expectable = conditions[usize::from(count % 11)].clone();
    let transactions = [
        TransactionStep::Begin { transactional_id: if flag { name() } else { count.to_string() } },
        TransactionStep::Send { partition: key(), count: count.into(), record_key: record_key() },
        TransactionStep::SendOffsets { partition: key(), offset, group: "g".to_owned() },
        TransactionStep::Commit,
        TransactionStep::Abort,
        TransactionStep::Abandon,
    ];
    let kind = if flag { CoordinatorKind::Group } else { CoordinatorKind::Transaction };
    let mut actions = vec![
        Action::Track,
        Action::Join,
        Action::End,
        Action::Let(vec![name(), "B".to_owned()], nodes.to_vec()),
        Action::LetCoordinator(name(), kind, "g".to_owned()),
        send(flag),
        Action::Read(key()),
        Action::Load(flag),
        Action::Writes(flag),
        Action::Transactions(flag),
        Action::AwaitProgress(time),
        Action::Ensure(UpgradeStep::Upgrade(NodeName::new(1))),
        Action::Ensure(UpgradeStep::Downgrade(NodeName::new(2))),
        Action::Ensure(UpgradeStep::Finalize),
        Action::Heal(count.into()),
        Action::HealAll,
        Action::Reassign(key(), nodes.to_vec()),
        Action::CancelReassign(key()),
        Action::Delete("t".to_owned()),
        Action::Create("t".to_owned()),
        Action::User(name(), flag),
        Action::Elect(key()),
        Action::Configure(key(), "cleanup.policy".to_owned(), "compact,delete".to_owned()),
        Action::DeleteRecords(key(), offset),
        Action::Unregister(nodes.to_vec()),
        Action::Sync(nodes.to_vec()),
        Action::Boot(nodes.to_vec()),
        Action::Expect(expectable.clone(), time),
        Action::ExpectFor(expectable, time),
        Action::ExpectRejected(Box::new(if flag { send(false) } else { Action::Elect(key()) })),
        Action::ExpectRecovery(time),
        Action::Wait(time),
    ];
    actions.extend(transactions.map(|step| Action::Transaction(name(), step)));
    actions.extend(conditions.into_iter().map(|condition| Action::Await(condition, time)));
    for step in fault_steps(nodes, &nodes[..1]) {
        actions.extend(step.heal().map(Action::HealStep));
        actions.push(Action::FaultStep(step));
    }
    actions
}

fn start() -> impl Strategy<Value = Start> {
    let events = vec(select(vec![NodeEvent::Election, NodeEvent::IsrShrink]), 0..3);
    (key(), nodes(), time(), time(), events, 0..16_usize).prop_flat_map(
        |(key, nodes, time, lead, events, index)| {
            select(vec![
                Start::Next,
                Start::At(time, None),
                Start::At(time, Some(Trigger { events: events.clone(), lead })),
                Start::When(conditions(&key, &nodes, lead, 5).swap_remove(index), time),
                Start::Logged(events, time),
                Start::With(index as u64),
            ])
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    let others = (key(), nodes(), time(), any::<(u8, bool)>()).prop_flat_map(
        |(key, nodes, time, (count, flag))| select(actions(&key, &nodes, time, count, flag)),
    );
    let action = prop_oneof![1 => injection().prop_map(Action::Inject), 9 => others];
    (start(), action, any::<(bool, bool)>(), option::of(0..99_u64)).prop_map(
        |(start, action, (may_fail, follows), id)| match action {
            Action::Track | Action::Join => action.into(),
            Action::Inject(_) | Action::FaultStep(_) => {
                Step { start, action, may_fail, follows, id }
            }
            action => Step { start, action, may_fail, follows, id: None },
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn printed_program_parses_to_the_same_program(steps in vec(step(), 1..20)) {
        let program = Program { steps };
        prop_assert_eq!(program.to_string().parse(), Ok(program));
    }
}

#[test]
fn consecutive_tracks_form_one_stage_and_other_steps_run_alone() {
    let program: Program =
        "heal\ntrack\nheal\nheal\ntrack\nheal\njoin\nheal\ntrack\nheal".parse().unwrap();
    let numbers = |track: Vec<(u64, &Step)>| track.into_iter().map(|(number, _)| number).collect();
    let stages = program.stages().into_iter();
    let stages: Vec<Vec<Vec<u64>>> =
        stages.map(|tracks| tracks.into_iter().map(numbers).collect()).collect();
    assert_eq!(stages, [vec![vec![1]], vec![vec![3, 4], vec![6]], vec![vec![8]], vec![vec![10]]]);
}
