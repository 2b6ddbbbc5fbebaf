//! Measures which wrong responses the verdict misses, with lies that nobody has chosen.
//!
//! 1. A relay (`relay.rs`) in front of each healthy broker watches honest runs of some short lanes
//!    (`scripts.rs`), and of librdkafka's queue workload. It derives every lie (`lie.rs`) that the
//!    fields of their responses allow (`tree.rs`, `batches.rs`).
//! 2. Each lie is told to a lane of its own. Many share a run, beside honest lanes that must stay
//!    valid. A lie is caught if its lane has a failure or a gap.
//! 3. A lie is told to all clients of a run of its own if no lane can have it for itself, or if its
//!    lane has missed it. It is caught if that run is not valid.
//! 4. Exactly the lies that remain must be in the tables of `harmless.rs`.

mod batches;
mod harmless;
mod lie;
mod relay;
mod run;
mod scripts;
mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::env;

use libtest_mimic::Trial;
use regex_lite::Regex;

use self::harmless::{HARMLESS, KNOWN};
use self::lie::{Edit, Lie};
pub(crate) use self::relay::run_relay_if_requested;
use self::relay::{EVERYONE, Note, Order, resource_name};
use self::run::Run;
use self::scripts::{BESIDE_QUEUE, CONTAGIOUS, SCRIPTS, Script};
use crate::driver::concurrently;
use crate::needs::Need::{Namespaces, TwoCores};
use crate::needs::trial;
use crate::sample_seed;

/// Environment variable with `all`, or a regular expression that selects lies.
const SELECTION: &str = "HIGHWATER_LIES";
const SAMPLE_SIZE: usize = 25;
const LIES_PER_RUN: usize = 50;

pub(crate) fn trials() -> Vec<Trial> {
    vec![trial("lies::each_is_caught_or_harmless", &[Namespaces, TwoCores], measure)]
}

/// A lie, and the traffic that allows it.
#[derive(Clone)]
struct Case {
    lie: Lie,
    script: Option<&'static Script>,
    /// False if the run with librdkafka is known not to have the field.
    is_in_queue: bool,
    /// The audience and the responses of the honest run, for [`Edit::Dropped`].
    honest: (String, Vec<Vec<u8>>),
}

#[derive(Debug)]
enum Outcome {
    /// The run gave no occasion for the lie, or a stall of the host has excused it.
    Untried,
    Caught(String),
    Missed,
}

impl Outcome {
    fn of(run: &Run, audience: &str, finding: Option<String>) -> Self {
        if run.has_told(audience) {
            finding.map_or(Self::Missed, Self::Caught)
        } else {
            Self::Untried
        }
    }
}

fn whole_match(pattern: &str) -> Regex {
    Regex::new(&format!("^(?:{pattern})$")).unwrap()
}

/// The entries of both tables, each with the column in which its lies are counted.
struct Table(Vec<(Regex, Column)>);

impl Table {
    fn new() -> Self {
        let entries = |table: &'static [(&[&str], &str)], column| {
            table.iter().flat_map(|it| it.0).map(move |it| (whole_match(it), column))
        };
        Self(entries(HARMLESS, Column::Harmless).chain(entries(KNOWN, Column::Known)).collect())
    }

    fn find(&self, lie: &Lie) -> Option<Column> {
        let lie = lie.to_string();
        self.0.iter().find(|it| it.0.is_match(&lie)).map(|it| it.1)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Column {
    Tried,
    Caught,
    Harmless,
    Known,
    Unexplained,
    Untried,
}

fn measure() {
    let seed = sample_seed::seed();
    let command = sample_seed::repetition(seed, SELECTION, "--test e2e lies::");
    println!("{command}");
    let (selection, table) = (env::var(SELECTION).ok().filter(|it| !it.is_empty()), Table::new());
    let mut cases = derive(selection.is_some());
    match selection.as_deref() {
        Some("all") => {}
        Some(pattern) => {
            let pattern = Regex::new(pattern).unwrap();
            cases.retain(|it| pattern.is_match(&it.lie.to_string()));
        }
        None => sample(&mut cases, seed),
    }
    let mut outcomes = tell_to_lanes(&cases);
    cases.retain(|case| match outcomes.get(&case.lie) {
        None => true,
        Some(Outcome::Caught(_)) => false,
        Some(_) => case.is_in_queue && table.find(&case.lie).is_none(),
    });
    println!("{} lies were told to lanes, and {} need a run each", outcomes.len(), cases.len());
    for (lie, outcome) in concurrently(cases, tell_to_everyone) {
        if !matches!(outcome, Outcome::Untried) || !outcomes.contains_key(&lie) {
            outcomes.insert(lie, outcome);
        }
    }
    let mut problems = report(&outcomes, &table);
    if selection.as_deref() == Some("all") {
        let lies: Vec<String> = outcomes.keys().map(Lie::to_string).collect();
        let entries = table.0.iter().map(|it| &it.0);
        let unused = entries.filter(|entry| !lies.iter().any(|it| entry.is_match(it)));
        problems.extend(unused.map(|entry| format!("no lie matches {entry}")));
    }
    assert!(
        problems.is_empty(),
        "update the rules or harmless.rs:\n{}\n{command}",
        problems.join("\n")
    );
}

fn scripts_on(brokers: usize) -> Vec<&'static Script> {
    SCRIPTS.iter().filter(|it| it.brokers == brokers).collect()
}

