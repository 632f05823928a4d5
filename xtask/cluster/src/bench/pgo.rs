//! `cargo xtask pgo`: the static binary with profile-guided optimisation, trained on the benchmarks.

use std::fs;
use std::path::{Path, PathBuf};

use portcullis_workspace::cargo;
use xtask::process::{self, Failure};
use xtask::tools::{self, H2LOAD, NGINX, WRK};

use super::case::{Case, Proxy};
use super::harness::Harness;
use super::runner::{self, RunLength};
use super::scenarios;
use super::workload::Workload;

/// For both builds, since a profile only fits code that was compiled alike. Without the second flag, LLVM 22 has
/// recorded a corrupt counter and then stalled in its SLP vectorizer.
const FLAGS: [&str; 2] = ["-Ctarget-feature=+crt-static", "-Cllvm-args=-pgo-instr-select=false"];

/// Where the profile comes from.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Use the profile of an earlier run, target/pgo/portcullis.profdata, instead of training again.
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
}

/// Builds the binary, and prints its path.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let (folder, binary) = (process::target_directory().join("pgo"), cargo::profile_guided_binary_path());
    let profile = match &options.profile {
        Some(profile) => profile.canonicalize().map_err(Failure::file(profile))?,
        None => record_profile(&folder)?,
    };
    build(&folder, &format!("-Cprofile-use={}", profile.display()), &binary)?;
    println!("{}", binary.display());
    Ok(())
}

fn record_profile(folder: &Path) -> Result<PathBuf, Failure> {
    tools::need(&[NGINX, WRK, H2LOAD])?;
    let llvm_profdata = llvm_profdata()?;
    let (instrumented, counts) = (folder.join("instrumented"), folder.join("counts"));
    build(folder, "-Cprofile-generate", &instrumented)?;

    let _ = fs::remove_dir_all(&counts); // it need not exist
    let mut harness = Harness::for_program(instrumented, false)?;
    // With `%m`, each process adds its counts to the file when it exits.
    harness.environment.push(("LLVM_PROFILE_FILE", counts.join("%m.profraw")));
    for (scenario, case) in training_cases() {
        println!("Training on {scenario}: {}", case.name);
        runner::run(&harness, &case, RunLength::QUICK)?;
    }
    let profile = folder.join("portcullis.profdata");
    let mut merge = std::process::Command::new(llvm_profdata);
    process::run(merge.arg("merge").arg("--output").arg(&profile).arg(counts))?;
    Ok(profile)
}

/// The main cases in which the native proxy serves traffic or loads a configuration, without their peers.
fn training_cases() -> impl Iterator<Item = (&'static str, Case)> {
    let is_useful = |case: &Case| {
        let subject = &case.subject;
        let is_idle = matches!(subject.workload, Workload::Idle(_) | Workload::IdleCluster(_));
        case.quick
            && subject.proxy == Proxy::Portcullis
            && !is_idle
            && !matches!(subject.workload, Workload::Beside(_))
    };
    scenarios::all().into_iter().flat_map(move |scenario| {
        let cases = scenario.cases.into_iter().filter(is_useful);
        cases.map(move |case| (scenario.name, Case { others: Vec::new(), ..case }))
    })
}

/// Builds the `dist` profile with one more flag, and copies the binary to `output`.
fn build(folder: &Path, flag: &str, output: &Path) -> Result<(), Failure> {
    // With an explicit target, the flags do not apply to build scripts and macros.
    let target = rustc_print("host-tuple")?;
    let mut build = cargo::command(&["build", "--profile", "dist", "--locked", "--target", &target]);
    build.args(["--package", "portcullis", "--bin", "portcullis", "--target-dir"]).arg(folder);
    process::run(build.env("CARGO_ENCODED_RUSTFLAGS", [&FLAGS[..], &[flag]].concat().join("\x1f")))?;
    let _ = fs::remove_file(output); // it may be running
    fs::copy(folder.join(target).join("dist/portcullis"), output).map(drop).map_err(Failure::file(output))
}

/// The compiler's own, because the format of the counts changes with LLVM's version.
fn llvm_profdata() -> Result<PathBuf, Failure> {
    let program = Path::new(&rustc_print("target-libdir")?).with_file_name("bin").join("llvm-profdata");
    if !program.exists() {
        process::run(&mut process::command("rustup", &["component", "add", "llvm-tools"]))?;
    }
    Ok(program)
}

fn rustc_print(what: &str) -> Result<String, Failure> {
    Ok(process::output(&mut process::command("rustc", &["--print", what]))?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Code that the training does not run is optimised for size.
    #[test]
    fn the_training_has_every_protocol() {
        let trained: Vec<&str> = training_cases().map(|(scenario, _)| scenario).collect();
        let needed =
            ["http1", "http2", "http3", "grpc", "websocket", "tls", "tcp", "udp", "ingress", "start"];
        assert_eq!(needed.map(|scenario| trained.contains(&scenario)), [true; 10]);
    }
}
