//! Tests librdkafka clients against broker processes that are killed and restarted.
#![allow(clippy::print_stdout, reason = "prints the node logs of a failed test")]
#![allow(clippy::unwrap_used, clippy::panic, reason = "tests fail by panicking")]

mod client;
mod groups;
mod node;
mod nodes;
mod records;
mod settings;
mod stored;
mod topics;

use libtest_mimic::{Arguments, Trial};

/// Functions with their names.
macro_rules! cases {
    ($($module:ident::$case:ident,)*) => {
        [$((stringify!($case), $module::$case as fn()),)*]
    };
}

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    if let [_, what, config] = &arguments[..]
        && what == node::BE_A_NODE
    {
        return node::be_a_node(config);
    }
    let cases = cases![
        topics::a_topic_of_an_old_name_begins_anew,
        topics::a_replica_that_was_away_begins_anew,
        topics::nobody_makes_the_metadata_log,
        topics::internal_topics_have_their_own_settings,
        records::deleted_records_stay_away,
        records::records_of_a_compacted_topic_stay,
        records::that_a_key_is_gone_is_said_from_its_first_cleaning_on,
        records::old_records_leave_a_topic_that_nobody_writes_to,
        records::a_record_from_the_future_is_refused,
        records::bad_records_are_told_from_those_beside_them,
        groups::a_static_member_that_is_back_stays_when_its_coordinator_is_killed,
        groups::a_static_member_that_is_back_during_a_rebalance_keeps_its_place,
        groups::the_first_rebalance_waits_for_late_members,
        groups::a_group_that_was_left_can_be_deleted_after_a_restart,
        groups::an_offset_of_no_topic_is_refused,
        groups::the_new_protocol_is_refused_with_an_error,
        groups::transactions_are_refused_at_once,
        nodes::a_lone_node_serves_soon_after_it_was_killed,
        nodes::nodes_that_are_stopped_together_do_not_wait,
        nodes::a_crowd_of_clients_keeps_no_replica_out,
        nodes::a_client_too_many_is_told_so,
        nodes::at_the_limit_of_open_files_topics_are_refused,
        nodes::the_limit_of_open_files_is_raised,
        settings::a_topic_is_packed_as_it_says,
        settings::settings_are_replaced_as_a_whole,
        settings::a_broker_keeps_a_setting_without_effect,
        settings::what_is_not_here_is_refused,
        stored::what_b35f487_stored_is_there,
    ];
    let trials = cases.into_iter().map(|(name, case)| {
        Trial::test(name, move || {
            case();
            Ok(())
        })
    });
    libtest_mimic::run(&Arguments::from_args(), trials.collect()).exit();
}
