//! End-to-end tests against real clusters, built as a single test binary.
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "tests panic on failure and print what they skipped"
)]

mod acls;
mod app_runs;
mod app_shapes;
mod applications;
mod bad_input;
mod bench;
mod client_crashes;
mod client_drivers;
mod clients;
mod comparison;
mod compose;
mod compose_file;
mod containers;
#[path = "../../crates/cluster/tests/contract/mod.rs"]
mod contract;
mod controller_model;
mod coverage;
mod driver;
#[path = "../../crates/cluster/tests/needs/engine.rs"]
mod engine;
mod every_version;
mod evidence;
mod existing_cluster;
mod failpoints;
mod features;
mod findings;
mod follow_up;
mod fork_workflow;
mod gateway;
mod guide;
mod harmless;
mod harness;
mod histories;
mod hooks;
mod host_network;
mod hunt;
mod interrupted;
mod kafka_builds;
mod kafka_configs;
mod kafka_findings;
mod kafka_home;
mod kafka_tools;
mod kubernetes;
mod ledger;
mod librdkafka;
mod lies;
mod log_phrases;
mod loopback;
mod manual_cluster;
mod mock_cluster;
mod namespaces;
#[path = "../../crates/cluster/tests/needs/mod.rs"]
mod needs;
mod nights;
mod pages;
mod records;
mod removals;
mod replay;
mod rounds;
mod runs;
#[path = "../../checkers/tests/every_record/sample_seed.rs"]
mod sample_seed;
mod scenarios;
mod selection;
mod system_directory;
mod watch;

use libtest_mimic::Trial;
use nix::sys::signal::Signal;

use needs::Need::{
    Chromium, Disks, Docker, Kafka, Kcat, Maven, Namespaces, OneCore, Serial, SlowDisks, TwoCores,
};
use needs::{Need, trial};

fn main() {
    app_runs::run_processor_if_requested();
    app_shapes::run_application_if_requested();
    lies::run_relay_if_requested();
    removals::run_relay_if_requested();
    contract::play_role();
    namespaces::run_case_if_requested();
    let arguments = needs::arguments();
    let trials: Vec<Trial> = [
        bad_input::trials(),
        whole_runs(),
        interruptions(),
        scenarios::trials(),
        containers::trials(),
        system_directories(),
        others(),
    ]
    .into_iter()
    .flatten()
    .chain(acls::trials())
    .chain(app_runs::trials())
    .chain(app_shapes::trials())
    .chain(applications::trials())
    .chain(client_crashes::trials())
    .chain(client_drivers::trials())
    .chain(compose::trials())
    .chain(compose_file::trials())
    .chain(controller_model::trials())
    .chain(coverage::trials())
    .chain(existing_cluster::trials())
    .chain(failpoints::trials())
    .chain(features::trials())
    .chain(guide::trials())
    .chain(harmless::trials())
    .chain(harness::trials())
    .chain(hooks::trials())
    .chain(kafka_configs::trials())
    .chain(log_phrases::trials())
    .chain(kafka_builds::trials())
    .chain(kafka_findings::trials())
    .chain(findings_of_nights())
    .chain(kafka_home::trials())
    .chain(ledger::trials())
    .chain(librdkafka::trials())
    .chain(lies::trials())
    .chain(mock_cluster::trials())
    .chain(namespaces::trials())
    .chain(records::trials())
    .chain(removals::trials())
    .chain(kubernetes::trials())
    .collect();
    needs::run_in_turns(&arguments, selection::mark_long(trials), &selection::turns());
}

fn runs_on_each_system() -> Vec<Trial> {
    let mut trials = Vec::new();
    for system in ["highwater", "kafka"] {
        let mut on = |name: &str, needs: &[Need], case: fn(&str)| {
            trials.push(trial(&format!("runs::{system}_{name}"), needs, move || case(system)));
        };
        let (host, image) = if system == "kafka" {
            ([Namespaces, Kafka].as_slice(), [Docker, Kafka, Serial].as_slice())
        } else {
            // A debug build needs more than one core for 300 sends a second.
            ([Namespaces, TwoCores].as_slice(), [Docker, TwoCores, Serial].as_slice())
        };
        on("in_namespaces_is_valid_and_recheck_agrees", host, |system| {
            runs::valid_and_recheck_agrees(system, "namespaces");
        });
        on("in_docker_is_valid_and_recheck_agrees", image, |system| {
            runs::valid_and_recheck_agrees(system, "docker");
        });
        on(
            "default_run_exposes_an_unsafe_config",
            host,
            runs::default_run_exposes_an_unsafe_config,
        );
        on("separate_controllers", host, runs::separate_controllers);
        on(
            "an_unclean_election_loses_acknowledged_writes",
            host,
            runs::an_unclean_election_loses_acknowledged_writes,
        );
        let name = format!("runs::{system}_works_without_root");
        trials.push(trial(&name, host, move || runs::works_without_root(system)));
    }
    trials
}

