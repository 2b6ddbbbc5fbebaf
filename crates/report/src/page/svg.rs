//! An SVG chart of a run's throughput and faults, for use in documents.

use checkers::Verdict;
use history::History;
use maud::html;

use super::rates::rates;
use crate::fault_context::requested_ns;
use crate::plain_text::sanitized;

/// The edges of the plot area in an image of 900 by 300 pixels.
const LEFT: f64 = 74.0;
const RIGHT: f64 = 890.0;
const TOP: f64 = 10.0;
const BOTTOM: f64 = 258.0;
const MAX_TICK_INTERVALS: f64 = 10.0;

/// Plots successful operations per second, with a band for each fault and a line at the first
/// example of each violation.
pub fn svg_chart(history: &History, verdict: &Verdict) -> String {
    let rates = rates(history);
    let first = rates.ok.iter().position(|ok| *ok > 0.0).and_then(|bucket| rates.t.get(bucket));
    let start = (first.copied().unwrap_or(0.0) - 1.0).max(0.0);
    let end = (history.duration_ns as f64 / 1e9).max(start + 1.0);
    // Scale to the 97th percentile, because the burst after an outage would flatten the rest.
    let mut sorted = rates.ok.clone();
    sorted.sort_by(f64::total_cmp);
    let max_rate = sorted.get(sorted.len() * 97 / 100).copied().unwrap_or(0.0).max(1.0) * 1.4;
    let x =
        |at: f64| (LEFT + (RIGHT - LEFT) * ((at - start) / (end - start)).clamp(0.0, 1.0)).round();
    let y = |rate: f64| (BOTTOM - (BOTTOM - TOP) * (rate / max_rate).min(1.0)).round();
    let shown = rates.t.iter().zip(&rates.ok).filter(|(at, _)| **at >= start);
    let points: Vec<_> = shown.map(|(at, rate)| format!("{},{}", x(*at), y(*rate))).collect();
    let violations = verdict.broken().filter_map(|name| {
        let index = *verdict.anomalies.get(name)?.examples.first()?.ops.last()?;
        let op = history.operations.iter().find(|op| u64::from(op.completed) == index)?;
        Some((name, x(op.completed_ns as f64 / 1e9)))
    });
    let label = |x: f64, y: f64, text: &str| html! { text x=(x) y=(y) { (sanitized(text)) } };
    let chart = html! {
        svg xmlns="http://www.w3.org/2000/svg" width="900" height="300" viewBox="0 0 900 300"
            font-family="sans-serif" font-size="11" {
            rect width="900" height="300" fill="white" {}
            g text-anchor="end" { @for rate in ticks(0.0, max_rate) {
                path d={ "M" (LEFT) "," (y(rate)) "H" (RIGHT) } stroke="#ddd" {}
                (label(LEFT - 6.0, y(rate) + 4.0, &rate.to_string()))
            } }
            g text-anchor="middle" {
                @for at in ticks(start, end) { (label(x(at), BOTTOM + 16.0, &at.to_string())) }
                (label(LEFT.midpoint(RIGHT), BOTTOM + 34.0, "seconds"))
                g transform="rotate(-90)" { (label(-TOP.midpoint(BOTTOM), 18.0, "successful operations/s")) }
            }
            @for (number, window) in verdict.stats.fault_windows.iter().enumerate() {
                @let [from, to] = [requested_ns(history, window), window.end_ns].map(|ns| x(ns as f64 / 1e9));
                rect x=(from) y=(TOP) width=(to - from) height=(BOTTOM - TOP) fill="#b45309" opacity="0.16" {}
                // Stagger the labels so that those of concurrent faults do not overlap.
                (label(from + 3.0, TOP + 14.0 + 17.0 * (number % 4) as f64, &window.fault))
            }
            path d={ "M" (LEFT) "," (TOP) "V" (BOTTOM) "H" (RIGHT) } fill="none" stroke="black" {}
            polyline points=(points.join(" ")) fill="none" stroke="#2563a8" stroke-width="2" {}
            g fill="#b3261e" { @for (number, (name, at)) in violations.enumerate() {
                rect x=(at - 1.0) y=(TOP) width="2" height=(BOTTOM - TOP) {}
                (label(at + 4.0, 144.0 + 20.0 * (number % 5) as f64, name))
            } }
        }
    };
    chart.into_string() + "\n"
}

/// Returns the multiples, from `min` to `max`, of a step of 1, 2 or 5 times a power of ten.
fn ticks(min: f64, max: f64) -> impl Iterator<Item = f64> {
    let min_step = ((max - min) / MAX_TICK_INTERVALS).max(1.0);
    let power = 10_f64.powf(min_step.log10().floor());
    let step =
        power * [1.0, 2.0, 5.0].into_iter().find(|it| it * power >= min_step).unwrap_or(10.0);
    let first = (min / step).ceil() * step;
    std::iter::successors(Some(first), move |at| Some(at + step)).take_while(move |at| *at <= max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_whole_round_numbers_within_the_range() {
        let ticks =
            |min, max| ticks(min, max).map(|it| it.to_string()).collect::<Vec<_>>().join(" ");
        assert_eq!(ticks(0.0, 1.4), "0 1");
        assert_eq!(ticks(3.2, 31.0), "5 10 15 20 25 30");
        assert_eq!(ticks(0.0, 560.0), "0 100 200 300 400 500");
    }
}
