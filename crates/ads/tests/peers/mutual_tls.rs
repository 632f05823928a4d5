//! TCP connections use mutual TLS, and a certificate is valid only for its own nodes.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use portcullis_ads::{Audience, NodeAuthorizer, Peer, Server, SnapshotUpdate, Source, SourceState};
use portcullis_testkit::{TestCa, client_builder, client_verifier, server_builder};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{RootCertStore, ServerConfig};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_rustls::TlsConnector;
use tonic::Code;
use tonic::transport::Channel;

use crate::client::{Client, endpoint};

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

struct Ca(TestCa);

impl Ca {
    fn new() -> Ca {
        Ca(TestCa::default())
    }

    fn identity(&self, name: &str) -> Identity {
        let issued = self.0.issue(&[name]);
        (vec![issued.der.clone()], issued.private_key())
    }

    fn server(&self) -> Arc<ServerConfig> {
        let verifier = client_verifier(self.0.roots());
        let (chain, key) = self.identity("controller.test");
        let config = server_builder().with_client_cert_verifier(verifier);
        Arc::new(config.with_single_cert(chain, key).unwrap())
    }
}

/// Connects, if the server accepts the handshake.
async fn connect(
    address: SocketAddr,
    roots: Arc<RootCertStore>,
    identity: Option<Identity>,
) -> Result<Channel, tonic::transport::Error> {
    let config = client_builder().with_root_certificates(roots);
    let config = match identity {
        Some((chain, key)) => config.with_client_auth_cert(chain, key).unwrap(),
        None => config.with_no_client_auth(),
    };
    let connector = TlsConnector::from(Arc::new(config));
    let connect = move |_| {
        let connector = connector.clone();
        async move {
            let stream = TcpStream::connect(address).await?;
            let name = ServerName::try_from("controller.test").unwrap();
            connector.connect(name, stream).await.map(TokioIo::new)
        }
    };
    endpoint().connect_with_connector(tower::service_fn(connect)).await
}

/// A crude authoriser: the leaf certificate must contain the bytes of the node's ID.
fn by_name() -> NodeAuthorizer {
    Arc::new(|peer, node| {
        let Peer::Certified(certificates) = peer else { return false };
        let leaf = certificates.first().map_or_default(|leaf| leaf.to_vec());
        leaf.windows(node.id.len()).any(|part| part == node.id.as_bytes())
    })
}

/// Clients without a certificate are rejected, and so are those of the old CA after it changes.
#[tokio::test]
async fn a_certificate_authorizes_only_its_own_node() {
    let ca = Ca::new();
    let (server, _events) = Server::new();
    server.update(SnapshotUpdate::new(Audience::Everyone, Arc::default()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (tls_sender, tls) = watch::channel(ca.server());
    let serving = server.clone();
    let server_task = tokio::spawn(async move { serving.serve_tls(listener, tls, by_name()).await });

    let connect_as_one = || connect(address, ca.0.roots(), Some(ca.identity("one.test")));
    let mut one = Client::open(connect_as_one().await.unwrap(), "one.test").await.unwrap();
    assert!(one.next().await.unwrap().resources.is_empty());
    let mut two = Client::open(connect_as_one().await.unwrap(), "two.test").await.unwrap();
    assert_eq!(two.next().await.unwrap_err().code(), Code::PermissionDenied);

    let without_certificate = async {
        let channel = connect(address, ca.0.roots(), None).await.ok()?;
        Client::open(channel, "one.test").await.ok()?.next().await.ok()
    };
    assert_eq!(without_certificate.await, None);

    let new_ca = Ca::new();
    tls_sender.send_replace(new_ca.server());
    assert!(connect_as_one().await.is_err());
    let identity = new_ca.identity("one.test");
    let mut new_ca_client =
        Client::open(connect(address, new_ca.0.roots(), Some(identity)).await.unwrap(), "one.test")
            .await
            .unwrap();
    new_ca_client.next().await.unwrap();
    one.send(Default::default());
    assert_eq!(one.next().await.unwrap_err().code(), Code::Unimplemented, "the old connection is still open");

    server.close();
    assert!(new_ca_client.next().await.is_err());
    drop(new_ca_client);
    server_task.await.unwrap().unwrap();
}

/// A source that is either current or lost.
#[derive(Default)]
struct Switch {
    is_lost: AtomicBool,
}

impl Source for Switch {
    fn confirm(&self) -> Pin<Box<dyn Future<Output = SourceState> + Send + '_>> {
        Box::pin(async { self.state() })
    }

    fn state(&self) -> SourceState {
        if self.is_lost() { SourceState::Outdated } else { SourceState::Current }
    }

    fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }
}

/// Envoy keeps its connection when a stream ends, so only a closed one makes it try another controller.
#[tokio::test]
async fn a_server_whose_source_is_lost_closes_the_connections_of_its_proxies_and_takes_no_new_ones() {
    let ca = Ca::new();
    let source = Arc::new(Switch::default());
    let (server, _events) = Server::new();
    server.follow(source.clone());
    server.update(SnapshotUpdate::new(Audience::Everyone, Arc::default()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server_address = listener.local_addr().unwrap();
    let (_tls_sender, tls) = watch::channel(ca.server());
    tokio::spawn(async move { server.serve_tls(listener, tls, by_name()).await });

    // The relay ends when the server closes the connection.
    let open = async || {
        let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = relay.local_addr().unwrap();
        let relayed = tokio::spawn(async move {
            let (mut client, _) = relay.accept().await.unwrap();
            let mut server = TcpStream::connect(server_address).await.unwrap();
            let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
        });
        let channel = connect(address, ca.0.roots(), Some(ca.identity("one.test"))).await.unwrap();
        (Client::open(channel.clone(), "one.test").await.unwrap(), channel, relayed)
    };
    let mut connected = open().await;
    assert!(connected.0.next().await.unwrap().resources.is_empty());

    source.is_lost.store(true, Ordering::Relaxed);
    for (mut client, _channel, relayed) in [connected, open().await] {
        let status = client.next().await.unwrap_err();
        let expected = (Code::Unavailable, "this controller's view of the cluster is not current");
        assert_eq!((status.code(), status.message()), expected);
        tokio::time::timeout(Duration::from_secs(20), relayed).await.unwrap().unwrap();
    }
}
