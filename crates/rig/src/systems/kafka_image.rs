//! Finds the build of Kafka in a container image.
//!
//! The jars are copied into the cache once per image ID. They give the version and the commit, which
//! a tag does not, and the Java client. The nodes still run the image's own files.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use cluster::BackendError;
use cluster::docker::{Engine, ImageChoice, ImageFiles, ImageInfo, ensure_image, inspect_image};
use cluster::kafka::{IMAGE_JAR_DIRS, KafkaBuild, add_jar};
use tokio::runtime::Runtime;

use crate::process::console::print_notice;
use crate::process::exit::{Exit, Failure};

/// The file of a cached build that names the directory from which its jars came.
const DIR_FILE: &str = "image-dir";
/// The `PATH` of a container whose image sets none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

static PULLS_TO_PLAN: AtomicBool = AtomicBool::new(false);

/// Lets a plan pull its image in order to learn the version. A command that only prints its plan must
/// not call this.
pub fn allow_pulls_for_plans() {
    PULLS_TO_PLAN.store(true, Ordering::Relaxed);
}

#[derive(Debug)]
pub(crate) struct KafkaImage {
    /// The directory with the jars, in the image.
    pub(crate) dir: String,
    pub(crate) build: KafkaBuild,
}

impl KafkaImage {
    /// Reads `reference`, and pulls it if necessary. Blocks the thread.
    pub(crate) fn read(reference: &str) -> Result<Self, Failure> {
        Self::read_with(reference, true)
    }

    /// Returns the version of Kafka in `reference`, or `None` if this host cannot get the image now.
    /// Its installation reports that. A suite plans hundreds of runs, so the result is remembered.
    pub(crate) fn version(reference: &str) -> Result<Option<String>, Failure> {
        static KNOWN: Mutex<BTreeMap<String, Option<String>>> = Mutex::new(BTreeMap::new());
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(version) = known.get(reference) {
            return Ok(version.clone());
        }
        let version = match Self::read_with(reference, PULLS_TO_PLAN.load(Ordering::Relaxed)) {
            Ok(image) => Some(image.build.version),
            Err(failure) if failure.exit == Exit::Usage => return Err(failure),
            Err(_) => None,
        };
        known.insert(reference.to_owned(), version.clone());
        Ok(version)
    }

    fn read_with(reference: &str, may_pull: bool) -> Result<Self, Failure> {
        let read = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime
                .map_err(|error| Failure::internal(format!("cannot start a runtime: {error}")))?;
            let engine = runtime.block_on(Engine::connect()).map_err(BackendError::from)?;
            let image = if may_pull {
                runtime.block_on(ensure_image(
                    &engine,
                    &ImageChoice::Named(reference.to_owned()),
                    &print_notice,
                ))?
            } else {
                let image = runtime.block_on(inspect_image(&engine, reference))?;
                image.ok_or_else(|| {
                    Failure::unavailable(format!("Docker has no image {reference}"))
                })?
            };
            Self::cached(&runtime, &engine, &image)
        };
        // The caller may be inside a runtime, which cannot block on another.
        let result = std::thread::scope(|scope| scope.spawn(read).join());
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    fn cached(runtime: &Runtime, engine: &Engine, image: &ImageInfo) -> Result<Self, Failure> {
        let mut unavailable = None;
        let build = KafkaBuild::cached(&image.id, "", |home| {
            runtime.block_on(copy_jars(engine, image, home)).unwrap_or_else(|error| {
                unavailable = Some(error);
                Err(String::new())
            })
        });
        unavailable.map_or(Ok(()), Err)?;
        let invalid = |reason| Failure::usage(format!("the image {}: {reason}", image.reference));
        let build = build.and_then(|it| it.check_complete().map(|()| it)).map_err(invalid)?;
        let dir = fs::read_to_string(build.libs.with_file_name(DIR_FILE));
        Ok(Self { dir: dir.map_err(|error| invalid(error.to_string()))?, build })
    }
}

/// Copies the jars of `image` into the build at `home`. The inner error says what the image lacks.
async fn copy_jars(
    engine: &Engine,
    image: &ImageInfo,
    home: &Path,
) -> Result<Result<(), String>, BackendError> {
    let files = ImageFiles::open(engine, &image.id).await?;
    let copy = async {
        let mut has_java = false;
        for dir in std::env::split_paths(image.env.get("PATH").map_or(DEFAULT_PATH, String::as_str))
        {
            has_java = has_java || files.exists(&dir.join("java")).await?;
        }
        if !has_java {
            return Ok(Err(
                "it has no `java` on its PATH; a native image cannot be tested this way".to_owned(),
            ));
        }
        for dir in IMAGE_JAR_DIRS {
            let mut jars = files.read_dir(Path::new(dir)).await?;
            jars.retain(|(name, _)| Path::new(name).extension().is_some_and(|it| it == "jar"));
            if jars.iter().any(|(name, _)| name.starts_with("kafka_")) {
                let copied =
                    jars.iter().try_for_each(|(name, bytes)| add_jar(home, name, &mut &bytes[..]));
                return Ok(copied
                    .and_then(|()| fs::write(home.join(DIR_FILE), dir))
                    .map_err(|it| it.to_string()));
            }
        }
        Ok(Err(format!("it has no Kafka broker jar in {}", IMAGE_JAR_DIRS.join(", "))))
    };
    let result = copy.await;
    files.close().await?;
    result
}
