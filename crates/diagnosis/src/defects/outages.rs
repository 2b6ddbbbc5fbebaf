//! Lists each failure to recover under what broke the cluster.
//!
//! The violations are considered from the most severe on. A liveness violation without a cause is
//! listed under an earlier one that leads a defect:
//!
//! - if all its partitions or nodes are those of such violations;
//! - if that is an earlier crash or blocked thread;
//! - if that is another failure to recover without a cause, because a cluster breaks only once.
//!
//! A lane has its own resources, so its failures take no part.

use checkers::Class;

use super::identity::Identified;
use super::violation::Violation;

/// Marks the symptoms among the violations of one cluster.
pub(crate) fn attribute_outages(found: &mut [Violation]) {
    let mut order: Vec<usize> = (0..found.len()).collect();
    order.retain(|at| found[*at].class <= Class::Liveness && !found[*at].is_of_lane());
    // Apart from crashes, the order ignores time, so that a defect has the same lead in every run.
    order.sort_by_cached_key(|at| {
        let it = &found[*at];
        let severity = (it.class, it.anomaly != "lost-write", !it.breaks_cluster());
        (it.diagnosis().is_none(), severity, it.index.filter(|_| it.breaks_cluster()), it.name())
    });
    let mut leads: Vec<usize> = Vec::new();
    for at in order {
        let earlier: Vec<&Violation> = leads.iter().map(|lead| &found[*lead]).collect();
        match lead_of(&found[at], &earlier)
            .map(|it| it.symptom_of.clone().unwrap_or(it.name().into()))
        {
            Some(name) => found[at].symptom_of = Some(name),
            None => leads.push(at),
        }
    }
}

fn lead_of<'a>(own: &Violation, leads: &[&'a Violation]) -> Option<&'a Violation> {
    if own.diagnosis().is_some() || own.class != Class::Liveness || own.symptom_of.is_some() {
        return None;
    }
    let leads = || leads.iter().copied();
    let is_covered =
        own.keys.iter().all(|key| key.is_some() && leads().any(|lead| lead.keys.contains(key)));
    let same_place = leads().find(|lead| is_covered && !lead.keys.is_disjoint(&own.keys));
    let broke_cluster = |lead: &&Violation| {
        if lead.breaks_cluster() {
            lead.index.zip(own.index).is_some_and(|(crash, failure)| crash <= failure)
        } else {
            lead.class == Class::Liveness && lead.diagnosis().is_none()
        }
    };
    same_place.or_else(|| leads().filter(|_| !own.breaks_cluster()).find(broke_cluster))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `ANOMALY[/CHECK] KEY INDEX [SIGNATURE]`.
    fn violation(text: &str) -> Violation {
        let words: Vec<&str> = text.split(' ').collect();
        let mut names = words[0].split('/').map(str::to_owned);
        let (anomaly, check) = (names.next().unwrap(), names.next().map(Into::into));
        Violation {
            class: Class::of(&anomaly),
            signature: words.get(3).map(|it| it.to_string().into()).or(check.clone()),
            keys: [Some(words[1].to_owned())].into(),
            index: words[2].parse().ok(),
            anomaly,
            check,
            ..Violation::default()
        }
    }

    #[test]
    fn failed_recovery_is_listed_only_under_a_defect_that_can_explain_it() {
        const LOSS: &str = "lost-write t-0 5 a.b";
        const CRASH: &str = "node-crash/nodes.keep-running n1 5 crash:A:X.y";
        const OUTAGE: &str = "leaderless/scenario.recovery t-0 9";
        for (lead, other, expected) in [
            (LOSS, "stuck-hw/recovery.after-heal t-0 9", Some("a.b")),
            (LOSS, "stuck-hw/recovery.after-heal t-1 9", None),
            (LOSS, "stuck-hw t-0 9 c.d", None),
            (LOSS, "stuck-group/lane.stuck-group t-0 9", None),
            (CRASH, "leaderless/recovery.after-heal t-0 9", Some("crash:A:X.y")),
            (CRASH, "leaderless/recovery.after-heal t-0 4", None),
            (CRASH, "node-crash/recovery.after-heal n1 9", Some("crash:A:X.y")),
            (CRASH, "node-crash/recovery.after-heal n2 9", None),
            (CRASH, "hw-violation n1 9", None),
            (OUTAGE, "stuck-hw/recovery.after-heal t-1 4", Some("leaderless")),
        ] {
            let mut found = [other, lead].map(violation);
            attribute_outages(&mut found);
            assert_eq!(found[0].symptom_of.as_deref(), expected, "{lead}, {other}");
        }
    }
}
