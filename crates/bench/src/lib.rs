//! `highwater bench`: compares the performance of systems by alternating them within one run.
//!
//! A trial (`Turn` in the code) measures one system in one round.
//!
//! | module | subject |
//! |---|---|
//! | `args` | the command line |
//! | `plan` | the benchmark plan, built from the command line |
//! | `metric` | measurements, metrics and their units |
//! | `schedule` | the order of trials, and the steps of a trial |
//! | `rounds` | running all trials and saving results after each |
//! | `turn` | running one trial on a fresh cluster |
//! | `warm_up`, `compilers` | warm-up and JIT compiler activity |
//! | `start`, `memory`, `failover` | cold start, memory and failover measurements |
//! | `record` | the format of `bench.json` |
//! | `stats`, `summary`, `table` | medians, ranges and ratios, and the text report |
//! | `machine` | host properties |
//! | `baseline`, `stored` | loading an earlier benchmark |
//! | `compare`, `conditions` | changes, their significance, and differing conditions |
//! | `change_table` | the text report of a comparison |
//!
//! `client::bench` generates the load.

mod args;
mod baseline;
mod change_table;
mod compare;
mod compilers;
mod conditions;
mod failover;
mod machine;
mod memory;
mod metric;
mod plan;
mod record;
mod rounds;
mod schedule;
mod start;
mod stats;
mod stored;
mod summary;
mod table;
mod turn;
mod warm_up;

pub(crate) use args::{AgainstArgs, BenchArgs};
pub(crate) use baseline::baseline;
pub(crate) use change_table::{changes, regressions};
pub(crate) use compare::{Comparison, compare};
pub(crate) use conditions::differences;
pub(crate) use metric::Measure;
pub(crate) use plan::{BenchPlan, RecordSize};
pub(crate) use record::BenchFile;
pub(crate) use rounds::{BenchDir, run};
pub(crate) use stored::StoredBench;
pub(crate) use table::report;
pub(crate) use warm_up::WarmUp;
