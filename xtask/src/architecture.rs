//! The processor architectures of a release: building a binary for each, and running it on this machine.

use std::path::{Path, PathBuf};
use std::process::Command;

use portcullis_workspace::cargo;
use xtask::process::{self, Failure};
use xtask::tools::{self, ARM64_GCC, ARM64_LIBC, QEMU};

/// An architecture for which a release has a binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Architecture {
    Amd64,
    Arm64,
}

impl Architecture {
    pub(crate) const ALL: [Self; 2] = [Self::Amd64, Self::Arm64];

    /// As `uname`, Rust and QEMU call it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Amd64 => "x86_64",
            Self::Arm64 => "aarch64",
        }
    }

    /// As Debian and OCI images call it.
    pub(crate) fn debian_name(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }

    pub(crate) fn rust_target(self) -> String {
        format!("{}-unknown-linux-gnu", self.name())
    }

    /// The program that runs its binaries, unless this machine runs them itself.
    pub(crate) fn emulator(self) -> Result<Option<PathBuf>, Failure> {
        if self.is_host() {
            return Ok(None);
        }
        tools::need(&[QEMU])?;
        Ok(Some(tools::path(&QEMU).with_file_name(format!("qemu-{}", self.name()))))
    }

    /// The command that runs one of its binaries.
    pub(crate) fn command(self, binary: &Path) -> Result<Command, Failure> {
        let Some(emulator) = self.emulator()? else { return Ok(Command::new(binary)) };
        let mut command = Command::new(emulator);
        command.arg(binary);
        Ok(command)
    }

    /// Builds the statically linked `dist` binary if needed, and returns its path.
    pub(crate) fn build(self) -> Result<PathBuf, Failure> {
        if self.is_host() {
            return cargo::static_binary().map_err(Failure::other);
        }
        match self {
            Self::Arm64 => cross_compile_arm64(),
            Self::Amd64 => {
                Err(Failure::other("build the x86-64 binary on x86-64, and pass it with --binary"))
            }
        }
    }

    fn is_host(self) -> bool {
        self.name() == std::env::consts::ARCH
    }
}

fn cross_compile_arm64() -> Result<PathBuf, Failure> {
    let target = Architecture::Arm64.rust_target();
    tools::need(&[ARM64_GCC, ARM64_LIBC])?;
    tools::need_rust_target(&target)?;
    // Cargo would otherwise lock `target/dist`, which test steps that run meanwhile need.
    let directory = process::target_directory().join("cross");
    let mut build = cargo::static_build();
    build.env("CARGO_BUILD_TARGET", &target).env("CARGO_TARGET_DIR", &directory);
    build.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", tools::path(&ARM64_GCC));
    process::run(&mut build)?;
    Ok(directory.join(target).join("dist/portcullis"))
}
