//! The Markdown summary of a bundle.

use std::collections::{BTreeMap, BTreeSet};

use checkers::{counted, definition_of};
use nemesis::Program;
use rig::plan::{Plan, is_portable_config};

use super::Bundle;
use super::defect::Page;
use super::steps::describe;
use crate::document::Document;
use crate::explain::Basis;
use crate::offset_events::fault_event;
use crate::table::{Format, Table, Text};

/// The number of timeline rows besides the evidence.
const MAX_CONTEXT_ROWS: usize = 40;

fn scopes(plan: &Plan) -> [(&'static str, &BTreeMap<String, String>); 6] {
    [
        ("node", &plan.cluster.system_config),
        ("broker", &plan.cluster.role_configs.brokers),
        ("controller", &plan.cluster.role_configs.controllers),
        ("topic", &plan.topic_config),
        ("producer", &plan.queue.producer.extra),
        ("consumer", &plan.queue.consumer.extra),
    ]
}

impl Bundle<'_> {
    pub(super) fn summary(&self, rate: &str, logs: &[&str]) -> String {
        let mut page = Document::new(Format::Markdown);
        page.title(&self.title());
        let known = self.page();
        let quote = |page: &mut Document, heading| {
            page.markdown(&known.as_ref().map_or_default(|it| it.section(heading)));
        };
        page.markdown(&known.as_ref().map_or_default(Page::introduction));
        page.section("defect");
        quote(&mut page, "Cause");
        self.add_diagnosis(&mut page);
        self.add_guarantee(&mut page);
        page.section("configs and conditions");
        quote(&mut page, "Preconditions");
        self.add_own_configs(&mut page);
        self.add_steps(&mut page);
        page.section("upstream");
        quote(&mut page, "Upstream");
        match &self.defect {
            Some(_) if known.is_some() => {}
            Some(defect) => page.markdown(&format!("The diagnosis matches <{}>.", defect.link)),
            None => page.line("Highwater knows no report of this defect."),
        }
        page.section("workaround");
        quote(&mut page, "Workaround");
        page.section("reproduction");
        if let Some(class) = known.as_ref().and_then(Page::test_class) {
            page.line(Text::Prose(format!(
                "`{class}` needs only Java 17 and Maven. It asserts the correct behavior, so it fails on an affected release, and its control passes:"
            )));
            page.line(Text::Code("mvn -f test test".to_owned()));
        }
        page.line("With Highwater installed, run this in the directory of this file:");
        page.line(Text::Code(self.redactor.clean(&self.command())));
        page.line(self.redactor.clean(rate));
        page.section("versions");
        let mut versions = Table::default().columns(["component", "version"]);
        // An image's name can contain a private registry.
        for (name, version) in self.test.versions.iter().filter(|(name, _)| *name != "image") {
            versions.row([name, version].map(|text| self.redactor.clean(text)));
        }
        page.table(&versions);
        page.section("timeline");
        page.table(&self.timeline());
        page.section("logs");
        for log in logs {
            page.bullet(Text::Code((*log).to_owned()));
        }
        page.section("appendix: all non-default configs");
        self.add_configs(&mut page);
        page.footer(
            "The timeline and the logs are from the original run. Log lines keep their numbers. RUN \
             stands for the run's directory; PATH and HIDDEN for other paths and for secrets.",
        );
        page.finish()
    }

    fn add_diagnosis(&self, page: &mut Document) {
        let diagnosis = &self.diagnosis;
        let prose = |text: &str| Text::Prose(self.redactor.clean(text));
        // The description of a crash continues with log lines, which have their own files.
        let summary = diagnosis.summary.lines().next().unwrap_or_default();
        page.line(prose(&format!("In this run: {}. {summary}", diagnosis.extent())));
        let basis = match diagnosis.basis {
            Basis::Observed => "observed",
            Basis::Inferred => "inferred",
            Basis::Unknown => "a symptom; the cause is unknown",
        };
        page.line(prose(&format!("Diagnosis: `{}` ({basis}).", diagnosis.cause)));
    }

    fn add_guarantee(&self, page: &mut Document) {
        let (anomaly, verdict) = (&self.diagnosis.anomaly, &self.input.verdict);
        let prose = |text: &str| Text::Prose(self.redactor.clean(text));
        page.section("broken guarantee");
        page.line(prose(&match definition_of(anomaly) {
            Some(meaning) => format!("This must not happen: {meaning} (`{anomaly}`)"),
            None => format!("The run has the anomaly `{anomaly}`."),
        }));
        page.line(prose(&format!("Verdict: {}.", verdict.headline())));
        let expected = verdict.ledger.iter().flat_map(|it| it.expected_losses.keys());
        for config in expected {
            page.line(prose(&format!(
                "Kafka does not give this guarantee with {config}, so that may be no defect."
            )));
        }
        for name in verdict.broken().filter(|name| name != anomaly) {
            page.bullet(prose(&format!("also `{name}` x {}", verdict.anomalies[name].count)));
        }
    }

    /// Lists what the scenario sets, without the configs that the rig gives every cluster.
    fn add_own_configs(&self, page: &mut Document) {
        let plan = &self.reproducer;
        page.line(format!(
            "The scenario has {} and {}, with replication factor {}.",
            counted(plan.cluster.brokers.into(), "broker"),
            counted(plan.cluster.controllers.into(), "dedicated controller"),
            plan.replication_factor
        ));
        let mut table = Table::default().columns(["scope", "config", "value"]);
        for (scope, configs) in scopes(plan) {
            for (name, value) in configs.iter().filter(|it| is_portable_config(it.0, it.1)) {
                table.row([scope, name, value].map(|it| self.redactor.clean(it)));
            }
        }
        page.table(&table);
    }

    fn add_steps(&self, page: &mut Document) {
        let program = self.reproducer.scenario.as_ref().and_then(|it| it.steps.parse().ok());
        page.section("steps");
        let Some(Program { steps }) = program else {
            return page.line("The run has no faults.");
        };
        for sentence in steps.iter().filter_map(describe) {
            page.bullet(Text::Prose(self.redactor.clean(&sentence)));
        }
    }

    fn add_configs(&self, page: &mut Document) {
        let plan = &self.test.plan;
        let mut values: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
        let mut defaults: BTreeMap<(&str, &str), &str> = BTreeMap::new();
        for (node, configs) in self.test.settings.as_object().into_iter().flatten() {
            for (name, value) in configs.as_object().into_iter().flatten() {
                let default = self.test.effective_settings[node][name]["default"].as_str();
                if name != "node.id" {
                    values.entry(("node", name)).or_default().extend(value.as_str());
                    defaults.extend(default.map(|default| (("node", name.as_str()), default)));
                }
            }
        }
        for (scope, configs) in scopes(plan) {
            for (name, value) in configs {
                values.entry((scope, name)).or_default().insert(value);
            }
        }
        let mut table = Table::default().columns(["scope", "config", "value", "default"]);
        let mut omitted = BTreeSet::new();
        for ((scope, name), values) in values {
            let default = defaults.get(&(scope, name));
            if values.iter().all(|value| Some(value) == default) {
                continue;
            }
            if values.iter().all(|value| is_portable_config(name, value)) {
                let value = Vec::from_iter(values).join(" or ");
                table.row(
                    [scope, name, &value, default.unwrap_or(&"")].map(|it| self.redactor.clean(it)),
                );
            } else {
                omitted.insert(name);
            }
        }
        page.table(&table);
        if !omitted.is_empty() {
            let names = self.redactor.clean(&Vec::from_iter(omitted).join(", "));
            page.line(format!(
                "Omitted, because they may hold secrets, paths or addresses: {names}."
            ));
        }
    }

    /// Lists the evidence and the last other events, or else the faults.
    fn timeline(&self) -> Table {
        let entries = self.explanation.timeline.iter().filter(|it| !it.location.contains("/logs/"));
        let mut rows: Vec<_> = entries
            .map(|it| (it.time_ns as f64, it.actor.to_string(), it.description.clone(), it.cited))
            .collect();
        if rows.is_empty() {
            let history = &self.input.history;
            let faults = history.nemesis.iter().filter_map(|event| fault_event(history, event));
            rows.extend(
                faults.map(|it| (it.time_ns as f64, it.actor.to_string(), it.description, false)),
            );
        }
        let first_shown = rows.len().saturating_sub(MAX_CONTEXT_ROWS);
        let mut table = Table::default().numbers(["s"]).columns(["actor", "event", "evidence"]);
        for (position, (time_ns, actor, event, is_cited)) in rows.into_iter().enumerate() {
            if is_cited || position >= first_shown {
                let mark = if is_cited { "yes" } else { "" };
                let time = format!("{:.3}", time_ns / 1e9);
                table.row([&*time, &actor, &event, mark].map(|it| self.redactor.clean(it)));
            }
        }
        table
    }
}
