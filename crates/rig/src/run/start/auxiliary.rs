//! Collects the auxiliary nodes of a cluster's system and application, and starts their services.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::AuxiliarySpec;
use cluster::docker::{Engine, ImageChoice, Lifetime, ensure_image};
use cluster::kafka::DEFAULT_VERSION;
use cluster::{BackendError, Cluster, NodeName};
use tracing::info;

use crate::plan::ClusterPlan;
use crate::process::exit::Failure;
use crate::systems::SystemFlag;
use crate::systems::auxiliary::{Locator, Owner};

/// The auxiliary nodes of a cluster.
pub(super) struct Auxiliary {
    /// These start before the brokers, which may depend on them.
    pub(super) of_system: Vec<AuxiliarySpec>,
    /// These start once the cluster is ready.
    pub(super) of_application: Vec<AuxiliarySpec>,
}

impl Auxiliary {
    /// Finds what the nodes run. Blocks the thread to download jars that are not cached.
    pub(super) fn locate(plan: &ClusterPlan) -> Result<Self, Failure> {
        let is_kafka = plan.system.accepts(SystemFlag::KafkaHome);
        let locator = Locator {
            backend: plan.backend,
            kafka_version: if is_kafka { &plan.version } else { DEFAULT_VERSION },
            kafka_home: plan.build.kafka_home(),
        };
        let system = plan.system.definition().services().unwrap_or_default();
        let application = plan.auxiliary_plan()?.unwrap_or_default();
        if let Some(name) = system.services.keys().find(|it| application.services.contains_key(*it))
        {
            return Err(Failure::usage(format!(
                "both the system and the application have a service `{name}`; rename one"
            )));
        }
        Ok(Self {
            of_system: locator.specs(&system, Owner::System)?,
            of_application: locator.specs(&application, Owner::Application)?,
        })
    }

    pub(super) fn specs(&self) -> Vec<AuxiliarySpec> {
        [&self.of_system[..], &self.of_application[..]].concat()
    }

    /// Pulls the missing images, for containers with this `lifetime`.
    pub(super) async fn prepare_docker(&self, lifetime: Lifetime) -> Result<(), Failure> {
        let mut images = BTreeSet::new();
        for AuxiliarySpec { name, definition, .. } in self.specs() {
            if definition.image.is_none() && lifetime == Lifetime::Kept {
                return Err(Failure::usage(format!(
                    "{name} runs on the host, so it would end with this command; give it an \
                     `image`, or use --backend namespaces"
                )));
            }
            images.extend(definition.image);
        }
        for image in images {
            let engine = Engine::connect().await.map_err(BackendError::from)?;
            ensure_image(&engine, &ImageChoice::Named(image), &|text| info!("{text}")).await?;
        }
        Ok(())
    }
}

/// Starts the services among `nodes`, and waits until they are ready and set up.
pub(super) async fn start_services(
    cluster: &Cluster,
    nodes: &[AuxiliarySpec],
    timeout: Duration,
) -> Result<(), Failure> {
    let names = nodes.iter().map(|node| node.name);
    let services: BTreeSet<NodeName> = names.filter(|it| it.service_name().is_some()).collect();
    for service in &services {
        info!("starting {service}");
    }
    Ok(cluster.start_services(&services, timeout).await?)
}
