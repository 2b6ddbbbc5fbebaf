//! Lets a night, a hunt, another campaign or a finding stand for one of its runs.

use std::path::{Path, PathBuf};

use campaign::comparison::behavior::different_run;
use campaign::findings::{Located, locate};
use campaign::night::stored_report;
use checkers::Validity;
use report::plain_text::shell_path;
use rig::process::exit::Failure;
use rig::store::RunDir;
use rig::store::campaign_dir::CampaignDir;

/// Returns the campaign that `paths` names, if it is a single path.
pub(crate) fn named(results: &Path, paths: &[PathBuf]) -> Option<CampaignDir> {
    let [path] = paths else { return None };
    CampaignDir::find(results, path)
}

/// Returns the finding that `paths` names, if it is a single id and no file has that name.
pub(crate) fn finding(results: &Path, paths: &[PathBuf]) -> Result<Option<Located>, Failure> {
    match paths {
        [path] if !path.exists() => locate(results, &path.to_string_lossy(), None),
        _ => Ok(None),
    }
}

/// Returns the run of the campaign's most urgent finding or first difference, or else its first
/// invalid run. The inner error says that there is none with a history.
pub(crate) fn failed_run(campaign: &CampaignDir) -> Result<Result<PathBuf, String>, Failure> {
    let is_failed = |run: &RunDir| {
        let verdict = run.read_verdict().ok().flatten();
        run.history().exists() && verdict.is_some_and(|verdict| verdict.valid == Validity::False)
    };
    let run = match stored_report(&campaign.path)? {
        Some(report) => report.first_open_run(&campaign.path),
        None if campaign.path.join("scenarios.json").exists() => different_run(&campaign.path)?,
        None => campaign.runs().into_iter().find(is_failed).map(|run| run.path().to_owned()),
    };
    let (kind, dir) = (campaign.kind, shell_path(&campaign.path));
    Ok(run.ok_or_else(|| {
        format!(
            "the {kind} has no failed run with a history; `highwater runs {dir}` lists its runs"
        )
    }))
}
