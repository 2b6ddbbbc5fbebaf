use std::collections::{BTreeMap, BTreeSet};

use history::combination::FollowerState;
use rand::SeedableRng as _;

use super::super::tests::config;
use super::*;

fn steered(config: &EpisodeConfig, has_fast_nodes: bool) -> SteeredConfig {
    let focus = Focus {
        partition: Key::new("t", 0),
        replicas: (1..=config.replicas).map(NodeName::new).collect(),
        mirror: Some(Key::new("t", 1)),
        idle: Some(Key::new("t", 2)),
    };
    let tolerable_delay = Some(Duration::from_millis(200));
    SteeredConfig { focuses: vec![focus], has_fast_nodes, loses_unsynced: true, tolerable_delay }
}

fn cycle(config: &EpisodeConfig, has_fast_nodes: bool) -> Program {
    let steered = steered(config, has_fast_nodes);
    steered_episodes(config, &steered, 1, &mut ChaCha8Rng::seed_from_u64(1))
}

/// Returns enough cycles for the whole table.
fn all_cycles(config: &EpisodeConfig) -> Program {
    let cycles = Combination::all().count().div_ceil(COMBINATIONS_PER_CYCLE) as u64;
    steered_episodes(config, &steered(config, true), cycles, &mut ChaCha8Rng::seed_from_u64(1))
}

