//! Selects the lines of a node's output that explain why it failed.

/// Number of trailing lines to include.
const TAIL_LINES: usize = 10;
/// Maximum number of error lines to include before the tail.
const ERROR_LINES: usize = 4;
const ERROR_MARKERS: [&str; 7] =
    ["ERROR", "FATAL", "Exception", "Error:", "error:", "panic:", "panicked at"];

/// Returns the most recent error lines, followed by the last lines. Omits config dumps and Java
/// stack frames, which would displace the message.
pub(crate) fn excerpt(log: &str) -> Vec<&str> {
    let is_noise = |line: &str| {
        line.trim().is_empty()
            || line.starts_with("\tat ")
            || line.starts_with('\t') && line.contains(" = ")
    };
    let lines: Vec<&str> = log.lines().filter(|line| !is_noise(line)).collect();
    let tail = &lines[lines.len().saturating_sub(TAIL_LINES)..];
    let is_error = |line: &&str| ERROR_MARKERS.iter().any(|marker| line.contains(marker));
    let errors: Vec<&str> = lines.iter().copied().filter(is_error).collect();
    let errors = &errors[errors.len().saturating_sub(ERROR_LINES)..];
    if tail.starts_with(errors) { tail.to_vec() } else { [errors, &["…"], tail].concat() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_comes_first_without_config_dump_or_stack_frames() {
        let (configs, frames) = ("\tlog.dirs = /x\n".repeat(270), "\tat kafka.Kafka\n".repeat(30));
        let log = format!("values:\n{configs}ConfigException: bad\n{frames}");
        assert_eq!(excerpt(&log), ["ConfigException: bad", "…", "values:", "ConfigException: bad"]);
        let log = format!("ERROR: address in use\n{}", "closing\n".repeat(40));
        assert_eq!(excerpt(&log)[..3], ["ERROR: address in use", "…", "closing"]);
        assert_eq!(excerpt(&log).len(), 2 + TAIL_LINES);
        assert_eq!(excerpt("error: one\ntwo"), ["error: one", "two"]);
    }
}
