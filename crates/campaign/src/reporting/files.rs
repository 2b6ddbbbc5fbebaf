//! Stores a report in its campaign's directory.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use maud::html;
use report::page::url_path;
use rig::process::exit::Failure;
use rig::store::{self, RunDir, write_json};

use super::content::Report;
use super::finding_page::{FindingLinks, finding_body};
use super::page::{FINDINGS_DIR, Point, page, standalone};
use crate::findings::Register;
use crate::migrate::REPORT;
use crate::stored_file;

const FILE: &str = "report.json";
const LIST_FILE: &str = "files.txt";

impl Report {
    /// Reads the report of the campaign in `dir`, if it has stored one.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, Failure> {
        stored_file::read_if_intact(REPORT, &dir.join(FILE))
    }

    /// Removes the report of a campaign that is resumed.
    pub fn remove(dir: &Path) {
        // Ignore the error: only an interrupted campaign has one.
        let _ = fs::remove_file(dir.join(FILE));
    }

    /// Writes `report.json`, `report.html` and `summary.md`. `trend` is oldest first.
    pub fn write(&self, dir: &Path, trend: &[Point]) -> Result<(), Failure> {
        let texts = [("summary.md", self.markdown(dir)), ("report.html", page(self, dir, trend))];
        for (name, text) in texts {
            let path = dir.join(name);
            fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        }
        Ok(write_json(&dir.join(FILE), &REPORT.stamp(self))?)
    }

    /// Writes the page and the regression test of each finding that `register` has. They link only to
    /// files of the night in `dir`, whose id is `night`. Also lists the paths in `results` that the
    /// commands of the night need, so that those can be uploaded.
    pub fn write_findings(
        &self,
        (dir, night): (&Path, &str),
        results: &Path,
        register: &Register,
    ) -> Result<(), Failure> {
        let own: PathBuf = dir.iter().skip(dir.iter().count().saturating_sub(2)).collect();
        let mut needed = BTreeSet::from([own, Register::FILE.into()]);
        for finding in &self.findings {
            let Some(tracked) = finding.id.as_ref().and_then(|id| register.find(id).ok()) else {
                continue;
            };
            needed.extend(tracked.files());
            let file = dir.join(FINDINGS_DIR).join(&tracked.id);
            let write = |extension: &str, text: &str| {
                let path = file.with_extension(extension);
                fs::create_dir_all(dir.join(FINDINGS_DIR))
                    .and_then(|()| fs::write(&path, text))
                    .with_context(|| format!("cannot write {}", path.display()))
            };
            let test = tracked.regression_test(results);
            test.iter().try_for_each(|text| write("toml", text))?;
            let links = FindingLinks {
                run: finding
                    .page
                    .as_ref()
                    .map(|it| format!("../{}", url_path(&it.to_string_lossy()))),
                test: test.map(|_| format!("./{}.toml", url_path(&tracked.id))),
                night: &|id| (id == night).then(|| "../report.html".to_owned()),
            };
            let body = html! { h1 { "Finding " (tracked.title()) } (finding_body(tracked, results, &links)) };
            write("html", &standalone(&tracked.title(), &body))?;
        }
        let is_listed = |it: &&PathBuf| {
            results.join(it).exists() && !it.ancestors().skip(1).any(|it| needed.contains(it))
        };
        let lines = needed.iter().filter(is_listed).map(|it| it.to_string_lossy() + "\n");
        let list = dir.join(LIST_FILE);
        fs::write(&list, lines.collect::<String>())
            .with_context(|| format!("cannot write {}", list.display()))?;
        Ok(())
    }

    /// Points each finding at the files that exist now, so that every command and link works.
    #[must_use]
    pub fn located_in(mut self, dir: &Path) -> Self {
        let relative = |path: &Path| path.strip_prefix(dir).unwrap_or(path).to_owned();
        for finding in &mut self.findings {
            let Some(job) = finding.run.take().map(|job| dir.join(job)) else { continue };
            let runs = if job.join("test.json").exists() {
                vec![RunDir::open(job.clone())]
            } else {
                store::list(&job).unwrap_or_default()
            };
            let has_anomaly = |run: &&RunDir| {
                let verdict = run.read_verdict().ok().flatten().unwrap_or_default();
                verdict.broken().any(|name| finding.anomalies.first().is_some_and(|it| it == name))
            };
            let run = if runs.len() > 1 { runs.iter().find(has_anomaly) } else { None };
            let Some(run) = run.or(runs.last()) else { continue };
            // The job's directory is shorter, and stands for its only run.
            let shown = if runs.len() > 1 { run.path() } else { &job };
            finding.run = run.history().exists().then(|| relative(shown));
            let page = run.path().join("report.html");
            finding.page = (page.exists() && finding.runs > 0).then(|| relative(&page));
        }
        self
    }

    /// Returns the run of the most urgent finding that keeps the campaign in `dir` from passing.
    pub fn first_open_run(&self, dir: &Path) -> Option<PathBuf> {
        let open = self.findings.iter().filter(|finding| finding.standing.is_open());
        open.filter_map(|finding| finding.run.as_ref()).map(|run| dir.join(run)).next()
    }
}
