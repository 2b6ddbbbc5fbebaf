//! The tests that every backend must pass.

mod auxiliary;
mod file_calls;
mod impairments;
mod links;
mod processes;

pub(crate) use auxiliary::auxiliary_nodes;
pub(crate) use links::{Lan, play_role};
pub(crate) use processes::Case;

/// Returns all test cases with their names. The backend must intercept file system calls.
pub(crate) fn cases() -> Vec<(&'static str, Case)> {
    let faults: [(&str, Case); 11] = [
        ("links_are_blocked_per_direction_and_fault", |lan| {
            Box::pin(links::links_are_blocked_per_direction_and_fault(lan))
        }),
        ("partition_stalls_established_connections", |lan| {
            Box::pin(links::partition_stalls_established_connections(lan))
        }),
        ("blocking_one_listener_leaves_the_other_open", |lan| {
            Box::pin(links::blocking_one_listener_leaves_the_other_open(lan))
        }),
        ("partition_survives_node_restart", |lan| {
            Box::pin(links::partition_survives_node_restart(lan))
        }),
        ("impairments_have_the_configured_effect", |lan| {
            Box::pin(impairments::impairments_have_the_configured_effect(lan))
        }),
        ("crash_after_call_lets_it_complete", |lan| {
            Box::pin(file_calls::crash_after_call_lets_it_complete(lan))
        }),
        ("delayed_call_matches_renamed_file", |lan| {
            Box::pin(file_calls::delayed_call_matches_renamed_file(lan))
        }),
        ("other_netfilter_rules_are_preserved", |lan| {
            Box::pin(impairments::other_netfilter_rules_are_preserved(lan))
        }),
        ("client_packets_are_impaired_where_they_arrive", |lan| {
            Box::pin(impairments::client_packets_are_impaired_where_they_arrive(lan))
        }),
        ("rate_limit_survives_node_restart", |lan| {
            Box::pin(impairments::rate_limit_survives_node_restart(lan))
        }),
        ("rate_limit_does_not_apply_to_probes", |lan| {
            Box::pin(impairments::rate_limit_does_not_apply_to_probes(lan))
        }),
    ];
    processes::cases().into_iter().chain(faults).collect()
}
