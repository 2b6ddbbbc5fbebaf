//! Validates the values of an application's file. `systems::auxiliary` validates its commands.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::no_such;
use cluster::{MAX_INSTANCES, Part, SERVICE_PREFIX, Syntax};
use workloads::{INPUT_PLACEHOLDERS, IdRule, RecordPart};

use super::tables::{Configs, File, InputTable, OutputTable, ReferenceKey};
use crate::systems::template::LITERAL_BRACES;

const MAX_PARTITIONS: u32 = 64;
const MAX_RATE_PER_S: u32 = 10_000;
const MAX_KEYS: u32 = 1_000_000;
/// The rig keeps every input in memory.
const MAX_TEMPLATE_BYTES: usize = 64 * 1024;
const MAX_WAIT: Duration = Duration::from_secs(3_600);

/// A mistake, with the dotted key or the table that has it.
pub(super) struct Invalid {
    pub(super) key: &'static str,
    /// The position of the table in its array.
    pub(super) index: usize,
    pub(super) reason: String,
}

impl Invalid {
    pub(super) const fn new(key: &'static str, reason: String) -> Self {
        Self { key, index: 0, reason }
    }
}

/// Converts each table of an array, and adds its position to a mistake.
pub(super) fn each<T, U>(
    tables: &[T],
    mut convert: impl FnMut(&T) -> Result<U, Invalid>,
) -> Result<Vec<U>, Invalid> {
    let tables = tables.iter().enumerate();
    tables.map(|(index, table)| convert(table).map_err(|it| Invalid { index, ..it })).collect()
}

pub(super) fn require(holds: bool, key: &'static str, reason: &str) -> Result<(), Invalid> {
    if holds { Ok(()) } else { Err(Invalid::new(key, format!("`{key}` {reason}"))) }
}

fn in_range(value: u32, max: u32, key: &'static str) -> Result<(), Invalid> {
    require((1..=max).contains(&value), key, &format!("must be from 1 to {max}"))
}

impl File {
    pub(super) fn validate(&self) -> Result<(), Invalid> {
        require(self.command.is_some() || self.image.is_some(), "command", "is missing")?;
        in_range(self.instances, MAX_INSTANCES, "instances")?;
        for (time, key) in [(self.patience, "patience"), (self.output_delay, "output-delay")] {
            let range = Duration::from_secs(1)..=MAX_WAIT;
            require(range.contains(&time), key, "must be from 1s to 1h")?;
        }
        let exceeds = "must not be longer than `patience`";
        // A short `patience` also shortens the default delay.
        let is_default = self.output_delay == Self::default().output_delay;
        require(is_default || self.output_delay <= self.patience, "output-delay", exceeds)?;
        self.validate_mode()?;
        each(&self.input.0, |input| self.validate_input(input))?;
        each(&self.output.0, |output| self.validate_output(output))?;
        if let Some(sink) = &self.sink {
            let key = sink.reference.0.as_ref().and_then(|reference| reference.key.as_ref());
            of_line(sink.id.as_ref().map(|id| &id.0), "sink.id")?;
            of_line(key, "sink.reference.key")?;
            self.validate_reference(&sink.reference, sink.id.is_some(), "sink.reference")?;
        }
        self.schema_registry
            .iter()
            .try_for_each(|it| self.check_url(it, &[], "schema-registry"))?;
        self.validate_topics()
    }

    fn has_input_topic(&self) -> bool {
        self.input.0.first().is_some_and(|input| input.url.is_none())
    }

