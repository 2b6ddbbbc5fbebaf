//! Describes how imported files were read.

use std::fmt::Write as _;

use history::source::{SourceInfo, printable};

/// Lists the rows used and skipped and the column mapping of each file, then the assumptions.
pub fn inputs_report(info: &SourceInfo) -> String {
    let mut text = String::new();
    for file in &info.files {
        let skipped = file.skipped.values().map(|rows| rows.count).fold(0, u64::saturating_add);
        let (name, format, used) = (printable(&file.name), printable(&file.format), file.used);
        let rows = if used == 1 { "row" } else { "rows" };
        let _ = writeln!(text, "{name}: {format}, {used} {rows} used, {skipped} skipped");
        for (reason, rows) in &file.skipped {
            let Some(line) = rows.first_line else { continue };
            let _ = writeln!(
                text,
                "  skipped {}: {} (first at line {line})",
                rows.count,
                printable(reason)
            );
        }
        let columns =
            file.columns.iter().map(|(field, names)| format!("{field}={}", names.join("+")));
        list(&mut text, "  columns", columns);
    }
    list(&mut text, "configs", info.configs.iter().map(|(name, value)| format!("{name}={value}")));
    if let Some(logs) = info.client_logs.as_ref().filter(|logs| logs.consumers > 0) {
        text.push_str(
            "assumed: no read is missing between a partition's first and last offset read\n",
        );
        if logs.max_skew_ns > 0 {
            let _ = writeln!(
                text,
                "assumed: clocks differ by at most {} ms",
                logs.max_skew_ns / 1_000_000
            );
        }
    }
    text
}

fn list(text: &mut String, label: &str, items: impl Iterator<Item = String>) {
    let items: Vec<String> = items.map(|item| printable(&item)).collect();
    if !items.is_empty() {
        let _ = writeln!(text, "{label}: {}", items.join(" "));
    }
}
