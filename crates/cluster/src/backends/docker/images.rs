//! Selects and builds the images of Apache Kafka and the in-repo broker.

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use digest_io::IoWrapper;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::base::{self, BASE_TAG, BaseSource};
use super::context::{self, Entry};
use super::engine::Engine;
use super::image_build::{ImageInfo, Progress, build, built, inspect_image, pull};
use super::labels::RECIPE;
use crate::backend::BackendError;
use crate::mechanisms::local_nodes::blocking;
use crate::systems::kafka::Distribution;

const KAFKA_DOCKERFILE: &str = include_str!("../../../docker/kafka/Dockerfile");
const BROKER_DOCKERFILE: &str = include_str!("../../../docker/broker/Dockerfile");
/// Tag of the in-repo broker's image, which contains the most recently run binary.
const BROKER_TAG: &str = "highwater-broker:latest";
/// The image that nodes run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ImageChoice {
    /// The Apache Kafka image that [`build_images`] builds for this version.
    Kafka(String),
    /// The in-repo broker's image, containing this executable.
    Highwater(PathBuf),
    /// Any other image, by name.
    Named(String),
}

impl ImageChoice {
    /// Returns the image with only Debian and Java, for nodes whose software is mounted.
    pub fn base() -> Self {
        Self::Named(BASE_TAG.to_owned())
    }

    /// Returns the image reference, such as `highwater-kafka:4.1.1`.
    pub fn reference(&self) -> String {
        match self {
            Self::Kafka(version) => format!("highwater-kafka:{version}"),
            Self::Highwater(_) => BROKER_TAG.to_owned(),
            Self::Named(name) => name.clone(),
        }
    }
}

/// Ensures that the node image exists locally.
///
/// A missing base image is built, and so is a Kafka image, from the jars in the Maven cache. A missing
/// named image is pulled. The in-repo broker's image is also rebuilt if the binary has changed.
///
/// # Errors
/// Returns [`BackendError::Unsupported`] with a remedy if the image cannot be obtained.
pub async fn ensure_image(
    engine: &Engine,
    choice: &ImageChoice,
    progress: Progress<'_>,
) -> Result<ImageInfo, BackendError> {
    let reference = choice.reference();
    let unavailable = |action: &str, error: &dyn Display, remedy: &str| BackendError::Unsupported {
        backend: "docker",
        reason: format!("Docker has no image {reference} and cannot {action} it: {error}"),
        remedy: remedy.to_owned(),
    };
    match (choice, inspect_image(engine, &reference).await?) {
        (ImageChoice::Highwater(program), _) => match inspect_image(engine, BASE_TAG).await? {
            Some(base) => broker_image(engine, program, &base, progress).await,
            None => build_broker_images(engine, program, progress).await,
        },
        (_, Some(info)) => Ok(info),
        (ImageChoice::Kafka(version), None) => {
            progress(&format!("building {reference} (first use only)"));
            let owned = version.clone();
            let jars = move || Ok(Distribution::resolve_libs(&owned, None, &mut |_| {}));
            let (libs, _) = blocking("download Kafka", jars).await?.map_err(|error| {
                let remedy = format!(
                    "Build it with `highwater image build --system kafka:{version} --kafka-home \
                     DIR`, or pass a Kafka image with --kafka-image."
                );
                unavailable("build", &error, &remedy)
            })?;
            build_images(engine, version, &libs, progress).await
        }
        (ImageChoice::Named(name), None) if name == BASE_TAG => {
            base::ensure_base(engine, &BaseSource::from_environment(), progress).await
        }
        (ImageChoice::Named(_), None) => {
            let remedy = "Check the name, and get the image with `docker pull`, `docker load` or \
                          `docker build`. Only `docker pull` has the credentials of `docker login`.";
            let pulled = pull(engine, &reference, progress).await;
            pulled.map_err(|error| unavailable("pull", &error, remedy))?;
            built(engine, &reference).await
        }
    }
}

/// Builds the base image and the image of Kafka `version` from the jars in `distribution_libs`.
/// Skips images that are up to date.
///
/// # Errors
/// Returns [`BackendError::Unsupported`] if a prerequisite is missing, or [`BackendError::Failed`]
/// with the output of a failed build step.
pub async fn build_images(
    engine: &Engine,
    version: &str,
    distribution_libs: &Path,
    progress: Progress<'_>,
) -> Result<ImageInfo, BackendError> {
    let base = base::ensure_base(engine, &BaseSource::from_environment(), progress).await?;
    let reference = ImageChoice::Kafka(version.to_owned()).reference();
    let (recipe, context) = kafka_context(distribution_libs, &base.id).await?;
    if let Some(info) = inspect_image(engine, &reference).await?
        && info.labels.get(RECIPE) == Some(&recipe)
    {
        progress(&format!("{reference} is up to date"));
        return Ok(info);
    }
    let arguments = json!({ "BASE": BASE_TAG });
    build(engine, &reference, context, &arguments, &recipe, progress).await?;
    built(engine, &reference).await
}

