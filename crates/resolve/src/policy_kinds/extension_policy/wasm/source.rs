//! Turns the `code` of a Wasm module into a download.

use std::sync::Arc;

use portcullis_api::extension_policy::wasm::{
    HttpWasmCodeSource, ImagePullPolicy, ImageWasmCodeSource, Wasm, WasmCodeSource, WasmCodeSourceTls,
    WasmCodeSourceType,
};
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use portcullis_model::{CaBundle, CaSet, Trust};
use portcullis_store::{Content, DownloadRequest, DownloadSource};

use super::{image, pull_secret};
use crate::base::origin::origin;
use crate::policy_kinds::conversion::PolicyContext;
use crate::references::ca_bundles::{self, CA_KEY};
use crate::references::downloads::{self, checked_url};

/// The request that downloads the module `wasm`. `code` is the module's `code` field, which is at `path`. Returns
/// `None` after reporting an error.
pub(super) fn request(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    wasm: &Wasm,
    code: &WasmCodeSource,
) -> Option<DownloadRequest> {
    let WasmCodeSource { source_type, http, image, pull_policy } = code;
    let request = match source_type {
        WasmCodeSourceType::Http => {
            let path = path.field("http");
            let http = cx.required(&path, http.as_ref())?;
            from_url(cx, &path, http)?
        }
        WasmCodeSourceType::Image => {
            let path = path.field("image");
            let image = cx.required(&path, image.as_ref())?;
            from_registry(cx, &path, image)?
        }
        WasmCodeSourceType::Other(other) => return cx.unknown(&path.field("type"), other),
    };

    let pulls_always = match pull_policy {
        Some(ImagePullPolicy::Always) => true,
        Some(ImagePullPolicy::IfNotPresent) => false,
        Some(ImagePullPolicy::Other(other)) => return cx.unknown(&path.field("pullPolicy"), other),
        // As in Kubernetes, only the tag `latest` is always pulled by default.
        None => {
            matches!(&request.source, DownloadSource::WasmImage(image) if &*image.version == image::DEFAULT_TAG)
        }
    };

    // A download is repeated whenever its `revision` changes. With the pull policy `Always`, that should happen at each
    // edit of the policy. But it would be pointless if a checksum pins the module's content.
    let may_change = pulls_always && request.sha256.is_none();
    let revision = may_change.then(|| revision(cx, path, wasm));
    Some(DownloadRequest { revision, ..request })
}

fn from_url(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    http: &HttpWasmCodeSource,
) -> Option<DownloadRequest> {
    let HttpWasmCodeSource { url, sha256, tls } = http;
    let url = checked_url(cx, &path.field("url"), url.as_str())?;
    request_with_checks(cx, path, DownloadSource::WasmFile(url), sha256.as_deref(), tls.as_ref())
}

fn from_registry(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &ImageWasmCodeSource,
) -> Option<DownloadRequest> {
    let ImageWasmCodeSource { url, sha256, pull_secret_ref, tls } = source;
    let url_path = path.field("url");
    let Some(image) = image::parse(url) else {
        return cx.invalid(&url_path, "must be an image reference, such as registry.example.com/filter:v1");
    };

    // This only checks that we may download from the registry's host.
    checked_url(cx, &url_path, &format!("https://{}", image.registry))?;

    let login = match pull_secret_ref {
        Some(reference) => pull_secret::login(cx, &path.field("pullSecretRef"), reference, &image)?,
        None => None,
    };

    let request =
        request_with_checks(cx, path, DownloadSource::WasmImage(image), sha256.as_deref(), tls.as_ref())?;
    Some(DownloadRequest { login, ..request })
}

/// A request for `source`, with the checksum and the trusted CAs that both a URL and an image can have.
fn request_with_checks(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: DownloadSource,
    sha256: Option<&str>,
    tls: Option<&WasmCodeSourceTls>,
) -> Option<DownloadRequest> {
    if sha256.is_some_and(|digest| !image::is_sha256(digest)) {
        return cx.invalid(&path.field("sha256"), "must be 64 hexadecimal digits in lower case");
    }

    let trust = match tls {
        Some(tls) => trusted_cas(cx, &path.fields("tls.caCertificateRef"), tls)?,
        None => Trust::System,
    };

    let request = downloads::request(Arc::clone(&cx.author(path).namespace), source, &trust);
    Some(DownloadRequest { sha256: sha256.map(Arc::from), ..request })
}

/// The CAs in `tls.caCertificateRef`, which verify the server that the module is downloaded from.
fn trusted_cas(cx: &mut PolicyContext<'_>, path: &FieldPath, tls: &WasmCodeSourceTls) -> Option<Trust> {
    let WasmCodeSourceTls { ca_certificate_ref: reference } = tls;
    let name = reference.name.as_str();
    let pem = match ca_bundles::kind_of(cx.view, reference.group.as_str(), reference.kind.as_str()) {
        Some(kind @ Kind::ClusterTrustBundle) => {
            ca_bundles::entry(cx.view, &ObjectKey::new(kind, "", name), CA_KEY)
        }
        _ => {
            let mut data = cx.object_data(path, reference)?;
            data.remove(CA_KEY).ok_or_else(|| format!("{name} has no {CA_KEY}"))
        }
    };
    let pem = match pem {
        Ok(pem) => pem,
        Err(error) => return cx.invalid(path, error),
    };

    match CaBundle::parse(origin(&cx.author(path)), &pem) {
        Ok(bundle) => CaSet::new(vec![Arc::new(bundle)]).map(|set| Trust::Given(Arc::new(set))),
        // The error has no subject, so the message reads like "NAME holds no PEM certificate".
        Err(error) => cx.invalid(path, format_args!("{name} {error}")),
    }
}

/// A value that changes when the policy is edited, but not when only its status is written.
///
/// For a policy in a cluster, its generation and annotations show that. A policy from a file keeps its generation when it
/// is edited, so the module's settings are hashed too.
fn revision(cx: &PolicyContext<'_>, path: &FieldPath, wasm: &Wasm) -> Arc<str> {
    let policy = cx.author(path);
    let metadata = cx.view.object(&policy).map(Object::metadata);
    let edits = metadata.map(|metadata| (&metadata.uid, metadata.generation, &metadata.annotations));
    Arc::clone(Content::new(format!("{policy} {edits:?} {wasm:?}").into_bytes()).sha256())
}
