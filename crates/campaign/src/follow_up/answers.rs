//! Describes a follow-up as its four answers. An open one says how to get it.

use std::path::Path;

use checkers::counted;
use report::document::Document;
use report::table::Format;
use serde::Serialize;

use crate::findings::{Conclusions, FollowUp, Ownership, Tried};
use crate::result::bisection::{Conclusion, Step};
use crate::result::command_line;

const CONTINUED: &str = "the same command continues";

/// What is known of a failure apart from its follow-up.
pub(super) struct Facts<'a> {
    pub(super) what_broke: &'a str,
    /// The value of `--system` for the failed build.
    pub(super) system: &'a str,
    /// The flags that a command needs to run it.
    pub(super) flags: Vec<String>,
    pub(super) test_file: &'a Path,
    /// The baseline, if it is the failed build itself.
    pub(super) same_baseline: Option<&'a str>,
    /// True if the earlier builds are consecutive commits. An error says why there are none.
    pub(super) has_commits: Result<bool, &'a str>,
}

#[derive(Debug, Serialize)]
struct Answer {
    is_open: bool,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
}

impl Answer {
    const fn given(text: String) -> Self {
        Self { is_open: false, text, command: None }
    }

    const fn open(text: String) -> Self {
        Self { is_open: true, text, command: None }
    }
}

/// The result of a follow-up that a user has started.
#[derive(Debug, Serialize)]
pub struct Answers {
    build: String,
    what_broke: Answer,
    whose_defect: Answer,
    which_commit: Answer,
    test: Answer,
    /// The hash of the commit that has brought the defect.
    culprit: Option<String>,
    test_file: Option<String>,
}

impl Answers {
    pub(super) fn new(follow_up: &FollowUp, facts: &Facts<'_>) -> Self {
        let conclusions = follow_up.conclusions("", CONTINUED);
        let file = facts.test_file.to_string_lossy().into_owned();
        let (which_commit, culprit) = which_commit(follow_up, &conclusions, facts);
        let test = test(follow_up, &conclusions, facts, &file);
        Self {
            build: follow_up.own.build.to_string(),
            what_broke: Answer::given(facts.what_broke.to_owned()),
            whose_defect: whose_defect(follow_up, &conclusions, facts),
            which_commit,
            culprit,
            test_file: (!test.is_open).then_some(file),
            test,
        }
    }

