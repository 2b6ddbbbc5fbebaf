//! Formats a timestamp relative to the active or nearest fault.

use checkers::FaultWindow;
use history::History;
use nemesis::display_name;
use rig::migrate::upgrade_steps;

/// Longest time between a fault and an event that is reported with it.
const NEAR_NS: u64 = 10_000_000_000;

/// Returns the time at which the fault of `window` was requested. The window starts once the fault
/// is in place, but a graceful stop affects the cluster for seconds before that.
pub(crate) fn requested_ns(history: &History, window: &FaultWindow) -> u64 {
    let mut faults = history.all_faults().attempts.iter();
    let fault = faults.find(|it| {
        it.id.unwrap_or_default() == window.id && it.injected().time_ns == window.start_ns
    });
    fault.map_or(window.start_ns, |fault| fault.requested.time_ns)
}

/// Extends each window back to its fault's request.
pub(crate) fn from_requests(history: &History, windows: &[FaultWindow]) -> Vec<FaultWindow> {
    let extended =
        |it: &FaultWindow| FaultWindow { start_ns: requested_ns(history, it), ..it.clone() };
    windows.iter().map(extended).collect()
}

/// Formats a fault with its target, as in `kill n1`.
pub(crate) fn name(window: &FaultWindow) -> String {
    name_with_target(&window.fault, window.target.as_deref())
}

pub(crate) fn name_with_target(fault: &str, target: Option<&str>) -> String {
    let fault = display_name(fault);
    match target {
        None => fault.to_owned(),
        // Its target is a whole step.
        Some(step) if fault == "intercept" => upgrade_steps(step),
        Some(target) => format!("{fault} {target}"),
    }
}

/// Formats a time as in `28.8 s, 0.3 s before kill n1`. Without faults, returns only the time.
pub(crate) fn time_with_fault(time_ns: u64, faults: &[FaultWindow]) -> String {
    let seconds = |ns: u64| ns as f64 / 1e9;
    let active = faults.iter().filter(|fault| (fault.start_ns..=fault.end_ns).contains(&time_ns));
    let active: Vec<String> = active.map(name).collect();
    let next = faults.iter().filter(|fault| fault.start_ns > time_ns);
    let next =
        next.min_by_key(|fault| fault.start_ns).map(|fault| (fault.start_ns - time_ns, fault));
    let last = faults.iter().filter(|fault| fault.end_ns < time_ns);
    let last = last.max_by_key(|fault| fault.end_ns).map(|fault| (time_ns - fault.end_ns, fault));
    let near = |found: Option<(u64, _)>| found.filter(|(distance_ns, _)| *distance_ns <= NEAR_NS);
    let context = match (near(next), near(last)) {
        _ if !active.is_empty() => format!(", during {}", active.join(" and ")),
        (Some((before_ns, next)), last)
            if last.is_none_or(|(after_ns, _)| before_ns <= after_ns) =>
        {
            format!(", {:.1} s before {}", seconds(before_ns), name(next))
        }
        (_, Some((after_ns, last))) => {
            format!(", {:.1} s after {} ended", seconds(after_ns), name(last))
        }
        _ if faults.is_empty() => String::new(),
        _ => ", no active fault".to_owned(),
    };
    format!("{:.1} s{context}", seconds(time_ns))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_is_extended_to_the_request_of_its_fault() {
        let text = r#"{"index":0,"time":6,"process":"nemesis","type":"info","f":"stop","value":{"id":1,"phase":"asked"}}
{"index":1,"time":9,"process":"nemesis","type":"info","f":"stop","value":{"id":1,"phase":"done","outcome":"installed"}}
"#;
        let history = History::read(text.as_bytes()).unwrap();
        let windows = diagnosis::judge(&history, &checkers::Options::default()).stats.fault_windows;
        assert_eq!([windows[0].start_ns, from_requests(&history, &windows)[0].start_ns], [9, 6]);
    }

    #[test]
    fn timestamp_names_the_active_or_nearest_fault() {
        let fault = |fault: &str, target: &str, start_s: u64, end_s: u64| FaultWindow {
            fault: fault.into(),
            target: Some(target.into()),
            start_ns: start_s * 1_000_000_000,
            end_ns: end_s * 1_000_000_000,
            ..FaultWindow::default()
        };
        let faults = [fault("kill", "n1", 10, 20), fault("pause", "n2", 24, 40)];
        for (at_ms, expected) in [
            (9_500, "9.5 s, 0.5 s before kill n1"),
            (12_000, "12.0 s, during kill n1"),
            (21_000, "21.0 s, 1.0 s after kill n1 ended"),
            (23_000, "23.0 s, 1.0 s before pause n2"),
            (60_000, "60.0 s, no active fault"),
        ] {
            assert_eq!(time_with_fault(at_ms * 1_000_000, &faults), expected);
        }
        assert_eq!(time_with_fault(1_000_000_000, &[]), "1.0 s");
    }
}
