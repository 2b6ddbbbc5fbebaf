//! Tests that the program has the correction of librdkafka's fetcher. `.ci/packages` also runs this
//! on programs that were built outside the checkout.

use std::fs;
use std::process::{Command, Stdio};

use super::manifest;
use super::relay::{HINTED, Removal};
use crate::driver::{output_text, rig_program};
use crate::evidence::{TestDir, started};

pub(super) fn leaderless_hint_does_not_disturb_the_client() {
    let (dir, rig) = (TestDir::new(), rig_program());
    fs::write(dir.path().join("system.toml"), manifest(Removal::Leaders)).unwrap();
    let paths = ["--system", "--results"].map(|flag| format!("{flag}={}", dir.path().display()));
    let flags = "test -v --workload=queue --nemesis=none --time-limit=4s --rate=30 --seed=1";
    let arguments: Vec<_> = flags.split(' ').chain([&*paths[0], &*paths[1]]).collect();
    started(&rig, &arguments);
    // Makes glibc fill new memory, which could otherwise happen to be harmless.
    let mut command = Command::new(rig);
    let command = command.args(arguments).env("MALLOC_PERTURB_", "85").stdin(Stdio::null());
    let output = command.output().unwrap();
    let text = output_text(&output);
    assert_eq!(output.status.code(), Some(0), "{text}");
    assert!(!text.contains("METADATAUPDATE") && !text.contains("has crashed"), "{text}");
    let log = fs::read_to_string(dir.path().join("latest/n1/logs/stdout.log")).unwrap();
    assert!(log.contains(HINTED), "{log}");
}
