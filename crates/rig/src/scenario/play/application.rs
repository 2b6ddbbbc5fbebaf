//! The steps that act on the application under test.

use std::time::Duration;

use cluster::deadline::Deadline;
use nemesis::{ApplicationStep, Scope, StepError};
use tokio::time::sleep;

use super::Player;

/// Short, because the next step has to hit an application that may not wait for the message.
const INTERCEPTION_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Player<'_> {
    pub(super) async fn application_step(
        &self,
        scope: &Scope<'_>,
        step: &ApplicationStep,
    ) -> Result<(), StepError> {
        let application = self.workloads.application();
        let application = application.ok_or_else(|| StepError::because("this step needs --app"))?;
        match step {
            ApplicationStep::AwaitOutputs(limit) => {
                let waited = Deadline::for_attempt(*limit).run(application.await_outputs()).await;
                waited
                    .map_err(|_| StepError(format!("the outputs did not resume within {limit:?}")))
            }
            ApplicationStep::AwaitInterception(limit) => {
                let rules = self.cluster.client_rules().map_err(StepError::because)?;
                let intercepted = async {
                    while !rules.has_intercepted() {
                        sleep(INTERCEPTION_POLL_INTERVAL).await;
                    }
                };
                let waited = Deadline::for_attempt(*limit).run(intercepted).await;
                waited
                    .map_err(|_| StepError(format!("no message was intercepted within {limit:?}")))
            }
            ApplicationStep::Evict(who) => {
                application.evict(&scope.nodes(who).await?).await.map_err(StepError::because)
            }
            ApplicationStep::EvictExited => {
                application.start_evicting();
                Ok(())
            }
            ApplicationStep::AbortInputs => application.abort_inputs().await.map_err(StepError),
        }
    }
}