#[test]
fn cycles_have_an_episode_for_each_combination_before_they_repeat_one() {
    let program = all_cycles(&config(3));
    let blocks = program.steps.chunk_by(|_, next| next.aims().is_none());
    let of_table = blocks.filter(|it| it[0].to_string().contains("named combination"));
    // The IDs of faults differ between any two episodes.
    let actions = |block: &[Step]| {
        let kept = block[1..].iter().filter(|it| !matches!(it.action, Action::Heal(_)));
        kept.map(|it| it.action.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(of_table.map(actions).collect::<BTreeSet<_>>().len(), Combination::all().count());
    assert_eq!(program.to_string().parse(), Ok(program));
}

#[test]
fn first_cycle_has_the_states_that_no_recipe_reaches_and_over_many_seeds_every_cell() {
    let mut drawn = BTreeSet::new();
    for seed in 0..1_000 {
        let cells = table::cells(&config(3), &mut ChaCha8Rng::seed_from_u64(seed));
        let first = &cells[..COMBINATIONS_PER_CYCLE];
        for state in [FollowerState::FarDiverged, FollowerState::JoiningLoneLeader] {
            assert!(first.iter().any(|it| it.state == state), "seed {seed}: {first:?}");
        }
        drawn.extend(first.iter().copied());
    }
    assert_eq!(drawn, Combination::all().collect());
}

#[test]
fn each_episode_resumes_the_transactions_that_it_pauses_and_a_round_pauses_none() {
    let config = config(3);
    let switches = |steps: &[Step]| -> Vec<bool> {
        let switch =
            |it: &Step| if let Action::Transactions(on) = it.action { Some(on) } else { None };
        steps.iter().filter_map(switch).collect()
    };
    let steps = all_cycles(&config).steps;
    let all: BTreeSet<_> = steps.split(|it| it.aims().is_some()).map(switches).collect();
    assert_eq!(all, [vec![], vec![false, true]].into());
    for aim in aims((&config, &steered(&config, true))) {
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let episode = announced_episode((&config, &steered(&config, true)), aim, rng).unwrap();
        assert!(switches(&episode.steps).is_empty(), "{aim:?}");
    }
}

#[test]
fn only_a_round_runs_lanes_at_the_moments_and_never_inside_a_chain_of_steps() {
    let config = config(3);
    assert!(cycle(&config, true).actions().all(|it| it.lane_phase().is_none()));
    for aim in aims((&config, &steered(&config, true))) {
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let episode = announced_episode((&config, &steered(&config, true)), aim, rng).unwrap();
        let phases = episode.steps.iter().filter_map(|it| it.action.lane_phase());
        assert!(episode.moments.len() >= 3 && phases.eq(1..=episode.moments.len()), "{aim:?}");
        let mut pairs = episode.steps.windows(2);
        assert!(!pairs.any(|it| it[0].action.lane_phase().is_some() && it[1].follows), "{aim:?}");
        let program = Program { steps: episode.steps };
        assert_eq!(program.to_string().parse(), Ok(program));
    }
}

#[test]
fn former_leader_truncates_on_the_response_to_a_retry() {
    let config = config(3);
    for name in ["deposed leader returns", "crashed leader returns"] {
        let aim = aims((&config, &steered(&config, true)))
            .into_iter()
            .find(|it| it.name == name)
            .unwrap();
        let rng = &mut ChaCha8Rng::seed_from_u64(1);
        let episode = announced_episode((&config, &steered(&config, true)), aim, rng).unwrap();
        let steps: Vec<_> = episode.steps.iter().map(ToString::to_string).collect();
        let position = |text| steps.iter().position(|it| it.contains(text)).unwrap();
        assert!(position("to L intercepted") < position("to L after 1"), "{steps:#?}");
        assert!(!steps.iter().any(|it| it.contains("F,G to L after 1")), "{steps:#?}");
    }
}

#[test]
fn cycle_aims_at_every_risky_state_with_distinct_episodes() {
    let steps = cycle(&config(3), true).steps;
    let names: Vec<_> = steps.iter().filter_map(Step::block_name).collect();
    assert_eq!(BTreeSet::from_iter(&names).len(), names.len());
    let of_recipes = steps.iter().filter(|it| !it.to_string().contains("named combination"));
    let aims: Vec<_> = of_recipes.filter_map(Step::aims).collect();
    assert_eq!(aims.len(), names.len() - COMBINATIONS_PER_CYCLE);
    assert_eq!(BTreeSet::from_iter(&aims).len(), aims.len());
    let of_cluster = RiskyState::ALL.iter().filter(|it| it.is_of_replication());
    assert_eq!(BTreeSet::from_iter(&aims.concat()), of_cluster.collect());
}

#[test]
fn cycle_injects_exactly_the_listed_faults_and_equals_its_parsed_text() {
    for (replicas, has_fast_nodes) in [(3, true), (3, false), (5, true)] {
        let program = cycle(&config(replicas), has_fast_nodes);
        let faults: BTreeSet<_> = program.steps.iter().filter_map(Step::fault).collect();
        assert_eq!(faults, STEERED_FAULTS.into_iter().chain([FaultKind::LOSE_TAIL]).collect());
        assert!(program.steps.iter().all(|step| step.action.config_name().is_none()));
        assert_eq!(program.to_string().parse(), Ok(program));
    }
}

#[test]
fn every_expectation_depends_on_a_wait() {
    let steps = cycle(&config(3), true).steps;
    let mut pairs = steps.windows(2).filter(|pair| matches!(pair[1].action, Action::Expect(..)));
    assert!(pairs.clone().count() > 0);
    assert!(pairs.all(|pair| pair[1].follows && matches!(pair[0].action, Action::Await(..))));
}

#[test]
fn delayed_follower_is_expected_in_the_isr_only_after_it_has_caught_up() {
    let text = cycle(&config(3), false).to_string();
    let delayed = text.lines().skip_while(|it| !it.contains("delay responses Fetch"));
    let before: Vec<_> = delayed.take_while(|it| !it.contains("expect isr")).collect();
    let chain: Vec<_> = before.iter().rev().take_while(|it| it.starts_with("then ")).collect();
    assert!(
        chain.contains(&&"then try await leo of t-0 on F reaches end within 400ms"),
        "{chain:?}"
    );
}

#[test]
fn episode_that_loses_data_crashes_no_other_node_and_every_move_is_undone() {
    let steps = all_cycles(&config(3)).steps;
    for episode in steps.split(|step| step.aims().is_some()) {
        let faults: Vec<_> = episode.iter().filter_map(Step::fault).collect();
        let crashes = faults.iter().filter(|it| it.has_effect(history::Effect::Crash)).count();
        assert!(!faults.contains(&FaultKind::LOSE_TAIL) || crashes == 1);
        let last_moves = episode.iter().filter_map(|it| match &it.action {
            Action::Reassign(partition, _) => Some((partition, it.to_string())),
            _ => None,
        });
        for (partition, step) in last_moves.collect::<BTreeMap<_, _>>() {
            assert_eq!(step, format!("try reassign {partition} to L,F,G"));
        }
    }
    let removes_replica = |min_isr| {
        let program = all_cycles(&EpisodeConfig { min_isr, ..config(3) });
        program
            .actions()
            .any(|it| matches!(it, Action::Reassign(_, replicas) if replicas.len() < 3))
    };
    assert!(removes_replica(2) && !removes_replica(3));
}

#[test]
fn busy_partition_gives_up_a_replica_only_in_the_first_episodes() {
    let steps = all_cycles(&config(3)).steps;
    let shrunk = |episode: &[Step]| {
        episode.iter().find_map(|it| match &it.action {
            Action::Reassign(partition, replicas) if replicas.len() < 3 => Some(partition.clone()),
            _ => None,
        })
    };
    let shrunk: Vec<_> = steps.chunk_by(|_, next| next.aims().is_none()).map(shrunk).collect();
    let early = shrunk.iter().take_while(|it| **it == Some(Key::new("t", 0))).count();
    assert!((1..=1 + COMBINATIONS_PER_CYCLE).contains(&early), "{shrunk:?}");
    let later: BTreeSet<_> = shrunk[early..].iter().flatten().collect();
    assert_eq!(later, [&Key::new("t", 2)].into());
}

#[test]
fn commits_are_expected_only_if_min_isr_spares_a_follower() {
    let expects_commits = |min_isr| {
        let steps = cycle(&EpisodeConfig { min_isr, ..config(3) }, true).steps;
        steps.iter().flat_map(Step::conditions).any(|it| matches!(it, Condition::Commits(_)))
    };
    assert!(expects_commits(2) && !expects_commits(3));
}

#[test]
fn no_step_sleeps_through_a_long_lag_limit() {
    let steps = cycle(&EpisodeConfig { lag_ms: 30_000, ..config(3) }, true).steps;
    assert!(steps.iter().all(|step| step.fixed_duration() < Duration::from_secs(1)));
}
