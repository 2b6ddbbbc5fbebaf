//! `highwater prove`.

use std::fs;

use campaign::migrate::PROOF;
use campaign::prove::{Case, Proof, Settings, catalog, page, prove as run_proof, text};
use campaign::stored_file;
use cluster::no_such;
use rig::plan::ClusterPlan;
use rig::plan::fresh_seed;
use rig::plan::options::patch::options::{ClusterOptions, Config};
use rig::plan::syntax::durations::millis;
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::store::{RunDir, can_store_in, write_json};
use tracing::info;

use crate::cli::{Format, ProveArgs};

/// Enables each seeded bug and checks that the rig catches it.
///
/// Fails if the build has no seeded bugs, a bug name is unknown, or the rig itself fails.
pub(super) fn prove(args: &ProveArgs) -> Result<Exit, Failure> {
    let earlier =
        args.resume.as_deref().map(|path| stored_file::read::<Proof>(PROOF, path)).transpose()?;
    let cases = select_cases(earlier.as_ref().map_or(&args.bugs, |proof| &proof.settings.bugs))?;
    if !cfg!(feature = "seeded-bugs") {
        return Err(Failure::usage(
            "this build has no seeded bugs; rebuild with `cargo build --release --features \
             seeded-bugs`",
        ));
    }
    let configs = args.system_config.iter().cloned().map(Config).collect();
    let options = ClusterOptions { system_config: Some(configs), ..ClusterOptions::default() };
    // `--resume` must not need the files among them.
    let configs = Config::list(&ClusterPlan::from_args(&options)?.configs());
    can_store_in(&args.results)?;
    rig::plan::nodes::preflight::namespaces()?;
    let dir = RunDir::create_beside(&args.results, "proof")?;
    let console = Console::begin(&args.output, Some(dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    let results = dir.path().to_owned();
    let (settings, done) = if let Some(proof) = earlier {
        (Settings { results, ..proof.settings }, proof.lines)
    } else {
        let settings = Settings {
            bugs: cases.iter().map(|case| case.bug.to_owned()).collect(),
            seed: args.seed.unwrap_or_else(fresh_seed),
            budget_ms: millis("--budget", args.budget)?,
            jobs: args.jobs,
            black_box_only: args.black_box_only,
            random: args.random,
            system_config: configs.into_iter().map(|Config(config)| config).collect(),
            results,
        };
        (settings, Vec::new())
    };
    info!("seed {}; results are stored in {}", settings.seed, dir.path().display());
    let stored = dir.path().join("proof.json");
    let summary = |line: &campaign::prove::BugResult, proof: &Proof| {
        let how = line.caught.as_ref().map(|catch| catch.anomalies.join(", "));
        let otherwise = if line.cut_short { "interrupted" } else { "not caught" };
        info!("{}: {}", line.bug, how.unwrap_or_else(|| otherwise.to_owned()));
        // Save progress so that an interrupted proof can be resumed.
        write_json(&stored, &PROOF.stamp(proof)).map_err(Failure::from)
    };
    let proof = super::runtime()?.block_on(async {
        let interrupts = Interrupts::watch()?;
        run_proof(&cases, &settings, &done, &interrupts, summary).await
    })?;
    write_json(&stored, &PROOF.stamp(&proof))?;
    for path in [Some(&dir.path().join("proof.md")), args.page.as_ref()].into_iter().flatten() {
        // Read the existing file to preserve its section for the other mode (scenarios or random
        // runs).
        let before = fs::read_to_string(path).unwrap_or_default();
        fs::write(path, page(&before, &proof))
            .map_err(|error| Failure::internal(format!("{}: {error}", path.display())))?;
    }
    match args.output.format {
        Format::Json => super::stored::print_json(&PROOF.stamp(&proof))?,
        Format::Human => console.print(&text(&proof))?,
    }
    Ok(proof.validity().into())
}

fn select_cases(names: &[String]) -> Result<Vec<Case>, Failure> {
    if names.is_empty() {
        return Ok(catalog().collect());
    }
    let find = |name: &String| {
        catalog().find(|case| case.bug == name).ok_or_else(|| {
            let all = catalog().map(|case| case.bug);
            Failure::usage(format!("--bugs: {}", no_such("bug", name, all)))
        })
    };
    names.iter().map(find).collect()
}
