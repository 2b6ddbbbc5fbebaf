//! Creates, alters and deletes SCRAM users, and reads them back after recovery.

mod barrier;
pub(crate) mod query;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use history::observation::{Check, Metadata, Observed};
use kafka_protocol::messages::AlterUserScramCredentialsRequest;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::protocol::StrBytes;
use rand::RngExt as _;
use wire::{Router, WireError, check_code, versions};

use self::barrier::Barrier;
use crate::clients::protocol::client::new_router;
use crate::clients::protocol::observe::{CheckLog, omitted, write_outcome};
use crate::shared::journal::Journal;
use crate::shared::rng::{Stream, stream};
use crate::workload::context::Context;
use crate::workload::{Clients, Recovered};

pub(crate) const SHA_256: i8 = 1;
pub(crate) const SHA_512: i8 = 2;
/// The minimum SCRAM iteration count that Kafka accepts.
pub(crate) const MIN_ITERATIONS: i32 = 4096;
const SALT: &[u8] = b"highwater-highwater-highwater-32";
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// A client that alters SCRAM users which no other client changes. Credentials are distinguished by
/// their iteration counts.
pub(crate) struct ScramUsers {
    journal: Arc<Journal>,
    router: Router,
    barrier: Barrier,
    users: BTreeSet<String>,
}

impl ScramUsers {
    /// Creates a client with no users. `rng` selects the broker for each request.
    pub(crate) fn new(context: &Context, mut rng: Stream) -> Self {
        Self {
            journal: Arc::clone(&context.journal),
            barrier: Barrier::new(context, rng.random(), "users"),
            router: new_router(&context.bootstrap, &[], rng),
            users: BTreeSet::new(),
        }
    }

    /// Upserts the user's credential with `iterations`, or deletes it if `None`.
    pub(crate) async fn set(
        &mut self,
        user: &str,
        iterations: Option<i32>,
    ) -> Result<(), WireError> {
        let request = alter_credential(user, SHA_256, iterations);
        let code = self.router.send_to_any(versions::SCRAM_CREDENTIALS, &request).await.and_then(
            |response| Ok(response.results.first().ok_or_else(|| omitted(user))?.error_code),
        );
        self.users.insert(user.to_owned());
        let value = iterations.map_or(Metadata::Absent, Metadata::Iterations);
        CheckLog::new(&self.journal, Check::Credential, user)
            .record(Observed::Write { value, outcome: write_outcome(&code) });
        check_code(user, code?)
    }

    /// Reads every user back from every broker.
    pub(crate) async fn finish(&mut self, budget: Duration) {
        let mut wait = self.barrier.raise(budget);
        for user in &self.users {
            let log = CheckLog::new(&self.journal, Check::Credential, user);
            self.barrier.read_back(&log, &mut wait).await;
        }
    }
}

/// The users that scenario steps alter.
pub struct ScriptedUsers(pub(crate) ScramUsers);

impl ScriptedUsers {
    pub fn new(context: &Context) -> Self {
        Self(ScramUsers::new(context, stream(0, "users")))
    }

    /// Creates or deletes a user.
    ///
    /// # Errors
    /// Returns the last error if no attempt succeeds within `limit`.
    pub async fn set(&mut self, user: &str, exists: bool, limit: Duration) -> Result<(), String> {
        let started = Instant::now();
        while let Err(error) = self.0.set(user, exists.then_some(MIN_ITERATIONS)).await {
            if started.elapsed() >= limit {
                return Err(error.to_string());
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        Ok(())
    }
}

#[async_trait(?Send)]
impl Clients for ScriptedUsers {
    async fn finish(&mut self, recovered: Recovered) {
        self.0.finish(recovered.timeout).await;
    }
}

/// Builds a request that upserts a credential, or deletes it if `iterations` is `None`.
pub(crate) fn alter_credential(
    user: &str,
    mechanism: i8,
    iterations: Option<i32>,
) -> AlterUserScramCredentialsRequest {
    let Some(iterations) = iterations else {
        let deletion =
            ScramCredentialDeletion::default().with_name(name(user)).with_mechanism(mechanism);
        return AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
    };
    let set = ScramCredentialUpsertion::default()
        .with_name(name(user))
        .with_mechanism(mechanism)
        .with_iterations(iterations)
        .with_salt(Bytes::from_static(SALT))
        .with_salted_password(Bytes::from_static(SALT));
    AlterUserScramCredentialsRequest::default().with_upsertions(vec![set])
}

fn name(user: &str) -> StrBytes {
    StrBytes::from_string(user.to_owned())
}
