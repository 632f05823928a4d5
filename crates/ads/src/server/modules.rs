//! Serves the code of Wasm and dynamic modules by HTTP, on the connection that carries ADS.
//!
//! A route table names a module only by its digest, and Envoy downloads and caches the code. So a module of many
//! megabytes need not be part of every update. Sharing the ADS connection saves a separate port and certificate.
//!
//! Each snapshot is published for an *audience*, which is a set of proxies. A proxy may download only the modules in the
//! snapshot of an audience that it may belong to.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use http::{Request, Response, StatusCode};
use http_body_util::Full;
use prost::bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::body::Body;
use tonic::codegen::BoxFuture;
use tonic::server::NamedService;

use super::ServerState;
use super::event::Node;
use super::peer::{NodeAuthorizer, Peer};
use super::published::Audience;
use super::tls::ConnectionInfo;
use crate::limits::MAX_MODULE_TRANSFERS;
use crate::names::MODULE_SERVICE;

/// Responds to `GET /MODULE_SERVICE/DIGEST`.
#[derive(Clone)]
pub(super) struct ModuleService {
    shared: Arc<ServerState>,
    authorizer: NodeAuthorizer,
    /// Limits the responses in flight, for each audience that has any.
    transfers: Arc<Mutex<HashMap<Audience, Arc<Semaphore>>>>,
}

/// A response's body, which holds its permit until the last byte is sent.
struct Transfer {
    code: Arc<[u8]>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Transfer {
    fn as_ref(&self) -> &[u8] {
        &self.code
    }
}

impl ModuleService {
    pub(super) fn new(shared: Arc<ServerState>, authorizer: NodeAuthorizer) -> ModuleService {
        ModuleService { shared, authorizer, transfers: Arc::default() }
    }

    /// The module with this digest in a snapshot that the peer may have, and that snapshot's audience.
    fn find(&self, peer: &Peer, sha256: &str) -> Option<(Audience, Arc<[u8]>)> {
        let published = self.shared.published.borrow();
        let (audience, code) =
            published.with_module(sha256).find(|(audience, _)| self.may_join(peer, audience))?;
        Some((audience.clone(), Arc::clone(code.bytes())))
    }

    /// Whether `peer` may act as a member of `audience`. The authorizer decides about nodes, but a download request names
    /// no node. So this makes up a node that has only the audience's ID or cluster, and asks the authorizer about that.
    fn may_join(&self, peer: &Peer, audience: &Audience) -> bool {
        let (id, cluster) = match audience {
            Audience::Everyone => ("", ""),
            Audience::Cluster(cluster) => ("", &**cluster),
            Audience::Node(id) => (&**id, ""),
        };
        (self.authorizer)(peer, &Node { id: id.into(), cluster: cluster.into(), version: "".into() })
    }

    /// The semaphore that limits the concurrent downloads of an audience.
    fn transfer_semaphore(&self, audience: Audience) -> Arc<Semaphore> {
        let mut transfers = self.transfers.lock().unwrap_or_else(PoisonError::into_inner);
        // Forgets idle semaphores. If only this map refers to a semaphore, no download is in flight or waiting.
        transfers.retain(|_, permits| Arc::strong_count(permits) > 1);

        let permits =
            transfers.entry(audience).or_insert_with(|| Arc::new(Semaphore::new(MAX_MODULE_TRANSFERS)));
        Arc::clone(permits)
    }
}

impl NamedService for ModuleService {
    const NAME: &'static str = MODULE_SERVICE;
}

impl tower::Service<Request<Body>> for ModuleService {
    type Response = Response<Full<Bytes>>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // Only TLS connections have a `ConnectionInfo`. The others come from the Unix socket.
        let peer = request.extensions().get::<ConnectionInfo>().map_or(&Peer::Local, |info| &info.peer);
        let sha256 = request.uri().path().rsplit('/').next().unwrap_or_default();
        let download =
            self.find(peer, sha256).map(|(audience, code)| (self.transfer_semaphore(audience), code));

        Box::pin(async move {
            let mut response = Response::default();
            match download {
                Some((semaphore, code)) => {
                    let transfer = Transfer { code, _permit: semaphore.acquire_owned().await.ok() };
                    *response.body_mut() = Full::new(Bytes::from_owner(transfer));
                }
                None => *response.status_mut() = StatusCode::NOT_FOUND,
            }
            Ok(response)
        })
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use portcullis_model::ModuleCode;
    use tower::Service;

    use super::*;
    use crate::{Server, Snapshot, SnapshotUpdate};

    #[tokio::test]
    async fn a_proxy_gets_only_the_modules_of_its_own_fleet() {
        let (server, _events) = Server::new();
        for fleet in ["own", "other"] {
            let mut snapshot = Snapshot::default();
            snapshot.put_modules(
                [(fleet.into(), ModuleCode::new(fleet.into(), b"code".as_slice().into()))].into(),
            );
            server.update(SnapshotUpdate::new(Audience::Cluster(fleet.into()), Arc::new(snapshot)));
        }
        let mut service =
            ModuleService::new(Arc::clone(&server.shared), Arc::new(|_, node| &*node.cluster == "own"));
        for (digest, status, body) in [("own", 200, "code"), ("other", 404, ""), ("absent", 404, "")] {
            let request = Request::get(format!("/{MODULE_SERVICE}/{digest}")).body(Body::empty()).unwrap();
            let response = service.call(request).await.unwrap();
            assert_eq!(response.status(), status, "{digest}");
            assert_eq!(response.into_body().collect().await.unwrap().to_bytes(), body, "{digest}");
        }
    }
}
