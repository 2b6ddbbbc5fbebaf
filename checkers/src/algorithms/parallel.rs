//! Parallelism without rayon's global pool, whose threads never exit. A process with threads
//! cannot enter a user namespace, as it must to start a run after checking a history.

use history::History;
use rayon::prelude::*;
use rayon::{ThreadBuilder, ThreadPoolBuilder};

use crate::verdict::exhaustive;

/// The minimum history size for using a thread pool. With fewer events, starting threads takes
/// longer than checking.
const MIN_EVENTS: u64 = 2_000;

/// Runs `work` on a temporary pool with one thread per CPU. Runs it on this thread instead if the
/// history is short or threads cannot be started.
pub(crate) fn with_pool<R: Send>(history: &History, work: impl Fn() -> R + Sync) -> R {
    if history.events < MIN_EVENTS || exhaustive::is_enabled() {
        return work();
    }
    ThreadPoolBuilder::new()
        .build_scoped(ThreadBuilder::run, |pool| pool.install(&work))
        .unwrap_or_else(|_| work())
}

/// Applies `work` to the items, in parallel if called on a pool. The results are in input order.
pub(crate) fn map_parallel<'a, T: Sync, R: Send>(
    items: &'a [T],
    work: impl Fn(&'a T) -> R + Sync,
) -> Vec<R> {
    if is_on_pool() {
        items.par_iter().with_max_len(1).map(&work).collect()
    } else {
        items.iter().map(work).collect()
    }
}

/// Like [`map_parallel`], but consumes the items.
pub(crate) fn into_map_parallel<T: Send, R: Send>(
    items: Vec<T>,
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    if is_on_pool() {
        items.into_par_iter().with_max_len(1).map(&work).collect()
    } else {
        items.into_iter().map(work).collect()
    }
}

/// Runs both closures, in parallel if called on a pool.
pub(crate) fn join<A: Send, B: Send>(
    a: impl FnOnce() -> A + Send,
    b: impl FnOnce() -> B + Send,
) -> (A, B) {
    if is_on_pool() { rayon::join(a, b) } else { (a(), b()) }
}

fn is_on_pool() -> bool {
    rayon::current_thread_index().is_some() && !exhaustive::is_enabled()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_input_order_with_and_without_pool() {
        let items: Vec<u32> = (0..1000).collect();
        for events in [0, MIN_EVENTS] {
            with_pool(&History { events, ..History::default() }, || {
                assert_eq!(is_on_pool(), events > 0);
                assert!(map_parallel(&items, |n| n * 2).into_iter().eq((0..2000).step_by(2)));
                assert!(map_parallel(&items[..0], |n| *n).is_empty());
            });
        }
    }
}
