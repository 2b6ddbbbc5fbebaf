//! Validates the values of an application's file. `systems::auxiliary` validates its commands.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::internal::{MAX_INSTANCES, Part, SERVICE_PREFIX, Syntax};
use cluster::no_such;
use workloads::internal::{INPUT_PLACEHOLDERS, RecordPart};

use super::ids::IdKey;
use super::tables::{File, InputTable, OutputTable};

const MAX_PARTITIONS: u32 = 64;
const MAX_RATE_PER_S: u32 = 10_000;
const MAX_KEYS: u32 = 1_000_000;
/// The rig keeps every input in memory.
const MAX_TEMPLATE_BYTES: usize = 64 * 1024;
const MAX_WAIT: Duration = Duration::from_secs(3_600);

/// A mistake, with the dotted key or the table that has it.
pub(super) struct Invalid {
    pub(super) key: &'static str,
    pub(super) reason: String,
}

pub(super) fn require(holds: bool, key: &'static str, reason: &str) -> Result<(), Invalid> {
    if holds { Ok(()) } else { Err(Invalid { key, reason: format!("`{key}` {reason}") }) }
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
        self.input.iter().try_for_each(InputTable::validate)?;
        self.output.iter().try_for_each(|output| self.validate_output(output))?;
        self.validate_topics()
    }

    fn validate_mode(&self) -> Result<(), Invalid> {
        let (has_input, has_output) = (self.input.is_some(), self.output.is_some());
        let (is_source, is_sink) = (self.source.is_some(), self.sink.is_some());
        let modes = "an application has [input] and [output], [input] and [sink], or [source] \
                     and [output]";
        let (missing, excess) = (format!("is missing; {modes}"), format!("is in excess; {modes}"));
        require(has_input || is_source, "input", &missing)?;
        require(has_output || is_sink, "output", &missing)?;
        require(!(is_source && has_input), "source", &excess)?;
        require(!(is_sink && (has_output || is_source)), "sink", &excess)?;
        require(has_input || !self.ordered, "ordered", "needs an [input], which gives the order")?;
        require(has_input || self.group.is_none(), "group", "needs an [input] to consume")?;
        let of_line = |id: Option<&IdKey>| id.is_none_or(|id| id.0.part == RecordPart::Value);
        let lines = "applies to printed lines, which have no key or header";
        require(of_line(self.source.as_ref().map(|it| &it.id)), "source.id", lines)?;
        require(of_line(self.sink.as_ref().and_then(|it| it.id.as_ref())), "sink.id", lines)?;
        let Some(failover) = &self.failover else { return Ok(()) };
        let mirrored = self.output.as_ref().filter(|output| output.bootstrap.is_some());
        require(mirrored.is_some(), "failover", "needs a target cluster in `output.bootstrap`")?;
        let Some(group) = &failover.group else { return Ok(()) };
        let has_one_topic = mirrored.is_some_and(|output| output.topic.0.len() == 1);
        require(has_one_topic, "failover.group", "needs exactly one output topic")?;
        let is_other = !group.is_empty() && self.group.as_ref() != Some(group);
        require(is_other, "failover.group", "must name a group that the application does not use")
    }

    fn validate_output(&self, output: &OutputTable) -> Result<(), Invalid> {
        require(!output.topic.0.is_empty(), "output.topic", "is empty")?;
        output
            .partitions
            .iter()
            .try_for_each(|it| in_range(*it, MAX_PARTITIONS, "output.partitions"))?;
        let Some(bootstrap) = &output.bootstrap else { return Ok(()) };
        require(self.input.is_some(), "output.bootstrap", "needs an [input] to mirror")?;
        let created = "has no effect with `bootstrap`, where the application creates the topics";
        require(output.partitions.is_none(), "output.partitions", created)?;
        let services: Vec<_> =
            self.services.keys().map(|it| [SERVICE_PREFIX, it].concat()).collect();
        let services: Vec<&str> = services.iter().map(String::as_str).collect();
        let is_service = |address: &str| {
            address.rsplit_once(':').is_some_and(|(host, port)| {
                let parts = Syntax::BRACES.split(host);
                matches!(parts[..], [Part::Literal(""), Part::Placeholder(_), Part::Literal("")])
                    && port.parse::<u16>().is_ok()
            })
        };
        let form = "must be a service and its port, such as `{{services.target}}:9092`";
        require(bootstrap.split(',').all(is_service), "output.bootstrap", form)?;
        check_placeholders(bootstrap, &services, "output.bootstrap")
    }

    fn validate_topics(&self) -> Result<(), Invalid> {
        let input = self.input.iter().map(|input| ("input.topic", &input.topic));
        let outputs = self.output.iter().flat_map(|output| &output.topic.0);
        let is_mirror = self.output.as_ref().is_some_and(|output| output.bootstrap.is_some());
        let named = input
            .chain(outputs.map(|name| ("output.topic", name)))
            .chain(self.topics.0.iter().map(|name| ("topics", name)));
        let mut seen = BTreeSet::new();
        for (key, name) in named {
            let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
            let is_valid = (1..=249).contains(&name.len())
                && name.chars().all(is_legal)
                && !matches!(name.as_str(), "." | "..");
            require(is_valid, key, "must have 1 to 249 letters, digits, `.`, `_` or `-`")?;
            let is_new = seen.insert((is_mirror && key == "output.topic", name));
            require(is_new, key, &format!("repeats the topic `{name}`"))?;
        }
        Ok(())
    }
}

impl InputTable {
    fn validate(&self) -> Result<(), Invalid> {
        require(!self.topic.is_empty(), "input.topic", "is missing")?;
        in_range(self.partitions, MAX_PARTITIONS, "input.partitions")?;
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
        let has_id = parts.iter().any(|(_, text)| is_unique(text, &["id", "number", "uuid"]));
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
        return Err(Invalid { key, reason });
    }
    Ok(())
}
