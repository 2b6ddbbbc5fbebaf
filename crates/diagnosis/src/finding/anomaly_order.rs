//! The order in which anomalies are reported: data loss first.

use checkers::Anomaly;
use checkers::Class;
use checkers::Validity;
use checkers::is_gray_box;

/// Returns the sort key. The order is lost writes, other violations, inconclusive anomalies and allowed
/// ones. Violations are ordered by class, as in the headline, and those that clients see come first.
pub fn rank(name: &str, anomaly: &Anomaly) -> (u8, Class, bool) {
    match anomaly.valid {
        Validity::False => (u8::from(name != "lost-write"), anomaly.class, is_gray_box(name)),
        Validity::Unknown => (2, Class::Safety, false),
        Validity::True => (3, Class::Safety, false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_writes_rank_first_and_allowed_anomalies_last() {
        let of = |name: &str, valid| {
            rank(name, &Anomaly { valid, class: Class::of(name), ..Anomaly::default() })
        };
        let ranks = [
            of("lost-write", Validity::False),
            of("inconsistent-offsets", Validity::False),
            of("isr-invalid", Validity::False),
            of("hanging-txn", Validity::False),
            of("unseen", Validity::Unknown),
            of("nonmonotonic-poll", Validity::True),
        ];
        assert!(ranks.is_sorted_by(|one, next| one < next), "{ranks:?}");
    }
}
