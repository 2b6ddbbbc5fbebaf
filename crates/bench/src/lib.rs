//! `highwater bench`: compares the performance of systems by alternating them within one run.
//!
//! A trial (`Turn` in the code) measures one system in one round.
//!
//! | module | subject |
//! |---|---|
//! | `args`, `record_size` | the command line |
//! | `plan` | the benchmark plan, built from the command line |
//! | `metric` | measurements, metrics and their units |
//! | `schedule` | the order of trials, and the steps of a trial |
//! | `rounds` | running all trials and saving results after each |
//! | `turn` | running one trial on a fresh cluster |
//! | `warm_up`, `cpu` | warm-up, and the CPU time of the nodes and their JIT compilers |
//! | `start`, `memory`, `failover` | cold start, memory and failover measurements |
//! | `scale` | the cost of idle partitions |
//! | `sendfile` | the bound for Fetch throughput |
//! | `record`, `file` | the results of a trial, and the format of `bench.json` |
//! | `stats`, `summary`, `table` | medians, ranges and ratios, and the text report |
//! | `machine` | host properties |
//! | `baseline`, `stored` | loading an earlier benchmark |
//! | `migrate` | the number of that format, and its upgrade |
//! | `compare`, `conditions` | changes, their significance, and differing conditions |
//! | `change_table` | the text report of a comparison |
//!
//! `client::bench` generates the load.
//!
//! This crate has no stable API.

mod args;
mod baseline;
mod change_table;
mod compare;
mod conditions;
mod cpu;
mod failover;
mod file;
mod machine;
mod memory;
mod metric;
mod migrate;
mod plan;
mod record;
mod record_size;
mod rounds;
mod scale;
mod schedule;
mod sendfile;
mod start;
mod stats;
mod stored;
mod summary;
mod table;
mod turn;
mod warm_up;

pub(crate) use metric::Measure;
pub(crate) use record_size::RecordSize;
pub(crate) use warm_up::WarmUp;

pub use args::{AgainstArgs, BenchArgs};
pub use baseline::baseline;
pub use change_table::{changes, regressions};
pub use compare::{Comparison, compare};
pub use conditions::differences;
pub use file::BenchFile;
pub use migrate::FORMAT;
pub use plan::BenchPlan;
pub use rounds::{BenchDir, run};
pub use stored::StoredBench;
pub use table::report;
