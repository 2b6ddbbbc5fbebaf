use std::collections::{BTreeMap, BTreeSet};

use cluster::FileCall;
use cluster::relay::Side;
use rand::SeedableRng as _;
use rand_chacha::ChaCha8Rng;

use super::precise::{Point, Site, least_tried};
use super::*;
use crate::program::fault_step::FaultStep;

fn config(power_loss: PowerLoss) -> RoundConfig {
    RoundConfig {
        brokers: [1, 2, 3].map(NodeName::new).into(),
        controllers: vec![NodeName::new(4)],
        services: Vec::new(),
        partitions: vec!["t-0".into()],
        faults: FaultKind::all().collect(),
        power_loss,
        has_eligible_replicas: true,
        steered: None,
        session: Duration::from_secs(2),
        recovery_limit: Duration::from_secs(10),
    }
}

fn rounds(config: &RoundConfig, count: u64) -> impl Iterator<Item = Round> {
    aimed_rounds(config, None, count)
}

fn aimed_rounds(config: &RoundConfig, aim: Option<Aim>, count: u64) -> impl Iterator<Item = Round> {
    (0..count).map(move |seed| generate_round(config, aim, &mut ChaCha8Rng::seed_from_u64(seed)))
}

fn points() -> [Point; 5] {
    [
        Point::NodeMessage(Side::Requests, "AlterPartition".into()),
        Point::NodeMessage(Side::Answers, "Fetch".into()),
        Point::ClientMessage(Side::Answers, "EndTxn".into()),
        Point::FileCall(FileCall::Sync, "lane-*/*.log".into()),
        Point::FileCall(FileCall::Rename, "*checkpoint".into()),
    ]
}

#[test]
fn round_without_its_episodes_has_the_same_phases_and_no_fault() {
    for mut round in rounds(&config(PowerLoss::AnyNodes), 200) {
        let (phases, program) = (round.phases(), round.program());
        assert!(program.actions().filter_map(Action::lane_phase).eq(0..phases));
        assert_eq!(program.to_string().parse(), Ok(program));
        (0..2).for_each(|episode| round.omit_episode(episode));
        assert!(round.program().actions().filter_map(Action::lane_phase).eq(0..phases));
        assert!(round.program().steps.iter().all(|step| step.fault().is_none()));
    }
}

#[test]
fn fault_that_destroys_data_affects_one_node_and_never_the_last_in_service() {
    let partitions = ["t-0", "t-1", "t-2"].map(Into::into).into();
    let (mut seen, mut torn) = (0, 0);
    let config = RoundConfig { partitions, ..config(PowerLoss::OneBroker) };
    let aims = config.aims();
    let maintenance = aims.iter().flat_map(|aim| aimed_rounds(&config, Some(*aim), 25));
    for round in rounds(&config, 500).chain(maintenance) {
        for Episode { name, stages } in &round.episodes {
            let part: Vec<_> = round.stages[stages.clone()].iter().flat_map(Stage::steps).collect();
            let faults = part.iter().filter_map(|step| match &step.action {
                Action::FaultStep(fault) => Some(fault),
                _ => None,
            });
            let destructive = [FaultKind::POWER_OFF, FaultKind::REPLACE_DISK];
            let destroys: Vec<_> =
                faults.clone().map(|it| destructive.contains(&it.kind())).collect();
            if name == episodes::CASCADE {
                assert!(matches!(destroys[..], [false, _, false] | [_, false, false]), "{part:?}");
            } else if aims.iter().any(|it| it.name == name) {
                // Every other broker stays eligible.
                let is_clean =
                    |it: &&FaultStep| [FaultKind::STOP, FaultKind::INTERCEPT].contains(&it.kind());
                let victims = faults.filter(|it| !is_clean(it)).flat_map(|it| it.who().flatten());
                let victims: BTreeSet<_> = victims.map(ToString::to_string).collect();
                assert_eq!(victims.len(), 1, "{part:?}");
            } else if name == episodes::TORN_WRITES {
                let victims = faults.flat_map(|it| it.who().flatten()).map(ToString::to_string);
                assert_eq!(victims.collect::<BTreeSet<_>>().len(), 1, "{part:?}");
                assert!(round.stages[stages.clone()].iter().all(|it| !it.is_open));
                torn += 1;
            } else if destroys.contains(&true) {
                assert_eq!(faults.flat_map(|fault| fault.who().flatten()).count(), 1, "{part:?}");
                seen += 1;
            }
        }
    }
    assert!(seen > 20 && torn > 3, "{seen}, {torn}");
}

#[test]
fn operator_makes_mistakes_only_if_the_cluster_has_eligible_replicas() {
    use episodes::{INTERRUPTED_START, REFORMATTED_VOTER, REMOVED_DIRECTORY, REMOVED_SEGMENT};
    for (controllers, aim) in [
        (1, REMOVED_SEGMENT),
        (1, REMOVED_DIRECTORY),
        (1, INTERRUPTED_START),
        (0, REFORMATTED_VOTER),
    ] {
        let mut config = config(PowerLoss::None);
        config.controllers.truncate(controllers);
        assert!(config.aims().contains(&aim) && config.aims().len() == 2 * controllers + 1);
        for round in aimed_rounds(&config, Some(aim), 10) {
            assert!(round.episodes().eq([aim.name]));
            assert_eq!(round.program().to_string().parse(), Ok(round.program()));
        }
        assert_eq!(RoundConfig { has_eligible_replicas: false, ..config }.aims(), []);
    }
}

#[test]
fn precise_fault_parses_back_and_is_healed_before_the_next_expectation() {
    let (config, rng) = (config(PowerLoss::AnyNodes), &mut ChaCha8Rng::seed_from_u64(1));
    for round in rounds(&config, 6) {
        for (stage, _) in round.open_stages() {
            for class in points().iter().flat_map(|point| point.classes(&config)) {
                let (point, node, last) = (class.point.clone(), NodeName::new(1), config.session);
                let site = Site { point, node, stage, count: 9, last };
                let (program, id) =
                    round.clone().with_fault_at((&site, &class), &config, rng).unwrap();
                let later = program.steps.iter().skip_while(|step| step.id != Some(id));
                let mut until_expectation = later.take_while(|step| !step.is_expectation());
                assert!(until_expectation.any(|step| step.action == Action::Heal(id)), "{program}");
                assert_eq!(program.to_string().parse(), Ok(program));
            }
        }
    }
}

#[test]
fn every_class_of_a_family_is_tried_before_one_is_repeated() {
    let (config, rng) = (config(PowerLoss::AnyNodes), &mut ChaCha8Rng::seed_from_u64(1));
    let classes: Vec<_> = points()[3..].iter().flat_map(|point| point.classes(&config)).collect();
    let mut tried = BTreeMap::new();
    for turn in 1..=classes.len() {
        let next = least_tried(classes.clone(), |it| tried.get(it).copied().unwrap_or(0), rng);
        assert_eq!(tried.insert(next.unwrap(), 1), None);
        let points: BTreeSet<_> = tried.keys().map(|class| &class.point).collect();
        assert_eq!(points.len(), turn.min(2), "the points take turns");
    }
}
