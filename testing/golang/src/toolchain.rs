//! The installed Go toolchain.

use std::{env, process::Command};

/// The installed minor version: 26 for `go version go1.26.8 linux/amd64`.
fn release() -> Option<u32> {
    let output = Command::new("go").arg("version").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    text.split("go1.").nth(1)?.split(['.', ' ']).next()?.parse().ok()
}

/// Whether Go 1.21 or later is installed, which can download other toolchains. If not, prints a notice so that the
/// test can be skipped.
///
/// # Panics
/// In CI, if it is not.
#[must_use]
pub fn is_usable() -> bool {
    let lacking = match release() {
        Some(minor) if minor >= 21 => return true,
        Some(minor) => format!("go 1.{minor} is too old to fetch newer ones"),
        None => "go is not installed".to_owned(),
    };
    assert!(env::var("CI").as_deref() != Ok("true"), "{lacking}");
    eprintln!("skipped: {lacking}");
    false
}
