//! One image for several architectures.
//!
//! Source: OCI Image Format Specification v1.1, "Image Index".

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use flate2::{Compression, write::GzEncoder};
use serde_json::{Value, json};
use tar::Builder;

use super::{Blob, Built, append_blob, append_layout, build, layer};
use crate::Error;

/// Writes an index with the image of each binary to `archive`, and returns its digest. Layers are compressed, so that a
/// registry can serve them under the same digests. If there are `licences`, a second layer has those files in `/licenses`.
///
/// # Errors
/// As for [`super::write`], or if two binaries have the same architecture, or two licences the same name.
pub fn write_index(
    binaries: &[PathBuf],
    ca_bundle: &Path,
    licences: &[PathBuf],
    name: &str,
    archive: &Path,
) -> Result<String, Error> {
    let licences = licence_layer(licences)?;
    let mut images: Vec<Built> = Vec::new();
    for binary in binaries {
        let image = build(binary, ca_bundle, licences.clone())?;
        if images.iter().any(|other| other.architecture == image.architecture) {
            let cause = io::Error::other(format!("a second binary for {}", image.architecture));
            return Err(Error::file(binary)(cause));
        }
        images.push(compress(image).map_err(Error::file(binary))?);
    }
    write_archive(images, name, archive).map_err(Error::file(archive))
}

fn licence_layer(files: &[PathBuf]) -> Result<Option<Blob>, Error> {
    if files.is_empty() {
        return Ok(None);
    }
    let mut sources = BTreeMap::new();
    for file in files {
        let path_in_image = Path::new("/licenses").join(file.file_name().unwrap_or_default());
        if sources.insert(path_in_image, file.clone()).is_some() {
            return Err(Error::file(file)(io::Error::other("a second licence with this name")));
        }
    }
    layer::of_files(&sources, layer::READABLE).map(Some)
}

/// The configuration stays the same, because it has the digests of the uncompressed layers.
fn compress(image: Built) -> io::Result<Built> {
    let mut layers = Vec::new();
    for layer in &image.layers {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&layer.content)?;
        layers.push(Blob::new("layer.v1.tar+gzip", encoder.finish()?));
    }
    Ok(Built { manifest: Blob::manifest(&image.config, &layers), layers, ..image })
}

fn write_archive(images: Vec<Built>, name: &str, path: &Path) -> io::Result<String> {
    let index = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.index.v1+json",
        "manifests": images.iter().map(descriptor_with_platform).collect::<Vec<_>>(),
    });
    let index = Blob::new("index.v1+json", index.to_string().into_bytes());
    let mut archive = Builder::new(fs::File::create(path)?);
    append_layout(&mut archive, &index, name)?;
    append_blob(&mut archive, &index)?;
    let blobs = images.into_iter().flat_map(Built::into_blobs);
    let distinct_blobs: BTreeMap<String, Blob> = blobs.map(|blob| (blob.digest(), blob)).collect();
    for blob in distinct_blobs.values() {
        append_blob(&mut archive, blob)?;
    }
    archive.finish()?;
    Ok(index.digest())
}

fn descriptor_with_platform(image: &Built) -> Value {
    json!({
        "mediaType": image.manifest.media_type(),
        "digest": image.manifest.digest(),
        "size": image.manifest.content.len(),
        "platform": {"architecture": image.architecture, "os": "linux"},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn licence() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml")
    }

    #[test]
    fn everyone_can_read_a_licence_in_its_directory() {
        let layer = licence_layer(&[licence()]).unwrap().unwrap();
        let mut archive = tar::Archive::new(&layer.content[..]);
        let entries = archive.entries().unwrap().map(|entry| {
            let entry = entry.unwrap();
            (entry.path().unwrap().into_owned(), entry.header().mode().unwrap(), entry.size())
        });
        let size = fs::metadata(licence()).unwrap().len();
        let expected = [(PathBuf::from("licenses"), 0o755, 0), ("licenses/Cargo.toml".into(), 0o644, size)];
        assert_eq!(Vec::from_iter(entries), expected);
    }

    #[test]
    fn one_licence_does_not_replace_another() {
        let error = licence_layer(&[licence(), "other/Cargo.toml".into()]).err().unwrap();
        assert_eq!(error.to_string(), "other/Cargo.toml: a second licence with this name");
    }
}
