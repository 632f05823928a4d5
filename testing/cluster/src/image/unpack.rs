//! Unpacks an OCI archive, as a container runtime does.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{Error, programs};

/// How an image is run. Source: OCI Image Format Specification v1.1, "Image Configuration".
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Config {
    /// `UID:GID`.
    pub user: String,
    /// Variables, as `NAME=VALUE`.
    pub env: Vec<String>,
    /// The program and its first arguments.
    pub entrypoint: Vec<String>,
    /// The default arguments.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cmd: Vec<String>,
}

#[derive(Deserialize)]
struct Index {
    manifests: (Descriptor,),
}

#[derive(Deserialize)]
struct Manifest {
    config: Descriptor,
    layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct ConfigFile {
    config: Config,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
}

impl Descriptor {
    fn path(&self, layout: &Path) -> PathBuf {
        layout.join("blobs").join(self.digest.replace(':', "/"))
    }
}

/// Unpacks the files of an archive with one image into the directory `root`. File capabilities need root.
///
/// # Errors
/// If the archive is invalid, or a file cannot be written.
pub fn unpack(archive: &Path, root: &Path) -> Result<Config, Error> {
    let layout = root.with_extension("layout");
    extract(archive, &layout)?;
    let Index { manifests: (manifest,) } = read(&layout.join("index.json"))?;
    let manifest: Manifest = read(&manifest.path(&layout))?;
    let ConfigFile { config } = read(&manifest.config.path(&layout))?;
    for layer in manifest.layers {
        extract(&layer.path(&layout), root)?;
    }
    fs::remove_dir_all(&layout).map_err(Error::file(&layout))?;
    Ok(config)
}

fn extract(archive: &Path, folder: &Path) -> Result<(), Error> {
    fs::create_dir_all(folder).map_err(Error::file(folder))?;
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--xattrs", "--xattrs-include=*", "--file"]).arg(archive);
    programs::output(tar.arg("--directory").arg(folder)).map(drop)
}

fn read<T: DeserializeOwned>(file: &Path) -> Result<T, Error> {
    let parsed = fs::read(file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    parsed.map_err(Error::file(file))
}
