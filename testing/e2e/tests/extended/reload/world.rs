//! The resources under load and the changes made to them.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use portcullis_e2e::files::replace;
use portcullis_e2e::http::Connection;
use portcullis_e2e::{Backend, Portcullis, ports};
use portcullis_testkit::{CertAndKey, TestCa};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use tempfile::TempDir;

use crate::reload::reload_deadline;
use crate::reload::versions::{Aspect, History};

/// The host under load.
pub(crate) const HOST: &str = "load.test";
/// Endpoint version N is the backend N modulo this.
pub(crate) const BACKENDS: usize = 3;

/// A change; all but [`Change::Bystander`] hit what is under load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// The route's filter.
    Route,
    /// The only endpoint of its Service.
    Endpoint,
    /// The certificate of the listener.
    Certificate,
    /// Another listener on the same port is added or removed, which rewrites the Gateway under load.
    Listener,
    /// A route for another host is added or removed.
    Bystander,
}

impl Change {
    /// The nth change, from a repeating cycle of eight.
    pub(crate) fn nth(number: usize) -> Change {
        use Change::{Bystander, Certificate, Endpoint, Listener, Route};
        [Route, Endpoint, Bystander, Route, Certificate, Endpoint, Listener, Route][number % 8]
    }
}

/// Serializes the load tests, which must not run at once.
pub(crate) fn lock_serial() -> MutexGuard<'static, ()> {
    static SERIAL: Mutex<()> = Mutex::new(());
    SERIAL.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A running proxy and what it serves.
pub(crate) struct Fixture {
    folder: TempDir,
    history: Arc<History>,
    backends: Vec<Backend>,
    ca: TestCa,
    certificate: CertAndKey,
    http: u16,
    https: u16,
    has_extra_listener: bool,
    /// The connection on which a change is polled until it is served.
    probe: Option<Connection<TcpStream>>,
    _program: Option<Portcullis>,
}

impl Fixture {
    /// Writes the first versions and starts the proxy.
    pub(crate) fn start(history: Arc<History>) -> Fixture {
        let ca = TestCa::default();
        let certificate = ca.issue(&[HOST]);
        let backends = (0..BACKENDS).map(|number| Backend::named(&number.to_string())).collect();
        let folder = tempfile::tempdir().unwrap();
        let (http, https) = (ports::free(), ports::free());
        let mut fixture = Fixture {
            folder,
            history,
            backends,
            ca,
            certificate,
            http,
            https,
            has_extra_listener: false,
            probe: None,
            _program: None,
        };
        fixture.write("gateway.yaml", &fixture.gateway());
        fixture.write("certificate.yaml", &fixture.certificate.secret("certificate"));
        let route = fixture.history.write(Aspect::Route);
        fixture.write("route.yaml", &route_at(route));
        let endpoint = fixture.history.write(Aspect::Endpoint);
        fixture.write("service.yaml", &fixture.service(endpoint));
        fixture._program = Some(Portcullis::run(fixture.folder.path(), ["--workers", "2"]));
        fixture.probe = Some(Connection::open(fixture.http()).unwrap());
        fixture
    }