fn whole_runs() -> Vec<Trial> {
    let mut trials = runs_on_each_system();
    trials.push(trial(
        "runs::kafka_broker_starts_after_the_first_commit",
        &[Namespaces, Kafka],
        runs::broker_starts_after_the_first_commit,
    ));
    trials.push(trial(
        "runs::late_fault_of_a_script_lasts_as_long_as_planned",
        &[Namespaces],
        runs::late_fault_of_a_script_lasts_as_long_as_planned,
    ));
    trials.push(trial(
        "runs::starts_from_a_private_mount",
        &[Namespaces],
        runs::starts_from_a_private_mount,
    ));
    trials.push(trial(
        "histories::application_records_are_checked",
        &[],
        histories::application_records_are_checked,
    ));
    trials.push(trial(
        "histories::history_round_trips_through_jepsen",
        &[],
        histories::history_round_trips_through_jepsen,
    ));
    trials.push(trial(
        "hunt::correct_broker_has_no_findings",
        &[Namespaces, TwoCores],
        hunt::correct_broker_has_no_findings,
    ));
    trials.push(trial(
        "watch::outage_is_reported_and_verdict_is_valid",
        &[],
        watch::outage_is_reported_and_verdict_is_valid,
    ));
    trials.push(trial(
        "watch::consumed_records_that_disappear_later_are_lost",
        &[],
        watch::consumed_records_that_disappear_later_are_lost,
    ));
    trials.push(trial(
        "rounds::failed_lane_is_shrunk_to_a_scenario_that_needs_the_bug",
        &[Namespaces, TwoCores],
        rounds::failed_lane_is_shrunk_to_a_scenario_that_needs_the_bug,
    ));
    trials.push(trial(
        "rounds::request_that_overlaps_reaches_the_broker_beside_its_retry",
        &[Namespaces],
        rounds::request_that_overlaps_reaches_the_broker_beside_its_retry,
    ));
    trials.push(trial(
        "rounds::session_ends_at_a_loss_of_an_earlier_rounds_records",
        &[Namespaces],
        rounds::session_ends_at_a_loss_of_an_earlier_rounds_records,
    ));
    trials.push(trial(
        "nights::scenario_tests_the_program_of_the_suite",
        &[Namespaces],
        nights::scenario_tests_the_program_of_the_suite,
    ));
    trials.push(trial("hunt::print_plan_starts_no_run", &[], hunt::print_plan_starts_no_run));
    trials.push(trial(
        "runs::highwater_open_file_limit_is_not_a_violation",
        &[Namespaces],
        runs::open_file_limit_is_not_a_violation,
    ));
    trials.push(trial(
        "runs::highwater_lanes_are_valid_across_a_restart",
        &[Namespaces],
        runs::lanes_are_valid_across_a_restart,
    ));
    trials.push(trial(
        "runs::highwater_the_active_controller_restarts_under_load",
        &[Namespaces],
        runs::the_active_controller_restarts_under_load,
    ));
    trials.extend(runs_with_storage_faults());
    trials
}

fn runs_with_storage_faults() -> Vec<Trial> {
    vec![
        trial(
            "runs::highwater_disk_full_heals_after_disk_error",
            &[Namespaces, Disks],
            runs::disk_full_heals_after_disk_error,
        ),
        trial(
            "runs::highwater_disk_full_heals_during_power_off",
            &[Namespaces, Disks],
            runs::disk_full_heals_during_power_off,
        ),
        trial(
            "runs::highwater_lose_tail_spares_synced_records",
            &[Namespaces],
            runs::lose_tail_spares_synced_records,
        ),
        trial(
            "system_directory::prepared_files_survive_a_power_loss",
            &[Namespaces, Disks],
            system_directory::prepared_files_survive_a_power_loss,
        ),
        trial(
            "runs::highwater_power_off_kills_the_nodes",
            &[Namespaces, Disks],
            runs::power_off_kills_the_nodes,
        ),
    ]
}

fn interruptions() -> Vec<Trial> {
    let mut trials = Vec::new();
    for (backend, needs) in [("namespaces", &[Namespaces][..]), ("docker", &[Docker, Serial])] {
        for phase in interrupted::PHASES {
            for signal in phase.signals {
                let name = format!("interrupted::{signal}_while_{}_on_{backend}", phase.name);
                trials.push(trial(&name, needs, move || {
                    interrupted::case("highwater", backend, phase, *signal);
                }));
            }
        }
    }
    trials.push(trial("interrupted::kafka_starting", &[Namespaces, Kafka], || {
        interrupted::case("kafka", "namespaces", interrupted::PHASES[0], Signal::SIGKILL);
    }));
    trials.push(trial(
        "interrupted::second_signal_aborts",
        &[Namespaces],
        interrupted::second_signal_aborts,
    ));
    trials.push(trial(
        "interrupted::killed_while_a_disk_becomes_slow",
        &[Namespaces, SlowDisks],
        interrupted::killed_while_a_disk_becomes_slow,
    ));
    trials
}

