//! Formats the commands that repeat a run.

use std::path::Path;

/// Formats `args` as a command that can be pasted into a shell.
pub fn command_line(args: &[String]) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_=.,:/@%+".contains(c);
    let quoted = args.iter().map(|arg| {
        if !arg.is_empty() && arg.chars().all(is_plain) {
            arg.clone()
        } else {
            format!("'{}'", arg.replace('\'', r"'\''"))
        }
    });
    format!("highwater {}", quoted.collect::<Vec<_>>().join(" "))
}

/// Returns the command that repeats the stored run in `dir`.
pub(crate) fn plan_command(dir: &Path) -> String {
    command_line(&["test".to_owned(), format!("--plan={}", dir.join("test.json").display())])
}
