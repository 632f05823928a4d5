//! The installed Go toolchain.

use std::{fs, path::Path, process::Command};

/// The toolchain that our modules require.
pub const TOOLCHAIN: &str = "go1.27.5";

/// The installed minor version: 27 for `go version go1.27.5 linux/amd64`.
fn release() -> Option<u32> {
    let output = Command::new("go").arg("version").output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    text.split("go1.").nth(1)?.split(['.', ' ']).next()?.parse().ok()
}

/// Whether Go 1.21 or later is installed, which can download other toolchains.
#[must_use]
pub fn is_recent() -> bool {
    release().is_some_and(|minor| minor >= 21)
}

/// Like [`is_recent`], but reports the test as skipped if not.
///
/// # Panics
/// If it is not and tests may not be skipped, as in CI.
#[must_use]
pub fn is_usable() -> bool {
    let is_recent = is_recent();
    if !is_recent {
        portcullis_workspace::skip::report("needs Go 1.21 or later: install it, or micromamba");
    }
    is_recent
}

/// Whether the module in this directory requires Kubernetes, which takes minutes to compile.
#[must_use]
pub fn imports_kubernetes(module: &Path) -> bool {
    fs::read_to_string(module.join("go.mod")).is_ok_and(|go_mod| go_mod.contains("k8s.io/"))
}

/// Sets the directory and the flags of `go build`, `go test` or `go vet`. They favour compile time, and commands share
/// Go's build cache only if they have the same ones.
pub fn configure_compiler(go: &mut Command, module: &Path) {
    // The linker drops debug information anyway.
    go.args(["-gcflags=all=-dwarf=false", "-trimpath"]);
    if imports_kubernetes(module) {
        // No inlining outside the standard library. The pattern `std` cannot make that exception, because it does not
        // match a package that only tests import.
        go.args(
            ["com", "dev", "in", "io", "org"]
                .map(|domain| format!("-gcflags=....{domain}/...=-dwarf=false -l")),
        );
    }
    go.env("GOGC", "400").current_dir(module);
}
