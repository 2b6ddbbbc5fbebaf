//! The step-down max-T permutation test (Westfall and Young 1993).
//!
//! Metrics under faults are skewed, discrete or have two modes, so a t distribution does not
//! describe them. Shuffling whole runs between the two sides needs no such assumption, and does not
//! penalize a table for metrics that move together. Runs are not paired by seed: five pairs allow
//! no p-value below 1/16, and ignoring a shared seed only makes the test conservative.

use rand::RngExt as _;
use workloads::rng::{Stream, stream};

use super::{ALPHA, Samples, Shift, mean, separation_probability};

/// Number of shuffles. Estimates a p-value of 0.05 to within about 0.006.
const SHUFFLES: u32 = 4_999;
/// Minimum number of values per side, so that one or two outliers are never a difference.
const MIN_VALUES: usize = 3;
/// Tolerance for scores that differ only by the order of summation.
const TOLERANCE: f64 = 1e-6;

/// The metrics of one set of runs. Every metric has one entry per run, in the same order, which is
/// `None` if the run did not measure it.
pub type Experiment = Vec<Samples<Option<f64>>>;

/// Tests every metric of every experiment. The result has the shape of `experiments`.
pub fn permutation_test(experiments: &[Experiment], seed: u64) -> Vec<Vec<Shift>> {
    test_with_shuffles(experiments, SHUFFLES, &mut stream(seed, "permutation test"))
}

pub(super) fn test_with_shuffles(
    experiments: &[Experiment],
    shuffles: u32,
    rng: &mut Stream,
) -> Vec<Vec<Shift>> {
    let mut shifts: Vec<_> =
        experiments.iter().map(|metrics| vec![Shift::TooFewSamples; metrics.len()]).collect();
    let mut splits: Vec<Split> = experiments.iter().map(Split::observed).collect();
    let mut tests = Vec::new();
    for (experiment, metrics) in experiments.iter().enumerate() {
        for (metric, samples) in metrics.iter().enumerate() {
            let Some(pooled) = Pooled::new(samples) else { continue };
            shifts[experiment][metric] = Shift::NotSignificant;
            let observed = pooled.score(&splits[experiment]);
            tests.push(Test { experiment, metric, pooled, observed, reached: 0 });
        }
    }
    if tests.is_empty() {
        return shifts;
    }
    tests.sort_by(|one, other| one.observed.abs().total_cmp(&other.observed.abs()));
    for _ in 0..shuffles {
        for split in &mut splits {
            split.shuffle(rng);
        }
        let mut max: f64 = 0.0;
        for test in &mut tests {
            max = max.max(test.pooled.score(&splits[test.experiment]).abs());
            test.reached += u32::from(max >= test.observed.abs() - TOLERANCE);
        }
    }
    let is_significant =
        |test: &&Test| f64::from(test.reached + 1) / f64::from(shuffles + 1) <= ALPHA;
    for test in tests.iter().rev().take_while(is_significant) {
        shifts[test.experiment][test.metric] = Shift::significant(test.observed);
    }
    shifts
}

struct Test {
    experiment: usize,
    metric: usize,
    pooled: Pooled,
    observed: f64,
    /// Number of shuffles in which this metric, or a weaker one, reached the observed score.
    reached: u32,
}

/// An assignment of runs to the two sides: the first `candidates` of `runs` are the candidate's.
struct Split {
    runs: Vec<usize>,
    candidates: usize,
}

impl Split {
    fn observed(experiment: &Experiment) -> Self {
        let candidates = experiment.first().map_or(0, |samples| samples.candidate.len());
        let baselines = experiment.first().map_or(0, |samples| samples.baseline.len());
        Self { runs: (0..candidates + baselines).collect(), candidates }
    }

    fn shuffle(&mut self, rng: &mut Stream) {
        for index in 0..self.candidates {
            let other = rng.random_range(index..self.runs.len());
            self.runs.swap(index, other);
        }
    }
}

/// The centered logarithms of one metric, by run.
struct Pooled {
    values: Vec<Option<f64>>,
    count: f64,
    sum_of_squares: f64,
}

impl Pooled {
    /// Returns `None` if the samples are too small to test.
    fn new(samples: &Samples<Option<f64>>) -> Option<Self> {
        let [one, other] =
            [&samples.baseline, &samples.candidate].map(|side| side.iter().flatten().count());
        if one.min(other) < MIN_VALUES || separation_probability(one, other) > ALPHA {
            return None;
        }
        let runs = samples.candidate.iter().chain(&samples.baseline);
        let logs = runs.map(|value| value.map(f64::ln_1p));
        let center = mean(&logs.clone().flatten().collect::<Vec<_>>());
        let values: Vec<_> = logs.map(|log| Some(log? - center)).collect();
        let sum_of_squares = values.iter().flatten().map(|value| value * value).sum();
        Some(Self { values, count: (one + other) as f64, sum_of_squares })
    }

    /// Returns the two-sample t statistic as a signed, squared normal deviate, which makes metrics
    /// with different sample sizes comparable.
    fn score(&self, split: &Split) -> f64 {
        let (mut sum, mut count) = (0.0, 0.0);
        for run in &split.runs[..split.candidates] {
            if let Some(value) = self.values[*run] {
                sum += value;
                count += 1.0;
            }
        }
        let scale = self.sum_of_squares * count * (self.count - count) / self.count;
        if scale < f64::EPSILON {
            return 0.0;
        }
        let unexplained = (1.0 - sum * sum / scale).max(TOLERANCE);
        ((self.count - 2.5) * unexplained.ln()).copysign(sum)
    }
}