    /// The plaintext listener's address.
    pub(crate) fn http(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.http))
    }

    /// The TLS listener's address.
    pub(crate) fn https(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.https))
    }

    /// The CA of its certificates.
    pub(crate) fn ca(&self) -> &TestCa {
        &self.ca
    }

    /// Makes a change and waits until it is served.
    pub(crate) fn apply(&mut self, change: Change) {
        match change {
            Change::Route => self.change(Aspect::Route, "route.yaml", |_, version| route_at(version)),
            Change::Endpoint => self.change(Aspect::Endpoint, "service.yaml", Fixture::service),
            Change::Certificate => self.change_certificate(),
            Change::Listener => self.change_listener(),
            Change::Bystander => self.change_bystander(),
        }
    }

    /// Writes the next version of the route or endpoint and waits until it is served. `history` records both events,
    /// so that the clients can tell which versions a response may show.
    fn change(&mut self, aspect: Aspect, file: &str, text: impl Fn(&Fixture, usize) -> String) {
        let version = self.history.write(aspect);
        let text = text(self, version);
        self.write(file, &text);
        self.until(&format!("{aspect:?} {version}"), |response| match aspect {
            Aspect::Route => response.header("x-route") == Some(&version.to_string()),
            Aspect::Endpoint => response.text() == (version % BACKENDS).to_string(),
        });
        self.history.served(aspect);
    }

    fn change_certificate(&mut self) {
        self.certificate = self.ca.issue(&[HOST]);
        self.write("certificate.yaml", &self.certificate.secret("certificate"));
        let end = reload_deadline();
        while self.presented_certificate() != self.certificate.der {
            assert!(Instant::now() < end, "the new certificate is not presented");
        }
    }

    fn presented_certificate(&self) -> rustls::pki_types::CertificateDer<'static> {
        let name = ServerName::try_from(HOST).unwrap();
        let client = ClientConnection::new(self.ca.client(&[b"http/1.1"]), name).unwrap();
        let mut stream = StreamOwned::new(client, TcpStream::connect(self.https()).unwrap());
        while stream.conn.is_handshaking() {
            stream.conn.complete_io(&mut stream.sock).unwrap();
        }
        stream.conn.peer_certificates().unwrap()[0].clone()
    }

    fn change_listener(&mut self) {
        self.has_extra_listener = !self.has_extra_listener;
        self.write("gateway.yaml", &self.gateway());
        // `beside.test` matches only the extra `*.test` listener, where its route responds with 302.
        let expected = if self.has_extra_listener { 302 } else { 404 };
        self.until_status("beside.test", expected);
    }

    fn change_bystander(&mut self) {
        let path = self.folder.path().join("bystander.yaml");
        let expected = if path.exists() {
            std::fs::remove_file(&path).unwrap();
            404
        } else {
            self.write("bystander.yaml", &redirect("bystander", "bystander.test", "load"));
            302
        };
        self.until_status("bystander.test", expected);
    }

    fn until(&mut self, what: &str, served: impl Fn(&portcullis_e2e::http::Response) -> bool) {
        let end = reload_deadline();
        let probe = self.probe.as_mut().unwrap();
        while !served(&probe.get(HOST, "/").unwrap()) {
            assert!(Instant::now() < end, "{what} is not served");
            std::thread::sleep(Duration::from_micros(500));
        }
    }

    fn until_status(&mut self, host: &str, status: u16) {
        let end = reload_deadline();
        let probe = self.probe.as_mut().unwrap();
        while probe.get(host, "/").unwrap().status != status {
            assert!(Instant::now() < end, "{host} does not respond {status}");
            std::thread::sleep(Duration::from_micros(500));
        }
    }

    /// Writes a file atomically, by renaming a temporary one.
    pub(crate) fn write(&self, name: &str, text: &str) {
        replace(&self.folder.path().join(name), text);
    }

    fn gateway(&self) -> String {
        let extra_listener = if self.has_extra_listener {
            format!("  - {{name: beside, port: {}, protocol: HTTP, hostname: '*.test'}}\n", self.http)
        } else {
            String::new()
        };
        format!(
            "apiVersion: gateway.networking.k8s.io/v1\nkind: GatewayClass\nmetadata: {{name: load}}\n\
             spec: {{controllerName: portcullis.dev/gateway-controller}}\n---\n\
             apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nmetadata: {{name: load}}\nspec:\n  \
             gatewayClassName: load\n  listeners:\n  \
             - {{name: load, port: {http}, protocol: HTTP, hostname: {HOST}}}\n  \
             - {{name: other, port: {http}, protocol: HTTP, hostname: bystander.test}}\n{extra_listener}  \
             - {{name: https, port: {https}, protocol: HTTPS, hostname: {HOST}, \
             tls: {{certificateRefs: [{{name: certificate}}]}}}}\n---\n{route}",
            http = self.http,
            https = self.https,
            route = redirect("beside", "beside.test", "load"),
        )
    }

    fn service(&self, version: usize) -> String {
        let port = self.backends[version % BACKENDS].address.port();
        format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: load}}\nspec: {{ports: [{{name: http, port: 80}}]}}\n---\n\
             apiVersion: discovery.k8s.io/v1\nkind: EndpointSlice\nmetadata:\n  name: load-1\n  \
             labels: {{kubernetes.io/service-name: load}}\naddressType: IPv4\n\
             endpoints: [{{addresses: [127.0.0.1], conditions: {{ready: true}}}}]\n\
             ports: [{{name: http, port: {port}}}]\n"
        )
    }
}

fn route_at(version: usize) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: load}}\nspec:\n  \
         parentRefs: [{{name: load}}]\n  hostnames: [{HOST}]\n  rules:\n  - filters:\n    \
         - type: ResponseHeaderModifier\n      responseHeaderModifier: {{set: [{{name: x-route, value: '{version}'}}]}}\n    \
         backendRefs: [{{name: load, port: 80}}]\n"
    )
}

fn redirect(name: &str, host: &str, gateway: &str) -> String {
    format!(
        "apiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\nspec:\n  \
         parentRefs: [{{name: {gateway}}}]\n  hostnames: [{host}]\n  rules:\n  - filters:\n    \
         - {{type: RequestRedirect, requestRedirect: {{hostname: elsewhere.test}}}}\n"
    )
}
