//! Synonyms in fault and heal steps. Parsing replaces each with its canonical word, which is the
//! one in stored plans.

/// Pairs of a synonym and its canonical verb.
pub(crate) const VERBS: [(&str, &str); 13] = [
    ("block", "cut"),
    ("block-one-way", "cut-one-way"),
    ("unblock", "reconnect"),
    ("corrupt", "spoil"),
    ("drop", "lose"),
    ("reject", "refuse"),
    ("release", "let-through"),
    ("throttle", "slow"),
    ("unthrottle", "hurry"),
    ("fail-disk", "break-disk"),
    ("repair-disk", "mend-disk"),
    ("unthrottle-disk", "hurry-disk"),
    ("reset-clock", "set-right"),
];

/// Replaces the synonyms in a tokenized step.
pub(crate) fn canonical_step<'a>(step: &[&'a str]) -> Vec<&'a str> {
    let mut step = step.to_vec();
    if let Some(verb) = step.first_mut()
        && let Some((_, canonical)) = VERBS.iter().find(|(synonym, _)| synonym == verb)
    {
        *verb = canonical;
    }
    if let Some(side @ &mut "responses") = step.get_mut(1) {
        *side = "answers";
    }
    step
}

/// Converts a step's arguments to the form that [`FaultStep::label`](crate::FaultStep::label) has.
pub fn canonical_label(label: &str) -> String {
    label
        .strip_prefix("responses ")
        .map_or_else(|| label.to_owned(), |rest| format!("answers {rest}"))
}

/// Appends the synonyms of `verbs`.
pub(crate) fn with_synonyms(mut verbs: Vec<&'static str>) -> Vec<&'static str> {
    for (synonym, canonical) in VERBS {
        if verbs.contains(&canonical) {
            verbs.push(synonym);
        }
    }
    verbs
}
