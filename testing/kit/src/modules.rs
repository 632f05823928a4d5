//! The sources of a tiny Wasm module and a tiny dynamic module. Each file says what its module does.

use std::path::{Path, PathBuf};
use std::process::Command;

/// A Proxy-Wasm module in the WebAssembly text format.
pub const WASM_FILTER: &str = include_str!("modules/filter.wat");

/// Compiles the dynamic module as C23 with GCC, and returns the path of the library in `folder`.
#[must_use]
pub fn build_dynamic_module(folder: &Path) -> PathBuf {
    let (source, library) = (folder.join("filter.c"), folder.join("filter.so"));
    std::fs::write(&source, include_str!("modules/filter.c")).unwrap();
    let built =
        Command::new("gcc").args(["-std=c23", "-shared", "-fPIC", "-o"]).args([&library, &source]).status();
    assert!(built.expect("gcc starts").success(), "the dynamic module does not compile");
    library
}
