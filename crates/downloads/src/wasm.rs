//! Takes a Wasm module out of a download, which may be the bare module, a tar archive, or either of these compressed
//! with gzip.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use flate2::read::GzDecoder;
use memchr::memmem;
use portcullis_store::Content;

use crate::error::DownloadError;
use crate::limits::{MAX_ARCHIVE_BYTES, MAX_MODULE_BYTES};

/// The magic number and the version of a core module (WebAssembly specification §5.5.16).
const WASM_HEADER: &[u8] = b"\0asm\x01\0\0\0";
const GZIP_HEADER: &[u8] = b"\x1f\x8b";
/// Every Proxy-Wasm module exports a function whose name starts like this.
const ABI_MARKER: &[u8] = b"proxy_abi_version_";

const NOT_A_MODULE: DownloadError =
    DownloadError::Malformed("it is neither a Wasm module nor an archive that has one");

/// Whether a file in a container image's layer is the image's module.
pub(crate) fn is_plugin(path: &Path) -> bool {
    path.file_name() == Some(OsStr::new("plugin.wasm"))
}

/// Whether a file in an archive from a plain URL is a module.
pub(crate) fn has_wasm_extension(path: &Path) -> bool {
    path.extension() == Some(OsStr::new("wasm"))
}

/// Takes the module out of a download, and checks that it is a Proxy-Wasm module.
///
/// In a tar archive, the module is the first file whose path satisfies `is_module`.
pub(crate) fn unpack(download: &Content, is_module: fn(&Path) -> bool) -> Result<Content, DownloadError> {
    let bytes: &[u8] = download.bytes();
    let module = if bytes.starts_with(WASM_HEADER) {
        download.clone()
    } else if bytes.starts_with(GZIP_HEADER) {
        Content::new(extract(GzDecoder::new(bytes), is_module)?)
    } else {
        Content::new(extract(bytes, is_module)?)
    };
    // Check the module here. Envoy would reject a wrong file too, but only after it has accepted the routes that use it.
    if !module.bytes().starts_with(WASM_HEADER) {
        return Err(NOT_A_MODULE);
    }
    match memmem::find(module.bytes(), ABI_MARKER) {
        Some(_) => Ok(module),
        None => Err(DownloadError::Malformed("the module does not implement the Proxy-Wasm ABI")),
    }
}

/// The module in a stream that is either the module itself or a tar archive.
fn extract(stream: impl Read, is_module: fn(&Path) -> bool) -> Result<Vec<u8>, DownloadError> {
    let mut stream = BufReader::new(stream).take(MAX_ARCHIVE_BYTES as u64);
    if stream.fill_buf().is_ok_and(|start| start.starts_with(WASM_HEADER)) {
        return read_module(stream);
    }

    let module = find_in_tar(&mut stream, is_module);
    // At the size limit, the stream ends without an error. Whatever was found may then be cut short, so it must not be
    // used.
    if stream.limit() == 0 { Err(DownloadError::TooLarge(MAX_ARCHIVE_BYTES)) } else { module }
}

/// Reads the first file of a tar archive whose path satisfies `is_module`.
fn find_in_tar(stream: impl Read, is_module: fn(&Path) -> bool) -> Result<Vec<u8>, DownloadError> {
    let mut archive = tar::Archive::new(stream);
    for entry in archive.entries().map_err(|_| NOT_A_MODULE)? {
        let entry = entry.map_err(|_| NOT_A_MODULE)?;
        if entry.header().entry_type().is_file() && entry.path().is_ok_and(|path| is_module(&path)) {
            return read_module(entry);
        }
    }
    Err(NOT_A_MODULE)
}

/// Reads a module to its end. Fails if it exceeds the size limit.
fn read_module(stream: impl Read) -> Result<Vec<u8>, DownloadError> {
    let mut module = Vec::new();
    stream.take(MAX_MODULE_BYTES as u64 + 1).read_to_end(&mut module).map_err(|_| NOT_A_MODULE)?;
    if module.len() > MAX_MODULE_BYTES { Err(DownloadError::TooLarge(MAX_MODULE_BYTES)) } else { Ok(module) }
}
