//! HTTP/3 on a Gateway: the protocol `microgateway.airlock.com/http3`.

use std::{
    fs,
    future::poll_fn,
    net::{Ipv4Addr, SocketAddr},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::{Buf, Bytes};
use h3::client::SendRequest;
use h3_quinn::OpenStreams;
use portcullis_testkit::wait_for_async;
use quinn::{Endpoint, crypto::rustls::QuicClientConfig};
use rustls::{ClientConfig, RootCertStore, client::Resumption};
use serde_json::{Value, json};
use tokio::{task::JoinHandle, time::timeout};

use crate::controller::{
    certificates::{Tls, secret},
    fixture::{Fixture, TIMEOUT, condition_status, status},
    site::{SITE, route},
};

const HOST: &str = "tls.example";

/// An HTTP/3 connection.
struct Connection {
    _endpoint: Endpoint,
    requests: SendRequest<OpenStreams, Bytes>,
}

impl Connection {
    /// Connects to port 443 of an address, trusting these roots.
    async fn open(address: &str, roots: &Arc<RootCertStore>) -> Result<Connection, String> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let mut config = config.unwrap().with_root_certificates(Arc::clone(roots)).with_no_client_auth();
        config.alpn_protocols = vec![b"h3".to_vec()];
        config.resumption = Resumption::disabled(); // a resumed session presents no certificate
        let config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(config).unwrap()));
        let endpoint = Endpoint::client((Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
        let to = SocketAddr::new(address.parse().unwrap(), 443);
        let connecting = endpoint.connect_with(config, to, HOST).unwrap();
        let Ok(connected) = timeout(TIMEOUT, connecting).await else {
            return Err("no handshake".to_owned());
        };
        let quic = h3_quinn::Connection::new(connected.map_err(|error| error.to_string())?);
        let opened = h3::client::new(quic).await;
        let (mut driver, requests) = opened.map_err(|error| error.to_string())?;
        tokio::spawn(async move { poll_fn(|cx| driver.poll_close(cx)).await });
        Ok(Connection { _endpoint: endpoint, requests })
    }

    /// The status and body of a response; `None` if the connection accepts no more requests.
    async fn get(&mut self) -> Option<Result<(u16, Vec<u8>), String>> {
        let request = http::Request::get(format!("https://{HOST}/")).body(()).unwrap();
        let mut stream = self.requests.send_request(request).await.ok()?;
        let response = async {
            stream.finish().await?;
            let status = stream.recv_response().await?.status().as_u16();
            let mut body = Vec::new();
            while let Some(mut data) = stream.recv_data().await? {
                body.extend_from_slice(&data.copy_to_bytes(data.remaining()));
            }
            Ok((status, body))
        };
        let response = timeout(TIMEOUT, response).await;
        let failed = |error: h3::error::StreamError| error.to_string();
        Some(response.unwrap_or_else(|_| panic!("no response within {TIMEOUT:?}")).map_err(failed))
    }
}

/// A client that sends requests continuously and reconnects when its connection accepts no more.
struct TrafficLoop {
    should_stop: Arc<AtomicBool>,
    successes: Arc<AtomicU64>,
    task: JoinHandle<(Vec<String>, usize)>,
}

