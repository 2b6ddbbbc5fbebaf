//! The `highwater` program.

/// Returns the memory of large Fetch responses to the OS, which glibc's allocator retains.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    highwater::main()
}
