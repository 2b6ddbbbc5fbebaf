//! Divides the Kafka and Docker tests into shards, so that CI can run one shard per commit.

/// Environment variable that selects a shard, such as `2/4`.
pub(super) const SHARD: &str = "HIGHWATER_TEST_SHARD";

/// Every `count`th test, starting with test `number`. Both count from 1.
#[derive(Clone, Copy)]
pub(crate) struct Shard {
    number: usize,
    count: usize,
}

impl Shard {
    /// Returns the selected shard, which by default has all tests.
    pub(super) fn from_environment() -> Self {
        let text = std::env::var(SHARD).unwrap_or_else(|_| "1/1".to_owned());
        Self::parse(&text)
            .unwrap_or_else(|| panic!("{SHARD} is `{text}`; expected I/N with I from 1 to N"))
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (number, count) = text.split_once('/')?;
        let (number, count) = (number.parse().ok()?, count.parse().ok()?);
        (1..=count).contains(&number).then_some(Self { number, count })
    }

    pub(crate) const fn contains(self, index: usize) -> bool {
        index % self.count + 1 == self.number
    }
}
