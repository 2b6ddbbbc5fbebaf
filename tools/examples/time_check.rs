//! Checks a history and prints the elapsed time and peak memory use:
//! `cargo run --release -p highwater-tools --example time_check -- FILE`.
#![allow(clippy::print_stdout, reason = "command-line program")]

use std::error::Error;
use std::fs::{self, File};
use std::time::Instant;

fn main() -> Result<(), Box<dyn Error>> {
    let path = std::env::args().nth(1).ok_or("usage: time_check FILE")?;
    let bytes = fs::metadata(&path)?.len();
    let begun = Instant::now();
    let history = history::History::read(File::open(&path)?)?;
    let read = begun.elapsed();
    let verdict = diagnosis::judge(&history, &checkers::Options::default());
    let judging = begun.elapsed().saturating_sub(read);
    let all = read + judging;
    let stats = &verdict.stats;
    println!("{bytes} bytes, {} lines, {} operations", stats.events, stats.operations);
    println!("read in {read:.2?}, checked in {judging:.2?}, total {all:.2?}");
    println!("verdict: {}", verdict.valid);
    for (name, anomaly) in &verdict.anomalies {
        println!("{name}: {} ({})", anomaly.count, anomaly.valid);
    }
    for (name, report) in &verdict.checkers {
        for reason in &report.reasons {
            println!("{name}: {reason}");
        }
    }
    if let Some(kib) = procfs::process::Process::myself()?.status()?.vmhwm {
        println!("VmHWM: {kib} kB");
    }
    Ok(())
}
