//! The order in which anomalies are reported: data loss first.

use crate::Anomaly;
use crate::Validity;
use crate::is_gray_box;

/// Returns the sort key. The order is lost writes, other client-visible anomalies, anomalies that
/// only the observer sees, inconclusive ones, and allowed ones.
pub fn rank(name: &str, anomaly: &Anomaly) -> u8 {
    match anomaly.valid {
        Validity::False if name == "lost-write" => 0,
        Validity::False if !is_gray_box(name) => 1,
        Validity::False => 2,
        Validity::Unknown => 3,
        Validity::True => 4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_writes_rank_first_and_allowed_anomalies_last() {
        let of = |name: &str, valid| rank(name, &Anomaly { valid, ..Anomaly::default() });
        let ranks = [
            of("lost-write", Validity::False),
            of("inconsistent-offsets", Validity::False),
            of("isr-invalid", Validity::False),
            of("unseen", Validity::Unknown),
            of("nonmonotonic-poll", Validity::True),
        ];
        assert!(ranks.is_sorted_by(|one, next| one < next), "{ranks:?}");
    }
}
