//! The jars of a Kafka release that applications run on: the broker's, Streams, Connect,
//! MirrorMaker and the tools.

use std::path::{Path, PathBuf};

use super::cache::{self, Missing, Project};

const POM: &str = include_str!("../../docker/kafka/applications-pom.xml");

/// Returns the directory of the jars in `kafka_home`, or else in the cache. Blocks to download them
/// with Maven on first use.
pub fn application_jars(
    version: &str,
    kafka_home: Option<&Path>,
    progress: &mut dyn FnMut(&str),
) -> Result<PathBuf, String> {
    if let Some(libs) = kafka_home.map(|home| home.join("libs")) {
        return libs.canonicalize().map_err(|error| format!("{}: {error}", libs.display()));
    }
    let name = "Kafka Streams, Connect and the tools";
    let project = Project { name, prefix: "applications", pom: POM };
    cache::dependencies(&cache::dir()?, project, version, progress)
        .map_err(|(Missing::Release(reason) | Missing::Download(reason))| reason)
}
