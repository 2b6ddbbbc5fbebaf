//! Log messages with which common runtimes report resource exhaustion. Each system under test
//! selects those that apply to its nodes.

use history::{LogMeaning, LogPattern, Resource};

fn exhaustion(messages: &[(&str, Resource)]) -> Vec<LogPattern> {
    let pattern = |&(text, resource): &(&str, Resource)| LogPattern {
        text: text.to_owned(),
        meaning: LogMeaning::Exhausted { resource },
    };
    messages.iter().map(pattern).collect()
}

/// Returns the `strerror` messages for resource exhaustion, which any program may log.
pub fn libc() -> Vec<LogPattern> {
    exhaustion(&[
        ("Too many open files", Resource::OpenFiles),
        ("No space left on device", Resource::DiskSpace),
        ("Disk quota exceeded", Resource::DiskSpace),
        ("Cannot allocate memory", Resource::Memory),
    ])
}

/// Returns the JVM's resource exhaustion messages. Heap exhaustion is excluded because it is not a
/// host limit.
pub fn jvm() -> Vec<LogPattern> {
    exhaustion(&[
        ("unable to create native thread", Resource::Threads),
        ("insufficient memory for the Java Runtime", Resource::Memory),
    ])
}

/// Returns the messages that tokio, the Rust standard library and this program log when they cannot
/// spawn a thread.
pub fn rust() -> Vec<LogPattern> {
    exhaustion(&[
        ("OS can't spawn worker thread", Resource::Threads),
        ("failed to spawn thread", Resource::Threads),
        ("cannot start the async runtime", Resource::Threads),
    ])
}

/// Returns the resource exhaustion messages of every known runtime.
pub fn all() -> Vec<LogPattern> {
    [jvm(), rust(), libc()].concat()
}
