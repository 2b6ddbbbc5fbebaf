//! Fetches each group's committed offsets after all faults are healed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::deadline::Deadline;
use history::ObserverEvent;
use history::{CommittedUnreadValue, CommittedValue};

use super::clients::QueueClients;
use crate::clients::api::DriverError;
use crate::shared::partitions::Target;
use crate::shared::stop::Stop;
use crate::shared::thread::{ClientError, on_thread};
use crate::workload::context::Context;

/// Backoff after a failed `OffsetFetch`.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// The last error of each group whose committed offsets could not be fetched.
pub(crate) type SilentGroups = BTreeMap<String, String>;

impl QueueClients {
    /// Fetches and records the committed offsets of the queue's groups and of `others`, retrying until
    /// `limit` or `stop`. Returns the groups for which that failed. Skips the queue's groups if they
    /// made no commits.
    pub async fn committed(
        &self,
        others: Vec<String>,
        limit: Duration,
        stop: &Stop,
    ) -> Result<SilentGroups, ClientError> {
        let context = self.context().with_own_client();
        let plan = &context.plan;
        let of_queue = (0..plan.consumers).map(|number| plan.consumer.group_of(number));
        let of_queue = of_queue.filter(|_| context.journal.has_commits());
        let groups = of_queue.chain(others).collect();
        let stop = stop.clone();
        on_thread("committed", move || fetch_all(&context, groups, &Deadline::after(limit), &stop))?
            .joined()
            .await
    }
}

fn fetch_all(
    context: &Context,
    groups: BTreeSet<String>,
    deadline: &Deadline,
    stop: &Stop,
) -> SilentGroups {
    let mut silent = SilentGroups::new();
    for group in groups {
        loop {
            let asked_ns = context.journal.now_ns();
            match fetch(context, &group) {
                Ok(offsets) => {
                    let value = CommittedValue { group, asked_ns, offsets };
                    context.journal.observe(ObserverEvent::Committed(value));
                    break;
                }
                Err(error) if deadline.expiry().is_some() || stop.wait(RETRY_AFTER) => {
                    // The deadline is shared, so a later group may have had only one attempt.
                    let timing = deadline.timing(deadline.expiry().filter(|_| silent.is_empty()));
                    let value = CommittedUnreadValue {
                        group: group.clone(),
                        error: error.to_string(),
                        timing,
                    };
                    context.journal.observe(ObserverEvent::CommittedUnread(value));
                    silent.insert(group, error.to_string());
                    break;
                }
                Err(error) => {
                    tracing::debug!(group, %error, "cannot fetch committed offsets yet; retrying");
                }
            }
        }
    }
    silent
}

fn fetch(context: &Context, group: &str) -> Result<BTreeMap<String, Option<i64>>, DriverError> {
    // This client never subscribes, so it does not join the group.
    let client = context.driver.consumer(&context.consumer_spec("highwater-committed", group))?;
    let partitions: Vec<_> = context.partitions.all().iter().map(Target::topic_partition).collect();
    client.committed(&partitions)
}