fn system_directories() -> Vec<Trial> {
    let here = [Namespaces];
    vec![
        trial(
            "system_directory::described_system_runs_but_is_not_replayed_implicitly",
            &here,
            system_directory::described_system_runs_but_is_not_replayed_implicitly,
        ),
        trial(
            "system_directory::broker_may_choose_its_id_and_advertised_port",
            &here,
            system_directory::broker_may_choose_its_id_and_advertised_port,
        ),
        trial(
            "system_directory::run_is_unknown_if_only_the_rig_can_read",
            &here,
            system_directory::run_is_unknown_if_only_the_rig_can_read,
        ),
        trial(
            "system_directory::services_start_first_and_are_targets_of_faults",
            &here,
            system_directory::services_start_first_and_are_targets_of_faults,
        ),
    ]
}

fn findings_of_nights() -> Vec<Trial> {
    vec![
        trial(
            "findings::defect_is_new_ongoing_bisected_and_fixed",
            &[Namespaces],
            findings::defect_is_new_ongoing_bisected_and_fixed,
        ),
        trial(
            "findings::defect_of_the_baseline_passes_until_the_baseline_is_fixed",
            &[Namespaces, Chromium, OneCore],
            findings::defect_of_the_baseline_passes_until_the_baseline_is_fixed,
        ),
        trial(
            "follow_up::failed_run_gets_its_owner_commit_and_test",
            &[Namespaces, Need::Git, OneCore],
            follow_up::failed_run_gets_its_owner_commit_and_test,
        ),
        trial(
            "fork_workflow::finding_is_explained_bisected_and_accepted_from_its_artifact",
            &[Namespaces, Need::Git, OneCore],
            fork_workflow::finding_is_explained_bisected_and_accepted_from_its_artifact,
        ),
    ]
}

fn others() -> Vec<Trial> {
    let here = [Namespaces];
    vec![
        trial("manual_cluster::on_namespaces", &[Namespaces, Serial], || {
            manual_cluster::up_status_exec_down("highwater", "namespaces");
        }),
        trial("manual_cluster::on_docker", &[Docker, Serial], || {
            manual_cluster::up_status_exec_down("highwater", "docker");
        }),
        trial("manual_cluster::kafka", &[Namespaces, Kafka, Serial], || {
            manual_cluster::up_status_exec_down("kafka", "namespaces");
        }),
        trial("bench::records_all_metrics", &here, bench::records_all_metrics),
        trial("bench::stored_benches_are_compared", &[], bench::stored_benches_are_compared),
        trial("evidence::a_failed_case_keeps_its_run", &[], evidence::a_failed_case_keeps_its_run),
        trial(
            "bench::failed_measurement_reports_its_reason",
            &here,
            bench::failed_measurement_reports_its_reason,
        ),
        trial(
            "bench::an_interrupt_leaves_nothing_behind",
            &here,
            bench::an_interrupt_leaves_nothing_behind,
        ),
        trial(
            "hunt::budget_stops_a_run_and_leaves_nothing_behind",
            &here,
            hunt::budget_stops_a_run_and_leaves_nothing_behind,
        ),
        trial(
            "hunt::recurring_finding_is_confirmed_and_kept_compressed",
            &[Namespaces, OneCore],
            hunt::recurring_finding_is_confirmed_and_kept_compressed,
        ),
        trial(
            "nights::killed_nightly_resumes",
            &[Namespaces, TwoCores],
            nights::killed_nightly_resumes,
        ),
        trial(
            "comparison::scenarios_are_compared_and_reused",
            &[Namespaces],
            comparison::scenarios_are_compared_and_reused,
        ),
        trial(
            "comparison::different_response_is_confirmed_and_shrunk",
            &[Namespaces],
            comparison::different_response_is_confirmed_and_shrunk,
        ),
        trial(
            "comparison::unsettled_difference_is_found_and_can_be_accepted",
            &[Namespaces],
            comparison::unsettled_difference_is_found_and_can_be_accepted,
        ),
        trial(
            "nights::untested_shards_do_not_merge_into_a_passing_night",
            &[Namespaces],
            nights::untested_shards_do_not_merge_into_a_passing_night,
        ),
        trial(
            "pages::selecting_an_anomaly_shows_its_evidence",
            &[Chromium],
            pages::selecting_an_anomaly_shows_its_evidence,
        ),
        trial("pages::only_the_store_is_served", &[], pages::only_the_store_is_served),
        trial(
            "replay::bundle_command_reproduces_its_finding_in_a_fresh_directory",
            &[Namespaces, OneCore],
            replay::bundle_command_reproduces_its_finding_in_a_fresh_directory,
        ),
        trial(
            "replay::logged_loss_reproduces_until_acks_is_all",
            &here,
            replay::logged_loss_reproduces_until_acks_is_all,
        ),
        trial(
            "replay::small_isr_reproduces_until_there_is_another_replica",
            &here,
            replay::small_isr_reproduces_until_there_is_another_replica,
        ),
        trial("clients::kcat", &[Namespaces, Kcat, Serial], clients::kcat),
        trial("clients::compaction", &[Namespaces, Kcat, Serial], clients::compaction),
        trial("clients::kafka_tools", &[Namespaces, Kafka, Maven, Serial], kafka_tools::all),
        trial(
            "clients::every_advertised_version_is_served",
            &[],
            every_version::every_advertised_version_is_served,
        ),
    ]
}
