//! Identifies the build that a plan selects.

use cluster::BackendError;
use cluster::docker::{Engine, ImageChoice, ensure_image};
use tracing::warn;

use super::bring_up::{Prepared, install, prepare};
use crate::plan::ClusterPlan;
use crate::process::console::print_notice;
use crate::process::exit::Failure;
use crate::store::build::Build;
use crate::store::build_hashes::{BuildHashes, hash};
use crate::systems::{BuildSource, SystemFlag};

impl Build {
    /// Installs the software of `plan` if necessary, and hashes it. Blocks the thread, and must be
    /// called outside a runtime.
    ///
    /// # Errors
    /// Fails if the host cannot run the software.
    pub fn of(plan: &ClusterPlan) -> Result<Self, Failure> {
        Self::of_prepared(plan, &prepare(plan)?)
    }

    /// Like [`Self::of`], on a host that need not be able to run a cluster.
    pub fn installed(plan: &ClusterPlan) -> Result<Self, Failure> {
        Self::of_prepared(plan, &install(plan)?)
    }

    fn of_prepared(plan: &ClusterPlan, prepared: &Prepared) -> Result<Self, Failure> {
        let mut build = Self::of_files(plan, prepared)?;
        if let Some(choice) = &prepared.image {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime
                .map_err(|error| Failure::internal(format!("cannot start a runtime: {error}")))?;
            build.image = Some(runtime.block_on(image_id(choice))?);
        }
        Ok(build)
    }

    /// Identifies the build of a run that is about to start. The run goes on if that fails, and
    /// reports any error that matters to it.
    pub(crate) async fn of_run(plan: &ClusterPlan, prepared: &Prepared) -> Option<Self> {
        let identified = async {
            let mut build = Self::of_files(plan, prepared)?;
            // The in-repo broker's image adds nothing to the hash of its executable.
            let image = prepared.image.as_ref();
            if let Some(choice) = image.filter(|it| !matches!(it, ImageChoice::Highwater(_))) {
                build.image = Some(image_id(choice).await?);
            }
            Ok::<_, Failure>(build)
        };
        identified.await.inspect_err(|error| warn!("cannot identify the build: {error}")).ok()
    }

    fn of_files(plan: &ClusterPlan, prepared: &Prepared) -> Result<Self, Failure> {
        let mut files = prepared.installation.files();
        let mut exact = plan.clone();
        if plan.system.accepts(SystemFlag::Program) {
            exact.build = files.first().cloned().map_or_default(BuildSource::Executable);
        }
        // The path of a Compose file does not select its variables and images.
        let is_selectable = plan.upgrade.is_none() && prepared.installation.original().is_none();
        let system = is_selectable.then(|| exact.system_value());
        files.extend(prepared.upgrade.iter().flat_map(|target| target.files()));
        let sha256 = match BuildHashes::of_user() {
            Some(cache) => cache.hash(&files, system)?,
            None => hash(&files)?,
        };
        if let Some(version) = prepared.installation.reported_version() {
            exact.version = version;
        }
        // An upgrade has two builds, and so no single commit or copy.
        let single = plan.upgrade.is_none().then_some(&prepared.installation);
        Ok(Self {
            version: exact.label(),
            sha256,
            image: None,
            commit: single.and_then(|it| it.commit()),
            label: plan.build_label.clone(),
            files,
            files_to_copy: single.map_or_default(|it| it.files_to_copy()),
        })
    }
}

async fn image_id(choice: &ImageChoice) -> Result<String, Failure> {
    let engine = Engine::connect().await.map_err(BackendError::from)?;
    Ok(ensure_image(&engine, choice, &print_notice).await?.id)
}
