//! Tests librdkafka clients against broker processes that are killed and restarted.

mod client;
mod groups;
mod node;
mod nodes;
mod records;
mod settings;
mod stored;
mod topics;
mod transactions;

use libtest_mimic::Trial;

use crate::needs::trial;

/// Builds an array of (name, function) pairs from test function paths.
macro_rules! cases {
    ($($module:ident::$case:ident,)*) => {
        [$((concat!("librdkafka::", stringify!($module), "::", stringify!($case)), $module::$case as fn()),)*]
    };
}

pub(crate) fn trials() -> Vec<Trial> {
    let cases = cases![
        topics::recreated_topic_starts_empty,
        topics::offline_replica_discards_log_of_deleted_topic,
        topics::metadata_topic_cannot_be_created,
        topics::internal_topics_have_fixed_configs,
        records::deleted_records_do_not_reappear,
        records::delete_records_is_rejected_on_compacted_topic,
        records::tombstone_retention_starts_at_first_compaction,
        records::retention_applies_to_idle_topic,
        records::future_timestamp_is_rejected,
        records::record_errors_identify_invalid_records,
        groups::rejoined_static_member_survives_coordinator_crash,
        groups::static_member_can_rejoin_during_rebalance,
        groups::the_first_rebalance_waits_for_late_members,
        groups::empty_group_can_be_deleted_after_restart,
        groups::commit_for_unknown_topic_is_rejected,
        groups::consumer_group_rebalances_and_survives_coordinator_crash,
        transactions::aborted_and_fenced_transactions_are_invisible,
        transactions::open_transaction_survives_killing_every_broker,
        transactions::transactions_written_by_earlier_releases_are_readable,
        nodes::single_node_recovers_quickly_after_kill,
        nodes::killed_controller_is_fenced_before_its_session_ends,
        nodes::simultaneous_shutdown_does_not_hang,
        nodes::connection_limit_does_not_block_replication,
        nodes::client_over_connection_limit_gets_an_error,
        nodes::open_file_limit_rejects_new_topics,
        nodes::the_limit_of_open_files_is_raised,
        settings::batches_use_topic_compression_type,
        settings::alter_configs_replaces_all_configs,
        settings::ignored_broker_config_is_stored,
        settings::unsupported_configs_are_rejected,
        stored::data_written_by_earlier_releases_is_readable,
        stored::gap_limit_and_static_min_isr_of_8f52f42c_are_kept,
        stored::transactions_and_offsets_of_86e889a5_are_kept,
        stored::consumer_group_of_8f52f42c_keeps_its_assignment_epochs,
    ];
    cases.map(|(name, case)| trial(name, &[], case)).into()
}
