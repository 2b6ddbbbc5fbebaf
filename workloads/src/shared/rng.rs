//! Named random streams derived from one seed.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use sha2::{Digest, Sha256};

/// A stream of random numbers.
pub type Stream = ChaCha8Rng;

/// Derives the random stream `name` from the run's `seed`.
///
/// Streams with different names are independent. Adding a stream or consuming more of one does not
/// affect the others, so old seeds stay reproducible.
pub fn stream(seed: u64, name: &str) -> Stream {
    let mut hash = Sha256::new();
    hash.update(seed.to_le_bytes());
    hash.update(name.as_bytes());
    ChaCha8Rng::from_seed(hash.finalize().into())
}

#[cfg(test)]
mod tests {
    use rand::RngExt;

    use super::*;

    fn first(seed: u64, name: &str) -> u64 {
        stream(seed, name).random()
    }

    #[test]
    fn stream_is_determined_by_seed_and_name() {
        assert_eq!(first(7, "a"), first(7, "a"));
        assert_ne!(first(7, "a"), first(7, "b"));
        assert_ne!(first(7, "a"), first(8, "a"));
    }

    #[test]
    fn stream_output_is_stable_across_releases() {
        assert_eq!(first(42, "queue/send/time"), 17_801_959_008_661_049_431);
    }
}
