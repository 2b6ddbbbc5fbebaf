//! Recognizes the directories of the commands that start many runs: `results/NAME/TIMESTAMP/`.

use std::path::{Path, PathBuf};

use chrono::NaiveDateTime;

use crate::store::{self, RunDir, near, subdirectories};

/// The file that identifies each kind of campaign. The first two are unique to Highwater.
const KINDS: [(&str, &str); 9] = [
    ("night.json", "night"),
    ("hunt.json", "hunt"),
    ("bisect.json", "bisection"),
    ("comparison.json", "comparison"),
    ("scenarios.json", "comparison"),
    ("proof.json", "proof"),
    ("track-record.json", "track record"),
    ("bench.json", "benchmark"),
    ("plan.json", "replay"),
];
/// The other files that stand for their campaign.
const SUMMARIES: [&str; 6] =
    ["summary.json", "summary.md", "junit.xml", "report.json", "report.html", "driver.log"];
/// The depth of the deepest runs: `runs/JOB/rerun/lanes/NAME/TIMESTAMP`.
const MAX_DEPTH: usize = 6;

/// The directory of a night, a hunt or another campaign.
#[derive(Clone, Debug)]
pub struct CampaignDir {
    /// Without symbolic links, and relative to the working directory if it is inside it.
    pub path: PathBuf,
    pub kind: &'static str,
}

impl CampaignDir {
    fn open(dir: &Path) -> Option<Self> {
        let position = KINDS.iter().position(|(file, _)| dir.join(file).is_file())?;
        let path = dir.canonicalize().ok()?;
        let name = path.file_name()?.to_string_lossy();
        let is_ours =
            position < 2 || NaiveDateTime::parse_from_str(&name, "%Y%m%dT%H%M%S%.3fZ").is_ok();
        (is_ours && !path.join("test.json").exists())
            .then(|| Self { path: near(&path), kind: KINDS[position].1 })
    }

    /// Resolves `name` as [`store::find`] does, unless it names a run. `latest` is the newest
    /// campaign if `results` has no run of its own.
    pub fn find(results: &Path, name: &Path) -> Option<Self> {
        if name.is_file() {
            let files = KINDS.iter().map(|(file, _)| file).chain(&SUMMARIES);
            let dir = name.parent().filter(|_| files.into_iter().any(|it| name.ends_with(it)))?;
            return Self::open(&Path::new(".").join(dir));
        }
        if store::find(results, &name.to_string_lossy()).is_ok() {
            return None;
        }
        let stored = results.join(name);
        // A directory of logs takes precedence over a stored campaign with its name.
        let base = if name.exists() { name } else { &stored };
        let named = Self::open(base).or_else(|| Self::open(&base.join("latest")));
        named.or_else(|| (name == Path::new("latest")).then(|| Self::list(results).pop())?)
    }

    /// Lists the campaigns under `results`, oldest first.
    pub fn list(results: &Path) -> Vec<Self> {
        let names = subdirectories(results).unwrap_or_default();
        let dirs = names.iter().flat_map(|name| subdirectories(name).unwrap_or_default());
        let mut campaigns: Vec<Self> = dirs.filter_map(|dir| Self::open(&dir)).collect();
        campaigns.sort_by(|a, b| a.path.file_name().cmp(&b.path.file_name()));
        campaigns
    }

    /// Lists the runs that the campaign has kept, oldest first.
    pub fn runs(&self) -> Vec<RunDir> {
        let (mut runs, mut level) = (Vec::new(), vec![self.path.clone()]);
        for _ in 0..MAX_DEPTH {
            let dirs = level.iter().flat_map(|dir| subdirectories(dir).unwrap_or_default());
            let (found, others): (Vec<_>, _) = dirs.partition(|dir| dir.join("test.json").exists());
            runs.extend(found);
            level = others;
        }
        runs.sort_by(|a, b| a.file_name().cmp(&b.file_name()));
        runs.into_iter().map(RunDir::open).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use super::*;
    use crate::plan::Plan;
    use crate::store::TestFile;

    #[test]
    fn own_files_stand_for_their_night_or_run_and_foreign_ones_do_not() {
        let root = tempfile::tempdir().unwrap();
        let results = root.path().join("results");
        let night = RunDir::create_beside(&results, "nightly").unwrap().path().to_owned();
        let run = RunDir::create(&night.join("runs/a-1"), "queue").unwrap();
        run.write_test(&TestFile::begin(Plan::default(), BTreeMap::new())).unwrap();
        let foreign = ["plan.json", "test.json"].map(|name| root.path().join(name));
        for file in [night.join("night.json"), night.join("junit.xml")].iter().chain(&foreign) {
            fs::write(file, "{}").unwrap();
        }
        for name in ["latest".into(), "nightly".into(), night.clone(), night.join("junit.xml")] {
            let found = CampaignDir::find(&results, &name).unwrap();
            assert_eq!((found.kind, found.runs().len()), ("night", 1), "{name:?}");
        }
        assert_eq!(store::run_of_file(&run.path().join("test.json")).unwrap().path(), run.path());
        for file in &foreign {
            assert!(
                CampaignDir::find(&results, file).is_none() && store::run_of_file(file).is_none()
            );
        }
        let single = RunDir::create(&results, "queue").unwrap();
        single.write_test(&run.read_test().unwrap()).unwrap();
        assert!(CampaignDir::find(&results, Path::new("latest")).is_none());
    }
}
