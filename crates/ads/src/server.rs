//! The delta ADS server.
//!
//! [`Server::update`] publishes a snapshot, which is the complete set of resources for some proxies. Each stream has a
//! [`session`], which sends its proxy the changes in an order that breaks no traffic.
//!
//! After a NACK, the server identifies the rejected resource: from the error message ([`nack`]), or else by bisection
//! ([`nack_candidates`]). [`crate::recovery`] narrows a rejected route table down to single rules. The resource is
//! reported as an [`Event`], and *quarantined*: that version is not sent to that proxy again, except to retry a failure
//! that may pass, such as a port that is in use.
//!
//! [`admission`] decides which proxies are served while the snapshots may be outdated.

mod accept;
mod admission;
mod event;
mod fallback;
mod local_stream;
mod modules;
mod nack;
mod nack_candidates;
mod nack_history;
mod nack_message;
mod peer;
mod plaintext;
mod published;
mod rate_limit_config;
mod references;
mod service;
mod session;
mod stream;
mod subscription;
mod tls;
mod version;

use std::io;
use std::sync::{Arc, OnceLock};

use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_server::AggregatedDiscoveryServiceServer;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::watch;
use tokio_stream::Stream;
use tokio_stream::wrappers::{ReceiverStream, UnixListenerStream};
use tonic::transport::server::Connected;

pub use admission::{Source, SourceState};
pub use event::{DroppedRule, Event, Generation, NackReason, Node};
pub use local_stream::LocalStream;
pub use nack_message::DUMP_MARKER;
pub use peer::{NodeAuthorizer, Peer};
pub use published::{Audience, SnapshotUpdate, Variants};
pub use rate_limit_config::RateLimitConfigServer;

use crate::limits;
use admission::Admission;
use modules::ModuleService;
use nack_history::NackHistory;
use published::PublishedSnapshots;
use service::Service;
use version::VersionedSnapshot;

/// State shared by all streams.
pub(crate) struct ServerState {
    published: watch::Sender<PublishedSnapshots>,
    events: UnboundedSender<Event>,
    nack_history: NackHistory,
    /// Set by `Server::follow`. Until then, every proxy is admitted.
    admission: OnceLock<Admission>,
}

/// A handle to the server. Clones refer to the same server.
#[derive(Clone)]
pub struct Server {
    shared: Arc<ServerState>,
}

/// Why the server stopped.
#[derive(Debug, thiserror::Error)]
#[error("the xDS server failed: {0}")]
pub struct ServeError(#[from] tonic::transport::Error);

impl Server {
    /// Creates a server and the receiver of its events. A proxy gets no response until a snapshot is published for it.
    ///
    /// The channel is unbounded, so the caller must keep reading it. Events are small.
    #[must_use]
    pub fn new() -> (Server, UnboundedReceiver<Event>) {
        let (events, receiver) = mpsc::unbounded_channel();
        let (published, _) = watch::channel(PublishedSnapshots::default());
        let nack_history = NackHistory::default();
        let state = ServerState { published, events, nack_history, admission: OnceLock::new() };
        (Server { shared: Arc::new(state) }, receiver)
    }

    /// Tells the server where its snapshots come from. While `source` is not current, the server turns proxies away, so
    /// that they find another controller. Only the first call has an effect.
    pub fn follow(&self, source: Arc<dyn Source>) {
        self.shared.admission.get_or_init(|| Admission::new(source));
    }

    /// Replaces the snapshot of an audience (a set of proxies). An unchanged snapshot sends nothing.
    ///
    /// Returns the snapshot's generation (its sequence number), which [`Event::Settled`] reports once a proxy has it.
    pub fn update(&self, update: SnapshotUpdate) -> Generation {
        let SnapshotUpdate { audience, snapshot, variants } = update;
        let mut generation = 0;
        self.shared.published.send_modify(|published| {
            generation = published.next_generation();
            published.insert(audience, VersionedSnapshot { generation, snapshot }, variants);
        });
        generation
    }

    /// Removes the snapshot of an audience. Its proxies keep their configuration until another is published.
    pub fn withdraw(&self, audience: &Audience) {
        self.shared.published.send_modify(|published| published.remove(audience));
    }

    /// Closes all streams and sockets. Proxies keep their configuration.
    pub fn close(&self) {
        self.shared.published.send_modify(|published| published.closed = true);
    }

    /// Serves every process that can open this socket, until the server is closed.
    ///
    /// # Errors
    /// When connections can no longer be accepted.
    pub async fn serve_unix(&self, listener: UnixListener) -> Result<(), ServeError> {
        let authorizer: NodeAuthorizer = Arc::new(|_, _| true);
        self.serve(UnixListenerStream::new(listener), authorizer).await
    }

    /// Serves clients that `tls` authenticates, until the server is closed. A change of `tls` applies to new
    /// connections. `authorizer` decides which nodes a certificate may act as.
    ///
    /// # Errors
    /// When connections can no longer be accepted.
    pub async fn serve_tls(
        &self,
        listener: TcpListener,
        tls: watch::Receiver<Arc<ServerConfig>>,
        authorizer: NodeAuthorizer,
    ) -> Result<(), ServeError> {
        let (connection_sender, connection_receiver) = mpsc::channel(1);
        let accepting = tls::accept(listener, tls, connection_sender);
        tokio::select! {
            result = self.serve(ReceiverStream::new(connection_receiver), authorizer) => result,
            () = accepting => Ok(()),
        }
    }

    /// Serves ADS on `connections`, until the server is closed. On the same connections, Envoy can download the code of
    /// the Wasm and dynamic modules that its configuration refers to.
    async fn serve<I, C>(&self, connections: I, authorizer: NodeAuthorizer) -> Result<(), ServeError>
    where
        I: Stream<Item = io::Result<C>>,
        C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
    {
        let (interval, keepalive_timeout) = limits::SERVER_KEEPALIVE;
        let mut server = tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(interval))
            .http2_keepalive_timeout(Some(keepalive_timeout));

        let modules = ModuleService::new(Arc::clone(&self.shared), Arc::clone(&authorizer));
        let router = server.add_service(self.service(authorizer)).add_service(modules);
        router.serve_with_incoming_shutdown(connections, self.closed()).await?;
        Ok(())
    }

    /// The gRPC service for ADS.
    fn service(&self, authorizer: NodeAuthorizer) -> AggregatedDiscoveryServiceServer<Service> {
        let service = Service { shared: Arc::clone(&self.shared), authorizer };
        AggregatedDiscoveryServiceServer::new(service).max_decoding_message_size(limits::MAX_REQUEST_BYTES)
    }

    /// Completes when the server is closed.
    fn closed(&self) -> impl Future<Output = ()> + use<> {
        let mut published = self.shared.published.subscribe();
        async move {
            let _ = published.wait_for(|published| published.closed).await;
        }
    }
}
