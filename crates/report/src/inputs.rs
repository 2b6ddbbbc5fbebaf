//! Describes how imported files were read.

use std::fmt::Write as _;

use history::source::{SourceFile, SourceInfo, printable};

/// More files of one format than this are summarized, unless they have records.
const MAX_LISTED: usize = 2;
const MAX_SKIPPED_LISTED: usize = 5;
/// The formats whose rows are sends and reads, which decide the verdict.
const RECORD_FORMATS: [&str; 4] = ["records", "verifiable", "kcat", "console-consumer"];

/// Lists the rows used and skipped and the column mapping of each file, then the assumptions.
pub fn inputs_report(info: &SourceInfo) -> String {
    let mut text = String::new();
    let mut formats: Vec<&str> = Vec::new();
    for file in &info.files {
        if !formats.contains(&file.format.as_str()) {
            formats.push(&file.format);
        }
    }
    for format in formats {
        let files: Vec<&SourceFile> = info.files.iter().filter(|it| it.format == format).collect();
        if format == SourceFile::SKIPPED {
            list_skipped(&mut text, &files);
        } else if files.len() > MAX_LISTED && !RECORD_FORMATS.contains(&format) {
            let name = format!("{} and {} more", printable(&files[0].name), files.len() - 1);
            count_rows(&mut text, &name, &files);
        } else {
            for file in files {
                describe(&mut text, file);
            }
        }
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

fn count_rows(text: &mut String, name: &str, files: &[&SourceFile]) {
    let used = files.iter().map(|file| file.used).fold(0, u64::saturating_add);
    let skipped = files.iter().flat_map(|file| file.skipped.values());
    let skipped = skipped.map(|rows| rows.count).fold(0, u64::saturating_add);
    let format = match files[0].format.as_str() {
        "verifiable" => "output of Kafka's verifiable client",
        other => other,
    };
    let (format, rows) = (printable(format), if used == 1 { "row" } else { "rows" });
    let _ = writeln!(text, "{name}: {format}, {used} {rows} used, {skipped} skipped");
}

fn describe(text: &mut String, file: &SourceFile) {
    count_rows(text, &printable(&file.name), &[file]);
    for (reason, rows) in &file.skipped {
        let Some(line) = rows.first_line else { continue };
        let (count, reason) = (rows.count, printable(reason));
        let _ = writeln!(text, "  skipped {count}: {reason} (first at line {line})");
    }
    let columns = file.columns.iter().map(|(field, names)| format!("{field}={}", names.join("+")));
    list(text, "  columns", columns);
}

fn list_skipped(text: &mut String, files: &[&SourceFile]) {
    for file in files.iter().take(MAX_SKIPPED_LISTED) {
        let reason = file.skipped.keys().next().map_or("", String::as_str);
        let _ = writeln!(text, "{}: skipped, {}", printable(&file.name), printable(reason));
    }
    if let Some(more @ 1..) = files.len().checked_sub(MAX_SKIPPED_LISTED) {
        let _ = writeln!(text, "and {more} more skipped, which `check --format json` lists");
    }
}

fn list(text: &mut String, label: &str, items: impl Iterator<Item = String>) {
    let items: Vec<String> = items.map(|item| printable(&item)).collect();
    if !items.is_empty() {
        let _ = writeln!(text, "{label}: {}", items.join(" "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_broker_files_are_summarized_but_client_logs_are_not() {
        let file = |format: &str| SourceFile {
            name: "a".into(),
            format: format.into(),
            used: 2,
            ..SourceFile::default()
        };
        let files = [["records"; 3], ["broker log"; 3]].concat().into_iter().map(file).collect();
        let report = inputs_report(&SourceInfo { files, ..SourceInfo::default() });
        let lines: Vec<&str> = report.lines().collect();
        assert_eq!(lines[3..], ["a and 2 more: broker log, 6 rows used, 0 skipped"]);
    }
}