/// Returns the lies that honest runs allow. A sample needs only those on one broker.
fn derive(is_complete: bool) -> Vec<Case> {
    let mut setups = vec![(scripts_on(1), false)];
    if is_complete {
        setups.extend([(scripts_on(2), false), (vec![&BESIDE_QUEUE], true)]);
    }
    let runs = concurrently(setups, |(scripts, has_queue)| {
        let audiences: Vec<_> = if has_queue {
            vec![(EVERYONE.to_owned(), None)]
        } else {
            (0..).map(resource_name).zip(scripts.iter().copied().map(Some)).collect()
        };
        let orders = audiences.iter().map(|it| (it.0.clone(), Order::Derive)).collect();
        let run = Run::new(&scripts, has_queue, &orders);
        assert_eq!(run.finding(), None, "an honest run must be valid");
        (audiences, run.notes)
    });
    let (mut cases, mut queue_fields) = (BTreeMap::<Lie, Case>::new(), BTreeSet::new());
    for (audiences, notes) in runs {
        for (audience, script) in audiences {
            let claims = whole_match(script.map_or("", |it| it.claims));
            let own = || notes.iter().filter(|it| it.0 == audience).map(|it| &it.1);
            for note in own() {
                let Note::Possible(lie) = note else { continue };
                let responses = own().filter_map(|note| match note {
                    Note::Response { request, body } if *request == lie.request => Some(body),
                    _ => None,
                });
                let responses = responses.take_while(|_| lie.edit == Edit::Dropped);
                let honest = (audience.clone(), responses.cloned().collect());
                let new = Case { lie: lie.clone(), script, is_in_queue: true, honest };
                let case = cases.entry(lie.clone()).or_insert_with(|| new.clone());
                if claims.is_match(&lie.to_string()) {
                    *case = new;
                }
                queue_fields
                    .extend(script.is_none().then(|| (lie.request.clone(), lie.path.clone())));
            }
        }
    }
    for Case { lie, is_in_queue, .. } in cases.values_mut().filter(|_| is_complete) {
        *is_in_queue = queue_fields.contains(&(lie.request.clone(), lie.path.clone()));
    }
    cases.into_values().collect()
}

/// Keeps a sample of the lies that can share one run.
fn sample(cases: &mut Vec<Case>, seed: u32) {
    let mut others = scripts_on(2).iter().map(|it| it.claims).collect::<Vec<_>>();
    others.push(CONTAGIOUS);
    let others = whole_match(&others.join("|"));
    cases.retain(|it| !others.is_match(&it.lie.to_string()));
    cases.sort_by_cached_key(|it| batches::crc32c(format!("{seed} {} {seed}", it.lie).as_bytes()));
    cases.truncate(SAMPLE_SIZE);
}

impl Case {
    /// Returns the order to tell the lie to `audience`, whose name replaces that in the responses.
    fn order(&self, audience: &str) -> (String, Order) {
        let (former, mut responses) = self.honest.clone();
        for body in responses.iter_mut().filter(|_| former.len() == audience.len()) {
            for start in 0..body.len() {
                if body[start..].starts_with(former.as_bytes()) {
                    body[start..start + former.len()].copy_from_slice(audience.as_bytes());
                }
            }
        }
        (audience.to_owned(), Order::Tell { lie: self.lie.clone(), responses })
    }
}

