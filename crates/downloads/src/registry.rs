//! Pulls the layer that holds a Wasm module from an OCI registry.
//!
//! The Wasm Image Specification allows two layouts: the module is a layer of its own, or it is the file `plugin.wasm`
//! in the last layer of an ordinary image. The requests follow the OCI Distribution Specification, "Pull", and Docker's
//! token authentication.

use http::header::WWW_AUTHENTICATE;
use http::{HeaderValue, StatusCode};
use portcullis_store::{Content, DownloadRequest, ImageReference, RegistryLogin, ServerTrust};
use serde::Deserialize;
use url::{Host, Url};

use crate::challenge::Challenge;
use crate::client::{Client, GetRequest, body_of_ok, resolve_reference};
use crate::error::DownloadError;
use crate::fetch::{hashed, verify};
use crate::limits::{MAX_DOCUMENT_BYTES, MAX_MODULE_BYTES};

/// The `Accept` header for a manifest: an image manifest or an index, in OCI's format or in Docker's.
const MANIFEST_TYPES: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json";

/// An image manifest, which has layers, or an index, which has manifests.
#[derive(Deserialize)]
struct Manifest {
    #[serde(default)]
    layers: Vec<Descriptor>,
    #[serde(default)]
    manifests: Vec<Descriptor>,
}

/// A reference to a layer or to another manifest.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    #[serde(default)]
    media_type: String,
    digest: String,
    platform: Option<Platform>,
}

#[derive(Deserialize)]
struct Platform {
    architecture: String,
}

/// A token server's response. Servers use either name, or both.
#[derive(Deserialize)]
struct TokenResponse {
    token: Option<String>,
    access_token: Option<String>,
}

/// Pulls the layer of an image that holds its module. The digests of that layer and of the manifests are verified.
pub(crate) async fn wasm_layer(
    client: &Client<'_>,
    image: &ImageReference,
    request: &DownloadRequest,
) -> Result<Content, DownloadError> {
    let mut session =
        Session { client, image, login: request.login.as_ref(), scheme: "https", authorization: None };
    let (first_content, mut manifest) = match session.manifest(&image.version).await {
        Err(error) if lacks_tls(&error) && may_use_plaintext(image, request) => {
            session.scheme = "http";
            session.manifest(&image.version).await?
        }
        other => other?,
    };

    // The first manifest may be an index of several platforms. Then fetch the manifest of one of its entries.
    let mut selected_content = first_content.clone();
    if let Some(entry) = manifest.entry_for_wasm() {
        let digest = format!("sha256:{}", entry.sha256()?);
        (selected_content, manifest) = session.manifest(&digest).await?;
    }

    // The user's checksum may be that of the index or that of the selected manifest. Either is accepted.
    let expected = request.sha256.as_deref();
    if verify(&selected_content, expected).is_err() {
        verify(&first_content, expected)?;
    }

    let descriptor =
        manifest.layer_with_module().ok_or(DownloadError::Malformed("the image has no layers"))?;
    let sha256 = descriptor.sha256()?;
    let bytes = session.get(&format!("blobs/sha256:{sha256}"), "*/*", MAX_MODULE_BYTES).await?;
    let layer = hashed(bytes).await?;
    verify(&layer, Some(sha256))?;
    Ok(layer)
}

/// Whether the error suggests that the registry does not speak TLS.
fn lacks_tls(error: &DownloadError) -> bool {
    match error {
        DownloadError::Connect(_) => true,
        DownloadError::Handshake(error) => {
            // A server that presents a certificate does speak TLS.
            let tls_error = error.get_ref().and_then(|cause| cause.downcast_ref());
            !matches!(tls_error, Some(rustls::Error::InvalidCertificate(_)))
        }
        _ => false,
    }
}

/// Whether an image may be pulled over HTTP if TLS fails.
///
/// That is allowed for a registry on this machine. For any other, an attacker on the network could make TLS fail on
/// purpose, and then read or change the traffic. So it is allowed only if the address is private, and the attacker
/// would gain nothing: a digest pins the content, and no credentials are sent.
///
/// A request that has TLS settings of its own, instead of trusting the system's CAs, never falls back to HTTP.
pub(crate) fn may_use_plaintext(image: &ImageReference, request: &DownloadRequest) -> bool {
    let Ok(url) = Url::parse(&format!("https://{}", image.registry)) else { return false };
    let is_pinned = request.sha256.is_some() || image.version.starts_with("sha256:");
    let is_safe_without_tls = is_pinned && request.login.is_none();
    let is_allowed = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback() || (address.is_private() && is_safe_without_tls),
        Some(Host::Ipv6(address)) => {
            address.is_loopback() || (address.is_unique_local() && is_safe_without_tls)
        }
        None => false,
    };
    is_allowed && request.trust == ServerTrust::System
}

impl Manifest {
    /// The entry of an index to use. `None` if this is not an index.
    ///
    /// A Wasm module runs on any platform, but build tools often label it with the platform that built it. So if no
    /// entry is labelled `wasm`, the one for `amd64` is used, or else the first.
    fn entry_for_wasm(&self) -> Option<&Descriptor> {
        self.entry_for("wasm").or_else(|| self.entry_for("amd64")).or_else(|| self.manifests.first())
    }

