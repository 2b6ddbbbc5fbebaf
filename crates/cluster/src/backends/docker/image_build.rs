//! Inspects, pulls and builds Docker images.

use std::collections::BTreeMap;
use std::fs::File;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::engine::{Content, Engine};
use super::engine_error::EngineError;
use super::labels::RECIPE;
use crate::backend::BackendError;

/// Idle timeout for build output. A build step may print nothing for minutes.
pub(super) const BUILD_IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// Idle timeout for an image pull.
const PULL_IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A callback that receives progress messages, one line at a time.
pub type Progress<'a> = &'a (dyn Fn(&str) + Send + Sync);

/// Metadata of a local image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageInfo {
    /// The name that the image was looked up by.
    pub reference: String,
    /// Image id, `sha256:…`.
    pub id: String,
    /// The image's environment variables. Nodes inherit only PATH.
    pub env: BTreeMap<String, String>,
    pub labels: BTreeMap<String, String>,
    pub size_bytes: u64,
}

/// Inspects a local image. Returns `None` if it does not exist.
pub async fn inspect_image(
    engine: &Engine,
    reference: &str,
) -> Result<Option<ImageInfo>, BackendError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Found {
        id: String,
        #[serde(default)]
        size: u64,
        #[serde(default)]
        config: Option<Config>,
    }
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Config {
        #[serde(default)]
        env: Option<Vec<String>>,
        #[serde(default)]
        labels: Option<BTreeMap<String, String>>,
    }
    let found: Option<Found> = engine.find(&format!("/images/{reference}/json")).await?;
    Ok(found.map(|found| {
        let config = found.config.unwrap_or_default();
        let pairs = config.env.unwrap_or_default();
        let pairs = pairs.iter().filter_map(|pair| pair.split_once('='));
        ImageInfo {
            reference: reference.to_owned(),
            id: found.id,
            env: pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            labels: config.labels.unwrap_or_default(),
            size_bytes: found.size,
        }
    }))
}

/// Returns the date on which a local image was created, if it records one.
pub async fn image_date(engine: &Engine, id: &str) -> Option<String> {
    let image: serde_json::Value = engine.find(&format!("/images/{id}/json")).await.ok()??;
    Some(image["Created"].as_str()?.split_once('T')?.0.to_owned())
}

/// Builds an image from a context that holds a `Dockerfile`.
pub(super) async fn build(
    engine: &Engine,
    reference: &str,
    context: File,
    arguments: &serde_json::Value,
    recipe: &str,
    progress: Progress<'_>,
) -> Result<(), BackendError> {
    progress(&format!("building {reference}"));
    let (arguments, labels) = (arguments.to_string(), json!({ RECIPE: recipe }).to_string());
    let query = [
        ("t", reference),
        ("buildargs", &arguments),
        ("labels", &labels),
        ("rm", "1"),
        ("forcerm", "1"),
    ];
    let context = Content::Tar(context);
    Ok(engine.follow("/build", &query, context, BUILD_IDLE_TIMEOUT, progress).await?)
}

/// Inspects a newly built image, failing if it does not exist.
pub(super) async fn built(engine: &Engine, reference: &str) -> Result<ImageInfo, BackendError> {
    inspect_image(engine, reference).await?.ok_or_else(|| BackendError::Failed {
        context: format!("cannot use the image {reference}"),
        reason: "it is missing after a successful build".into(),
    })
}

/// Fetches an image from its registry.
pub(super) async fn pull(
    engine: &Engine,
    reference: &str,
    progress: Progress<'_>,
) -> Result<(), EngineError> {
    progress(&format!("pulling {reference}"));
    let (name, tag) = split_reference(reference);
    let query = [("fromImage", name), ("tag", tag)];
    // Discard per-layer progress, which arrives many times a second.
    engine.follow("/images/create", &query, Content::Nothing, PULL_IDLE_TIMEOUT, &|_| {}).await
}

/// Splits a reference into name and tag, defaulting to `latest`. Without a tag or digest, the
/// engine would pull every tag.
fn split_reference(reference: &str) -> (&str, &str) {
    if reference.contains('@') {
        return (reference, "");
    }
    match reference.rsplit_once(':') {
        // A colon before a slash belongs to the registry's port.
        Some((name, tag)) if !tag.contains('/') => (name, tag),
        _ => (reference, "latest"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_split_at_the_tag() {
        assert_eq!(split_reference("apache/kafka:4.1.1"), ("apache/kafka", "4.1.1"));
        assert_eq!(split_reference("debian"), ("debian", "latest"));
        assert_eq!(split_reference("127.0.0.1:5000/x"), ("127.0.0.1:5000/x", "latest"));
        assert_eq!(split_reference("127.0.0.1:5000/x:1"), ("127.0.0.1:5000/x", "1"));
        assert_eq!(split_reference("x@sha256:ab"), ("x@sha256:ab", ""));
    }
}