    fn validate_mode(&self) -> Result<(), Invalid> {
        let (has_input, is_source) = (!self.input.0.is_empty(), self.source.is_some());
        let has_output = !self.output.0.is_empty() || self.sink.is_some();
        let modes = "an application has either [input] or [source], and [output] or [sink]";
        let (missing, excess) = (format!("is missing; {modes}"), format!("is in excess; {modes}"));
        require(has_input || is_source, "input", &missing)?;
        require(has_output, "output", &missing)?;
        require(!(is_source && has_input), "source", &excess)?;
        let has_topic = self.has_input_topic();
        require(
            has_topic || !self.ordered,
            "ordered",
            "needs an input topic, which gives the order",
        )?;
        require(has_topic || self.group.is_none(), "group", "needs an input topic to consume")?;
        let references = self.output.0.iter().map(|output| &output.reference);
        let mut references = references.chain(self.sink.iter().map(|sink| &sink.reference));
        let has_ids = references.any(|it| it.0.as_ref().is_none_or(|it| it.key.is_none()));
        require(has_ids || !self.ordered, "ordered", "needs an output with ids")?;
        of_line(self.source.as_ref().map(|it| &it.id.0), "source.id")?;
        let Some(failover) = &self.failover else { return Ok(()) };
        require(
            self.mirror().is_some(),
            "failover",
            "needs a target cluster in `output.bootstrap`",
        )?;
        let Some(group) = &failover.group else { return Ok(()) };
        let inputs = self.input.0.iter().flat_map(|input| &input.topic.0);
        let topics = inputs.chain(self.output.0.iter().flat_map(|output| &output.topic.0));
        require(
            topics.count() == 2,
            "failover.group",
            "needs exactly one input and one output topic",
        )?;
        let is_other = !group.is_empty() && self.group.as_ref() != Some(group);
        require(is_other, "failover.group", "must name a group that the application does not use")
    }

    fn validate_input(&self, input: &InputTable) -> Result<(), Invalid> {
        let is_alike = input.url.is_none() == self.has_input_topic();
        require(is_alike, "input.url", "must be set in all inputs or in none")?;
        if let Some(url) = &input.url {
            self.check_url(url, &["address", "id", "key"], "input.url")?;
            for (is_unset, key) in [
                (input.topic.0.is_empty(), "input.topic"),
                (input.partitions.is_none(), "input.partitions"),
                (input.config.0.is_empty(), "input.config"),
                (input.schema.is_none(), "input.schema"),
                (input.key_schema.is_none(), "input.key-schema"),
            ] {
                require(is_unset, key, "cannot be combined with `url`")?;
            }
        }
        input.validate()
    }

    fn validate_reference(
        &self,
        reference: &ReferenceKey,
        has_id: bool,
        key: &'static str,
    ) -> Result<(), Invalid> {
        let Some(reference) = &reference.0 else { return Ok(()) };
        require(self.has_input_topic(), key, "needs an input topic, whose records it repeats")?;
        require(self.failover.is_none(), key, "cannot be combined with [failover]")?;
        require(
            reference.key.is_none() || !has_id,
            key,
            "has a `key`, so `id` would have no effect",
        )
    }

    fn validate_output(&self, output: &OutputTable) -> Result<(), Invalid> {
        require(!output.topic.0.is_empty(), "output.topic", "is empty")?;
        in_range(output.partitions.unwrap_or(1), MAX_PARTITIONS, "output.partitions")?;
        check_keeps_records(&output.config, "output.config")?;
        self.validate_reference(&output.reference, output.id.is_some(), "output.reference")?;
        let is_alike = output.bootstrap.as_ref() == self.mirror();
        require(is_alike, "output.bootstrap", "must be the same in all outputs")?;
        let Some(bootstrap) = &output.bootstrap else { return Ok(()) };
        require(self.has_input_topic(), "output.bootstrap", "needs an input topic to mirror")?;
        let created = "has no effect with `bootstrap`, where the application creates the topics";
        require(output.partitions.is_none(), "output.partitions", created)?;
        require(output.config.0.is_empty(), "output.config", created)?;
        let form = "must be a service and its port, such as `{{services.target}}:9092`";
        require(bootstrap.split(',').all(is_node_and_port), "output.bootstrap", form)?;
        self.check_with_services(bootstrap, &[], "output.bootstrap")
    }

    /// Accepts only a URL on one of the run's nodes.
    fn check_url(&self, url: &str, others: &[&str], key: &'static str) -> Result<(), Invalid> {
        let address = url.strip_prefix("http://").and_then(|it| it.split(['/', '?']).next());
        let host = others.first().unwrap_or(&"services.NAME");
        let form = format!("must name a node of the run, as in `http://{{{{{host}}}}}:8080`");
        require(address.is_some_and(is_node_and_port), key, &form)?;
        self.check_with_services(url, others, key)
    }

    fn check_with_services(
        &self,
        text: &str,
        others: &[&str],
        key: &'static str,
    ) -> Result<(), Invalid> {
        let services: Vec<_> =
            self.services.keys().map(|it| [SERVICE_PREFIX, it].concat()).collect();
        let known: Vec<_> = services.iter().map(String::as_str).chain(others.to_vec()).collect();
        check_placeholders(text, &known, key)
    }

