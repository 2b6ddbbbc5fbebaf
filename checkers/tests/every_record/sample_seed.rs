//! The seed of the tests that try a sample, which differs from commit to commit.

use std::process::Command;

const SEED: &str = "HIGHWATER_TEST_SEED";

/// Returns `HIGHWATER_TEST_SEED`, or else the start of the commit's hash. Without Git, returns 1.
pub(crate) fn seed() -> u32 {
    if let Some(text) = std::env::var_os(SEED) {
        let seed = text.to_str().and_then(|it| it.parse().ok());
        return seed.unwrap_or_else(|| panic!("{SEED} is `{}`; expected a number", text.display()));
    }
    let of_commit = || {
        let hash = Command::new("git").args(["rev-parse", "HEAD"]).output().ok()?.stdout;
        u32::from_str_radix(str::from_utf8(hash.get(..7)?).ok()?, 16).ok()
    };
    of_commit().unwrap_or(1)
}

/// Returns the command that repeats a test with `seed`, and with the current value of `selection`.
pub(crate) fn repetition(seed: u32, selection: &str, arguments: &str) -> String {
    let selection =
        std::env::var_os(selection).map(|it| format!("{selection}='{}' ", it.display()));
    format!("to repeat: {}{SEED}={seed} cargo test {arguments}", selection.unwrap_or_default())
}
