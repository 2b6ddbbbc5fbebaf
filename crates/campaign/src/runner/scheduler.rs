//! Decides which run starts next. New jobs run concurrently up to a limit, and a rerun runs with no
//! other job in progress.

use std::collections::VecDeque;
use std::sync::Arc;

use super::confirmation::{Confirmations, Tick};
use super::job::Job;
use crate::known::KnownIssues;
use crate::result::{Finding, RERUN_DIR, RunRecord, suspects};

/// A job with the caller's tag.
#[derive(Debug)]
pub(super) struct Task<T> {
    tag: T,
    pub(super) job: Job,
    /// The result of the original run, if this task is a rerun.
    pub(super) original: Option<RunRecord>,
    started: Tick,
}

/// The scheduling state of a campaign.
#[derive(Debug)]
pub(super) struct Scheduler<T> {
    /// Whether findings that are not conclusive need a rerun.
    confirms: bool,
    /// `None` if findings are not diagnosed.
    pub(super) known: Option<Arc<KnownIssues>>,
    slots_in_use: usize,
    rerun_in_progress: bool,
    /// A job that was taken from the source and is waiting for enough free slots.
    waiting: Option<(T, Job)>,
    reruns: VecDeque<Task<T>>,
    /// Confirmed findings are not rerun again: reruns execute alone, so a frequent bug would
    /// serialize the whole campaign.
    confirmations: Confirmations,
    finished: VecDeque<(T, RunRecord)>,
}

