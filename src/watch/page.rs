//! `availability.html`: the outages and metadata changes of a whole watch. Its size is bounded.

use checkers::Verdict;
use chrono::{DateTime, Utc};
use history::Key;
use maud::{DOCTYPE, Markup, html};
use report::page::{self, head};
use report::verdict_summary::summary_rows;

use super::changes::{Change, names};
use super::status::{MAX_LISTED, Status};
use super::text::{by_index, clock, index, longest_outages, remarks, seconds, totals, uptime};

const STYLE: &str =
    "a { color: var(--ok); } .list { white-space: nowrap; } .columns > * { max-width: 100%; }
     .wide { width: 100%; min-width: 240px; }
     .track { position: relative; height: 18px; background: var(--panel); }
     .track i { position: absolute; height: 100%; min-width: 2px; background: var(--bad); }
     .track i.leader { background: var(--ink); }";

pub(super) struct Page<'a> {
    pub(super) title: &'a str,
    pub(super) started_at: DateTime<Utc>,
    pub(super) status: &'a Status,
    pub(super) verdict: &'a Verdict,
    /// The relative path of the detailed report, if there is one.
    pub(super) details: Option<&'a str>,
}

impl Page<'_> {
    pub(super) fn render(&self) -> String {
        let valid = self.verdict.valid.to_string();
        let page = html! {
            (DOCTYPE)
            html lang="en" {
                head { (head(self.title, &[page::STYLE, STYLE])) }
                body {
                    header {
                        h1 { (self.title) }
                        p.verdict.(valid) { (valid.to_uppercase()) ": " (self.verdict.headline()) }
                        dl.summary {
                            dt { "availability" } dd { (totals(self.status)) }
                            @for (label, row) in summary_rows(self.verdict) {
                                dt { (label) } dd { (row) }
                            }
                        }
                        @if let Some(path) = self.details {
                            p { a href=(path) { "Findings, latency and replica state" } }
                        }
                    }
                    main { (self.partitions()) div.columns { (self.outages()) (self.changes()) } }
                }
            }
        };
        page.into_string()
    }

    fn clock(&self, ns: u64) -> String {
        clock(self.started_at, ns)
    }

    fn partitions(&self) -> Markup {
        html! { section {
            h2 { "Partitions" }
            p.hint { "Red bars are outages, and thin lines are leader changes. Times are in UTC." }
            div.scroll { table.list {
                tr {
                    @for name in ["partition", "available", "outages", "downtime", "longest stall"] {
                        th.number { (name) }
                    }
                    th.wide { (self.clock(0)) " to " (self.clock(self.status.duration_ns)) }
                }
                @for (key, partition) in by_index(self.status) { tr {
                    td.number { (index(key)) }
                    td.number { (uptime(self.status, partition)) }
                    td.number { (partition.outages) }
                    td.number { (seconds(partition.unavailable_ns)) }
                    td.number { (seconds(partition.longest_gap_ns)) }
                    td { (self.track(key)) }
                } }
            } }
        } }
    }

    fn track(&self, key: &Key) -> Markup {
        let Status { duration_ns, outages, changes, .. } = self.status;
        let percent = |ns: u64| format!("{:.3}%", 100.0 * ns as f64 / (*duration_ns).max(1) as f64);
        let is_own =
            |it: &Change| matches!(it, Change::Leader { partition, .. } if partition == key);
        html! { div.track {
            @for it in outages.iter().filter(|it| it.partition == *key) {
                i style={ "left:" (percent(it.start_ns)) ";width:" (percent(it.duration_ns)) }
                    title={ (seconds(it.duration_ns)) " from " (self.clock(it.start_ns)) } {}
            }
            @for it in changes.iter().filter(|it| is_own(&it.change)) {
                i.leader style={ "left:" (percent(it.time_ns)) } title=(it.change) {}
            }
        } }
    }

    fn outages(&self) -> Markup {
        let outages = longest_outages(self.status, MAX_LISTED);
        html! { section {
            h2 { "Outages" @if outages.len() == MAX_LISTED { " (the longest " (MAX_LISTED) ")" } }
            @if outages.is_empty() { p.hint { "None." } } @else { div.scroll { table.list {
                tr {
                    th { "from" } th.number { "partition" } th.number { "duration" }
                    th { "leader before" } th { "last error" }
                }
                @for outage in &outages { tr {
                    td { (self.clock(outage.start_ns)) }
                    td.number { (index(&outage.partition)) }
                    td.number { (seconds(outage.duration_ns)) }
                    td { (names(&outage.leader)) }
                    td { (remarks(outage)) }
                } }
            } } }
        } }
    }

    fn changes(&self) -> Markup {
        let changes = &self.status.changes;
        html! { section {
            h2 { "Metadata changes" @if changes.len() == MAX_LISTED { " (the last " (MAX_LISTED) ")" } }
            @if changes.is_empty() { p.hint { "None." } } @else { div.scroll { table.list {
                tr { th { "observed at" } th { "change" } }
                @for it in changes { tr { td { (self.clock(it.time_ns)) } td { (it.change) } } }
            } } }
        } }
    }
}
