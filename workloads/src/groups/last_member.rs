//! Checks that a consumer that joins the workload's group after recovery is assigned every
//! partition.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::deadline::Deadline;
use history::observation::{Check, ErrorKind, Observed, Pending, RequestError, Unmet};
use history::{Expiry, Key, RebalanceKind};

use crate::context::Context;
use crate::driver::api::DriverError;
use crate::journal::millis;
use crate::protocol::observe::CheckLog;
use crate::thread::{ClientError, on_thread};

/// Timeout for the assignment, in addition to the session timeout that evicts earlier members.
const LIMIT: Duration = Duration::from_secs(20);
/// Poll timeout.
const POLL: Duration = Duration::from_millis(100);

/// Joins the group, waits for every partition and leaves. `has_stuck_clients` means that earlier
/// consumers may still be members.
pub(crate) async fn join_last(context: &Context, has_stuck_clients: bool) {
    let plan = &context.plan;
    let log = CheckLog::new(&context.journal, Check::LastMember, &plan.consumer.group);
    if !(0..plan.consumers).any(|number| plan.consumer.subscribes(number)) {
        return log.skip("no consumer subscribes");
    }
    if has_stuck_clients {
        return log.skip("a consumer that has not closed may still own partitions");
    }
    // A client driver may omit rebalances from a failed poll.
    let joining = context.clone().with_own_client();
    let joined = async {
        let settings = |reason: DriverError| ClientError::Settings {
            client: "consumer",
            reason: reason.into(),
        };
        on_thread("last-member", move || join(&joining))?.joined().await?.map_err(settings)
    };
    log.record(joined.await.unwrap_or_else(|error| {
        let error = RequestError { kind: ErrorKind::Client, message: error.to_string() };
        let unmet = Unmet { expiry: Expiry::HardLimit, pending: Pending::Error(error) };
        Observed::Waited { waited_ms: 0, unmet: Some(unmet) }
    }));
}

fn join(context: &Context) -> Result<Observed, DriverError> {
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
    let unmet = loop {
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
        } else if let Some(expiry) = expiry {
            let pending = Pending::Unassigned(lacks.iter().map(ToString::to_string).collect());
            break Some(Unmet { expiry, pending });
        }
    };
    context.closing.close(reader);
    Ok(Observed::Waited { waited_ms: millis(deadline.elapsed()), unmet })
}
