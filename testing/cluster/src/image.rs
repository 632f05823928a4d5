//! The Portcullis image as an OCI archive, with the same contents as `deploy/image/Containerfile` gives.
//!
//! Writing it needs no registry, container engine or privileges. The same inputs give the same bytes.
//!
//! Source: OCI Image Format Specification v1.1, "Image Layout".

mod index;
pub(crate) mod layer;
mod unpack;

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use bytes::Bytes;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};

pub use self::{
    index::write_index,
    unpack::{Config, unpack},
};
use crate::{Error, programs};

/// The image name that `deploy/` uses.
pub const NAME: &str = concat!("portcullis:", env!("CARGO_PKG_VERSION"));
/// The CA bundle, in the image and on Debian.
pub const CA_BUNDLE: &str = "/etc/ssl/certs/ca-certificates.crt";
/// The default `PATH` of container runtimes.
pub(crate) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Writes the image of a binary and a CA bundle to `archive`, and returns its digest.
///
/// # Errors
/// If a file cannot be read or written, or the binary is not an executable for amd64 or arm64.
pub fn write(binary: &Path, ca_bundle: &Path, name: &str, archive: &Path) -> Result<String, Error> {
    write_archive(build(binary, ca_bundle, None)?, name, archive).map_err(Error::file(archive))
}

/// The image of a binary and a CA bundle, with an optional layer on top.
pub(crate) fn build(binary: &Path, ca_bundle: &Path, second_layer: Option<Blob>) -> Result<Built, Error> {
    let program = fs::read(binary).map_err(Error::file(binary))?;
    let certificates = fs::read(ca_bundle).map_err(Error::file(ca_bundle))?;
    let architecture = architecture(&program).map_err(Error::file(binary))?;
    let mut layers = vec![layer::of_portcullis(&program, &certificates).map_err(Error::file(binary))?];
    layers.extend(second_layer);
    let config = Config {
        user: "65532:65532".to_owned(),
        env: vec![format!("PATH={PATH}")],
        entrypoint: vec!["/portcullis".to_owned()],
        cmd: Vec::new(),
    };
    Ok(Built::new(layers, architecture, &config))
}

/// The shared libraries that a binary needs, including the loader. A static binary has none.
///
/// # Errors
/// If `ldd` cannot be started.
pub fn shared_libraries(binary: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut ldd = Command::new("ldd");
    // The exit status is ignored, because `ldd` fails for some static binaries.
    let output = ldd.arg(binary).output().map_err(|cause| programs::start_failure(&ldd, cause))?;
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.split_whitespace().filter(|word| word.starts_with('/')).map(PathBuf::from).collect())
}

/// The OCI name of an ELF file's `e_machine`.
fn architecture(program: &[u8]) -> io::Result<&'static str> {
    // `e_machine` is at offset 18, little-endian: 62 is EM_X86_64 and 183 is EM_AARCH64.
    match program.strip_prefix(b"\x7fELF").and_then(|header| header.get(14..16)) {
        Some([62, 0]) => Ok("amd64"),
        Some([183, 0]) => Ok("arm64"),
        _ => Err(io::Error::other("not a Linux executable for amd64 or arm64")),
    }
}

fn write_archive(image: Built, name: &str, path: &Path) -> io::Result<String> {
    let mut archive = Builder::new(fs::File::create(path)?);
    append_layout(&mut archive, &image.manifest, name)?;
    // What `docker load` reads.
    let layers: Vec<String> = image.layers.iter().map(Blob::path).collect();
    let for_docker = json!([{"Config": image.config.path(), "RepoTags": [name], "Layers": layers}]);
    append(&mut archive, "manifest.json", 0o644, for_docker.to_string().as_bytes())?;
    let digest = image.manifest.digest();
    for blob in image.into_blobs() {
        append_blob(&mut archive, &blob)?;
    }
    archive.finish()?;
    Ok(digest)
}

/// Appends the files that make an archive an image layout, in which `name` refers to a manifest or an index.
fn append_layout(archive: &mut Builder<fs::File>, named: &Blob, name: &str) -> io::Result<()> {
    let names =
        json!({"org.opencontainers.image.ref.name": name, "io.containerd.image.name": qualified(name)});
    let files = [
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
        ("index.json", json!({"schemaVersion": 2, "manifests": [named.descriptor(&names)]})),
    ];
    for (path, content) in files {
        append(archive, path, 0o644, content.to_string().as_bytes())?;
    }
    Ok(())
}

