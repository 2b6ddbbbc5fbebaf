//! `highwater image build`.

use rig::plan::nodes::system::{BuildSource, KafkaHome, SystemChoice};
use rig::process::console::{print, print_notice};
use rig::process::exit::{Exit, Failure};

use crate::cli::{ImageBuildArgs, ImageCommand};

pub(super) fn dispatch(command: &ImageCommand) -> Result<Exit, Failure> {
    match command {
        ImageCommand::Build(args) => build(args),
    }
}

fn build(args: &ImageBuildArgs) -> Result<Exit, Failure> {
    let home = KafkaHome::from_flag_or_env(args.kafka_home.as_deref());
    let SystemChoice { system, version, build } = SystemChoice::resolve(&args.system, home)?;
    if matches!(build, BuildSource::Executable(_) | BuildSource::Image(_)) {
        let name = &args.system;
        return Err(Failure::usage(format!("{name} runs in containers without a new image")));
    }
    let runtime = super::runtime()?;
    let image = system.definition().build_image(&runtime, &version, build.kafka_home())?;
    print(&format!("{} is ready ({} MB)", image.reference, image.size_bytes / 1_000_000))?;
    if let Some(home) = build.kafka_home() {
        let home = home.display();
        print_notice(&format!(
            "runs do not use this image; to test the build, name it: --system kafka@{home} --backend docker"
        ));
    }
    Ok(Exit::Valid)
}
