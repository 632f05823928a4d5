//! Formatting, `go vet` and unit tests for the Go programs that tests use.

use std::fs;
use std::path::{Path, PathBuf};

use xtask::process::{self, Failure};
use xtask::tools::{self, GO};

/// The only module with unit tests. The test files of the others run suites against a cluster.
const LOAD_GENERATOR: &str = "testing/bench/load";

/// A module that has code of ours.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct GoModule {
    folder: PathBuf,
    /// Whether it imports Kubernetes. `go vet` analyses every dependency, which then takes minutes.
    is_large: bool,
}

/// Checks the formatting of all Go files, vets the small modules, and runs the load generator's tests.
pub(super) fn lint() -> Result<(), Failure> {
    tools::need(&[GO])?;
    check_formatting()?;
    modules()?.iter().filter(|module| !module.is_large).try_for_each(vet)?;
    test_load_generator()
}

fn test_load_generator() -> Result<(), Failure> {
    let mut test = process::command("go", &["test", "-vet=off"]);
    portcullis_golang::configure_compiler(&mut test, &process::root().join(LOAD_GENERATOR));
    process::run(test.arg(".").env("GOTOOLCHAIN", "auto"))
}

/// Vets the modules that [`lint`] leaves out.
pub(super) fn vet_large_modules() -> Result<(), Failure> {
    tools::need(&[GO])?;
    modules()?.iter().filter(|module| module.is_large).try_for_each(vet)
}

fn check_formatting() -> Result<(), Failure> {
    let go_root = process::output(&mut process::command("go", &["env", "GOROOT"]))?;
    let gofmt = Path::new(go_root.trim()).join("bin/gofmt");
    let unformatted = process::output(&mut process::command(&gofmt.to_string_lossy(), &["-l", "testing"]))?;
    if !unformatted.is_empty() {
        return Err(Failure::Other(format!("not formatted with gofmt:\n{unformatted}")));
    }
    Ok(())
}

/// The modules under `testing`, except those that only pin the version of a program and have no Go file.
fn modules() -> Result<Vec<GoModule>, Failure> {
    let (mut modules, mut folders) = (Vec::new(), vec![process::root().join("testing")]);
    while let Some(folder) = folders.pop() {
        let entries = fs::read_dir(&folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
        let entries: Vec<PathBuf> = entries.map_err(Failure::file(&folder))?;
        let manifest = folder.join("go.mod");
        let has_code = entries.iter().any(|path| path.extension().is_some_and(|extension| extension == "go"));
        if has_code && entries.contains(&manifest) {
            let is_large = portcullis_golang::imports_kubernetes(&folder);
            modules.push(GoModule { folder, is_large });
        }
        folders.extend(entries.into_iter().filter(|path| path.is_dir() && !path.ends_with("node_modules")));
    }
    modules.sort();
    Ok(modules)
}

fn vet(module: &GoModule) -> Result<(), Failure> {
    let mut vet = process::command("go", &["vet", "-tags", portcullis_golang::ENVOY_GATEWAY_TAGS]);
    portcullis_golang::configure_compiler(&mut vet, &module.folder);
    process::run(vet.arg(".").env("GOTOOLCHAIN", "auto"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_modules_with_code_are_found_at_any_depth() {
        let modules = modules().unwrap();
        for (folder, is_large) in [
            ("testing/h2spec", Some(false)),
            ("testing/envoy-gateway-suite", Some(true)),
            ("testing/envoy-gateway-suite/backends", Some(false)),
            ("testing/cluster/coredns", Some(true)),
            ("testing/ratelimit", None),
        ] {
            let found = modules.iter().find(|module| module.folder.ends_with(folder));
            assert_eq!(found.map(|module| module.is_large), is_large, "{folder}");
        }
    }
}
