//! Checks that a consumer that joins the `queue` workload's group after recovery is assigned every
//! partition.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::deadline::Deadline;
use history::conformance::{AttemptValue, Outcome};
use history::observation::Check;
use history::{Expiry, Key, RebalanceKind};

use super::attempt::Attempt;
use super::observation::{Abort, pending, values};
use crate::clients::api::DriverError;
use crate::shared::thread::on_thread;
use crate::workload::context::Context;

pub(super) const SUITE: &str = "last-member";
const CHECK: &str = Check::LastMember.id();
/// Timeout for the assignment, in addition to the session timeout that evicts earlier members.
const LIMIT: Duration = Duration::from_secs(20);
/// Poll timeout.
const POLL: Duration = Duration::from_millis(100);

/// Joins the group, waits for every partition and leaves. That takes too long to repeat.
/// `has_stuck_consumers` means that earlier consumers may still be members.
pub(super) async fn run(
    mut attempt: Attempt,
    context: &Context,
    has_stuck_consumers: bool,
) -> AttemptValue {
    let (plan, mut expiry) = (&context.plan, None);
    attempt.watch_cluster().await;
    let result = async {
        if !(0..plan.consumers).any(|number| plan.consumer.subscribes(number)) {
            return Err(Abort::skipped(CHECK, "no consumer subscribes"));
        } else if has_stuck_consumers {
            return Err(Abort::skipped(CHECK, "a consumer that has not closed may own partitions"));
        }
        let failed = |reason: String| Abort::new(CHECK, "", Outcome::Transport(reason));
        // A client driver may omit rebalances from a failed poll.
        let joining = context.clone().with_own_client();
        let joined = async { on_thread(SUITE, move || join(&joining))?.joined().await };
        let joined = joined.await.map_err(|error| failed(error.to_string()))?;
        let unassigned;
        (unassigned, expiry) = joined.map_err(|error| failed(error.to_string()))?;
        let describe = |keys: Vec<&str>| format!("the unassigned partitions {keys:?}");
        let actual = describe(unassigned.iter().map(Key::as_str).collect());
        let seen = values(CHECK, &plan.consumer.group, &describe(Vec::new()), &actual);
        attempt.observe(if let Some(expiry) = expiry { pending(seen, expiry) } else { seen });
        Ok(())
    };
    let result = result.await;
    AttemptValue { one_shot: true, expiry, ..attempt.finish(SUITE, result).await }
}

/// Returns the partitions that were not assigned, and why the wait for them ended.
fn join(context: &Context) -> Result<(BTreeSet<Key>, Option<Expiry>), DriverError> {
    let Context { plan, partitions: keys, .. } = context;
    let group = plan.consumer.group.as_str();
    let mut reader =
        context.driver.consumer(&context.consumer_spec("highwater-last-member", group))?;
    let topics: Vec<&str> = plan.topics.iter().map(String::as_str).collect();
    reader.subscribe(&topics)?;
    let limit = Duration::from_millis(plan.consumer.session_timeout_ms.into()) + LIMIT;
    let deadline = Deadline::after(limit);
    let mut lacks: BTreeSet<Key> = keys.all().iter().map(|target| target.key.clone()).collect();
    let mut min_unassigned = lacks.len();
    let expiry = loop {
        let expiry = deadline.expiry();
        for rebalance in reader.poll(POLL, 1).rebalances {
            for key in rebalance.keys {
                match rebalance.event {
                    RebalanceKind::Assign => lacks.remove(&key),
                    RebalanceKind::Revoke => lacks.insert(key),
                };
            }
        }
        if lacks.is_empty() {
            break None;
        } else if lacks.len() < min_unassigned {
            min_unassigned = lacks.len();
            deadline.progress();
        } else if expiry.is_some() {
            break expiry;
        }
    };
    context.closing.close(reader);
    Ok((lacks, expiry))
}