impl<T> Scheduler<T> {
    pub(super) fn new(confirms: bool) -> Self {
        Self {
            confirms,
            known: None,
            slots_in_use: 0,
            rerun_in_progress: false,
            waiting: None,
            reruns: VecDeque::new(),
            confirmations: Confirmations::default(),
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
        let started = self.confirmations.now();
        let task = if self.reruns.is_empty() {
            self.waiting = self.waiting.take().or_else(source);
            let free = limit - self.slots_in_use;
            let (tag, job) = self.waiting.take_if(|(_, job)| is_idle || job.weight <= free)?;
            Task { tag, job, original: None, started }
        } else if is_idle {
            Task { started, ..self.reruns.pop_front()? }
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
        let suspects = self.suspects(&record);
        self.confirmations.observe(&task.job.group, task.started, &suspects);
        if task.original.is_some() {
            self.finish(task, Some(record));
        } else if self.confirms {
            task.job.dir.push(RERUN_DIR);
            self.reruns.push_back(Task { original: Some(record), ..task });
        } else {
            self.finished.push_back((task.tag, record));
        }
        // This run may need no rerun, or have confirmed the findings of those that wait for one.
        for task in std::mem::take(&mut self.reruns) {
            if self.needs_rerun(&task) {
                self.reruns.push_back(task);
            } else {
                self.finish(task, None);
            }
        }
    }

    /// Finishes the runs that wait for a rerun, with their findings unconfirmed.
    pub(super) fn skip_reruns(&mut self) {
        while let Some(task) = self.reruns.pop_front() {
            self.finish(task, None);
        }
    }

    /// Returns the next final result.
    pub(super) fn pop_finished(&mut self) -> Option<(T, RunRecord)> {
        self.finished.pop_front()
    }

    fn finish(&mut self, task: Task<T>, rerun: Option<RunRecord>) {
        let Task { tag, job, original: Some(mut record), .. } = task else { return };
        let is_trusted = |finding: &Finding| self.confirmations.is_trusted(&job.group, finding);
        record.confirm(rerun, &is_trusted, &|finding| self.is_issue(finding));
        self.finished.push_back((tag, record));
    }

    /// A run with a conclusive finding has failed whatever a rerun would show.
    fn needs_rerun(&self, task: &Task<T>) -> bool {
        let suspects = task.original.as_ref().map_or_default(|it| self.suspects(it));
        !suspects.iter().any(Finding::is_conclusive)
            && suspects.iter().any(|it| !self.confirmations.is_trusted(&task.job.group, it))
    }

    pub(super) fn suspects(&self, record: &RunRecord) -> Vec<Finding> {
        suspects(&record.evidence.run, &|finding| self.is_issue(finding))
    }

    fn is_issue(&self, finding: &Finding) -> bool {
        self.known.as_ref().is_some_and(|known| known.matches(finding))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::time::Duration;

    use checkers::GapOrigin::{Host, Unexplained};

    use super::*;
    use crate::result::fixtures::{
        caused_by, execution, record, record_of, undecided, violations, with_gap,
    };
    use crate::runner::job::Timeout;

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
    fn run_with_a_safety_finding_or_a_crash_is_not_rerun() {
        for conclusive in ["lost-write", "node-crash"] {
            let scheduler = &mut Scheduler::new(true);
            run(scheduler, &[conclusive, "stuck-hw"]);
            let ((), record) = scheduler.pop_finished().unwrap();
            assert_eq!(record.to_string(), conclusive);
            assert_eq!(record.assessment.unconfirmed[0].anomaly, "stuck-hw");
            assert!(scheduler.admit(3, || None).is_none());
        }
    }

    #[test]
    fn later_seed_confirms_a_finding_that_its_rerun_did_not() {
        let scheduler = &mut Scheduler::new(true);
        run(scheduler, &["stuck-hw"]);
        run(scheduler, &[]);
        run(scheduler, &["stuck-hw"]);
        assert_eq!(results(scheduler), ["unconfirmed: stuck-hw", "stuck-hw"]);
    }

    #[test]
    fn concurrent_runs_confirm_each_other_only_by_a_shared_cause() {
        let hw = || caused_by("a.b", &["stuck-hw"]);
        for (first, second, reported) in [
            (hw(), caused_by("a.b", &["stuck-replica"]), vec!["stuck-hw", "stuck-replica"]),
            (hw(), caused_by("c.d", &["stuck-hw"]), vec![]),
            (record(&["stuck-hw"]), record(&["stuck-hw"]), vec![]),
        ] {
            let scheduler = &mut Scheduler::new(true);
            let tasks = [job(), job()].map(|job| admit(scheduler, job).unwrap());
            for (task, record) in tasks.into_iter().zip([first, second]) {
                scheduler.complete(task, record);
            }
            assert_eq!(results(scheduler), reported);
        }
    }

    #[test]
    fn confirmed_cause_is_not_rerun_under_another_anomaly_or_in_another_group() {
        let scheduler = &mut Scheduler::new(true);
        for (group, anomaly) in [("a", "lost-write"), ("b", "stuck-hw")] {
            let task = admit(scheduler, Job { group: group.into(), ..job() }).unwrap();
            scheduler.complete(task, caused_by("a.b", &[anomaly]));
            assert_eq!(results(scheduler), [anomaly]);
        }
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

    #[test]
    fn unknown_run_is_rerun_and_reported_unless_the_host_caused_it() {
        for (records, expected) in [
            (vec![undecided(Host)], "unknown: unread"),
            (vec![undecided(Unexplained), undecided(Unexplained)], "inconclusive (ledger)"),
            (vec![undecided(Unexplained), undecided(Host)], "unconfirmed: inconclusive (ledger)"),
            (vec![undecided(Unexplained), record(&[])], "unconfirmed: inconclusive (ledger)"),
        ] {
            let scheduler = &mut Scheduler::new(true);
            for record in records {
                let task = admit(scheduler, job()).unwrap();
                scheduler.complete(task, record);
            }
            assert_eq!(results(scheduler), [expected]);
        }
    }

    #[test]
    fn gap_is_rerun_although_a_confirmed_violation_masks_it() {
        let scheduler = &mut Scheduler::new(true);
        run(scheduler, &["wrong-answer"]);
        run(scheduler, &["wrong-answer"]);
        assert_eq!(results(scheduler), ["wrong-answer"]);
        for _ in 0..2 {
            let task = admit(scheduler, job()).unwrap();
            let run = with_gap(execution(violations(&["wrong-answer"])), "ledger", Unexplained);
            scheduler.complete(task, record_of(run));
        }
        let ((), mut record) = scheduler.pop_finished().unwrap();
        assert_eq!(record.to_string(), "wrong-answer");
        record.decide(&|finding| finding.anomaly == "wrong-answer");
        assert_eq!(record.to_string(), "inconclusive (ledger)");
    }
}
