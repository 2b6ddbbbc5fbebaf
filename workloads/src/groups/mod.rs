//! The `groups` workload: group membership, fencing and committed offsets.

pub(crate) mod assignments;
pub(crate) mod fenced_member;
pub(crate) mod last_member;
pub(crate) mod offsets;

use std::time::Duration;

use async_trait::async_trait;
use cluster::probe::TopicSpec;
use futures_util::future::BoxFuture;

use self::assignments::GroupAssignments;
use self::fenced_member::FencedMember;
use self::last_member::join_last;
use self::offsets::GroupOffsets;
use crate::context::Context;
use crate::stop::Stop;
use crate::topics::{SHORT_TIMERS, ledger};
use crate::workload::{Clients, Recovered, Setup, Workload};

pub(crate) struct Groups;

impl Workload for Groups {
    fn name(&self) -> &'static str {
        "groups"
    }

    fn summary(&self) -> &'static str {
        "Rebalances, commits by fenced members, and committed and deleted offsets."
    }

    fn broker_configs(&self) -> &[(&str, &str)] {
        SHORT_TIMERS
    }

    fn topics(&self, setup: &Setup<'_>) -> Vec<TopicSpec> {
        vec![ledger(setup)]
    }

    fn clients(&self, context: &Context, seed: u64) -> Box<dyn Clients> {
        Box::new(GroupClients {
            context: context.clone(),
            member: FencedMember::new(context, seed),
            offsets: GroupOffsets::new(context, seed),
            assignments: GroupAssignments::new(context, seed),
        })
    }
}

struct GroupClients {
    context: Context,
    member: FencedMember,
    offsets: GroupOffsets,
    assignments: GroupAssignments,
}

#[async_trait(?Send)]
impl Clients for GroupClients {
    fn run<'a>(&'a mut self, duration: Duration, stop: &'a Stop) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            tokio::join!(
                self.member.run(duration, stop),
                self.offsets.run(duration, stop),
                self.assignments.run(duration, stop)
            );
        })
    }

    async fn finish(&mut self, recovered: Recovered) {
        tokio::join!(
            self.member.finish(recovered.timeout),
            self.offsets.finish(recovered.timeout),
            join_last(&self.context, recovered.has_stuck_consumers)
        );
    }
}
