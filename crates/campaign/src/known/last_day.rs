//! The day on which a known issue or an acceptance ends.

use std::fmt;
use std::str::FromStr;

use chrono::{Days, NaiveDate, Utc};
use serde::{Deserialize, Serialize};

/// How long an acceptance lasts, unless the user gives its end.
pub const DEFAULT_ACCEPTANCE: Days = Days::new(90);

/// The last UTC day on which something applies. It is stored as `YYYY-MM-DD`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct LastDay(NaiveDate);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not a date of the form YYYY-MM-DD")]
pub(crate) struct InvalidDay(String);

impl LastDay {
    /// Returns the end of an acceptance that starts today.
    pub(crate) fn of_default_acceptance() -> Self {
        Self(Utc::now().date_naive() + DEFAULT_ACCEPTANCE)
    }

    /// Returns true if `today` is a later day. Nothing expires for a campaign without a start time.
    pub(crate) fn is_before(self, today: &str) -> bool {
        today.parse().is_ok_and(|today: Self| self < today)
    }
}

impl FromStr for LastDay {
    type Err = InvalidDay;

    fn from_str(text: &str) -> Result<Self, InvalidDay> {
        // chrono reads `31-12-26` as a day of the year 31.
        let has_full_year = text.trim().find('-').is_some_and(|digits| digits >= 4);
        let date = text.trim().parse().ok().filter(|_| has_full_year);
        date.map(Self).ok_or_else(|| InvalidDay(text.to_owned()))
    }
}

impl TryFrom<String> for LastDay {
    type Error = InvalidDay;

    fn try_from(text: String) -> Result<Self, InvalidDay> {
        text.parse()
    }
}

impl From<LastDay> for String {
    fn from(day: LastDay) -> Self {
        day.to_string()
    }
}

impl fmt::Display for LastDay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_are_compared_as_dates_and_not_as_text() {
        let has_ended = |day: &str| day.parse::<LastDay>().unwrap().is_before("2026-10-02");
        assert_eq!(["2026-10-01", "2026-9-30", "0027-06-30"].map(has_ended), [true; 3]);
        assert_eq!(["2026-10-02", "2026-10-2", "+12026-01-01"].map(has_ended), [false; 3]);
    }

    #[test]
    fn other_notations_and_impossible_days_are_rejected() {
        for text in ["31.12.2026", "12/31/2026", "31-12-26", "2026-02-30", "2026-12", "never", ""] {
            assert!(text.parse::<LastDay>().is_err(), "{text}");
        }
    }
}
