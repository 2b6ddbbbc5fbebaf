//! Rolling upgrades and rollbacks, and the step that makes an upgrade permanent.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{Cluster, Release};
use history::Effect;
use history::fault::FaultTargets;

use super::restart::RestartArgs;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

/// Time for every broker to respond and to report the new `metadata.version`.
const FINALIZE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "upgrade",
    heal_name: "upgraded",
    sentence: "Perform a rolling restart into another release, or back to the initial one. Healed \
        by finishing the current node's restart. Needs `--upgrade-to`, which also schedules it.",
    effects: &[Effect::RollingRestart, Effect::ReleaseChange],
    needs: Needs::Namespaces,
    victims: Victims::Target,
    healed_by: HealedBy::NoStep,
    steps: &[
        StepForm {
            pattern: "upgrade NODES",
            read: |_| Ok(shared(RestartArgs { waits: true, release: Some(Release::Target) })),
        },
        StepForm {
            pattern: "downgrade NODES",
            read: |_| Ok(shared(RestartArgs { waits: true, release: Some(Release::Initial) })),
        },
        StepForm {
            pattern: "begin-upgrade NODES",
            read: |_| Ok(shared(RestartArgs { waits: false, release: Some(Release::Target) })),
        },
        StepForm {
            pattern: "begin-downgrade NODES",
            read: |_| Ok(shared(RestartArgs { waits: false, release: Some(Release::Initial) })),
        },
    ],
    by_schedule: None,
    heal_fallback: HealFallback::AcceptIfHealthy,
};

pub(crate) static FINALIZE: FaultSpec = FaultSpec {
    name: "finalize-upgrade",
    heal_name: "finalized",
    sentence: "Raise `metadata.version` to the highest level that every broker supports. Not \
        healed. Needs `--upgrade-to`, which also schedules it.",
    effects: &[Effect::ReleaseChange, Effect::AdminOnly],
    needs: Needs::Namespaces,
    victims: Victims::Nobody,
    healed_by: HealedBy::NoStep,
    steps: &[StepForm { pattern: "finalize-upgrade", read: |_| Ok(shared(Finalize)) }],
    by_schedule: None,
    heal_fallback: HealFallback::Nothing,
};

#[derive(Debug)]
pub(crate) struct Finalize;

impl FaultArgs for Finalize {
    fn build(&self, _: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Self))
    }
}

#[async_trait]
impl Fault for Finalize {
    fn targets(&self) -> FaultTargets {
        FaultTargets::default()
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        results.add(&"metadata.version", cluster.finalize_upgrade(FINALIZE_TIMEOUT).await);
        Outcome::of_injection(results, true)
    }

    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        Outcome::of_heal(TargetResults::default())
    }
}
