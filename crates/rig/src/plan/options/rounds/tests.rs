use workloads::generate_lanes;

use super::*;
use crate::plan::options::patch::tests::patch;
use crate::scenario::{Scenario, scenario_file};

#[test]
fn round_on_any_drawn_cluster_is_a_valid_scenario_file() {
    for flags in ["", "--system kafka", "--system kafka:3.9.1 --upgrade-to kafka:4.1.1"] {
        for seed in 0..20 {
            let base = draw_cluster(&patch(flags), seed, true).unwrap();
            let aim = aims(&base).get(usize::try_from(seed).unwrap() % 16).copied();
            let round =
                RoundPlan::new(&base, 3, &RoundFaults { seed, aim, ..Default::default() }).unwrap();
            assert!(round.plan.workloads().is_empty());
            let plan = round.with_lanes(generate_lanes(seed, 2, round.round.phases()));
            let text =
                scenario_file(&plan).unwrap_or_else(|error| panic!("{flags} {seed}: {error}"));
            assert_eq!(Scenario::parse("s", &text).unwrap().lane, plan.lanes, "{text}");
        }
    }
}

#[test]
fn clusters_vary_but_keep_the_users_configs_and_have_no_newer_feature() {
    let flags = patch("--system kafka:3.5.2 --system-config num.io.threads=3");
    let clusters: Vec<_> =
        (0..60).map(|it| draw_cluster(&flags, it, false).unwrap().cluster).collect();
    let values = |name: &str| {
        let all = clusters.iter().filter_map(|it| it.system_config.get(name).map(String::as_str));
        Vec::from_iter(all.collect::<BTreeSet<_>>())
    };
    assert_eq!(values("num.io.threads"), ["3"]);
    assert_eq!(values("metadata.version"), ["3.3", "3.4"]);
    assert!(values("transaction.version").is_empty());
    assert_eq!(clusters.iter().map(|it| it.brokers).collect::<BTreeSet<_>>(), [1, 3, 4].into());
    assert!(clusters.iter().all(|it| !it.node_needs.contains(&Needs::Disks)));
}

#[test]
fn operator_episodes_occur_only_on_clusters_that_support_them() {
    use FaultKind as K;
    let all = [
        K::REMOVE_CONTROLLER,
        K::REPLACE_CONTROLLER,
        K::DECOMMISSION,
        K::MOVE_LOG_DIR,
        K::REMOTE_STORE,
    ];
    for (flags, expected) in
        [("", &[][..]), ("--system kafka:3.5.2", &[K::DECOMMISSION]), ("--system kafka", &all)]
    {
        let mut faults = BTreeSet::new();
        for seed in 0..30 {
            let base = draw_cluster(&patch(flags), seed, false).unwrap();
            let config = round_config(&base);
            for number in 0..8 {
                let program =
                    generate_round(&config, None, &mut stream(seed, &number.to_string())).program();
                faults.extend(program.steps.iter().filter_map(nemesis::Step::fault));
            }
            assert_eq!(base.cluster.has_remote_faults(), base.cluster.features.tiered_storage);
        }
        faults.retain(|it| all.contains(it));
        assert_eq!(Vec::from_iter(faults), expected, "{flags}");
    }
}

#[test]
fn scenario_must_run_each_phase_of_its_lanes_once_and_in_order() {
    let check = |steps: &str, names: &[&str]| {
        let lanes = names.iter().map(|name| format!("[[lane]]\nname='{name}'\nphases=[[],[]]\n"));
        let text =
            format!("title='x'\nabout='y'\nsteps='''{steps}'''\n{}", lanes.collect::<String>());
        Scenario::parse("s", &text).err().unwrap_or_default()
    };
    assert_eq!(check("lanes 0\nlanes 1 over 2s", &["a", "b"]), "");
    assert!(check("lanes 1\nlanes 0", &["a"]).contains("`lanes 0` to `lanes 1`"));
    assert!(check("lanes 0", &["a"]).contains("`lanes 0` to `lanes 1`"));
    assert!(check("lanes 0", &[]).contains("[[lane]]"));
    assert!(check("lanes 0\nlanes 1", &["a", "a"]).contains("two lanes"));
    assert!(check("lanes 0\nlanes 1", &["a b"]).contains("letters"));
}
