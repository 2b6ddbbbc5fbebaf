//! Sets up the records of a run's clients, and their verification.

use std::sync::Arc;

use nemesis::Program;
use workloads::QueueClients;
use workloads::RecordVerifier;

use crate::plan::Plan;
use crate::plan::run_config::{compacted_topics, record_setup};

/// Configures `clients` before their first send. Finish the returned verifier after the last read.
pub fn start_verifying(
    plan: &Plan,
    program: &Program,
    clients: &QueueClients,
) -> Arc<RecordVerifier> {
    if !compacted_topics(plan, program).is_empty() {
        clients.enable_record_keys();
    }
    if let Some(max_value_bytes) = plan.vary_records {
        clients.vary_records(plan.seed, max_value_bytes);
    }
    let verifier = clients.verifier();
    verifier.start(record_setup(plan, program));
    verifier
}