fn tell_to_lanes(cases: &[Case]) -> BTreeMap<Lie, Outcome> {
    let (contagious, mut groups) = (whole_match(CONTAGIOUS), Vec::new());
    for brokers in [1, 2] {
        let own = cases.iter().filter(|it| it.script.is_some_and(|it| it.brokers == brokers));
        let (alone, together): (Vec<_>, Vec<_>) =
            own.partition(|it| contagious.is_match(&it.lie.to_string()));
        groups.extend(
            together.chunks(LIES_PER_RUN / brokers).map(|it| (it.to_vec(), scripts_on(brokers))),
        );
        groups.extend(alone.into_iter().map(|it| (vec![it], Vec::new())));
    }
    let outcomes = concurrently(groups, |(cases, mut honest)| {
        honest.retain(|script| {
            cases.iter().any(|it| it.script.is_some_and(|it| it.name == script.name))
        });
        let lanes: Vec<_> = cases.iter().filter_map(|it| it.script).chain(honest).collect();
        let orders = (0..).map(resource_name).zip(&cases).map(|(name, case)| case.order(&name));
        let run = Run::new(&lanes, false, &orders.collect());
        for (number, script) in lanes.iter().enumerate().skip(cases.len()) {
            assert_eq!(run.lane_finding(number), None, "the honest lane {} failed", script.name);
        }
        let outcome = |number| match run.lane_finding(number) {
            None if run.is_starved(number) => Outcome::Untried,
            finding => Outcome::of(&run, &resource_name(number), finding),
        };
        let outcomes = cases.iter().map(|it| it.lie.clone()).zip((0..).map(outcome));
        outcomes.inspect(|(lie, it)| println!("a lane: {lie}: {it:?}")).collect::<Vec<_>>()
    });
    outcomes.into_iter().flatten().collect()
}

fn tell_to_everyone(case: Case) -> (Lie, Outcome) {
    let lane = Script { brokers: case.script.map_or(1, |it| it.brokers), ..BESIDE_QUEUE };
    let run = Run::new(&[&lane], true, &[case.order(EVERYONE)].into());
    let outcome = Outcome::of(&run, EVERYONE, run.finding());
    println!("all clients: {}: {outcome:?}", case.lie);
    (case.lie, outcome)
}

/// Prints each outcome and their numbers by API. Returns those that contradict the table.
fn report(outcomes: &BTreeMap<Lie, Outcome>, table: &Table) -> Vec<String> {
    use Column::{Caught, Harmless, Known, Tried, Unexplained, Untried};
    const COLUMNS: [Column; 6] = [Tried, Caught, Harmless, Known, Unexplained, Untried];
    let (mut counts, mut problems) = (BTreeMap::<_, [usize; 6]>::new(), Vec::new());
    for (lie, outcome) in outcomes {
        let (column, finding) = match outcome {
            Outcome::Caught(finding) => (Caught, finding.as_str()),
            Outcome::Missed => (table.find(lie).unwrap_or(Unexplained), ""),
            Outcome::Untried => (Untried, ""),
        };
        println!("{:<11} {lie}  {finding}", format!("{column:?}"));
        match column {
            Caught if table.find(lie).is_some() => {
                problems.push(format!("listed, but caught: {lie}"));
            }
            Unexplained => problems.push(format!("neither caught nor listed: {lie}")),
            _ => {}
        }
        for row in [lie.api(), "all"] {
            let counts = counts.entry(row).or_default();
            counts[Tried as usize] += usize::from(column != Untried);
            counts[column as usize] += 1;
        }
    }
    let line = |name: &str, cells: [String; 6]| {
        println!("{name:<30}{}", cells.map(|it| format!("{it:>12}")).concat());
    };
    line("Lies", COLUMNS.map(|it| format!("{it:?}")));
    for (api, counts) in &counts {
        line(api, counts.map(|it| it.to_string()));
    }
    // Timing decides whether a few values ever change.
    let [tried, .., untried] = counts.get("all").copied().unwrap_or_default();
    if untried * 5 >= tried {
        problems.push(format!("only {tried} of {} lies were tried", outcomes.len()));
    }
    problems
}