    const fn all(&self) -> [(&'static str, &Answer); 4] {
        [
            ("What broke", &self.what_broke),
            ("Whose defect", &self.whose_defect),
            ("Which commit", &self.which_commit),
            ("The test", &self.test),
        ]
    }

    pub fn is_complete(&self) -> bool {
        self.all().iter().all(|it| !it.1.is_open)
    }

    /// Formats the answers for a terminal.
    pub fn text(&self) -> String {
        let mut document = Document::new(Format::Terminal);
        let open = self.all().iter().filter(|it| it.1.is_open).count();
        document.line(match open {
            0 => format!("ANSWERED: the failure of {}", self.build),
            _ => format!(
                "OPEN: {} about the failure of {}",
                counted(open as u64, "question"),
                self.build
            ),
        });
        for (question, Answer { is_open, text, command }) in self.all() {
            document.item(&format!("{question}{}", if *is_open { " (open)" } else { "" }));
            document.detail(text);
            if let Some(command) = command {
                document.field("run", command);
            }
        }
        document.finish()
    }
}

fn whose_defect(follow_up: &FollowUp, conclusions: &Conclusions, facts: &Facts<'_>) -> Answer {
    let evidence = conclusions.baseline.clone().unwrap_or_default();
    match (facts.same_baseline, follow_up.ownership()) {
        (Some(baseline), _) => Answer::given(format!("the baseline's: this build is {baseline}")),
        (_, None) => Answer::open("name a release to compare with in --baseline".to_owned()),
        (_, Some(Ownership::Undecided)) => Answer::open(evidence),
        (_, Some(ownership)) => Answer::given(format!("{}: {evidence}", ownership.words())),
    }
}

/// Returns the answer, and the hash of the culprit if that has failed and its parent has passed.
fn which_commit(
    follow_up: &FollowUp,
    conclusions: &Conclusions,
    facts: &Facts<'_>,
) -> (Answer, Option<String>) {
    if let (Some((good, bad, 0)), Ok(true)) = (follow_up.boundary(), facts.has_commits) {
        let (passed, failed) = (good.counts(), bad.counts());
        if std::ptr::eq(bad, &raw const follow_up.own) {
            let text = format!(
                "none up to {}, which failed {passed}; the build has later or uncommitted changes",
                titled(good)
            );
            return (Answer::given(text), None);
        }
        let (culprit, parent) = (titled(bad), good.name());
        let text = format!("{culprit} failed {failed}, and its parent, {parent}, failed {passed}");
        return (Answer::given(text), bad.build.commit.clone());
    }
    let is_inherited =
        facts.same_baseline.is_some() || follow_up.ownership() == Some(Ownership::AlsoBaseline);
    let answer = match (follow_up.bisection(), conclusions.introduced.clone(), facts.has_commits) {
        (Some(Step::Done(Conclusion::Boundary { .. })), Some(text), _) => Answer::given(text),
        (Some(Step::Done(Conclusion::Bad)), Some(text), _) => {
            Answer::open(format!("{text}; name an older one in --commits or --systems"))
        }
        (_, Some(text), _) => {
            let problem = follow_up.earlier.iter().find_map(|it| it.trial.problem.as_ref());
            Answer::open(problem.map_or_else(|| text.clone(), |it| format!("{text} ({it})")))
        }
        _ if is_inherited => {
            Answer::given("none since the baseline, which has the defect".to_owned())
        }
        (.., Err(reason)) => Answer::open(format!(
            "{reason}; list the earlier builds in --systems, oldest first, and this one last"
        )),
        _ if follow_up.is_finished() => Answer::open(
            "a search needs a failure that recurs, and that the baseline lacks".to_owned(),
        ),
        _ => Answer::open(format!("not searched yet; {CONTINUED}")),
    };
    (answer, None)
}

fn test(follow_up: &FollowUp, conclusions: &Conclusions, facts: &Facts<'_>, file: &str) -> Answer {
    let reproduces = &conclusions.reproduces;
    if let (None, Some(problem)) = (conclusions.test_steps, &follow_up.problem) {
        let failure = follow_up.shrink_failure.iter().chain([problem]).map(String::as_str);
        return Answer::open(failure.collect::<Vec<_>>().join("; "));
    }
    if conclusions.test_steps.is_some() {
        let words = ["scenario", "run", file, "--system", facts.system].map(str::to_owned);
        let command = Some(command_line(&[&words[..], &facts.flags].concat()));
        return Answer { command, ..Answer::given(format!("it reproduces {reproduces}")) };
    }
    let failure =
        follow_up.shrink_failure.as_ref().map(|it| format!("shrink has found none: {it}"));
    let reason = conclusions.without_test.clone().or(failure);
    Answer::open(match reason {
        Some(reason) => format!("{reason}. The failure reproduces {reproduces}"),
        None if follow_up.is_finished() => format!("the failure reproduces {reproduces}"),
        None => format!("none yet; {CONTINUED}"),
    })
}

fn titled(commit: &Tried) -> String {
    format!("{} \"{}\"", commit.name(), commit.build.label.as_deref().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::{play, tried};

    /// Answers after at most `tasks` on the commits of `builds`, the last of which is the failed build.
    fn answers(builds: &str, baseline: Option<&str>, tasks: usize) -> Answers {
        let mut earlier: Vec<_> = builds.split(' ').map(tried).collect();
        for it in &mut earlier {
            it.build.commit = it.build.label.replace("Subject".into());
        }
        let mut follow_up = FollowUp::new(vec!["a.b".to_owned()], earlier.pop().unwrap());
        let has_commits = if earlier.is_empty() { Err("no checkout") } else { Ok(true) };
        follow_up.earlier = earlier;
        follow_up.set_baseline(baseline.map(tried).as_ref());
        play(&mut follow_up, tasks);
        let (system, test_file) = ("kafka@.", Path::new("t.toml"));
        let facts = Facts {
            what_broke: "a loss",
            system,
            flags: Vec::new(),
            test_file,
            same_baseline: None,
            has_commits,
        };
        Answers::new(&follow_up, &facts)
    }

    #[test]
    fn culprit_is_named_only_if_it_has_failed_and_its_parent_has_passed() {
        let found = answers("g1 g2 b3 b4 b", Some("g"), usize::MAX);
        assert!(found.is_complete() && found.text().starts_with("ANSWERED: "), "{}", found.text());
        assert_eq!(
            found.which_commit.text,
            "commit b3 \"Subject\" failed 1 of 1 attempt, and its parent, commit g2, failed 0 of 3 attempts"
        );
        assert_eq!(found.test.command.unwrap(), "highwater scenario run t.toml --system kafka@.");
        for (builds, baseline, is_open, text) in [
            ("b1 b2 b", "g", true, "at or before commit b1, the oldest"),
            ("g1 g2 b", "g", false, "none up to commit g2"),
            ("g1 i2 b3 b", "g", false, "1 build between them could not be judged"),
            ("g1 b2 b", "b", false, "none since the baseline"),
            ("g1 g2 g", "g", true, "needs a failure that recurs"),
            ("b", "g", true, "no checkout; list the earlier builds"),
        ] {
            let Answers { which_commit: found, culprit, .. } =
                answers(builds, Some(baseline), usize::MAX);
            assert!(found.is_open == is_open && found.text.contains(text), "{builds}: {found:?}");
            assert_eq!(culprit, None);
        }
    }

    #[test]
    fn unfinished_follow_up_says_how_each_open_question_gets_its_answer() {
        let text = answers("g1 b2 b", None, 1).text();
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.starts_with("OPEN: 3 questions"), "{text}");
        assert!(text.contains("Whose defect (open) name a release"), "{text}");
        assert_eq!(text.matches(CONTINUED).count(), 2, "{text}");
    }
}
