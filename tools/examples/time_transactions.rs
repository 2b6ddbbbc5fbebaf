//! Compares the CPU time for checking a history of transactions with that for as many plain
//! operations, and fails if the ratio or the memory use exceeds its limit:
//! `cargo run --release -p highwater-tools --example time_transactions -- [COUNT]`.
#![allow(clippy::print_stdout, reason = "command-line program")]

#[path = "../../checkers/tests/models/model_txn/mod.rs"]
mod model_txn;
#[path = "../../checkers/tests/models/simulation/mod.rs"]
mod simulation;

use std::error::Error;

use checkers::Validity;
use procfs::process::Process;

const DEFAULT_COUNT: u64 = 1_000_000;
const MAX_RATIO: f64 = 3.0;
const MAX_MEMORY_MIB: u64 = 2_048;
/// The two histories are checked alternately, so that a change in the host's load affects both.
const ROUNDS: u32 = 5;

type Fallible<T> = Result<T, Box<dyn Error>>;

fn main() -> Fallible<()> {
    let count = std::env::args().nth(1).map_or(Ok(DEFAULT_COUNT), |count| count.parse())?;
    let (mut plain, mut transactional) = (Vec::new(), Vec::new());
    let shape = simulation::Shape::queue(7, count.try_into()?);
    simulation::simulate(&shape, &mut |event| drop(event.write_line(&mut plain)));
    let shape = model_txn::Shape {
        seed: 7,
        transactions: count,
        partitions: 16,
        producers: 20,
        transforms: false,
        read_every: 100,
        trouble_every: 200,
        bug: None,
    };
    model_txn::simulate(shape, &mut |event| drop(event.write_line(&mut transactional)));
    let histories = [("plain operations", plain), ("transactions", transactional)];
    let mut seconds = [0.0; 2];
    for _ in 0..ROUNDS {
        for ((_, text), total) in histories.iter().zip(&mut seconds) {
            *total += check(text)? / f64::from(ROUNDS);
        }
    }
    for ((name, text), seconds) in histories.iter().zip(seconds) {
        println!("{count} {name}: {} MiB, {seconds:.2} s of CPU time", text.len() >> 20);
    }
    let (ratio, memory_mib) = (seconds[1] / seconds[0], peak_memory_mib()?);
    println!(
        "ratio {ratio:.2}; peak memory {memory_mib} MiB, including the text of both histories"
    );
    if ratio > MAX_RATIO || memory_mib > MAX_MEMORY_MIB {
        return Err(format!("the limits are {MAX_RATIO} and {MAX_MEMORY_MIB} MiB").into());
    }
    Ok(())
}

/// Parses and checks a valid history. Returns the CPU time in seconds.
fn check(text: &[u8]) -> Fallible<f64> {
    let start = cpu_seconds()?;
    let verdict = diagnosis::judge(&history::History::read(text)?, &checkers::Options::default());
    if verdict.valid != Validity::True {
        return Err(format!("the generated history is not valid: {}", verdict.headline()).into());
    }
    Ok(cpu_seconds()? - start)
}

/// Returns the user and system time of all threads, including those that have exited.
fn cpu_seconds() -> Fallible<f64> {
    let stat = Process::myself()?.stat()?;
    Ok((stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64)
}

fn peak_memory_mib() -> Fallible<u64> {
    Ok(Process::myself()?.status()?.vmhwm.ok_or("no VmHWM")? >> 10)
}
