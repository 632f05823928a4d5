//! The `portcullis` binary; all its code is in the library target.
#![forbid(unsafe_code)]

use std::process::ExitCode;

/// mimalloc is used for its speed, because every worker allocates and frees memory for every connection.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    portcullis::main()
}
