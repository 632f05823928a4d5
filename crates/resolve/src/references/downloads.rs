//! Content that policies name by URL, such as a Wasm module, and that the controller has to download.
//!
//! Resolution does no I/O. It asks for a download by looking up the download's outcome in the store. The controller
//! then fetches what [`Resolver::downloads`](crate::Resolver::downloads) lists, and reports the results.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_model::{ModuleCode, Trust};
use portcullis_store::{Content, DownloadOutcome, DownloadRequest, DownloadSource, ServerTrust};
use url::{Host, Url};

use crate::base::causes::{DOWNLOAD_FAILED, DOWNLOAD_PENDING, DOWNLOAD_SKIPPED};
use crate::base::validator::Validator;

/// A download whose policy can take effect. For a download that is pending or has failed, the functions here report an
/// error and return `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Download<T = Arc<[u8]>> {
    /// The content.
    Done(T),
    /// The running command only shows statuses, and downloads nothing. The caller uses a placeholder, which is never served.
    Skipped,
}

/// Asks for the JSON object at a URL. Returns `None` if the URL is invalid, or the download is pending or has failed.
pub(crate) fn document(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    url: &str,
    trust: &Trust,
) -> Option<Download> {
    let source = DownloadSource::Document(checked_url(validator, path, url)?);
    let request = request(validator.namespace(), source, trust);
    Some(match download(validator, path, request)? {
        Download::Done(content) => Download::Done(Arc::clone(content.bytes())),
        Download::Skipped => Download::Skipped,
    })
}

/// Asks for the code of a Wasm module or a dynamic module. Returns `None` if the download is pending or has failed.
pub(crate) fn module_code(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    request: DownloadRequest,
) -> Option<ModuleCode> {
    let code_if_skipped = placeholder(&request);
    Some(match download(validator, path, request)? {
        Download::Done(content) => ModuleCode::new(Arc::clone(content.sha256()), Arc::clone(content.bytes())),
        Download::Skipped => code_if_skipped,
    })
}

/// Makes a stand-in, without any bytes, for code that is not downloaded. Its name hashes the fields that decide which code
/// would arrive, so that configurations with different modules do not compare as equal.
fn placeholder(request: &DownloadRequest) -> ModuleCode {
    let DownloadRequest { source, sha256, trust, namespace: _, login: _, revision: _ } = request;
    let mut hasher = DefaultHasher::new();
    (source, sha256, trust).hash(&mut hasher);
    let name = format!("{}-{:016x}", ModuleCode::not_downloaded().sha256(), hasher.finish());
    ModuleCode::new(name.into(), Arc::default())
}

/// Builds a download request that has neither a checksum nor credentials.
pub(crate) fn request(namespace: Arc<str>, source: DownloadSource, trust: &Trust) -> DownloadRequest {
    let trust = match trust {
        Trust::System => ServerTrust::System,
        Trust::Given(authorities) => ServerTrust::Given(authorities.all().map(|der| der.to_vec()).collect()),
        Trust::Unchecked => ServerTrust::Unchecked,
    };
    DownloadRequest { namespace, source, sha256: None, trust, login: None, revision: None }
}

/// Asks for a download. Unless it is done, reports at `path` that it has failed, was skipped or is pending.
fn download(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    request: DownloadRequest,
) -> Option<Download<Content>> {
    let key = Arc::new(request);
    let source = &key.source;
    match validator.view.download(&key) {
        Some(DownloadOutcome::Done(content)) => Some(Download::Done(content.clone())),
        Some(DownloadOutcome::Failed(error)) => {
            validator.report(&DOWNLOAD_FAILED, path, format_args!("cannot download {source}: {error}"));
            None
        }

        // `assume_bound` is set by the commands that only show statuses, such as `check`. They never download anything.
        None if validator.view.engine().assume_bound => {
            validator.report(&DOWNLOAD_SKIPPED, path, format_args!("{source} was not downloaded"));
            Some(Download::Skipped)
        }
        None => {
            validator.report(&DOWNLOAD_PENDING, path, format_args!("{source} is being downloaded"));
            None
        }
    }
}

/// Checks that `text` is an HTTP or HTTPS URL without credentials, whose host is not a blocked address, and returns it
/// normalized. A DNS name is checked later, when it is resolved.
pub(crate) fn checked_url(validator: &mut Validator<'_>, path: &FieldPath, text: &str) -> Option<Arc<str>> {
    let Some(url) = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https")) else {
        return validator.invalid(path, "must be an http or https URL");
    };
    if !url.username().is_empty() || url.password().is_some() {
        return validator.invalid(path, "the URL must not have a user name or password");
    }

    let address: Option<IpAddr> = match url.host() {
        Some(Host::Ipv4(address)) => Some(address.into()),
        Some(Host::Ipv6(address)) => Some(address.into()),
        Some(Host::Domain(_)) | None => None,
    };
    if let Some(address) = address
        && !validator.view.engine().upstreams.admits(address)
    {
        return validator
            .invalid(path, format_args!("{address} is blocked, unless --allow-backend allows it"));
    }
    Some(url.as_str().into())
}
