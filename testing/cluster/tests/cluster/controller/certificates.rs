//! Listener certificates in Secrets.

use std::sync::Arc;

use portcullis_testkit::{CertAndKey, wait_for_async};
use rustls::{
    ClientConfig, ConfigBuilder, RootCertStore,
    client::{Resumption, WantsClientCert},
    pki_types::ServerName,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::controller::{
    fixture::{Fixture, TIMEOUT},
    site::{SITE, route},
};

/// A certificate, its key, and a client that trusts only that certificate.
pub(crate) struct Tls {
    host: String,
    certificate: String,
    key: String,
    roots: Arc<RootCertStore>,
    connector: TlsConnector,
}

impl Tls {
    /// Generates a self-signed certificate for a host.
    pub(crate) fn self_signed(host: &str) -> Self {
        let certified = CertAndKey::self_signed(&[host]);
        let mut roots = RootCertStore::empty();
        roots.add(certified.der.clone()).unwrap();
        let roots = Arc::new(roots);
        Self {
            host: host.to_owned(),
            certificate: certified.certificate,
            key: certified.key,
            connector: connector(client(&roots).with_no_client_auth()),
            roots,
        }
    }

    /// The same certificate, with a client that presents `identity`.
    pub(crate) fn with_client(&self, identity: &CertAndKey) -> Self {
        let key = identity.private_key();
        let chain = vec![identity.der.clone()];
        let config = client(&self.roots).with_client_auth_cert(chain, key).unwrap();
        Self {
            host: self.host.clone(),
            certificate: self.certificate.clone(),
            key: self.key.clone(),
            roots: Arc::clone(&self.roots),
            connector: connector(config),
        }
    }

    /// A trust store with only this certificate.
    pub(crate) fn roots(&self) -> &Arc<RootCertStore> {
        &self.roots
    }

    /// The certificate, as PEM.
    pub(crate) fn pem(&self) -> &str {
        &self.certificate
    }

    /// Connects to port 443. Succeeds only if the server presents this certificate.
    pub(crate) async fn connect_tls(&self, address: &str) -> Result<TlsStream<TcpStream>, String> {
        let connect = async {
            let stream = TcpStream::connect((address, 443)).await?;
            let name = ServerName::try_from(self.host.clone()).unwrap();
            self.connector.connect(name, stream).await
        };
        match timeout(TIMEOUT, connect).await {
            Ok(connected) => connected.map_err(|error| error.to_string()),
            Err(_) => Err("no handshake in time".to_owned()),
        }
    }
}

/// A client that trusts only these roots.
fn client(roots: &Arc<RootCertStore>) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    config.unwrap().with_root_certificates(Arc::clone(roots))
}

fn connector(mut config: ClientConfig) -> TlsConnector {
    config.resumption = Resumption::disabled(); // a resumed session presents no certificate
    TlsConnector::from(Arc::new(config))
}

/// The Secret that holds a certificate.
pub(crate) fn secret(namespace: &str, name: &str, tls: &Tls) -> String {
    let indented = |pem: &str| pem.lines().map(|line| format!("    {line}\n")).collect::<String>();
    format!(
        "apiVersion: v1
kind: Secret
metadata: {{namespace: {namespace}, name: {name}}}
type: kubernetes.io/tls
stringData:
  tls.crt: |
{}  tls.key: |
{}",
        indented(&tls.certificate),
        indented(&tls.key)
    )
}

/// A replaced Secret is served to new connections, and existing connections stay open.
#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_secret_applies_to_new_connections_and_closes_none() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let address = fixture.serve_site().await;
    let mut previous = Tls::self_signed("tls.example");
    fixture.cluster.apply(&secret(SITE, "certificate", &previous)).unwrap();
    fixture.cluster.apply(&format!("{GATEWAY}---\n{}", route("tls", "tls.example"))).unwrap();
    fixture.accepted(SITE, "tls").await;
    let mut connections = Vec::new();
    connections.push(
        wait_for_async("the first certificate is presented", async || {
            previous.connect_tls(&address).await.ok()
        })
        .await,
    );
    for _ in 0..3 {
        let next = Tls::self_signed("tls.example");
        fixture.cluster.apply(&secret(SITE, "certificate", &next)).unwrap();
        connections.push(
            wait_for_async("the new certificate is presented", async || {
                next.connect_tls(&address).await.ok()
            })
            .await,
        );
        assert!(previous.connect_tls(&address).await.is_err(), "the previous certificate is still presented");
        for connection in &mut connections {
            assert_eq!(send_request(connection).await, "HTTP/1.1 200 OK");
        }
        previous = next;
    }
}

/// Sends a request and returns the status line.
pub(crate) async fn send_request(connection: &mut TlsStream<TcpStream>) -> String {
    connection.write_all(b"HEAD / HTTP/1.1\r\nHost: tls.example\r\n\r\n").await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(timeout(TIMEOUT, connection.read_u8()).await.unwrap().unwrap());
    }
    String::from_utf8_lossy(&head).lines().next().unwrap().to_owned()
}

const GATEWAY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: site, name: web}
spec:
  gatewayClassName: portcullis
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: certificate}]}}
";
