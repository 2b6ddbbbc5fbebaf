//! Formats the commands that repeat a run.

use std::path::Path;

/// Formats `args` as a command that can be pasted into a shell.
pub fn command_line(args: &[String]) -> String {
    format!("highwater {}", args.iter().map(|arg| quoted(arg)).collect::<Vec<_>>().join(" "))
}

fn quoted(arg: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_=.,:/@%+".contains(c);
    if !arg.is_empty() && arg.chars().all(is_plain) {
        arg.to_owned()
    } else {
        format!("'{}'", arg.replace('\'', r"'\''"))
    }
}

/// Returns the command that repeats the stored run in `dir`.
pub(crate) fn plan_command(dir: &Path) -> String {
    command_line(&["test".to_owned(), format!("--plan={}", dir.join("test.json").display())])
}

/// Makes the `command` of a stored plan run the build that `system` names. The plan has the absolute
/// path of that build, which another checkout lacks.
pub(crate) fn on_system(command: String, system: &str) -> String {
    if system.contains('@') {
        format!("{command} {}", quoted(&format!("--system={system}")))
    } else {
        command
    }
}
