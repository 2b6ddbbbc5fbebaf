//! `highwater image build`.

use std::sync::Mutex;

use cluster::BackendError;
use cluster::docker::{Engine, build_broker_images, build_images};
use cluster::kafka::Distribution;

use crate::cli::{ImageBuildArgs, ImageCommand};
use crate::plan::system::{KafkaHome, SystemChoice, SystemKind};
use crate::process::console::{print, print_notice};
use crate::process::exit::{Exit, Failure};

pub(super) fn dispatch(command: &ImageCommand) -> Result<Exit, Failure> {
    match command {
        ImageCommand::Build(args) => build(args),
    }
}

fn build(args: &ImageBuildArgs) -> Result<Exit, Failure> {
    let home = KafkaHome::from_flag_or_env(args.kafka_home.as_deref());
    let SystemChoice { system, version, kafka_home } = SystemChoice::resolve(&args.system, home)?;
    let kafka = match system {
        SystemKind::Kafka => Some(
            Distribution::resolve_libs(&version, kafka_home.as_deref(), &mut print_notice)
                .map_err(|error| Failure::unavailable(error.to_string()))?,
        ),
        SystemKind::Highwater => None,
    };
    let told = Mutex::new(());
    let progress = |text: &str| {
        let _turn = told.lock();
        print_notice(text);
    };
    let image = super::runtime()?.block_on(async {
        let engine = Engine::connect().await.map_err(BackendError::from)?;
        if let Some((libs, version)) = &kafka {
            return build_images(&engine, version, libs, &progress).await;
        }
        let program = std::env::current_exe().map_err(|error| BackendError::Failed {
            context: "this program cannot find itself".into(),
            reason: error.to_string(),
        })?;
        build_broker_images(&engine, &program, &progress).await
    })?;
    print(&format!("{} is ready ({} MB)", image.reference, image.size_bytes / 1_000_000))?;
    Ok(Exit::Valid)
}
