//! The registry from which nodes pull every image, whatever host its name has. It makes images from local programs.
//!
//! Only the last part of a name counts: `docker.io/envoyproxy/envoy:v1` is the image `envoy:v1`, or else `envoy`.
//!
//! Source: OCI Distribution Specification v1.1, "Pull".

mod images;

use std::{
    collections::BTreeMap,
    convert::Infallible,
    fs,
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

use bytes::Bytes;
use http::{Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::Full;
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

pub use self::images::{Image, Images};
pub(crate) use self::images::{Programs, all_images};
use crate::{Error, image::Blob};

/// The image that holds a pod's namespaces. It does nothing, and exits on SIGTERM.
pub const PAUSE_IMAGE: &str = "registry.k8s.io/pause:3.10";

/// The registry's port.
pub(crate) const PORT: u16 = 5000;

/// The images, each of which is made when it is first pulled.
struct Registry {
    images: Images,
    /// The digests of the manifests, by image name.
    manifests: BTreeMap<String, String>,
    /// Manifests, configurations and layers, by digest.
    blobs: BTreeMap<String, Blob>,
}

/// Serves the images in a JSON file. It never returns otherwise.
///
/// # Errors
/// If the file cannot be read, or the address cannot be used.
pub async fn run(address: SocketAddr, images: &Path) -> Result<(), Error> {
    let parsed = fs::read(images).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
    let images = parsed.map_err(Error::file(images))?;
    let registry =
        Arc::new(Mutex::new(Registry { images, manifests: BTreeMap::new(), blobs: BTreeMap::new() }));
    let listener = TcpListener::bind(address).await.map_err(Error::file(address.to_string()))?;
    loop {
        let (stream, _) = listener.accept().await.map_err(Error::file(address.to_string()))?;
        let registry = Arc::clone(&registry);
        let service = service_fn(move |request| {
            let response =
                registry.lock().unwrap_or_else(PoisonError::into_inner).respond(request.uri().path());
            async { Ok::<_, Infallible>(response) }
        });
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

impl Registry {
    fn respond(&mut self, path: &str) -> Response<Full<Bytes>> {
        let response = match self.find(path) {
            Ok(Some(blob)) => Response::builder()
                .header(CONTENT_TYPE, blob.media_type())
                .header("docker-content-digest", blob.digest())
                .body(Full::new(blob.content())),
            Ok(None) => {
                tracing::warn!(path, "no such image");
                Response::builder().status(StatusCode::NOT_FOUND).body(Full::default())
            }
            Err(error) => {
                tracing::error!(path, %error, "cannot make the image");
                Response::builder().status(StatusCode::INTERNAL_SERVER_ERROR).body(Full::default())
            }
        };
        response.unwrap_or_default()
    }

    /// What is at `/v2/REPOSITORY/manifests/REFERENCE` or `/v2/REPOSITORY/blobs/DIGEST`.
    fn find(&mut self, path: &str) -> Result<Option<&Blob>, Error> {
        let segments: Vec<&str> = path.split('/').collect();
        let digest = match segments.as_slice() {
            [.., digest] if digest.starts_with("sha256:") => Some((*digest).to_owned()),
            [.., name, "manifests", tag] => match self.manifest(&format!("{name}:{tag}"))? {
                None => self.manifest(name)?,
                tagged => tagged,
            },
            _ => None,
        };
        Ok(digest.and_then(|digest| self.blobs.get(&digest)))
    }

    /// The digest of an image's manifest.
    fn manifest(&mut self, name: &str) -> Result<Option<String>, Error> {
        if let Some(digest) = self.manifests.get(name) {
            return Ok(Some(digest.clone()));
        }
        let Some(image) = self.images.get(name) else { return Ok(None) };
        let built = image.build()?;
        let digest = built.manifest.digest();
        self.blobs.extend(built.into_blobs().map(|blob| (blob.digest(), blob)));
        self.manifests.insert(name.to_owned(), digest.clone());
        Ok(Some(digest))
    }
}
