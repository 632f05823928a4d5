//! The server that Envoys take their resources from: aggregated discovery, incremental ("delta ADS").
//!
//! [`Server::publish`] puts a snapshot in the place of the one before; each stream brings its Envoy from what it has to what
//! it should have by its [`session`], in the order that breaks nothing. What an Envoy refuses is found ([`refusal`],
//! [`suspects`], and in route tables [`crate::recovery`]), left out and told as an [`Event`].

mod edition;
mod event;
mod fallback;
mod memory;
mod peer;
mod published;
mod references;
mod refusal;
mod service;
mod session;
mod stream;
mod subscription;
mod suspects;
mod tls;

use std::io;
use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::aggregated_discovery_service_server::AggregatedDiscoveryServiceServer;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::watch;
use tokio_stream::Stream;
use tokio_stream::wrappers::{ReceiverStream, UnixListenerStream};
use tonic::transport::server::Connected;

pub use event::{DroppedRule, Event, Generation, Node, RefusalReason};
pub use peer::{Authoriser, Peer};
pub use published::Audience;

use crate::limits;
use crate::resource::Snapshot;
use edition::Edition;
use memory::Memory;
use published::Published;
use service::Service;

/// What all streams share.
pub(crate) struct Shared {
    published: watch::Sender<Published>,
    events: UnboundedSender<Event>,
    memory: Memory,
}

/// The server. Its clones are the same server.
#[derive(Clone)]
pub struct Server {
    shared: Arc<Shared>,
}

/// Why a server ended.
#[derive(Debug, thiserror::Error)]
#[error("cannot serve Envoys: {0}")]
pub struct ServeError(#[from] tonic::transport::Error);

impl Server {
    /// A server that has nothing to give yet, so that Envoys wait; and what it has to tell. Each event is a few words, and
    /// there is at most one for each response that an Envoy answers.
    #[must_use]
    pub fn new() -> (Server, UnboundedReceiver<Event>) {
        let (events, receiver) = mpsc::unbounded_channel();
        let (published, _) = watch::channel(Published::default());
        (Server { shared: Arc::new(Shared { published, events, memory: Memory::default() }) }, receiver)
    }

    /// Publishes a snapshot in the place of the one that this audience had; returns the number that
    /// [`Event::Settled`] names. An equal snapshot makes no Envoy do anything.
    pub fn publish(&self, audience: Audience, snapshot: Arc<Snapshot>) -> Generation {
        let mut generation = 0;
        self.shared.published.send_modify(|published| {
            generation = published.next_generation();
            published.insert(audience, Edition { generation, snapshot });
        });
        generation
    }

    /// Forgets what was published for an audience. Envoys keep what they have until something is published for them.
    pub fn withdraw(&self, audience: &Audience) {
        self.shared.published.send_modify(|published| published.remove(audience));
    }

    /// Ends all streams and everything that serves. Envoys go on with what they have.
    pub fn close(&self) {
        self.shared.published.send_modify(|published| published.closed = true);
    }

    /// Serves whoever can open this socket, until the server is closed.
    ///
    /// # Errors
    /// When connections can no longer be accepted.
    pub async fn serve_unix(&self, listener: UnixListener) -> Result<(), ServeError> {
        let authoriser: Authoriser = Arc::new(|_, _| true);
        self.serve(UnixListenerStream::new(listener), authoriser).await
    }

    /// Serves whoever connects to this socket and shows a certificate that `tls` asks for and trusts, until the server is
    /// closed. A new `tls` holds for new connections. `authoriser` says for which nodes a certificate speaks.
    ///
    /// # Errors
    /// When connections can no longer be accepted.
    pub async fn serve_tls(
        &self,
        listener: TcpListener,
        tls: watch::Receiver<Arc<ServerConfig>>,
        authoriser: Authoriser,
    ) -> Result<(), ServeError> {
        let (connections, accepted) = mpsc::channel(1);
        let accepting = tls::accept(listener, tls, connections);
        tokio::select! {
            served = self.serve(ReceiverStream::new(accepted), authoriser) => served,
            () = accepting => Ok(()),
        }
    }

    async fn serve<I, C>(&self, connections: I, authoriser: Authoriser) -> Result<(), ServeError>
    where
        I: Stream<Item = io::Result<C>>,
        C: AsyncRead + AsyncWrite + Connected + Unpin + Send + 'static,
    {
        let (interval, patience) = limits::KEEPALIVE;
        let mut server = tonic::transport::Server::builder()
            .http2_keepalive_interval(Some(interval))
            .http2_keepalive_timeout(Some(patience));
        let router = server.add_service(self.service(authoriser));
        router.serve_with_incoming_shutdown(connections, self.closed()).await?;
        Ok(())
    }

    fn service(&self, authoriser: Authoriser) -> AggregatedDiscoveryServiceServer<Service> {
        let service = Service { shared: Arc::clone(&self.shared), authoriser };
        AggregatedDiscoveryServiceServer::new(service).max_decoding_message_size(limits::REQUEST)
    }

    /// Ready when the server has been closed.
    fn closed(&self) -> impl Future<Output = ()> + use<> {
        let mut published = self.shared.published.subscribe();
        async move {
            let _ = published.wait_for(|published| published.closed).await;
        }
    }
}
