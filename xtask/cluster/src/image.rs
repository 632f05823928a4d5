//! `cargo xtask image`: the OCI image, made without a registry or a container engine.

use std::path::PathBuf;

use portcullis_cluster_testing::{image, static_binary};
use xtask::process::{self, Failure};

/// What goes into the image, and where it is written.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// The image's name, with a tag.
    #[arg(long, value_name = "NAME:TAG", default_value = image::NAME)]
    tag: String,
    /// Use this statically linked binary instead of building one. Repeat it for an image with several architectures.
    #[arg(long, value_name = "PATH")]
    binary: Vec<PathBuf>,
    /// The CAs that `wellKnownCACertificates: System` trusts.
    #[arg(long, value_name = "PATH", default_value = image::CA_BUNDLE)]
    ca_bundle: PathBuf,
    /// Put this file into /licenses. Can be repeated. The archive is then in the OCI format only.
    #[arg(long, value_name = "PATH")]
    licence: Vec<PathBuf>,
    /// The archive to write (default: target/portcullis-image.tar).
    #[arg(long, value_name = "PATH")]
    output: Option<PathBuf>,
}

/// Writes the image as an archive.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    let mut binaries = options.binary.clone();
    if binaries.is_empty() {
        binaries.push(static_binary::build().map_err(Failure::other)?);
    }
    for binary in &binaries {
        if !image::shared_libraries(binary).map_err(Failure::other)?.is_empty() {
            let binary = binary.display();
            return Err(Failure::other(format!(
                "{binary} is dynamically linked, and the image has no libraries"
            )));
        }
    }
    let archive =
        options.output.clone().unwrap_or_else(|| process::target_directory().join("portcullis-image.tar"));
    let written = match binaries.as_slice() {
        [binary] if options.licence.is_empty() => {
            image::write(binary, &options.ca_bundle, &options.tag, &archive)
        }
        binaries => {
            image::write_index(binaries, &options.ca_bundle, &options.licence, &options.tag, &archive)
        }
    };
    let digest = written.map_err(Failure::other)?;
    println!("{}: {}@{digest}", archive.display(), options.tag);
    Ok(())
}
