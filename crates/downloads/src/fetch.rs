//! One attempt at a download: its requests, and the checks of the result.

use portcullis_model::UpstreamScope;
use portcullis_store::{Content, DownloadRequest, DownloadSource};
use serde_json::{Map, Value};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::client::{Client, GetRequest};
use crate::error::DownloadError;
use crate::limits::{DOCUMENT_TIMEOUT, MAX_DOCUMENT_BYTES, MAX_MODULE_BYTES, MODULE_TIMEOUT};
use crate::{registry, wasm};

/// Downloads, verifies and unpacks content, within the time limit for its kind.
pub(crate) async fn fetch(
    request: &DownloadRequest,
    scope: &UpstreamScope,
) -> Result<Content, DownloadError> {
    let is_document = matches!(request.source, DownloadSource::Document(_));
    let limit = if is_document { DOCUMENT_TIMEOUT } else { MODULE_TIMEOUT };
    let client = Client { scope, trust: &request.trust };
    timeout(limit, content(&client, request)).await.unwrap_or(Err(DownloadError::TimedOut(limit)))
}

async fn content(client: &Client<'_>, request: &DownloadRequest) -> Result<Content, DownloadError> {
    let expected = request.sha256.as_deref();
    match &request.source {
        DownloadSource::Document(url) => {
            let document = file(client, url, MAX_DOCUMENT_BYTES).await?;
            // An error page with status 200 must not replace the last good document.
            let object = serde_json::from_slice::<Map<String, Value>>(document.bytes());
            object.map_err(|_| DownloadError::Malformed("it is not a JSON object"))?;
            verify(&document, expected).map(|()| document)
        }
        DownloadSource::Library(url) => {
            let library = file(client, url, MAX_MODULE_BYTES).await?;
            verify(&library, expected).map(|()| library)
        }
        DownloadSource::WasmFile(url) => {
            let download = file(client, url, MAX_MODULE_BYTES).await?;
            // The checksum may be that of an archive, or of the module in it.
            let is_verified = verify(&download, expected).is_ok();
            let module = off_runtime(move || wasm::unpack(&download, wasm::has_wasm_extension)).await??;
            verify(&module, expected.filter(|_| !is_verified)).map(|()| module)
        }
        DownloadSource::WasmImage(image) => {
            let layer = registry::wasm_layer(client, image, request).await?;
            off_runtime(move || wasm::unpack(&layer, wasm::is_plugin)).await?
        }
    }
}

async fn file(client: &Client<'_>, url: &str, max_bytes: usize) -> Result<Content, DownloadError> {
    hashed(client.get(&GetRequest::new(url, max_bytes)?).await?).await
}

/// The bytes with their digest.
pub(crate) async fn hashed(bytes: Vec<u8>) -> Result<Content, DownloadError> {
    off_runtime(move || Content::new(bytes)).await
}

/// Checks the content against a SHA-256 digest in hexadecimal, if there is one.
pub(crate) fn verify(content: &Content, expected: Option<&str>) -> Result<(), DownloadError> {
    match expected.filter(|expected| !expected.eq_ignore_ascii_case(content.sha256())) {
        Some(expected) => {
            Err(DownloadError::DigestMismatch { expected: expected.into(), actual: content.sha256().clone() })
        }
        None => Ok(()),
    }
}

/// Runs work on another thread, because the control loop shares this one.
async fn off_runtime<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, DownloadError> {
    spawn_blocking(work).await.map_err(|_| DownloadError::Cancelled)
}
