//! Builds LuaJIT without the system's unwinder.
//!
//! By default LuaJIT raises its errors with that unwinder. With `panic = "abort"`, one that passes a Rust function
//! aborts the process, so any script could. The `vendored` feature of `mlua` takes the flag against that only from
//! cargo's environment, which a package cannot set for `cargo install --git`.
#![forbid(unsafe_code)]

use std::env;
use std::error::Error;
use std::process::{Command, ExitCode};

/// LuaJIT's Makefile reads its flags from this variable.
const FLAGS_VARIABLE: &str = "TARGET_FLAGS";
const NO_UNWIND: &str = "-DLUAJIT_NO_UNWIND";
/// The variables that choose its tools.
const TOOL_VARIABLES: [&str; 6] =
    ["HOST_CC", "MACOSX_DEPLOYMENT_TARGET", "STATIC_CC", "TARGET_AR", "TARGET_LD", "TARGET_STRIP"];

fn main() -> Result<ExitCode, Box<dyn Error + Send + Sync>> {
    let flags = env::var(FLAGS_VARIABLE).unwrap_or_default();
    if !flags.split_whitespace().any(|flag| flag == NO_UNWIND) {
        // A process cannot safely change its own environment.
        let mut this_script = Command::new(env::current_exe()?);
        let flags = format!("{flags} {NO_UNWIND} {}", optimisation_flag());
        let status = this_script.env(FLAGS_VARIABLE, flags.trim_end()).status()?;
        return Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    let artifacts = luajit_src::Build::new().try_build()?;
    for variable in TOOL_VARIABLES.into_iter().chain([FLAGS_VARIABLE]) {
        println!("cargo::rerun-if-env-changed={variable}");
    }
    println!("cargo::rustc-link-search=native={}", artifacts.lib_dir().display());
    for library in artifacts.libs() {
        // Whole, because the linker reads this crate before `mlua`, which calls it.
        println!("cargo::rustc-link-lib=static:+whole-archive={library}");
    }
    Ok(ExitCode::SUCCESS)
}

/// LuaJIT's Makefile optimises whatever the profile is, which triples the time of an unoptimised build of this crate.
fn optimisation_flag() -> &'static str {
    if env::var("OPT_LEVEL").is_ok_and(|level| level == "0") { "-O0" } else { "" }
}
