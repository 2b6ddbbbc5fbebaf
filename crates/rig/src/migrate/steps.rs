//! Replaces the words of steps that earlier releases accepted and stored.
//!
//! Scenarios and events have no version of their steps. None is needed, because a former word is
//! replaced only in a position where it means nothing today. Current steps therefore stay as they are.

/// Pairs of a former verb and today's.
const VERBS: [(&str, &str); 17] = [
    ("cut", "partition"),
    ("block", "partition"),
    ("cut-one-way", "partition-one-way"),
    ("block-one-way", "partition-one-way"),
    ("reconnect", "heal-partition"),
    ("unblock", "heal-partition"),
    ("spoil", "corrupt"),
    ("lose", "drop"),
    ("refuse", "reject"),
    ("let-through", "release"),
    ("slow", "throttle"),
    ("hurry", "unthrottle"),
    ("break-disk", "fail-disk"),
    ("mend-disk", "repair-disk"),
    ("hurry-disk", "unthrottle-disk"),
    ("set-right", "reset-clock"),
    ("wait", "sleep"),
];

/// Returns `steps`, which are one or more lines of a program, in today's words.
pub fn upgrade_steps(steps: &str) -> String {
    steps.split_inclusive('\n').map(upgrade_line).collect()
}

fn upgrade_line(line: &str) -> String {
    let (step, comment) = line.split_at(line.find('#').unwrap_or(line.len()));
    let has_start = matches!(step.split_whitespace().next(), Some("at" | "when" | "on" | "with"));
    match step.split_once(':').filter(|_| has_start) {
        Some((start, step)) => format!("{}:{}{comment}", reworded(start), reworded(step)),
        None => reworded(step) + comment,
    }
}

/// Upgrades a step without its start, or a start without its colon. Keeps all whitespace.
fn reworded(text: &str) -> String {
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let prefixes = words.iter().take_while(|word| matches!(**word, "then" | "try")).count();
    if let [verb, rest @ ..] = &mut words[prefixes..] {
        *verb = VERBS.iter().find(|(former, _)| former == verb).map_or(*verb, |it| it.1);
        match rest {
            [side @ "answers", _, ..] => *side = "responses",
            [word @ "refused:", ..] => *word = "rejected:",
            [.., "by", how @ "cut-tail", _] => *how = "truncate",
            _ => {}
        }
        if matches!(*verb, "await" | "expect" | "when") {
            upgrade_condition(rest);
        }
    }
    let mut words = words.into_iter();
    let pieces = text.split_inclusive(char::is_whitespace).map(|piece| match piece.trim_end() {
        "" => piece.to_owned(),
        word => [words.next().unwrap_or(word), &piece[word.len()..]].concat(),
    });
    pieces.collect()
}

fn upgrade_condition(words: &mut [&str]) {
    let condition = match words {
        [condition @ .., "within" | "for", _] | condition => condition,
    };
    match condition {
        // The last word of a rejected request may be a user's value.
        ["rejected:", ..] => {}
        [mark @ "end", "of", ..] => *mark = "leo",
        [.., word @ "stopped"] => *word = "intercepted",
        [.., word @ "gone"] => *word = "fenced",
        [.., word @ "answer"] => *word = "respond",
        [.., word @ "answers"] => *word = "responds",
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use nemesis::{FaultStep, HealStep, Step};

    use super::*;

    #[test]
    fn former_verbs_are_unknown_and_their_replacements_are_known() {
        let verbs = [FaultStep::verbs(), HealStep::verbs(), vec!["sleep"]].concat();
        for (former, current) in VERBS {
            assert!(verbs.contains(&current), "{current}");
            assert!(former.parse::<Step>().unwrap_err().contains("unknown step"), "{former}");
        }
    }

    #[test]
    fn former_words_parse_only_after_their_upgrade() {
        for (former, current) in [
            ("  then try cut L from F,G  # cut\r", "  then try partition L from F,G  # cut\r"),
            ("at 1s:wait 2s", "at 1s:sleep 2s"),
            ("lose answers Fetch from n1 to n2", "drop responses Fetch from n1 to n2"),
            ("spoil t-0 on F by cut-tail 20", "corrupt t-0 on F by truncate 20"),
            ("expect refused: elect t-0", "expect rejected: elect t-0"),
            ("when L is gone within 5s: hurry L", "when L is fenced within 5s: unthrottle L"),
            ("try await L answers", "try await L responds"),
            ("await L, F answer within 1s", "await L, F respond within 1s"),
            ("await end of t-0 on F reaches 1", "await leo of t-0 on F reaches 1"),
            (
                "await answers Fetch from L to F stopped",
                "await responses Fetch from L to F intercepted",
            ),
        ] {
            assert_eq!(upgrade_steps(former), current);
            assert!(nemesis::parse_steps(former).is_err(), "{former}");
            nemesis::parse_steps(current).unwrap();
        }
    }

    #[test]
    fn current_steps_and_the_names_of_users_stay() {
        let steps = "\n# cut\ndelete answers\ninject slow n1\nconfigure t-0 with a = gone\n\
                     expect rejected: configure t-0 with a = stopped\nsend 1 to cut-0 key=wait\n";
        assert_eq!(upgrade_steps(steps), steps);
    }
}
