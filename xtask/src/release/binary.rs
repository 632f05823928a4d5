//! The binaries of a release, and what they must be.

use std::path::{Path, PathBuf};
use std::process::Command;

use xtask::process::{self, Failure};
use xtask::tools::{self, READELF};

use super::VERSION;
use crate::architecture::Architecture;

/// A statically linked binary of this version.
pub(super) struct Binary {
    pub(super) architecture: Architecture,
    pub(super) path: PathBuf,
}

/// One binary for each architecture. Those that are given are checked before any is built.
pub(super) fn given_or_built(given: &[(Architecture, PathBuf)]) -> Result<Vec<Binary>, Failure> {
    tools::need(&[READELF])?;
    let mut binaries: Vec<Binary> = Vec::new();
    for (architecture, path) in given {
        if binaries.iter().any(|binary| binary.architecture == *architecture) {
            return Err(Failure::Other(format!("--binary names {} twice", architecture.name())));
        }
        binaries.push(Binary::new(*architecture, path)?);
    }
    for architecture in Architecture::ALL {
        if binaries.iter().all(|binary| binary.architecture != architecture) {
            binaries.push(Binary::new(architecture, &architecture.build()?)?);
        }
    }
    binaries.sort_by_key(|binary| binary.architecture.debian_name());
    Ok(binaries)
}

impl Binary {
    fn new(architecture: Architecture, path: &Path) -> Result<Self, Failure> {
        let path = path.canonicalize().map_err(Failure::file(path))?;
        let mut readelf = Command::new("readelf");
        readelf.args(["--file-header", "--program-headers", "--wide"]).arg(&path).env("LC_ALL", "C");
        if let Some(problem) = problem_in_headers(&process::output(&mut readelf)?, architecture) {
            return Err(Failure::Other(format!("{} {problem}", path.display())));
        }
        let version = process::output(architecture.command(&path)?.arg("--version"))?;
        let version = version.trim_end();
        if version != format!("portcullis {VERSION}") {
            return Err(Failure::Other(format!("{} is {version}, not portcullis {VERSION}", path.display())));
        }
        Ok(Self { architecture, path })
    }
}

/// Why the binary with this output of `readelf` would not start on every kernel of the architecture.
fn problem_in_headers(headers: &str, architecture: Architecture) -> Option<String> {
    let (machine, largest_page) = match architecture {
        Architecture::Amd64 => ("X86-64", 0x1000),
        Architecture::Arm64 => ("AArch64", 0x10000),
    };
    let last_words = |start: &'static str| {
        let lines = headers.lines().filter(move |line| line.trim_start().starts_with(start));
        lines.filter_map(|line| line.split_whitespace().next_back())
    };
    let is_aligned = |alignment: &str| {
        u64::from_str_radix(alignment.trim_start_matches("0x"), 16).is_ok_and(|bytes| bytes >= largest_page)
    };
    if last_words("Machine:").next() != Some(machine) {
        Some(format!("is not a binary for {}", architecture.name()))
    } else if last_words("INTERP ").next().is_some() {
        Some("is dynamically linked".to_owned())
    } else if !last_words("LOAD ").all(is_aligned) {
        Some(format!("is not aligned for pages of {} KiB", largest_page / 1024))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_is_static_and_fits_its_architectures_largest_pages() {
        let good = "  Machine:    AArch64\n  LOAD   0x000000 0x400000 0x400000 0x10 0x10 R E 0x10000\n";
        let dynamic = format!("{good}  INTERP 0x000238 0x000238 0x000238 0x1b 0x1b R   0x1\n");
        for (headers, architecture, expected) in [
            (good, Architecture::Arm64, None),
            (good, Architecture::Amd64, Some("is not a binary for x86_64")),
            (&dynamic, Architecture::Arm64, Some("is dynamically linked")),
            (
                &good.replace("0x10000", "0x1000"),
                Architecture::Arm64,
                Some("is not aligned for pages of 64 KiB"),
            ),
        ] {
            assert_eq!(problem_in_headers(headers, architecture).as_deref(), expected);
        }
    }
}
