//! Formats a report for a terminal, or as Markdown for a CI job's page.

use std::path::Path;

use report::document::Document;
use report::plain_text::shell_path;
use report::table::Format;

use super::content::{Item, Report};

pub(super) const PASTE_HINT: &str = "To accept it, add this to a --known-issues file:";

/// How much of a report a terminal shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    Brief,
    WithDetails,
}

impl Report {
    /// Formats the report of the campaign in `dir` for a terminal.
    pub fn text(&self, dir: &Path, extent: Extent) -> String {
        let mut document = self.document(dir, Format::Terminal, extent);
        if extent == Extent::Brief {
            document.footer(&format!("details     highwater show {} --all", shell_path(dir)));
        }
        document.finish()
    }

    pub(crate) fn markdown(&self, dir: &Path) -> String {
        self.document(dir, Format::Markdown, Extent::WithDetails).finish()
    }

    fn document(&self, dir: &Path, format: Format, extent: Extent) -> Document {
        let mut document = Document::new(format);
        document.title(&self.title());
        document.line(self.headline());
        for (label, text) in self.facts() {
            match format {
                Format::Terminal => document.line(format!("{label:<11} {text}")),
                Format::Markdown => document.bullet(format!("{label}: {text}")),
            }
        }
        document.section("findings");
        for finding in self.entries() {
            document.item(&format!("{}: {}", finding.standing.name(), finding.title()));
            finding.sentences().iter().for_each(|sentence| document.detail(sentence));
            finding.commands(dir).iter().for_each(|(label, it)| document.field(label, it));
            if let Some(entry) = finding.entry_to_paste() {
                document.detail(PASTE_HINT);
                document.toml(entry);
            }
        }
        document.section("not tested");
        list(&mut document, &self.untested);
        for section in self.details.iter().filter(|_| extent == Extent::WithDetails) {
            document.section(&section.title);
            list(&mut document, &section.items);
            document.table(&section.table());
        }
        document
    }
}

fn list(document: &mut Document, items: &[Item]) {
    for Item { title, details, fields } in items {
        document.item(title);
        for detail in details {
            document.detail(detail);
        }
        for (label, value) in fields {
            document.field(label, value);
        }
    }
}
