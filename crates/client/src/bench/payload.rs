//! Record payloads for benchmarks.

/// Length of the payload prefix that holds the scheduled send time.
const STAMP_BYTES: usize = 8;

/// Generates an incompressible payload of length `bytes`, determined by `seed`.
pub(super) fn filler(seed: u64, bytes: usize) -> Vec<u8> {
    let mut state = seed;
    let mut filler = Vec::with_capacity(bytes + STAMP_BYTES);
    while filler.len() < bytes {
        // The SplitMix64 generator (Steele, Lea, Flood 2014), which has a full period for every
        // seed.
        state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut word = state;
        word = (word ^ (word >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        filler.extend_from_slice(&(word ^ (word >> 31)).to_le_bytes());
    }
    filler.truncate(bytes);
    filler
}

/// Writes the scheduled send time to the start of `payload`. Does nothing if it is too short.
pub(super) fn stamp(payload: &mut [u8], due_us: u64) {
    if let Some(front) = payload.first_chunk_mut::<STAMP_BYTES>() {
        *front = due_us.to_be_bytes();
    }
}

/// Reads the scheduled send time, or returns `None` if the payload is too short.
pub(super) fn stamped(payload: &[u8]) -> Option<u64> {
    payload.first_chunk::<STAMP_BYTES>().map(|front| u64::from_be_bytes(*front))
}

/// Returns the minimum payload length that can hold the scheduled send time.
pub(super) const fn shortest_stamped() -> usize {
    STAMP_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filler_is_deterministic_and_has_requested_length() {
        assert_eq!(filler(7, 100), filler(7, 100));
        assert_ne!(filler(7, 100), filler(8, 100));
        assert_eq!([0, 1, 8, 13].map(|bytes| filler(1, bytes).len()), [0, 1, 8, 13]);
        // The published first output of SplitMix64 for seed 0.
        assert_eq!(filler(0, 8), 0xE220_A839_7B1D_CDAF_u64.to_le_bytes());
    }

    #[test]
    fn stamp_round_trips_unless_payload_is_too_short() {
        let mut payload = filler(1, 20);
        let tail = payload[8..].to_vec();
        stamp(&mut payload, 123_456_789);
        assert_eq!(stamped(&payload), Some(123_456_789));
        assert_eq!(payload[8..], tail);
        stamp(&mut payload[..7], 1);
        assert_eq!(stamped(&payload), Some(123_456_789));
        assert_eq!(stamped(&payload[..7]), None);
    }
}
