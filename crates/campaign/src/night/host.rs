//! Sets up the software of the test cases, and determines which test cases cannot run on this host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cluster::kafka::find_java;
use rig::plan::load::client::ClientChoice;
use rig::plan::nodes::preflight;
use rig::plan::nodes::system::BackendKind;
use rig::plan::options::patch::options::ClusterOptions;
use rig::plan::{ClusterPlan, Expectation, Plan};
use rig::process::exit::{Exit, Failure};
use rig::run::clients::client_driver;
use rig::run::{download, prepare};
use rig::store::build::Build;

use super::case::{Kind, TestCase};
use super::executed::{cover, is_covered_by_default};
use super::follow_up::keep_builds;
use super::store::Manifest;
use super::suite::Suite;
use crate::follow_up::{cluster_of, identify, is_same_system};
use crate::known::is_release;
use crate::runner::{JobTemplate, OptionalClients};

/// Like `blocked_cases`. Except in a dry run, also records in `manifest` the builds of the other
/// test cases, and the optional parts that they run without.
///
/// # Errors
/// A test case could not run on any host.
pub fn prepare_cases(
    cases: &mut [TestCase],
    manifest: &mut Manifest,
    dry_run: bool,
) -> Result<BTreeMap<usize, String>, Failure> {
    let mut blocked = blocked_cases(cases, dry_run)?;
    let mut clients = OptionalClients::default();
    for (index, TestCase { info, software, cluster, flags, words, .. }) in
        cases.iter_mut().enumerate()
    {
        if dry_run || info.unsupported.is_some() || blocked.contains_key(&index) {
            continue;
        }
        if let Err(failure) = manifest.software.add(software, &info.name, || Build::of(cluster)) {
            blocked.insert(index, failure.message);
        } else if let Some(flags) = flags {
            clients.prepare(cluster, &mut flags.patch, words);
        }
    }
    manifest.omitted.extend(clients.omitted());
    let runnable =
        cases.iter_mut().enumerate().filter(|it| !dry_run && !blocked.contains_key(&it.0));
    manifest.omitted.extend(cover(runnable.map(|it| it.1)));
    Ok(blocked)
}

/// Describes the builds of `cases` that are at hand, and then the baseline. Downloads nothing.
///
/// # Errors
/// The baseline is at hand, but broken.
pub fn describe_builds(cases: &[TestCase], baseline: Option<&str>) -> Result<Vec<String>, Failure> {
    let mut own: Vec<_> = cases.iter().filter(|it| it.cluster.has_own_build()).collect();
    own.sort_by_key(|it| it.software.name());
    own.dedup_by_key(|it| it.software.name());
    let describe = |case: &&TestCase| {
        let is_local = case.cluster.check_download().is_ok_and(|it| !it);
        let build = is_local.then(|| Build::installed(&case.cluster).ok())??;
        Some(format!("build: {build} ({})", case.info.system))
    };
    let mut lines: Vec<_> = own.iter().filter_map(describe).collect();
    let Some(system) = baseline else { return Ok(lines) };
    let cluster = cluster_of(system)?;
    let remark = match cluster.check_download() {
        _ if cases.iter().all(|it| is_same_system(&it.info.system, system)) => {
            "is the only system, so nothing is compared; name the release that you forked"
                .to_owned()
        }
        Err(failure) => format!("cannot run on this host: {failure}"),
        Ok(false) => format!("is {}", Build::installed(&cluster)?),
        Ok(true) if is_release(&cluster.version) => "is downloaded unless it is cached".to_owned(),
        Ok(true) => format!(
            "is not cached, and is no release that this version of Highwater knows; the latest is {}",
            cluster::kafka::DEFAULT_VERSION
        ),
    };
    lines.push(format!("baseline: {system} {remark}"));
    Ok(lines)
}

/// Gives `label` to the builds of `cases`, but not to the releases that the rig downloads.
///
/// # Errors
/// The label is invalid, or there is no such build.
pub fn label_builds(cases: &mut [TestCase], label: &str) -> Result<(), Failure> {
    let options =
        ClusterOptions { build_label: Some(label.to_owned()), ..ClusterOptions::default() };
    let mut own = cases.iter_mut().filter(|case| case.cluster.has_own_build()).peekable();
    own.peek().ok_or_else(|| {
        Failure::usage(
            "--build-label: the suite tests only releases; name a build, as in kafka@PATH",
        )
    })?;
    for case in own {
        options.apply(&mut case.cluster)?;
        case.flags.iter_mut().for_each(|it| it.patch.cluster.build_label = Some(label.to_owned()));
    }
    Ok(())
}

/// Downloads the systems, plugins and clients of `suite`, even if this host cannot run them.
///
/// # Errors
/// A download failed.
pub fn fetch(suite: &Suite) -> Result<(), Failure> {
    let mut runs = Vec::new();
    for case in suite.cases.iter().filter(|case| case.info.unsupported.is_none()) {
        let mut cluster = case.cluster.clone();
        cluster.coverage |= is_covered_by_default(case);
        let optional = case.flags.iter().filter_map(|it| it.patch.optional_client(&case.cluster));
        runs.extend(optional.chain([case.client.clone()]).map(|client| (cluster.clone(), client)));
        if let Some(flags) = &case.flags {
            runs.extend(
                flags.scenario_plans()?.into_iter().map(|plan| (plan.cluster, plan.client)),
            );
        }
    }
    runs.iter().try_for_each(|(cluster, _)| download(cluster))?;
    runs.iter()
        .try_for_each(|(cluster, client)| client_driver::prepare(client, cluster).map(drop))?;
    suite.follow_up.baseline.iter().try_for_each(|system| identify(system).map(drop))
}

