//! The `portcullis` binary; all its code is in the library target.
#![forbid(unsafe_code)]

use std::process::ExitCode;

/// The proxy allocates and frees on every connection, from every worker.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    portcullis::main()
}
