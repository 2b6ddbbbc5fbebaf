//! Log messages of common runtimes, from which a system builds its own list.

use history::{LogMeaning, LogPattern, Resource};

fn exhaustion(messages: &[(&str, Resource)]) -> Vec<LogPattern> {
    let pattern = |&(text, resource): &(&str, Resource)| LogPattern {
        text: text.to_owned(),
        meaning: LogMeaning::Exhausted { resource },
    };
    messages.iter().map(pattern).collect()
}

/// Returns the `strerror` messages that any program may log.
pub fn libc() -> Vec<LogPattern> {
    exhaustion(&[
        ("Too many open files", Resource::OpenFiles),
        ("No space left on device", Resource::DiskSpace),
        ("Disk quota exceeded", Resource::DiskSpace),
        ("Cannot allocate memory", Resource::Memory),
    ])
}

/// Returns the JVM's messages. Heap exhaustion is excluded because it is not a host limit.
pub fn jvm() -> Vec<LogPattern> {
    exhaustion(&[
        ("unable to create native thread", Resource::Threads),
        ("insufficient memory for the Java Runtime", Resource::Memory),
    ])
}

/// Returns the messages of tokio, the Rust standard library and this program.
pub fn rust() -> Vec<LogPattern> {
    exhaustion(&[
        ("OS can't spawn worker thread", Resource::Threads),
        ("failed to spawn thread", Resource::Threads),
        ("cannot start the async runtime", Resource::Threads),
    ])
}

/// Returns the messages of every known runtime.
pub fn all() -> Vec<LogPattern> {
    [jvm(), rust(), libc()].concat()
}
