//! Divides the tests that take turns and the scenarios into shards, so that CI can run one shard per commit.

/// Environment variable that selects a shard, such as `2/4`.
pub(crate) const SHARD: &str = "HIGHWATER_TEST_SHARD";

/// The most tests that a change adds to one shard. Without a limit, a change of every crate would add
/// almost all tests, and CI would take a quarter of an hour longer.
pub(crate) const MAX_CHANGED: usize = 40;

/// When a test runs. A long one also needs `--include-ignored`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Always,
    /// In its shard. Without shards, only with a filter or `--include-ignored`.
    InShard,
    /// Now, because its subject has changed. It keeps its place in a shard, so that no other moves.
    Changed,
}

/// Every `count`th test, starting with test `number`. Both count from 1.
#[derive(Clone, Copy)]
pub(crate) struct Shard {
    number: usize,
    count: usize,
}

impl Shard {
    /// Returns the selected shard, which by default has all tests.
    pub(crate) fn from_environment() -> Self {
        let text = std::env::var(SHARD).unwrap_or_else(|_| "1/1".to_owned());
        Self::parse(&text)
            .unwrap_or_else(|| panic!("{SHARD} is `{text}`; expected I/N with I from 1 to N"))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (number, count) = text.split_once('/')?;
        let (number, count) = (number.parse().ok()?, count.parse().ok()?);
        (1..=count).contains(&number).then_some(Self { number, count })
    }

    /// Returns this shard's part of `scenarios`, which are `NAME` or `NAME/VARIANT`, and every
    /// variant of the scenarios named in `always`.
    pub(crate) fn scenarios<'a>(self, scenarios: &[&'a str], always: &[&str]) -> Vec<&'a str> {
        let is_named = |name: &str| name.split('/').next().is_some_and(|it| always.contains(&it));
        let all = scenarios.iter().copied().enumerate();
        all.filter(|(index, name)| self.contains(*index) || is_named(name)).map(|it| it.1).collect()
    }

    /// Returns true if this shard also runs the `index`th of the `total` tests whose subjects have changed.
    pub(crate) const fn adds_changed(self, index: usize, total: usize) -> bool {
        (index + self.number).is_multiple_of(total.div_ceil(MAX_CHANGED))
    }

    pub(crate) const fn contains(self, index: usize) -> bool {
        index % self.count + 1 == self.number
    }
}
