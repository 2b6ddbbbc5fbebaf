//! The `highwater` program.

/// The global allocator. Unlike glibc's, it returns the memory of large Fetch responses to the OS.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    highwater::main()
}
