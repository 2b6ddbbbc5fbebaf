//! An SVG chart of a run's throughput and faults, for use in documents.

use checkers::Verdict;
use history::History;
use plotters::prelude::*;

use super::rates::rates;
use crate::process::exit::Failure;

const SIZE: (u32, u32) = (900, 300);
const FAULT: RGBColor = RGBColor(180, 83, 9);
const OK: RGBColor = RGBColor(37, 99, 168);
const BAD: RGBColor = RGBColor(179, 38, 30);

/// Plots successful operations per second, with a band for each fault and a line at the first
/// example of each violation.
pub(crate) fn svg_chart(history: &History, verdict: &Verdict) -> Result<String, Failure> {
    let mut text = String::new();
    draw(history, verdict, &mut text)
        .map_err(|error| Failure::internal(format!("cannot render the SVG chart: {error}")))?;
    Ok(text)
}

fn draw(
    history: &History,
    verdict: &Verdict,
    text: &mut String,
) -> Result<(), Box<dyn std::error::Error>> {
    let rates = rates(history);
    let first = rates.ok.iter().position(|ok| *ok > 0.0).and_then(|bucket| rates.t.get(bucket));
    let start = (first.copied().unwrap_or(0.0) - 1.0).max(0.0);
    let end = history.duration_ns as f64 / 1e9;
    // Scale to the 97th percentile, because the burst after an outage would flatten the rest.
    let mut sorted = rates.ok.clone();
    sorted.sort_by(f64::total_cmp);
    let p97 = sorted.get(sorted.len() * 97 / 100).copied().unwrap_or(0.0);
    let y_max = p97.max(1.0) * 1.4;
    let root = SVGBackend::with_string(text, SIZE).into_drawing_area();
    root.fill(&WHITE)?;
    let mut chart = ChartBuilder::on(&root)
        .margin(10)
        .x_label_area_size(32)
        .y_label_area_size(64)
        .build_cartesian_2d(start..end, 0.0..y_max)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .light_line_style(WHITE)
        .x_label_formatter(&|at| format!("{at:.0}"))
        .y_label_formatter(&|rate| format!("{rate:.0}"))
        .x_desc("seconds")
        .y_desc("successful operations/s")
        .draw()?;
    let windows = &verdict.stats.fault_windows;
    chart.draw_series(windows.iter().map(|window| {
        let (from, to) = (window.start_ns as f64 / 1e9, window.end_ns as f64 / 1e9);
        Rectangle::new([(from, 0.0), (to, y_max)], FAULT.mix(0.16).filled())
    }))?;
    chart.draw_series(windows.iter().enumerate().map(|(number, window)| {
        // Stagger the labels so that those of concurrent faults do not overlap.
        let at = y_max * (0.98 - 0.07 * (number % 4) as f64);
        Text::new(
            format!(" {}", window.fault),
            (window.start_ns as f64 / 1e9, at),
            ("sans-serif", 11),
        )
    }))?;
    let shown = rates.t.iter().copied().zip(rates.ok.iter().map(|ok| ok.min(y_max)));
    chart.draw_series(LineSeries::new(shown.filter(|(at, _)| *at >= start), OK.stroke_width(2)))?;
    let violations = verdict.broken().filter_map(|name| {
        let index = *verdict.anomalies.get(name)?.examples.first()?.ops.last()?;
        let completed = |op: &&history::Operation| u64::from(op.completed) == index;
        let op = history.operations.iter().find(completed)?;
        Some((name.to_owned(), op.completed_ns as f64 / 1e9))
    });
    for (number, (name, at)) in violations.enumerate() {
        chart.draw_series(LineSeries::new([(at, 0.0), (at, y_max)], BAD.stroke_width(2)))?;
        let height = y_max * (0.5 - 0.08 * (number % 5) as f64);
        chart.draw_series([Text::new(
            format!(" {name}"),
            (at, height),
            ("sans-serif", 12).into_font().color(&BAD),
        )])?;
    }
    root.present()?;
    drop(chart);
    drop(root);
    Ok(())
}