fn append_blob(archive: &mut Builder<fs::File>, blob: &Blob) -> io::Result<()> {
    append(archive, &blob.path(), 0o644, &blob.content)
}

/// An image name with the registry that container runtimes assume for it.
fn qualified(name: &str) -> String {
    match name.split_once('/') {
        None => format!("docker.io/library/{name}"),
        Some((host, _)) if host == "localhost" || host.contains(['.', ':']) => name.to_owned(),
        Some(_) => format!("docker.io/{name}"),
    }
}

/// Appends a file, or a directory if the path ends in a slash. It belongs to root and has no timestamp.
fn append(archive: &mut Builder<impl io::Write>, path: &str, mode: u32, content: &[u8]) -> io::Result<()> {
    let mut header = Header::new_ustar();
    header.set_entry_type(if path.ends_with('/') { EntryType::Directory } else { EntryType::Regular });
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(0);
    header.set_size(content.len() as u64);
    archive.append_data(&mut header, path, content)
}

/// The contents of an image.
pub(crate) struct Built {
    architecture: String,
    pub(crate) manifest: Blob,
    config: Blob,
    layers: Vec<Blob>,
}

impl Built {
    pub(crate) fn new(layers: Vec<Blob>, architecture: &str, config: &Config) -> Self {
        let config = json!({
            "created": "1970-01-01T00:00:00Z",
            "architecture": architecture,
            "os": "linux",
            "config": config,
            "rootfs": {"type": "layers", "diff_ids": layers.iter().map(Blob::digest).collect::<Vec<_>>()},
        });
        let config = Blob::new("config.v1+json", config.to_string().into_bytes());
        Self {
            architecture: architecture.to_owned(),
            manifest: Blob::manifest(&config, &layers),
            config,
            layers,
        }
    }

    pub(crate) fn into_blobs(self) -> impl Iterator<Item = Blob> {
        [self.manifest, self.config].into_iter().chain(self.layers)
    }
}

/// Content that is addressed by its hash.
#[derive(Clone)]
pub(crate) struct Blob {
    /// The media type, after `application/vnd.oci.image.`.
    kind: &'static str,
    /// The SHA-256, in hexadecimal.
    hash: String,
    content: Bytes,
}

impl Blob {
    fn new(kind: &'static str, content: Vec<u8>) -> Self {
        let hash = Sha256::digest(&content).iter().map(|byte| format!("{byte:02x}")).collect();
        Self { kind, hash, content: content.into() }
    }

    fn manifest(config: &Self, layers: &[Self]) -> Self {
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": config.descriptor(&json!({})),
            "layers": layers.iter().map(|layer| layer.descriptor(&json!({}))).collect::<Vec<_>>(),
        });
        Self::new("manifest.v1+json", manifest.to_string().into_bytes())
    }

    /// A layer, from an uncompressed tar archive.
    fn layer(archive: Vec<u8>) -> Self {
        Self::new("layer.v1.tar", archive)
    }

    pub(crate) fn digest(&self) -> String {
        format!("sha256:{}", self.hash)
    }

    pub(crate) fn media_type(&self) -> String {
        format!("application/vnd.oci.image.{}", self.kind)
    }

    pub(crate) fn content(&self) -> Bytes {
        self.content.clone()
    }

    fn path(&self) -> String {
        format!("blobs/sha256/{}", self.hash)
    }

    fn descriptor(&self, annotations: &Value) -> Value {
        json!({
            "mediaType": self.media_type(),
            "digest": self.digest(),
            "size": self.content.len(),
            "annotations": annotations,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_without_a_registry_belongs_to_docker_hub() {
        assert_eq!(qualified("portcullis:1"), "docker.io/library/portcullis:1");
        assert_eq!(qualified("team/portcullis:1"), "docker.io/team/portcullis:1");
        for name in ["registry.example/portcullis:1", "registry:5000/portcullis:1", "localhost/portcullis:1"]
        {
            assert_eq!(qualified(name), name);
        }
    }

    #[test]
    fn the_architecture_is_that_of_the_binary() {
        let header = |machine: u8| [&b"\x7fELF"[..], &[0; 14], &[machine, 0]].concat();
        assert_eq!(architecture(&header(62)).unwrap(), "amd64");
        assert_eq!(architecture(&header(183)).unwrap(), "arm64");
        assert!(architecture(&header(3)).is_err());
        assert!(architecture(b"#!/bin/sh\nexec portcullis\n").is_err());
    }
}
