//! One attempt to download a JSON document, a shared library or a Wasm module: the requests, and the checks of the
//! result.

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
    let time_limit = if is_document { DOCUMENT_TIMEOUT } else { MODULE_TIMEOUT };
    let client = Client { scope, trust: &request.trust };
    timeout(time_limit, fetch_content(&client, request))
        .await
        .unwrap_or(Err(DownloadError::TimedOut(time_limit)))
}

/// Downloads, verifies and unpacks content as its kind of source requires.
async fn fetch_content(client: &Client<'_>, request: &DownloadRequest) -> Result<Content, DownloadError> {
    let expected_sha256 = request.sha256.as_deref();
    match &request.source {
        DownloadSource::Document(url) => {
            let document = get_file(client, url, MAX_DOCUMENT_BYTES).await?;
            // An error page with status 200 must not replace the last good document.
            if serde_json::from_slice::<Map<String, Value>>(document.bytes()).is_err() {
                return Err(DownloadError::Malformed("it is not a JSON object"));
            }
            verify(&document, expected_sha256)?;
            Ok(document)
        }
        DownloadSource::Library(url) => {
            let library = get_file(client, url, MAX_MODULE_BYTES).await?;
            verify(&library, expected_sha256)?;
            Ok(library)
        }
        DownloadSource::WasmFile(url) => {
            let download = get_file(client, url, MAX_MODULE_BYTES).await?;
            // The user's checksum may be that of the downloaded archive, or that of the module in it. Either is accepted.
            let is_verified = verify(&download, expected_sha256).is_ok();
            let module = run_blocking(move || wasm::unpack(&download, wasm::has_wasm_extension)).await??;
            if !is_verified {
                verify(&module, expected_sha256)?;
            }
            Ok(module)
        }
        DownloadSource::WasmImage(image) => {
            let layer = registry::wasm_layer(client, image, request).await?;
            run_blocking(move || wasm::unpack(&layer, wasm::is_plugin)).await?
        }
    }
}

/// Downloads the file at `url`, without credentials.
async fn get_file(client: &Client<'_>, url: &str, max_bytes: usize) -> Result<Content, DownloadError> {
    let bytes = client.get(&GetRequest::new(url, max_bytes)?).await?;
    hashed(bytes).await
}

/// Computes the digest of some bytes, on another thread, and returns them together.
pub(crate) async fn hashed(bytes: Vec<u8>) -> Result<Content, DownloadError> {
    run_blocking(move || Content::new(bytes)).await
}

/// Checks the content against a SHA-256 digest in hexadecimal, if there is one.
pub(crate) fn verify(content: &Content, expected: Option<&str>) -> Result<(), DownloadError> {
    let Some(expected) = expected else { return Ok(()) };
    if expected.eq_ignore_ascii_case(content.sha256()) {
        return Ok(());
    }
    Err(DownloadError::DigestMismatch { expected: expected.into(), actual: content.sha256().clone() })
}

/// Runs CPU-heavy work, such as hashing or unpacking, on another thread. On this thread, it would hold up configuration
/// updates.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, DownloadError> {
    spawn_blocking(work).await.map_err(|_| DownloadError::Cancelled)
}