    fn validate_topics(&self) -> Result<(), Invalid> {
        let mut seen = BTreeSet::new();
        let mut check = |key: &'static str, name: &String| {
            let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
            let is_valid = (1..=249).contains(&name.len())
                && name.chars().all(is_legal)
                && !matches!(name.as_str(), "." | "..");
            require(is_valid, key, "must have 1 to 249 letters, digits, `.`, `_` or `-`")?;
            let is_new =
                seen.insert((self.mirror().is_some() && key == "output.topic", name.clone()));
            require(is_new, key, &format!("repeats the topic `{name}`"))
        };
        each(&self.input.0, |it| it.topic.0.iter().try_for_each(|it| check("input.topic", it)))?;
        each(&self.output.0, |it| it.topic.0.iter().try_for_each(|it| check("output.topic", it)))?;
        each(&self.topics.0, |topic| {
            in_range(topic.0.partitions.unwrap_or(1), MAX_PARTITIONS, "topics.partitions")?;
            check("topics", &topic.0.name)
        })?;
        Ok(())
    }
}

fn of_line(rule: Option<&IdRule>, key: &'static str) -> Result<(), Invalid> {
    let is_value = rule.is_none_or(|rule| rule.part == RecordPart::Value);
    require(is_value, key, "applies to printed lines, which have no key or header")
}

fn is_node_and_port(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        let [Part::Literal(""), Part::Placeholder(name), Part::Literal("")] =
            Syntax::BRACES.split(host)[..]
        else {
            return false;
        };
        !INPUT_PLACEHOLDERS.contains(&name.trim()) && port.parse::<u16>().is_ok()
    })
}

fn check_keeps_records(config: &Configs, key: &'static str) -> Result<(), Invalid> {
    let sets_lag = config.0.keys().any(|name| name.ends_with("compaction.lag.ms"));
    require(
        !sets_lag,
        key,
        "cannot set a compaction lag, because a run must read every record back",
    )
}

impl InputTable {
    fn validate(&self) -> Result<(), Invalid> {
        require(!self.topic.0.is_empty() || self.url.is_some(), "input.topic", "is missing")?;
        in_range(self.partitions(), MAX_PARTITIONS, "input.partitions")?;
        check_keeps_records(&self.config, "input.config")?;
        in_range(self.rate, MAX_RATE_PER_S, "input.rate")?;
        in_range(self.keys, MAX_KEYS, "input.keys")?;
        check_placeholders(&self.id, &INPUT_PLACEHOLDERS[1..], "input.id")?;
        let is_unique = |text: &str, names: &[&str]| {
            Syntax::BRACES.names(text).any(|name| names.contains(&name))
        };
        let unique = "must contain {{number}} or {{uuid}}";
        require(is_unique(&self.id, &["number", "uuid"]), "input.id", unique)?;
        let headers = self.headers.values().map(|value| ("input.headers", value));
        let parts: Vec<_> = [("input.key", &self.key), ("input.value", &self.value)]
            .into_iter()
            .chain(headers)
            .collect();
        for (key, text) in &parts {
            check_placeholders(text, &INPUT_PLACEHOLDERS, key)?;
        }
        let bytes: usize = parts.iter().map(|(_, text)| text.len()).sum();
        let limit =
            format!("must be at most {} KiB with its key and headers", MAX_TEMPLATE_BYTES / 1024);
        require(bytes <= MAX_TEMPLATE_BYTES, "input.value", &limit)?;
        let mut texts = parts.iter().map(|(_, text)| *text).chain(&self.url);
        let has_id = texts.any(|text| is_unique(text, &["id", "number", "uuid"]));
        require(has_id, "input.value", "must contain {{id}}, unless `key` or `headers` does")
    }
}

fn check_placeholders(text: &str, known: &[&str], key: &'static str) -> Result<(), Invalid> {
    for part in Syntax::BRACES.split(text) {
        let reason = match part {
            Part::Placeholder(name) if !known.contains(&name.trim()) => {
                no_such("placeholder", name.trim(), known.iter().copied())
            }
            Part::Unclosed(_) => "`{{` is not closed by `}}`".to_owned(),
            Part::Placeholder(_) | Part::Literal(_) => continue,
        };
        return Err(Invalid::new(key, reason + LITERAL_BRACES));
    }
    Ok(())
}
