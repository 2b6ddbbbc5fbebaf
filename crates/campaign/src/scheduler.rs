//! Decides which run starts next. New jobs run concurrently up to a limit, and a rerun runs with no
//! other job in progress.

use std::collections::{BTreeSet, VecDeque};

use super::job::Job;
use super::record::{Finding, RERUN_DIR, RunRecord};

/// A job with the caller's tag.
#[derive(Debug)]
pub(super) struct Task<T> {
    tag: T,
    pub(super) job: Job,
    /// The result of the original run, if this task is a rerun.
    pub(super) original: Option<RunRecord>,
}

/// The scheduling state of a campaign.
#[derive(Debug)]
pub(super) struct Scheduler<T> {
    /// Whether findings that are not conclusive need a rerun.
    confirms: bool,
    slots_in_use: usize,
    rerun_in_progress: bool,
    /// A job that was taken from the source and is waiting for enough free slots.
    waiting: Option<(T, Job)>,
    reruns: VecDeque<Task<T>>,
    /// The group and label of each confirmed finding. These are not rerun again: reruns execute
    /// alone, so a frequent bug would serialize the whole campaign.
    confirmed: BTreeSet<(String, String)>,
    finished: VecDeque<(T, RunRecord)>,
}

impl<T> Scheduler<T> {
    pub(super) const fn new(confirms: bool) -> Self {
        Self {
            confirms,
            slots_in_use: 0,
            rerun_in_progress: false,
            waiting: None,
            reruns: VecDeque::new(),
            confirmed: BTreeSet::new(),
            finished: VecDeque::new(),
        }
    }

    pub(super) const fn slots_in_use(&self) -> usize {
        self.slots_in_use
    }

    /// Returns a task that can start now. A job that is heavier than `limit` runs alone.
    pub(super) fn admit(
        &mut self,
        limit: usize,
        source: impl FnOnce() -> Option<(T, Job)>,
    ) -> Option<Task<T>> {
        if self.rerun_in_progress || self.slots_in_use >= limit {
            return None;
        }
        let is_idle = self.slots_in_use == 0;
        let task = if self.reruns.is_empty() {
            self.waiting = self.waiting.take().or_else(source);
            let free = limit - self.slots_in_use;
            let (tag, job) = self.waiting.take_if(|(_, job)| is_idle || job.weight <= free)?;
            Task { tag, job, original: None }
        } else if is_idle {
            self.reruns.pop_front()?
        } else {
            return None;
        };
        self.slots_in_use += task.job.weight;
        self.rerun_in_progress = task.original.is_some();
        Some(task)
    }

    /// Records the result of an admitted task.
    pub(super) fn complete(&mut self, mut task: Task<T>, record: RunRecord) {
        self.slots_in_use -= task.job.weight;
        self.rerun_in_progress = false;
        if task.original.is_some() {
            self.finish_rerun(task, Some(record));
            for task in std::mem::take(&mut self.reruns) {
                if task.original.as_ref().is_some_and(|run| self.needs_rerun(&task.job, run)) {
                    self.reruns.push_back(task);
                } else {
                    self.finish_rerun(task, None);
                }
            }
        } else if self.needs_rerun(&task.job, &record) {
            task.job.dir.push(RERUN_DIR);
            self.reruns.push_back(Task { original: Some(record), ..task });
        } else {
            self.finished.push_back((task.tag, record));
        }
    }

    /// Finishes the runs that wait for a rerun, with their findings unconfirmed.
    pub(super) fn skip_reruns(&mut self) {
        while let Some(task) = self.reruns.pop_front() {
            self.finish_rerun(task, None);
        }
    }

    /// Returns the next final result.
    pub(super) fn pop_finished(&mut self) -> Option<(T, RunRecord)> {
        self.finished.pop_front()
    }

    fn finish_rerun(&mut self, task: Task<T>, rerun: Option<RunRecord>) {
        let Task { tag, job, original: Some(mut record) } = task else { return };
        record.confirm(rerun, |finding| self.is_trusted(&job, finding));
        let findings = record.assessment.findings.iter();
        let recurred = findings.filter(|finding| !finding.is_conclusive());
        self.confirmed.extend(recurred.map(|finding| (job.group.clone(), finding.label())));
        self.finished.push_back((tag, record));
    }

