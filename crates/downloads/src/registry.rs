//! Pulls the layer that holds a Wasm module from an OCI registry.
//!
//! Sources: the OCI Distribution Specification, "Pull"; Docker's token authentication; the Wasm Image Specification, whose
//! two variants have the module as a layer of its own, or as `plugin.wasm` in the last layer of an ordinary image.

use http::header::WWW_AUTHENTICATE;
use http::{HeaderValue, StatusCode};
use portcullis_store::{Content, DownloadRequest, ImageReference, RegistryLogin, ServerTrust};
use serde::Deserialize;
use url::{Host, Url};

use crate::challenge::Challenge;
use crate::client::{Client, GetRequest, body_of_ok, follow};
use crate::error::DownloadError;
use crate::fetch::{hashed, verify};
use crate::limits::{MAX_DOCUMENT_BYTES, MAX_MODULE_BYTES};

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

/// The layer of an image that holds its module. Its digest and those of the manifests are verified.
pub(crate) async fn wasm_layer(
    client: &Client<'_>,
    image: &ImageReference,
    request: &DownloadRequest,
) -> Result<Content, DownloadError> {
    let mut session =
        Session { client, image, login: request.login.as_ref(), scheme: "https", authorization: None };
    let (first, mut manifest) = match session.manifest(&image.version).await {
        Err(error) if lacks_tls(&error) && may_use_plaintext(image, request) => {
            session.scheme = "http";
            session.manifest(&image.version).await?
        }
        other => other?,
    };
    let mut selected = first.clone();
    if let Some(entry) = manifest.entry_for_wasm() {
        let digest = format!("sha256:{}", entry.sha256()?);
        (selected, manifest) = session.manifest(&digest).await?;
    }
    verify(&selected, request.sha256.as_deref()).or_else(|_| verify(&first, request.sha256.as_deref()))?;
    let sha256 =
        manifest.layer_with_module().ok_or(DownloadError::Malformed("the image has no layers"))?.sha256()?;
    let layer =
        hashed(session.get(&format!("blobs/sha256:{sha256}"), "*/*", MAX_MODULE_BYTES).await?).await?;
    verify(&layer, Some(sha256))?;
    Ok(layer)
}

/// Whether the error suggests that the registry does not speak TLS.
fn lacks_tls(error: &DownloadError) -> bool {
    match error {
        DownloadError::Connect(_) => true,
        DownloadError::Handshake(error) => !matches!(
            error.get_ref().and_then(|cause| cause.downcast_ref()),
            Some(rustls::Error::InvalidCertificate(_))
        ),
        _ => false,
    }
}

/// Whether an image may be pulled over HTTP. Anybody on the way to the registry can make TLS fail, so beyond this machine
/// there must be nothing to gain from that: a digest fixes the content, and no credentials are sent.
pub(crate) fn may_use_plaintext(image: &ImageReference, request: &DownloadRequest) -> bool {
    let Ok(url) = Url::parse(&format!("https://{}", image.registry)) else { return false };
    let is_pinned = request.sha256.is_some() || image.version.starts_with("sha256:");
    let is_harmless = is_pinned && request.login.is_none();
    let is_allowed = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback() || (address.is_private() && is_harmless),
        Some(Host::Ipv6(address)) => address.is_loopback() || (address.is_unique_local() && is_harmless),
        None => false,
    };
    is_allowed && request.trust == ServerTrust::System
}

impl Manifest {
    /// The entry of an index to use. A module runs anywhere, but tools label it with the platform that built it.
    fn entry_for_wasm(&self) -> Option<&Descriptor> {
        let is_for = |entry: &Descriptor, name: &str| {
            entry.platform.as_ref().is_some_and(|platform| platform.architecture == name)
        };
        let find = |name: &str| self.manifests.iter().find(|entry| is_for(entry, name));
        find("wasm").or_else(|| find("amd64")).or_else(|| self.manifests.first())
    }

    fn layer_with_module(&self) -> Option<&Descriptor> {
        let is_module = |layer: &&Descriptor| {
            layer.media_type.ends_with("+wasm") || layer.media_type == "application/wasm"
        };
        self.layers.iter().find(is_module).or_else(|| self.layers.last())
    }
}

impl Descriptor {
    /// Its digest in hexadecimal. It becomes part of a URL, so nothing else is accepted.
    fn sha256(&self) -> Result<&str, DownloadError> {
        let is_hex = |hex: &&str| hex.len() == 64 && hex.bytes().all(|byte| byte.is_ascii_hexdigit());
        let hex = self.digest.strip_prefix("sha256:").filter(is_hex);
        hex.ok_or(DownloadError::Malformed("the manifest has a digest that is not SHA-256"))
    }
}

/// The requests for one image, which share a token.
struct Session<'a> {
    client: &'a Client<'a>,
    image: &'a ImageReference,
    login: Option<&'a RegistryLogin>,
    scheme: &'static str,
    authorization: Option<HeaderValue>,
}

impl Session<'_> {
    /// The manifest with a tag or digest, both as sent and parsed.
    async fn manifest(&mut self, version: &str) -> Result<(Content, Manifest), DownloadError> {
        let content =
            hashed(self.get(&format!("manifests/{version}"), MANIFEST_TYPES, MAX_DOCUMENT_BYTES).await?)
                .await?;
        verify(&content, version.strip_prefix("sha256:"))?;
        let manifest = serde_json::from_slice(content.bytes());
        Ok((content, manifest.map_err(|_| DownloadError::Malformed("the image's manifest is not valid"))?))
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
        let (responder, response) = self.client.send(&request).await?;
        // Only the registry may say where the credentials go, and not a server that it redirects to.
        let is_challenge =
            response.status() == StatusCode::UNAUTHORIZED && responder.origin() == request.url.origin();
        let mut challenges = response.headers().get_all(WWW_AUTHENTICATE).iter();
        let challenge = challenges.find_map(|value| Challenge::parse(value.to_str().ok()?));
        let Some(challenge) = challenge.filter(|_| is_challenge) else { return body_of_ok(response) };
        self.authorization = self.authenticate(&request.url, challenge).await?;
        request.authorization.clone_from(&self.authorization);
        self.client.get(&request).await
    }

    /// The `Authorization` that meets a challenge for `url`.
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
        let mut url = follow(url, &realm)?;
        url.query_pairs_mut()
            .extend_pairs(service.map(|service| ("service", service)))
            .append_pair("scope", &format!("repository:{}:pull", self.image.repository));
        let request = GetRequest {
            url,
            accept: "application/json",
            authorization: basic,
            max_bytes: MAX_DOCUMENT_BYTES,
        };
        let response = serde_json::from_slice::<TokenResponse>(&self.client.get(&request).await?).ok();
        let token = response.and_then(|response| response.token.or(response.access_token));
        authorization("Bearer", &token.ok_or(DownloadError::Malformed("the token server sent no token"))?)
            .map(Some)
    }
}

fn authorization(scheme: &str, credentials: &str) -> Result<HeaderValue, DownloadError> {
    let value = HeaderValue::try_from(format!("{scheme} {credentials}"));
    let mut value = value.map_err(|_| DownloadError::Malformed("the credentials have control characters"))?;
    value.set_sensitive(true);
    Ok(value)
}
