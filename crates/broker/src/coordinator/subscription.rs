//! Extracts the topic names from a consumer's subscription. The coordinator ignores its other
//! fields.

use std::collections::BTreeSet;

use bytes::{Buf as _, Bytes};

use super::records::text;

/// Parses the topic names of a `ConsumerProtocolSubscription`, or returns `None` if it is
/// malformed. Works for every version, because later versions only append fields.
pub(super) fn topics(subscription: &Bytes) -> Option<BTreeSet<String>> {
    let mut bytes = subscription.clone();
    bytes.try_get_i16().ok().filter(|version| *version >= 0)?;
    let count = bytes.try_get_i32().ok()?;
    (0..count).map(|_| text(&mut bytes)).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Encodes a version 1 subscription as librdkafka does, without user data or owned partitions.
    pub(in crate::coordinator) fn reads(topics: &[&str]) -> Bytes {
        let mut bytes = vec![0, 1, 0, 0, 0, u8::try_from(topics.len()).unwrap()];
        for topic in topics {
            bytes.extend([0, u8::try_from(topic.len()).unwrap()]);
            bytes.extend(topic.as_bytes());
        }
        bytes.extend([255, 255, 255, 255, 0, 0, 0, 0]);
        Bytes::from(bytes)
    }

    #[test]
    fn subscription_yields_topics_or_none_if_malformed() {
        let found = topics(&reads(&["a", "orders"])).unwrap();
        assert_eq!(found.into_iter().collect::<Vec<_>>(), ["a", "orders"]);
        assert_eq!(topics(&Bytes::new()), None);
        assert_eq!(topics(&Bytes::from_static(&[0, 1, 127, 255, 255, 255, 0, 9])), None);
    }
}