    fn needs_rerun(&self, job: &Job, record: &RunRecord) -> bool {
        let mut findings = record.assessment.findings.iter();
        self.confirms && findings.any(|finding| !self.is_trusted(job, finding))
    }

    fn is_trusted(&self, job: &Job, finding: &Finding) -> bool {
        finding.is_conclusive() || self.confirmed.contains(&(job.group.clone(), finding.label()))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use super::super::job::Timeout;
    use super::super::record::fixtures::record;
    use super::*;

    fn job() -> Job {
        Job::new(Vec::new(), "run".into(), Timeout::Hang(Duration::ZERO))
    }

    fn admit(scheduler: &mut Scheduler<()>, job: Job) -> Option<Task<()>> {
        scheduler.admit(3, || Some(((), job)))
    }

    fn run(scheduler: &mut Scheduler<()>, violations: &[&str]) {
        let task = admit(scheduler, job()).unwrap();
        scheduler.complete(task, record(violations));
    }

    fn results(scheduler: &mut Scheduler<()>) -> Vec<String> {
        std::iter::from_fn(|| Some(scheduler.pop_finished()?.1.to_string())).collect()
    }

    #[test]
    fn rerun_waits_for_running_jobs_and_blocks_new_ones() {
        let scheduler = &mut Scheduler::new(true);
        let sibling = admit(scheduler, job()).unwrap();
        run(scheduler, &["stuck-hw"]);
        assert!(admit(scheduler, job()).is_none());
        scheduler.complete(sibling, record(&[]));
        assert_eq!(results(scheduler), ["valid"]);

        let rerun = admit(scheduler, job()).unwrap();
        assert_eq!(rerun.job.dir, Path::new("run/rerun"));
        assert!(admit(scheduler, job()).is_none());
        scheduler.complete(rerun, record(&[]));
        assert_eq!(results(scheduler), ["unconfirmed: stuck-hw"]);
        assert_eq!(std::iter::from_fn(|| admit(scheduler, job())).count(), 3);
    }

    #[test]
    fn safety_finding_is_reported_without_rerun_and_despite_a_valid_rerun() {
        let scheduler = &mut Scheduler::new(true);
        run(scheduler, &["lost-write"]);
        assert_eq!(results(scheduler), ["lost-write"]);
        run(scheduler, &["lost-write", "stuck-hw"]);
        run(scheduler, &[]);
        assert_eq!(results(scheduler), ["lost-write"]);
    }

    #[test]
    fn node_crash_is_reported_without_rerun() {
        let scheduler = &mut Scheduler::new(true);
        run(scheduler, &["node-crash"]);
        run(scheduler, &["node-crash", "stuck-replica"]);
        run(scheduler, &[]);
        assert_eq!(results(scheduler), ["node-crash", "node-crash"]);
    }

    #[test]
    fn confirmation_applies_only_within_its_group() {
        let scheduler = &mut Scheduler::new(true);
        let jobs = [job(), job(), Job { group: "other".into(), ..job() }];
        for task in jobs.map(|job| admit(scheduler, job).unwrap()) {
            scheduler.complete(task, record(&["stuck-hw"]));
        }
        run(scheduler, &["stuck-hw"]);
        assert_eq!(results(scheduler), ["stuck-hw", "stuck-hw"]);
        scheduler.skip_reruns();
        assert_eq!(results(scheduler), ["unconfirmed: stuck-hw"]);
    }

    #[test]
    fn nothing_is_rerun_when_confirmation_is_off() {
        let scheduler = &mut Scheduler::new(false);
        run(scheduler, &["stuck-hw"]);
        assert_eq!(results(scheduler), ["stuck-hw"]);
    }

    #[test]
    fn job_heavier_than_the_limit_runs_alone_and_is_not_overtaken() {
        let scheduler = &mut Scheduler::new(true);
        let light = admit(scheduler, job()).unwrap();
        assert!(admit(scheduler, Job { weight: 5, ..job() }).is_none());
        assert!(admit(scheduler, job()).is_none());
        scheduler.complete(light, record(&[]));
        assert_eq!(admit(scheduler, job()).unwrap().job.weight, 5);
        assert!(admit(scheduler, job()).is_none());
    }
}