/// Builds the base image and the image of the in-repo broker, with the program at `program`.
///
/// # Errors
/// As [`build_images`].
pub async fn build_broker_images(
    engine: &Engine,
    program: &Path,
    progress: Progress<'_>,
) -> Result<ImageInfo, BackendError> {
    let base = base::ensure_base(engine, &BaseSource::from_environment(), progress).await?;
    broker_image(engine, program, &base, progress).await
}

async fn broker_image(
    engine: &Engine,
    program: &Path,
    base: &ImageInfo,
    progress: Progress<'_>,
) -> Result<ImageInfo, BackendError> {
    let (owned, base_id) = (program.to_owned(), base.id.clone());
    let recipe =
        blocking("read the executable", move || recipe_of(BROKER_DOCKERFILE, &[owned], &base_id))
            .await?;
    if let Some(info) = inspect_image(engine, BROKER_TAG).await?
        && info.labels.get(RECIPE) == Some(&recipe)
    {
        return Ok(info);
    }
    let owned = program.to_owned();
    let context = blocking("write the build context", move || {
        context::write(&[
            Entry::Text("Dockerfile", BROKER_DOCKERFILE),
            Entry::Program("highwater", &owned),
        ])
    })
    .await?;
    let arguments = json!({ "BASE": BASE_TAG });
    build(engine, BROKER_TAG, context, &arguments, &recipe, progress).await?;
    let info = built(engine, BROKER_TAG).await?;
    if info.labels.get(RECIPE) != Some(&recipe) {
        let reason = "another executable replaced it at the same time; try again";
        return Err(BackendError::cannot(&format!("build {BROKER_TAG}"), &reason));
    }
    Ok(info)
}

/// Returns the hash of a Kafka image's build inputs, and its build context.
async fn kafka_context(libs: &Path, base_id: &str) -> Result<(String, File), BackendError> {
    let (libs, base_id) = (libs.to_owned(), base_id.to_owned());
    let context = format!("read the jars in {}", libs.display());
    blocking(&context, move || {
        let jars = context::files_of(&libs)?;
        if !jars.iter().any(|path| path.extension().is_some_and(|it| it == "jar")) {
            return Err(io::Error::other("none found"));
        }
        let recipe = recipe_of(KAFKA_DOCKERFILE, &jars, &base_id)?;
        let entries =
            [Entry::Text("Dockerfile", KAFKA_DOCKERFILE), Entry::Directory("libs", &libs)];
        Ok((recipe, context::write(&entries)?))
    })
    .await
}

fn recipe_of(dockerfile: &str, files: &[PathBuf], base_id: &str) -> io::Result<String> {
    let mut hash = IoWrapper(Sha256::new());
    hash.0.update(dockerfile);
    hash.0.update(base_id);
    for path in files {
        hash.0.update(path.file_name().unwrap_or_default().as_encoded_bytes());
        hash.0.update([0]);
        io::copy(&mut File::open(path)?, &mut hash)?;
    }
    Ok(hex::encode(hash.0.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_hash_depends_on_jars_and_base_image() {
        let dir = tempfile::tempdir().unwrap();
        let jar = dir.path().join("kafka_2.13-4.1.1.jar");
        std::fs::write(&jar, "one").unwrap();
        let files = [jar.clone()];
        let first = recipe_of(KAFKA_DOCKERFILE, &files, "base").unwrap();
        assert_eq!(first, recipe_of(KAFKA_DOCKERFILE, &files, "base").unwrap());
        assert_ne!(first, recipe_of(KAFKA_DOCKERFILE, &files, "other base").unwrap());
        std::fs::write(&jar, "two").unwrap();
        assert_ne!(first, recipe_of(KAFKA_DOCKERFILE, &files, "base").unwrap());
    }

    #[tokio::test]
    async fn directory_without_jars_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let error = kafka_context(dir.path(), "base").await.unwrap_err().to_string();
        assert!(error.contains("cannot read the jars in") && error.contains("none"), "{error}");
    }
}
