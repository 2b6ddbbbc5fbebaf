//! The random choices that all generators of steps make.

use rand::RngExt as _;

use crate::shared::rng::Stream;

pub(super) trait Sampler {
    fn stream(&mut self) -> &mut Stream;

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.stream().random_range(0..choices.len())]
    }

    fn one_in(&mut self, denominator: u32) -> bool {
        self.stream().random_ratio(1, denominator)
    }
}
