//! Reads settings one by one and collects all problems.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

/// The configs not yet consumed, and the errors found so far.
pub(super) struct Reader {
    left: BTreeMap<String, String>,
    problems: Vec<String>,
    /// Defaults applied for absent configs.
    defaults: BTreeMap<String, String>,
    lacks_required: bool,
}

impl Reader {
    pub(super) fn new(settings: BTreeMap<String, String>) -> Self {
        Self {
            left: settings,
            problems: Vec::new(),
            defaults: BTreeMap::new(),
            lacks_required: false,
        }
    }

    pub(super) fn problem(&mut self, text: String) {
        self.problems.push(text);
    }

    /// Problems found so far.
    pub(super) fn into_problems(self) -> Vec<String> {
        self.problems
    }

    /// Parses an optional config. On failure, `read` returns a description of the expected value.
    fn optional<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, &'static str>,
    ) -> Option<T> {
        let value = self.left.remove(name)?;
        match read(value.trim()) {
            Ok(value) => Some(value),
            Err(expected) => {
                self.problem(format!("{name} is `{value}`; it must be {expected}"));
                None
            }
        }
    }

    /// Parses a required config. On failure, records the error and returns a placeholder.
    pub(super) fn required<T: Default>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, &'static str>,
    ) -> T {
        if !self.left.contains_key(name) {
            self.problem(format!("{name} is missing"));
        }
        let value = self.optional(name, read);
        self.lacks_required |= value.is_none();
        value.unwrap_or_default()
    }

    /// Returns true if all required configs were present and valid.
    pub(super) const fn is_complete(&self) -> bool {
        !self.lacks_required
    }

    /// Parses an optional config, falling back to `T::default()`.
    pub(super) fn or_none<T: Default>(
        &mut self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, &'static str>,
    ) -> T {
        self.optional(name, read).unwrap_or_default()
    }

    /// Parses a config, falling back to `default` if it is absent or invalid. `as_text` is the
    /// default in properties syntax.
    pub(super) fn parsed<T>(
        &mut self,
        name: &str,
        as_text: &str,
        default: T,
        read: impl Fn(&str) -> Result<T, &'static str>,
    ) -> T {
        if !self.left.contains_key(name) {
            self.default(name, as_text);
        }
        self.optional(name, read).unwrap_or(default)
    }

    /// Records that `name` uses its default.
    fn default<T: ToString + ?Sized>(&mut self, name: &str, default: &T) -> String {
        let text = default.to_string();
        self.defaults.insert(name.to_owned(), text.clone());
        text
    }

    /// Takes the recorded defaults.
    pub(super) fn take_defaults(&mut self) -> BTreeMap<String, String> {
        std::mem::take(&mut self.defaults)
    }

    pub(super) fn text(&mut self, name: &str, default: &str) -> String {
        self.left.remove(name).unwrap_or_else(|| self.default(name, default))
    }

    pub(super) fn number<T: FromStr + PartialOrd + Display + Copy>(
        &mut self,
        name: &str,
        default: T,
        least: T,
    ) -> T {
        let Some(value) = self.left.remove(name) else {
            self.default(name, &default);
            return default;
        };
        if let Some(number) = value.trim().parse().ok().filter(|number| *number >= least) {
            number
        } else {
            self.problem(format!("{name} is `{value}`; it must be a number of at least {least}"));
            default
        }
    }

    pub(super) fn millis(&mut self, name: &str, default: u64, least: u64) -> Duration {
        Duration::from_millis(self.number(name, default, least))
    }

    pub(super) fn seconds(&mut self, name: &str, default: u64) -> Duration {
        Duration::from_secs(self.number(name, default, 1))
    }

    pub(super) fn minutes(&mut self, name: &str, default: u64) -> Duration {
        Duration::from_secs(60 * self.number(name, default, 1))
    }

    pub(super) fn flag(&mut self, name: &str, default: bool) -> bool {
        if !self.left.contains_key(name) {
            self.default(name, &default);
        }
        self.optional(name, |text| text.parse().map_err(|_| "true or false")).unwrap_or(default)
    }

    /// Removes and returns the configs whose names match `expected`.
    pub(super) fn take_where(
        &mut self,
        expected: impl Fn(&str) -> bool,
    ) -> BTreeMap<String, String> {
        let (taken, left) =
            std::mem::take(&mut self.left).into_iter().partition(|(name, _)| expected(name));
        self.left = left;
        taken
    }

    /// Reports every remaining config as unknown.
    pub(super) fn reject_unknown(&mut self) {
        for name in std::mem::take(&mut self.left).into_keys() {
            self.problem(format!("{name} is not a supported broker config"));
        }
    }
}
