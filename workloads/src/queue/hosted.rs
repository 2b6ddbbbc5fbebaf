//! The clients that the library interface runs on behalf of its caller.

use tokio::sync::Mutex;

use crate::client_set::ClientSet;
use crate::context::Context;
use crate::registry::{EXTRA_TOPICS, select, with_queue};
use crate::users::ScriptedUsers;

/// The clients of a program that runs its phases through `QueueClients`. Highwater's runs own
/// their [`ClientSet`] and leave this one unused.
pub(crate) struct Hosted {
    pub(crate) clients: ClientSet,
    pub(crate) users: Mutex<ScriptedUsers>,
}

impl Hosted {
    pub(crate) fn new(context: &Context) -> Self {
        let others = select(if context.plan.extra_topics { &EXTRA_TOPICS } else { &[] });
        let users = Mutex::new(ScriptedUsers::new(context));
        Self { clients: ClientSet::new(with_queue(&others)), users }
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = String> {
        self.clients.groups()
    }
}
