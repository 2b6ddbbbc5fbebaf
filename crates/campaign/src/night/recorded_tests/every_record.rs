//! Edits every record of a run whose defect is excused, and checks that each edit fails the night.
//!
//! This continues `checkers/tests/every_record`, which shows that the verdict notices such edits. Here a
//! mutant counts if it changes the verdict, and its record is not one that the excused defect has
//! reached. By default each case tries [`DEFAULT_SAMPLE`] mutants. `HIGHWATER_MUTANTS` takes
//! another number, or `all`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;

use rand::seq::SliceRandom as _;
use serde_json::{Value as Json, json};
use workloads::rng::stream;

use super::team::{RECORDINGS, Team};

const DEFAULT_SAMPLE: usize = 4;
/// The cause of the loss in `traffic-loss`, which has reached the offsets of t-0 up to [`LAST_REACHED`].
const CAUSE: &str = "isr.member-lost-records";
const LAST_REACHED: u64 = 2;

type Events = Vec<Json>;

/// A record of a partition of the queue, or of a lane.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    place: String,
    offset: u64,
}

type Edit = (&'static str, fn(&mut Events, &Record));

const LOSE: Edit = ("lost", lose);
const DUPLICATE: Edit = ("duplicated", duplicate);
const EDITS: [Edit; 4] = [LOSE, DUPLICATE, ("replaced", replace), ("uncommitted", uncommit)];

/// Iterates over the lists of records that clients have read from `place`.
fn reads<'a>(events: &'a mut Events, place: &'a str) -> impl Iterator<Item = &'a mut Vec<Json>> {
    events.iter_mut().filter_map(move |event| {
        let list = if event["value"]["lane"] == place {
            event.pointer_mut("/value/event/log/records")
        } else if event["f"] == "poll" {
            event.pointer_mut(&format!("/value/0/1/{place}"))
        } else {
            None
        };
        list?.as_array_mut()
    })
}

fn offset_of(read: &Json) -> Option<u64> {
    read.get(0).or(read.get("offset"))?.as_u64()
}

fn lose(events: &mut Events, Record { place, offset }: &Record) {
    reads(events, place).for_each(|list| list.retain(|it| offset_of(it) != Some(*offset)));
}

/// Lets the record appear again at the end of each read.
fn duplicate(events: &mut Events, Record { place, offset }: &Record) {
    for list in reads(events, place) {
        let Some(mut copy) = list.iter().find(|it| offset_of(it) == Some(*offset)).cloned() else {
            continue;
        };
        let next = list.last().and_then(offset_of).unwrap() + 1;
        *if copy.is_array() { &mut copy[0] } else { &mut copy["offset"] } = json!(next);
        list.push(copy);
    }
}

fn replace(events: &mut Events, Record { place, offset }: &Record) {
    for read in reads(events, place).flatten().filter(|it| offset_of(it) == Some(*offset)) {
        *if read.is_array() { &mut read[1] } else { &mut read["digest"] } = json!(7);
    }
}

/// Keeps the high watermark of its partition from passing the record.
fn uncommit(events: &mut Events, Record { place, offset }: &Record) {
    let probes = events.iter_mut().filter(|it| it["f"] == "probe" && it["value"]["key"] == **place);
    for watermark in probes.filter_map(|it| it["value"].get_mut("high_watermark")) {
        *watermark = json!(watermark.as_u64().min(Some(*offset)));
    }
}

fn records(events: &Events) -> BTreeSet<Record> {
    let of = |place: &str| -> Vec<Record> {
        let mut events = events.clone();
        let offsets = reads(&mut events, place).flatten().filter_map(|it| offset_of(it));
        offsets.map(|offset| Record { place: place.to_owned(), offset }).collect()
    };
    ["t-0", "t-1", "a", "b"].into_iter().flat_map(of).collect()
}

fn read(recording: &str) -> Events {
    let file = File::open(Path::new(RECORDINGS).join(format!("{recording}.jsonl.zst"))).unwrap();
    let text = std::io::read_to_string(history::decoded(file).unwrap().0).unwrap();
    text.lines().map(|line| line.parse().unwrap()).collect()
}

fn text(events: &Events) -> String {
    events.iter().map(|event| event.to_string() + "\n").collect()
}

fn violations(events: &Events) -> Json {
    let verdict = diagnosis::judge(
        &history::History::read(text(events).as_bytes()).unwrap(),
        &checkers::Options::default(),
    );
    json!([verdict.broken().map(|it| &verdict.anomalies[it]).collect::<Vec<_>>()])
}

#[derive(Clone, Copy, Debug)]
enum Excuse {
    Expected,
    Known,
    Accepted,
    AcceptedInFile,
    /// The baseline has the defect, in the first night of the mutant.
    Baseline,
    /// An earlier night has accepted the defect of the baseline.
    EarlierBaseline,
}

/// Returns true if a night passes on `later`, after a team has excused the defect of `original`.
fn passes(excuse: Excuse, original: &Events, later: &Events) -> bool {
    let mut scenario = fs::read_to_string(Path::new(RECORDINGS).join("traffic.toml")).unwrap();
    if matches!(excuse, Excuse::Expected) {
        scenario = format!(
            "{scenario}[expect.highwater]\nanomalies = ['lost-write']\ncauses = ['{CAUSE}']"
        );
    }
    let mut team = Team::with_scenario(&scenario);
    let [original, later] = [("v1", original), ("v2", later)].map(|(label, events)| {
        format!("{label}: {}", team.write(&format!("{label}.jsonl"), &text(events)).display())
    });
    match excuse {
        Excuse::Expected => {}
        Excuse::Known => team.know(&format!(
            "[[issue]]\nsystem = 'highwater'\nversions = '*'\nsignature = '{CAUSE}'\nlink = 'a'"
        )),
        Excuse::Accepted | Excuse::AcceptedInFile => {
            if matches!(excuse, Excuse::AcceptedInFile) {
                team.know("");
            }
            team.night(&original);
            team.accept();
        }
        Excuse::Baseline | Excuse::EarlierBaseline => {
            team.set_baseline(&original.replacen("v1", "release", 1));
            team.configure("accept-baseline = true");
            if matches!(excuse, Excuse::EarlierBaseline) {
                team.night(&original);
            }
        }
    }
    team.night(&later).starts_with("PASSED")
}

/// `planted` is a defect without a cause. Otherwise the run has the loss of [`CAUSE`].
fn measure(excuse: Excuse, planted: Option<(Edit, &str)>) {
    let mut original = read(if planted.is_some() { "traffic-valid" } else { "traffic-loss" });
    let mut others = records(&original);
    if let Some(((_, edit), place)) = planted {
        let record = Record { place: place.to_owned(), offset: 1 };
        edit(&mut original, &record);
        others.remove(&record);
    } else {
        others.retain(|it| it.place != "t-0" || it.offset > LAST_REACHED);
    }
    assert!(passes(excuse, &original, &original), "the unedited run is not excused");

    let mut candidates: Vec<_> =
        others.iter().flat_map(|it| EDITS.map(|edit| (it, edit))).collect();
    candidates
        .shuffle(&mut stream(1, &format!("{excuse:?} {:?}", planted.map(|it| (it.0.0, it.1)))));
    let count = match std::env::var("HIGHWATER_MUTANTS").as_deref() {
        Ok("all") => usize::MAX,
        Ok(number) => number.parse().expect("a number or `all`"),
        Err(_) => DEFAULT_SAMPLE,
    };
    let before = violations(&original);
    let mutants = candidates.into_iter().filter_map(|(record, (name, edit))| {
        let mut events = original.clone();
        edit(&mut events, record);
        (violations(&events) != before).then(|| (format!("{record:?} {name}"), events))
    });
    let mutants: Vec<_> = mutants.take(count).collect();
    let survivors = mutants.iter().filter(|(_, events)| passes(excuse, &original, events));
    let survivors: Vec<_> = survivors.map(|(name, _)| name).collect();
    println!("{} of {} mutants passed their night", survivors.len(), mutants.len());
    assert!(!mutants.is_empty() && survivors.is_empty(), "{survivors:#?}");
}

#[test]
fn excused_loss_in_one_lane_does_not_excuse_one_with_the_same_cause_in_another() {
    let mut original = read("traffic-valid");
    lose(&mut original, &Record { place: "a".to_owned(), offset: 1 });
    let mut later = original.clone();
    lose(&mut later, &Record { place: "b".to_owned(), offset: 1 });
    for excuse in [Excuse::AcceptedInFile, Excuse::EarlierBaseline] {
        assert!(!passes(excuse, &original, &later), "{excuse:?}");
    }
}

#[test]
fn expected_loss_does_not_excuse_that_of_the_last_record() {
    let original = read("traffic-loss");
    let mut later = original.clone();
    lose(&mut later, records(&original).iter().rfind(|it| it.place == "t-0").unwrap());
    assert!(!passes(Excuse::Expected, &original, &later));
}

macro_rules! cases {
    ($($name:ident: $excuse:ident, $planted:expr;)+) => {$(
        #[test]
        fn $name() {
            measure(Excuse::$excuse, $planted);
        }
    )+};
}

cases! {
    beside_an_expected_loss: Expected, None;
    beside_a_known_loss: Known, None;
    beside_an_accepted_loss: Accepted, None;
    beside_a_loss_of_the_baseline: Baseline, None;
    beside_an_accepted_loss_without_a_cause: AcceptedInFile, Some((LOSE, "t-1"));
    beside_an_accepted_duplicate: Accepted, Some((DUPLICATE, "t-1"));
    beside_an_accepted_loss_in_a_lane: Accepted, Some((LOSE, "a"));
    beside_a_loss_of_the_baseline_without_a_cause: Baseline, Some((LOSE, "t-1"));
    beside_an_earlier_loss_of_the_baseline_in_a_lane: EarlierBaseline, Some((LOSE, "a"));
}
