//! The Markdown report, with one section for scenarios and one for random runs.

use std::fmt::Write as _;

use super::table::{HEADS, Proof, cells};

const TITLE: &str = "# Proof\n";

/// Returns `before` with the section for this proof's mode replaced or appended.
pub(crate) fn page(before: &str, proof: &Proof) -> String {
    let section = section(proof);
    let heading = section.lines().next().unwrap_or_default();
    let mut sections: Vec<String> = Vec::new();
    for line in before.lines() {
        if line.starts_with("## ") {
            sections.push(String::new());
        }
        if let Some(last) = sections.last_mut() {
            last.push_str(line);
            last.push('\n');
        }
    }
    match sections.iter_mut().find(|one| one.lines().next() == Some(heading)) {
        Some(old) => *old = section,
        None => sections.push(section),
    }
    let sections: Vec<&str> = sections.iter().map(|one| one.trim_end()).collect();
    format!("{TITLE}\n{}\n", sections.join("\n\n"))
}

fn section(proof: &Proof) -> String {
    let settings = &proof.settings;
    let (heading, command, shown_by, at_once) = if settings.random {
        (
            "What random runs find",
            " --random",
            "runs of `highwater hunt`, which know nothing of it, were",
            "runs",
        )
    } else {
        ("What scenarios show", "", "what should expose it was", "bugs")
    };
    let mut text = format!(
        "## {heading}\n\nWritten by `highwater prove{command}` (in a build with `--features seeded-bugs`). Each bug was switched on in the \
         in-repo broker, and {shown_by} run until an anomaly was reported; then the same plan \
         without the bug, the control, which must come out as expected. Seed {}, budget {} s a bug, {} {at_once} at a \
         time{}.\n\n{}.\n\n",
        settings.seed,
        settings.budget_ms / 1000,
        settings.jobs,
        if settings.black_box_only { ", what only the observer sees does not count" } else { "" },
        proof.summary()
    );
    let _ = writeln!(text, "| {} | mistake |", HEADS.join(" | "));
    let _ = writeln!(text, "|{}", "---|".repeat(HEADS.len() + 1));
    for line in &proof.lines {
        let _ = writeln!(text, "| {} | {} |", cells(line).join(" | "), line.mistake);
    }
    let hidden = proof.lines.iter().filter_map(|line| Some((line, line.unobservable.as_ref()?)));
    for (line, why) in hidden {
        let _ = writeln!(text, "\n`{}` cannot be seen from outside: {why}", line.bug);
    }
    text
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::super::table::{Catch, Line};
    use super::super::trial::Settings;
    use super::*;

    fn proof(random: bool, after_ms: u64) -> Proof {
        let settings = Settings {
            bugs: Vec::new(),
            seed: 7,
            budget_ms: 120_000,
            jobs: 1,
            black_box_only: false,
            random,
            results: PathBuf::new(),
        };
        let caught =
            Catch { anomalies: vec!["lost-write".into()], gray_box: false, after_ms, seed: 7 };
        let line = Line {
            bug: "r1-x".into(),
            rule: "R1".into(),
            mistake: "m".into(),
            unobservable: None,
            tries: Vec::new(),
            caught: Some(caught),
            control: None,
            cut_short: false,
        };
        Proof { settings, lines: vec![line] }
    }

    #[test]
    fn each_kind_of_proof_has_its_section_and_replaces_only_that() {
        let first = page("", &proof(false, 9_000));
        assert!(first.starts_with("# Proof\n\n## What scenarios show\n"), "{first}");
        assert!(first.contains("| r1-x | R1 | lost-write | black-box | 9.0 s |"), "{first}");
        let both = page(&first, &proof(true, 5_000));
        assert!(both.starts_with(first.trim_end()) && both.contains("## What random runs find"));
        let again = page(&both, &proof(false, 8_000));
        assert!(again.contains("| 8.0 s |") && again.contains("| 5.0 s |"), "{again}");
        assert!(!again.contains("| 9.0 s |") && again.matches("## ").count() == 2, "{again}");
    }
}
