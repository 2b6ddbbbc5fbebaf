//! The jars of a Kafka release that applications and services run on.

use std::path::{Path, PathBuf};

use super::build::KafkaBuild;
use super::cache::{self, Missing, Project};

const POM: &str = include_str!("../../../docker/kafka/applications-pom.xml");
/// Pairs of a release for which Maven did not find `connect-mirror`, and the one to use instead.
/// `MirrorMaker` does not run on the client jars of another release.
const MIRROR_SUBSTITUTES: [(&str, &str); 1] = [("4.4.0", "4.3.2")];

/// A class path with the broker, the clients, Connect, the tools and one more component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApplicationJars {
    Streams,
    MirrorMaker,
}

impl ApplicationJars {
    /// Returns the directory of the jars in `kafka_home`, or else in the cache. Blocks to download
    /// them with Maven on first use.
    pub fn resolve(
        self,
        version: &str,
        kafka_home: Option<&Path>,
        progress: &mut dyn FnMut(&str),
    ) -> Result<PathBuf, String> {
        if let Some(home) = kafka_home {
            let build = KafkaBuild::locate(home);
            return build.map(|it| it.libs).map_err(|it| format!("{}: {it}", home.display()));
        }
        let (name, artifact, substitutes) = match self {
            Self::Streams => ("Kafka Streams", "kafka-streams", &[][..]),
            Self::MirrorMaker => ("MirrorMaker", "connect-mirror", &MIRROR_SUBSTITUTES[..]),
        };
        let substitute = substitutes.iter().find(|(release, _)| *release == version);
        let version = substitute.map_or(version, |(_, substitute)| substitute);
        let project = Project { name, prefix: artifact, pom: &POM.replace("ARTIFACT", artifact) };
        cache::dependencies(&cache::dir()?, project, version, progress)
            .map_err(|(Missing::Release(reason) | Missing::Download(reason))| reason)
    }
}
