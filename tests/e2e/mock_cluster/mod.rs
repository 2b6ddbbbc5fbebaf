//! Tests the clients against librdkafka's mock cluster.

/// Creates the test of an async function.
macro_rules! async_trial {
    ($case:ident) => {
        crate::needs::trial(concat!("mock_cluster::", stringify!($case)), &[], || {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            builder.worker_threads(2).enable_all().build().unwrap().block_on($case());
        })
    };
}

mod bench;
mod queue;

pub(crate) fn trials() -> impl Iterator<Item = libtest_mimic::Trial> {
    bench::trials().into_iter().chain(queue::trials())
}