    /// The first entry of an index for this architecture.
    fn entry_for(&self, architecture: &str) -> Option<&Descriptor> {
        let mut entries = self.manifests.iter();
        entries.find(|entry| {
            entry.platform.as_ref().is_some_and(|platform| platform.architecture == architecture)
        })
    }

    /// The layer that is a Wasm module by its media type, or else the last layer, which may have one as a file.
    fn layer_with_module(&self) -> Option<&Descriptor> {
        let mut layers = self.layers.iter();
        let module = layers
            .find(|layer| layer.media_type.ends_with("+wasm") || layer.media_type == "application/wasm");
        module.or_else(|| self.layers.last())
    }
}

impl Descriptor {
    /// The SHA-256 digest in hexadecimal. It comes from the registry and becomes part of a URL, so it is validated
    /// strictly.
    fn sha256(&self) -> Result<&str, DownloadError> {
        match self.digest.strip_prefix("sha256:") {
            Some(hex) if hex.len() == 64 && hex.bytes().all(|byte| byte.is_ascii_hexdigit()) => Ok(hex),
            _ => Err(DownloadError::Malformed("the manifest has a digest that is not SHA-256")),
        }
    }
}

/// The requests for one image. The `authorization` that the first request obtains is reused for the others.
struct Session<'a> {
    client: &'a Client<'a>,
    image: &'a ImageReference,
    login: Option<&'a RegistryLogin>,
    scheme: &'static str,
    authorization: Option<HeaderValue>,
}

impl Session<'_> {
    /// Gets the manifest with a tag or digest, and returns it both as it was sent and parsed.
    async fn manifest(&mut self, version: &str) -> Result<(Content, Manifest), DownloadError> {
        let bytes = self.get(&format!("manifests/{version}"), MANIFEST_TYPES, MAX_DOCUMENT_BYTES).await?;
        let content = hashed(bytes).await?;
        verify(&content, version.strip_prefix("sha256:"))?;

        let manifest = serde_json::from_slice(content.bytes())
            .map_err(|_| DownloadError::Malformed("the image's manifest is not valid"))?;
        Ok((content, manifest))
    }

    /// Gets a path within the repository, and authenticates if the registry asks for it.
    async fn get(
        &mut self,
        path: &str,
        accept: &'static str,
        max_bytes: usize,
    ) -> Result<Vec<u8>, DownloadError> {
        let ImageReference { registry, repository, .. } = self.image;
        let url = format!("{}://{registry}/v2/{repository}/{path}", self.scheme);
        let mut request = GetRequest {
            accept,
            authorization: self.authorization.clone(),
            ..GetRequest::new(&url, max_bytes)?
        };
        let (final_url, response) = self.client.send(&request).await?;

        // A challenge names the token server that gets our credentials. So it is accepted only from the registry
        // itself, and not from a server that the registry has redirected to.
        if response.status() != StatusCode::UNAUTHORIZED || final_url.origin() != request.url.origin() {
            return body_of_ok(response);
        }
        let mut challenges = response.headers().get_all(WWW_AUTHENTICATE).iter();
        let Some(challenge) = challenges.find_map(|value| Challenge::parse(value.to_str().ok()?)) else {
            return body_of_ok(response);
        };
        self.authorization = self.authenticate(&request.url, challenge).await?;
        request.authorization.clone_from(&self.authorization);
        self.client.get(&request).await
    }

    /// The `Authorization` that meets a challenge for `url`.
    ///
    /// A login that is itself a token is sent as it is, whatever the challenge. Otherwise a Bearer challenge is met with a
    /// token from the token server, and a Basic challenge with the login. `None` for a Basic challenge without a login.
    async fn authenticate(
        &self,
        url: &Url,
        challenge: Challenge,
    ) -> Result<Option<HeaderValue>, DownloadError> {
        let basic = match self.login {
            Some(RegistryLogin::Bearer(token)) => return authorization("Bearer", token).map(Some),
            Some(RegistryLogin::Basic(credentials)) => Some(authorization("Basic", credentials)?),
            None => None,
        };
        let Challenge::Bearer { realm, service } = challenge else { return Ok(basic) };

        let mut url = resolve_reference(url, &realm)?;
        if let Some(service) = service {
            url.query_pairs_mut().append_pair("service", &service);
        }
        url.query_pairs_mut().append_pair("scope", &format!("repository:{}:pull", self.image.repository));
        let request = GetRequest {
            url,
            accept: "application/json",
            authorization: basic,
            max_bytes: MAX_DOCUMENT_BYTES,
        };

        let response = serde_json::from_slice::<TokenResponse>(&self.client.get(&request).await?).ok();
        let Some(token) = response.and_then(|response| response.token.or(response.access_token)) else {
            return Err(DownloadError::Malformed("the token server sent no token"));
        };
        authorization("Bearer", &token).map(Some)
    }
}

/// The value of an `Authorization` header, marked so that it is not logged.
fn authorization(scheme: &str, credentials: &str) -> Result<HeaderValue, DownloadError> {
    let value = HeaderValue::try_from(format!("{scheme} {credentials}"));
    let mut value = value.map_err(|_| DownloadError::Malformed("the credentials have control characters"))?;
    value.set_sensitive(true);
    Ok(value)
}