/// Keeps the builds of `cases` in `results`, as a night would. Returns a line on each.
///
/// # Errors
/// No build can be kept.
pub fn keep(cases: &[TestCase], results: &Path, quota_bytes: u64) -> Result<Vec<String>, Failure> {
    let mut manifest = Manifest::default();
    for TestCase { info, software, cluster, .. } in
        cases.iter().filter(|it| it.cluster.has_own_build())
    {
        manifest.software.add(software, &info.name, || Build::installed(cluster))?;
    }
    let kept = keep_builds(results, (cases, &mut manifest), quota_bytes)?;
    let builds = manifest.software.iter().filter(|(_, build, _)| kept.system_of(build).is_some());
    let lines: BTreeSet<_> = builds.map(|(_, build, _)| format!("kept {build}")).collect();
    match manifest.omitted.first() {
        Some(_) => Err(Failure::usage("--keep: the suite's builds exceed half of this quota")),
        None if lines.is_empty() => Err(Failure::usage(
            "--results: the suite has no build to keep; name one, as in kafka@PATH or highwater@FILE",
        )),
        None => Ok(Vec::from_iter(lines)),
    }
}

/// Returns the missing prerequisite and its remedy, by test case index. Blocks the thread.
/// Downloads the systems and clients that are not cached, except in a dry run.
///
/// # Errors
/// A test case could not run on any host, for example because its Kafka version does not exist.
fn blocked_cases(cases: &[TestCase], dry_run: bool) -> Result<BTreeMap<usize, String>, Failure> {
    if !cfg!(feature = "seeded-bugs") && cases.iter().any(|case| case.kind == Kind::Bug) {
        return Err(Failure::usage(
            "bugs: this build has no seeded bugs; rebuild with `cargo build --release --features \
             seeded-bugs`",
        ));
    }
    let mut checked = Vec::new();
    let mut blocked = BTreeMap::new();
    for (index, case) in cases.iter().enumerate().filter(|it| it.1.info.unsupported.is_none()) {
        check_configs(case)
            .map_err(|it| Failure { message: format!("{}: {it}", case.name()), ..it })?;
        let ClusterPlan { node_needs, app, .. } = &case.cluster;
        let key = (case.software.name(), node_needs, app);
        let position = checked.iter().position(|(other, _)| *other == key).unwrap_or_else(|| {
            checked.push((key, check(case, dry_run)));
            checked.len() - 1
        });
        let Err(Failure { exit, message }) = &checked[position].1 else { continue };
        if *exit != Exit::Unavailable {
            return Err(Failure { exit: *exit, message: format!("{}: {message}", case.name()) });
        }
        blocked.insert(index, message.split_whitespace().collect::<Vec<_>>().join(" "));
    }
    Ok(blocked)
}

/// Rejects the broker configs with which every run of `case` would fail to start.
fn check_configs(case: &TestCase) -> Result<(), Failure> {
    let scenarios = case.flags.as_ref().map(JobTemplate::scenario_plans).transpose()?;
    let is_supported = |plan: &&Plan| {
        !plan.scenario.as_ref().is_some_and(|it| matches!(it.expected, Expectation::Unsupported(_)))
    };
    let mut clusters = scenarios.iter().flatten().filter(is_supported).map(|plan| &plan.cluster);
    clusters.try_for_each(preflight::node_configs)?;
    if case.kind == Kind::Test { preflight::node_configs(&case.cluster) } else { Ok(()) }
}

fn check(TestCase { cluster, client, .. }: &TestCase, dry_run: bool) -> Result<(), Failure> {
    if dry_run && matches!(client, ClientChoice::Java(_)) {
        find_java().map_err(|error| Failure::unavailable(format!("--client {client}: {error}")))?;
    } else {
        client_driver::prepare(client, cluster)?;
    }
    if cluster.backend == BackendKind::Docker {
        preflight::docker()?;
    }
    if dry_run {
        preflight::cluster(cluster)?;
        if cluster.check_download()? {
            return Ok(());
        }
    }
    prepare(cluster).map(drop)
}

#[cfg(test)]
mod tests {
    use super::super::suite::cases;
    use super::*;

    #[test]
    fn misspelled_broker_config_is_rejected_by_name_before_any_run() {
        for suite in ["systems = 'highwater'", "systems = 'highwater'\nscenarios = 'calm'"] {
            let cases = cases(suite, &["log.durabilty=fsync".to_owned()]).unwrap();
            let error = blocked_cases(&cases, true).unwrap_err();
            assert!(error.message.contains("log.durabilty"), "{error}");
        }
    }

    #[test]
    fn missing_client_driver_blocks_its_case() {
        let cases =
            cases("systems = ['highwater']\nflags = '--client exec:./absent'", &[]).unwrap();
        assert!(blocked_cases(&cases, false).unwrap()[&0].contains("`./absent` is missing"));
    }
}
