//! The layers of an image.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use tar::Builder;

use super::{Blob, CA_BUNDLE, append};
use crate::Error;

/// The mode of programs and directories.
pub(crate) const EXECUTABLE: u32 = 0o755;
/// The mode of other files.
pub(super) const READABLE: u32 = 0o644;

/// `cap_net_bind_service=p` as a `struct vfs_cap_data`: revision 2 without the effective bit, and bit 10 permitted.
const FILE_CAPABILITIES: [u8; 20] = [0, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// A layer with the binary and the CA bundle.
pub(super) fn of_portcullis(program: &[u8], certificates: &[u8]) -> io::Result<Blob> {
    let mut layer = Builder::new(Vec::new());
    for folder in ["etc/", "etc/ssl/", "etc/ssl/certs/"] {
        append(&mut layer, folder, EXECUTABLE, &[])?;
    }
    append(&mut layer, CA_BUNDLE.trim_start_matches('/'), READABLE, certificates)?;
    layer.append_pax_extensions([("SCHILY.xattr.security.capability", &FILE_CAPABILITIES[..])])?;
    append(&mut layer, "portcullis", EXECUTABLE, program)?;
    layer.into_inner().map(Blob::layer)
}

/// A layer with copies of local files. The keys are their paths in the image.
pub(crate) fn of_files(files: &BTreeMap<PathBuf, PathBuf>, mode: u32) -> Result<Blob, Error> {
    let relative = |path: &Path| path.to_string_lossy().trim_start_matches('/').to_owned();
    let parents = files.keys().flat_map(|path| path.ancestors().skip(1));
    let folders: BTreeSet<String> = parents.map(relative).filter(|folder| !folder.is_empty()).collect();
    let mut layer = Builder::new(Vec::new());
    for folder in folders {
        append(&mut layer, &format!("{folder}/"), EXECUTABLE, &[]).map_err(Error::file(&folder))?;
    }
    for (path, source) in files {
        let content = fs::read(source).map_err(Error::file(source))?;
        append(&mut layer, &relative(path), mode, &content).map_err(Error::file(path))?;
    }
    layer.into_inner().map(Blob::layer).map_err(Error::file("a layer"))
}
