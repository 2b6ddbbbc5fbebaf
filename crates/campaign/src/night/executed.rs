//! Measures the code coverage of a night's Kafka builds, and compares each with its predecessor.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use cluster::kafka::CoverageAgent;
use rig::plan::nodes::system::SystemKind;

use super::case::TestCase;
use super::store::{Manifest, Store};
use super::summary::Frame;
use crate::code_coverage::{CoverageFiles, Executed, Methods};

/// Returns true if `case` records coverage unless the suite forbids it. The jars of an image cannot be
/// analyzed, and `--stock-jvm` is for measurements that the agent would distort.
pub(super) fn is_covered_by_default(case: &TestCase) -> bool {
    let is_open = case.flags.as_ref().is_some_and(|it| it.patch.cluster.coverage.is_none());
    is_open
        && case.cluster.system == SystemKind::Kafka
        && case.cluster.build.image().is_none()
        && !case.cluster.stock_jvm
}

/// Turns the default on in `cases`. Returns the reason if this host cannot. Blocks the thread.
pub(super) fn cover<'a>(cases: impl Iterator<Item = &'a mut TestCase>) -> Option<String> {
    let mut cases = cases.filter(|it| is_covered_by_default(it)).peekable();
    cases.peek()?;
    if let Err(error) = CoverageAgent::resolve(&mut |_| {}) {
        return Some(format!("code coverage ({error})"));
    }
    cases.filter_map(|it| it.flags.as_mut()).for_each(|it| it.patch.cluster.coverage = Some(true));
    None
}

/// Stores the union of the analyses of `shards` in the merged `night`, whose host may have no jars.
pub(super) fn merge(night: &Path, manifest: &Manifest, shards: &[&Path]) -> Result<()> {
    for (software, ..) in manifest.software.iter() {
        let stored = shards.iter().map(|shard| CoverageFiles::of_build(shard, software).methods());
        let merged =
            stored.collect::<Result<Vec<_>>>()?.into_iter().flatten().reduce(Methods::merged);
        merged.iter().try_for_each(|it| CoverageFiles::of_build(night, software).store(it))?;
    }
    Ok(())
}

/// Returns `frame` with what the night has executed. Blocks the thread.
pub(super) fn measure(results: &Path, manifest: &Manifest, mut frame: Frame) -> Frame {
    let mut executed = BTreeMap::new();
    // An unfinished night is measured once it has been resumed.
    for (software, build, _) in manifest.software.iter().filter(|_| !frame.interrupted) {
        let files = CoverageFiles::of_build(&frame.dir, software);
        let methods = if files.has_probes() {
            files.analyze(build.files()).map(Some)
        } else {
            files.methods()
        };
        let name = software.trim_start_matches("--system ");
        let compare = |it: Methods| compared(&it, software, (results, &frame.dir), manifest);
        match methods.and_then(|it| it.map(compare).transpose()) {
            Ok(found) => executed.extend(found.map(|it| (name.to_owned(), it))),
            Err(error) => frame.omitted.extend([format!("code coverage of {name} ({error:#})")]),
        }
    }
    Frame { executed, ..frame }
}

/// Compares `methods` with those of the latest other night that has any. A shard has only some of the
/// runs, so it cannot say what none executed.
fn compared(
    methods: &Methods,
    software: &str,
    (results, night): (&Path, &Path),
    manifest: &Manifest,
) -> Result<Executed> {
    let nights =
        Store::new(results, None).nights()?.into_iter().filter(|_| manifest.shard.is_none());
    for (dir, earlier) in nights.filter(|it| it.0.file_name() != night.file_name()) {
        if let Some(before) = CoverageFiles::of_build(&dir, software).methods()? {
            return Ok(methods.executed(Some((&earlier.begun_at, &before))));
        }
    }
    Ok(methods.executed(None))
}
