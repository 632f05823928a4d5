//! Cargo unifies features only among the packages that a command selects, so `cargo test -p CRATE` compiles syn, serde
//! and tokio again with fewer features. Selecting this package too restores the features of the whole workspace.
//! `cargo xtask test` does that, and so does any command without `--package`, because this is a default member.
//!
//! A build for real traffic names `--package portcullis`, and so has none of the tests' features.
//!
//! Cargo's `resolver.feature-unification` will replace it once that setting is stable.
#![forbid(unsafe_code)]

fn main() {}
