//! The `admin` workload: changes to topics, configs, users and replica assignments.

pub(crate) mod metadata;
pub(crate) mod producer_ids;
pub(crate) mod reassignment;
pub(crate) mod recreated_topic;
pub(crate) mod scram_users;
pub(crate) mod topic_limits;
