//! The outputs that an application produces from the same inputs without faults.
//!
//! Results that equal those of one reference run are correct. A difference counts against the
//! tested run only if two reference runs agree on every row, because the application may depend on
//! time or on chance.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::application::{ApplicationValue, Finished, Referenced};
use history::source::printable;

/// An output's topic, or `None` for the store, and an id or a key in it.
pub(crate) type RowName<'a> = (Option<&'a str>, &'a str);

/// The results of one run.
#[derive(Debug, Default)]
pub(crate) struct Results<'a> {
    pub(crate) rows: BTreeMap<RowName<'a>, BTreeSet<&'a str>>,
    /// The `finished` event and its index.
    pub(crate) end: Option<(u64, &'a Finished)>,
}

impl<'a> Results<'a> {
    /// Returns the rows whose values differ from those in `other`, or that only one side has.
    pub(crate) fn differences(&self, other: &Self) -> BTreeSet<RowName<'a>> {
        let names = self.rows.keys().chain(other.rows.keys());
        names.filter(|name| self.rows.get(name) != other.rows.get(name)).copied().collect()
    }

    /// Quotes the values of a row.
    pub(crate) fn describe(&self, name: RowName<'a>) -> String {
        const MAX_VALUES: usize = 3;
        let Some(values) = self.rows.get(&name) else { return "no output".to_owned() };
        let quote = |value: &&str| match *value {
            "" => "an output".to_owned(),
            value => format!("`{}`", printable(value)),
        };
        values.iter().take(MAX_VALUES).map(quote).collect::<Vec<_>>().join(" and ")
    }

    /// Returns the `finished` event, or why the results may be incomplete.
    fn complete(&self) -> Result<&'a Finished, String> {
        let (_, end) = self.end.ok_or("it did not finish")?;
        let rows = self.rows.values().map(BTreeSet::len).sum::<usize>() as u64;
        match &end.error {
            Some(error) => Err(printable(error)),
            None if rows == end.rows => Ok(end),
            None => Err(format!("the history has {rows} of its {} results", end.rows)),
        }
    }
}

/// What the reference says about one id in one output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    /// The output has no reference, so `require` applies.
    Unreferenced,
    Present,
    /// The application filters the id out, or the output has no ids.
    Absent,
    /// The reference is unusable.
    Unknown,
}

#[derive(Debug)]
pub struct References<'a> {
    pub outputs: &'a [Referenced],
    pub(crate) tested: Results<'a>,
    /// The expected results, or why there are none.
    pub(crate) expected: Result<Results<'a>, String>,
}

impl<'a> References<'a> {
    pub(crate) fn new(history: &'a History) -> Self {
        let outputs = history.declared_application().map_or(&[][..], |it| &it.references);
        let mut runs: BTreeMap<u32, Results<'a>> = BTreeMap::new();
        for event in &history.application {
            match &event.value {
                ApplicationValue::Results { run, topic, rows } => {
                    let all = &mut runs.entry(*run).or_default().rows;
                    for (name, value) in rows {
                        all.entry((topic.as_deref(), name)).or_default().insert(value);
                    }
                }
                ApplicationValue::Finished(end) => {
                    runs.entry(end.run).or_default().end = Some((event.index, end));
                }
                _ => {}
            }
        }
        let [tested, first, second] = [0, 1, 2].map(|run| runs.remove(&run).unwrap_or_default());
        let mut references = Self { outputs, tested, expected: Err(String::new()) };
        references.expected = references.validate(&first, &second).map(|()| first);
        references
    }

    fn validate(&self, first: &Results<'a>, second: &Results<'a>) -> Result<(), String> {
        let tested = self.tested.complete();
        let tested = tested.map_err(|it| format!("this run's outputs cannot be compared: {it}"))?;
        let usable = |number: u32, results: &Results<'a>| {
            let reason = match results.complete() {
                Err(reason) => reason,
                Ok(end) if end.inputs != tested.inputs => {
                    format!("it had {} inputs, and this run {}", end.inputs, tested.inputs)
                }
                Ok(end) if end.rows == 0 => "it had no output; the application must read its \
                    inputs from the beginning (auto.offset.reset=earliest)"
                    .to_owned(),
                Ok(end) if end.is_lagging => "the application stopped with inputs left".to_owned(),
                Ok(_) => return Ok(()),
            };
            Err(format!("reference run {number} is unusable: {reason}"))
        };
        usable(1, first)?;
        if second.end.is_none() && first.rows == self.tested.rows {
            return Ok(());
        }
        usable(2, second)?;
        first.differences(second).first().map_or(Ok(()), |name| {
            Err(format!(
                "the application is not deterministic: {} has {} in one reference run and {} in \
                 the other; name only `reference.fields` that the inputs determine",
                self.describe(*name),
                first.describe(*name),
                second.describe(*name),
            ))
        })
    }

    fn output(&self, topic: Option<&str>) -> Option<&Referenced> {
        self.outputs.iter().find(|output| output.topic.as_deref() == topic)
    }

    /// Returns true if the records of `topic`, or of the store, have no ids by design.
    pub(crate) fn is_keyed(&self, topic: Option<&str>) -> bool {
        self.output(topic).is_some_and(|output| output.is_keyed)
    }

    pub(crate) fn expects(&self, topic: Option<&str>, id: &str) -> Expected {
        match (self.output(topic), &self.expected) {
            (None, _) => Expected::Unreferenced,
            (Some(output), _) if output.is_keyed => Expected::Absent,
            (_, Ok(results)) if results.rows.contains_key(&(topic, id)) => Expected::Present,
            (_, Ok(_)) => Expected::Absent,
            (_, Err(_)) => Expected::Unknown,
        }
    }

    /// Names a row, as in `key 7 of totals`.
    pub(crate) fn describe(&self, (topic, name): RowName<'_>) -> String {
        let noun = if self.is_keyed(topic) { "key" } else { "id" };
        format!("{noun} {} of {}", printable(name), printable(topic.unwrap_or("the store")))
    }
}
