//! Benchmarks parsing and checking a history. Time should be linear in the number of operations and
//! independent of the number of partitions and consumers.
//!
//! Run with `cargo bench -p highwater-tools --bench check`. Results are in operations per second, so linear
//! scaling appears as constant throughput.

#[path = "../../checkers/tests/models/simulation/mod.rs"]
mod simulation;

use std::hint::black_box;
use std::time::Duration;

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};

fn check(criterion: &mut Criterion) {
    let by_operations = [10_000, 100_000, 1_000_000];
    let by_operations = by_operations.map(|count| (count, simulation::Shape::queue(7, count)));
    measure(criterion, "check", by_operations);
    let by_keys = [10, 100, 1_000, 10_000];
    let by_keys = by_keys.map(|keys| (keys, simulation::Shape::wide(7, 100_000, keys)));
    measure(criterion, "check-keys", by_keys);
}

fn measure<const N: usize>(
    criterion: &mut Criterion,
    name: &str,
    shapes: [(usize, simulation::Shape); N],
) {
    let mut group = criterion.benchmark_group(name);
    group.sample_size(10).warm_up_time(Duration::from_millis(500));
    for (parameter, shape) in shapes {
        let mut text = Vec::new();
        simulation::simulate(&shape, &mut |event| {
            let _ = event.write_line(&mut text);
        });
        group.throughput(Throughput::Elements(shape.operations as u64));
        group.bench_with_input(BenchmarkId::from_parameter(parameter), &text, |bench, text| {
            bench.iter(|| {
                history::History::read(black_box(text.as_slice()))
                    .map(|it| diagnosis::judge(&it, &checkers::Options::default()))
            });
        });
    }
    group.finish();
}

criterion_group!(benches, check);
criterion_main!(benches);