impl TrafficLoop {
    fn start(address: &str, roots: Arc<RootCertStore>) -> TrafficLoop {
        let (should_stop, successes) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (stop_flag, count, address) =
            (Arc::clone(&should_stop), Arc::clone(&successes), address.to_owned());
        let task = tokio::spawn(async move {
            let (mut failures, mut connections) = (Vec::new(), 0);
            while !stop_flag.load(Ordering::Relaxed) {
                connections += 1;
                let mut connection = match Connection::open(&address, &roots).await {
                    Ok(connection) => connection,
                    Err(error) => {
                        failures.push(error);
                        continue;
                    }
                };
                while !stop_flag.load(Ordering::Relaxed) {
                    match connection.get().await {
                        Some(Ok((200, _))) => drop(count.fetch_add(1, Ordering::Relaxed)),
                        Some(other) => failures.push(format!("{other:?}")),
                        None => break,
                    }
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
            }
            (failures, connections)
        });
        TrafficLoop { should_stop, successes, task }
    }

    /// Waits until `additional` further requests have succeeded.
    async fn wait_for_successes(&self, additional: u64) {
        let before = self.successes.load(Ordering::Relaxed);
        let served = async || (self.successes.load(Ordering::Relaxed) >= before + additional).then_some(());
        wait_for_async("requests are served", served).await;
    }

    /// Stops the client. Returns the failures and the number of connections used.
    async fn stop(self) -> (Vec<String>, usize) {
        self.should_stop.store(true, Ordering::Relaxed);
        self.task.await.unwrap()
    }
}

/// Serves [`HOST`] with a certificate from the site; returns the Gateway's address.
async fn serve(fixture: &mut Fixture, tls: &Tls) -> String {
    let address = fixture.serve_site().await;
    fixture.cluster.apply(&secret(SITE, "certificate", tls)).unwrap();
    fixture.cluster.apply(&format!("{GATEWAY}---\n{}", route("tls", HOST))).unwrap();
    fixture.accepted(SITE, "tls").await;
    wait_for_async("HTTP/3 is served", async || Connection::open(&address, tls.roots()).await.ok()).await;
    address
}

/// The listener's entry in the Gateway's status, once it has a route.
async fn listener(fixture: &Fixture) -> Value {
    let has_route = |status: &Value| listener_of(status)["attachedRoutes"] == 1;
    let gateway =
        fixture.wait_for_status("Gateway", SITE, "web", "the parent of a route over HTTP/3", has_route).await;
    listener_of(status(&gateway)).clone()
}

fn listener_of(status: &Value) -> &Value {
    let listeners = status["listeners"].as_array();
    listeners.into_iter().flatten().find(|listener| listener["name"] == "h3").unwrap_or(&Value::Null)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_http3_listener_serves_and_reports_its_status() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let tls = Tls::self_signed(HOST);
    let address = serve(&mut fixture, &tls).await;
    let listener_status = listener(&fixture).await;
    for condition in ["Accepted", "Programmed", "ResolvedRefs"] {
        assert_eq!(
            condition_status(&listener_status, condition),
            Some("True"),
            "{condition}: {listener_status:#}"
        );
    }
    assert_ne!(condition_status(&listener_status, "Conflicted"), Some("True"), "{listener_status:#}");
    let group = "gateway.networking.k8s.io";
    let kinds = json!([{"group": group, "kind": "HTTPRoute"}, {"group": group, "kind": "GRPCRoute"}]);
    assert_eq!(listener_status["supportedKinds"], kinds);

    let mut connection = Connection::open(&address, tls.roots()).await.unwrap();
    let (status, body) = connection.get().await.unwrap().unwrap();
    let echoed: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!((status, &echoed["path"]), (200, &json!("/")), "{echoed:#}");
    let other = Tls::self_signed(HOST);
    assert!(
        Connection::open(&address, other.roots()).await.is_err(),
        "the listener presents only its own certificate"
    );

    let folder = tempfile::tempdir().unwrap();
    let trusted = folder.path().join("ca.pem");
    fs::write(&trusted, tls.pem()).unwrap();
    for version in ["--http1.1", "--http2"] {
        let output = Command::new("curl")
            .args(["-sS", version, "-o", "/dev/null", "-w", "%{response_code} %header{alt-svc}", "--cacert"])
            .arg(&trusted)
            .args(["--resolve", &format!("{HOST}:443:{address}"), &format!("https://{HOST}/")])
            .output()
            .unwrap();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            "200 h3=\":443\"; ma=86400",
            "{version}: {output:?}"
        );
    }
}

/// Connected clients get a GOAWAY and lose no request. New connections get the new certificate.
#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_secret_fails_no_request() {
    let Some(mut fixture) = Fixture::start().await else { return };
    let certificates: Vec<Tls> = (0..4).map(|_| Tls::self_signed(HOST)).collect();
    let address = serve(&mut fixture, &certificates[0]).await;
    let mut all = RootCertStore::empty();
    all.roots.extend(certificates.iter().flat_map(|tls| tls.roots().roots.clone()));
    let traffic = TrafficLoop::start(&address, Arc::new(all));
    traffic.wait_for_successes(50).await;
    for pair in certificates.windows(2) {
        let [previous, next] = pair else { continue };
        fixture.cluster.apply(&secret(SITE, "certificate", next)).unwrap();
        wait_for_async("the new certificate is presented", async || {
            Connection::open(&address, next.roots()).await.ok()
        })
        .await;
        assert!(
            Connection::open(&address, previous.roots()).await.is_err(),
            "the previous certificate is still presented"
        );
        traffic.wait_for_successes(100).await;
    }
    let (failures, connections) = traffic.stop().await;
    assert_eq!(failures, Vec::<String>::new());
    assert_eq!(connections, certificates.len(), "one for each certificate");
    assert_eq!(listener(&fixture).await["attachedRoutes"], 1);
}

const GATEWAY: &str = "apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {namespace: site, name: web}
spec:
  gatewayClassName: portcullis
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - name: h3
    protocol: microgateway.airlock.com/http3
    port: 443
    hostname: tls.example
    tls: {certificateRefs: [{name: certificate}]}
";
