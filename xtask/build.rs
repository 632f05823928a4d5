//! Builds nothing. `syn` is a build dependency only for its features, and Cargo warns about one that no script uses.
#![forbid(unsafe_code)]

use syn as _;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
