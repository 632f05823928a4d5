//! Pebble, Let's Encrypt's ACME server for tests. It resolves [`HOST`] to loopback, and no other name.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;

use portcullis_e2e::http::Response;
use portcullis_e2e::{TestCa, ports};
use portcullis_testkit::dns::DnsServer;
use portcullis_testkit::{backend, wait_for};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::json;

use super::{HOST, connect, loopback};

/// A running Pebble, killed when dropped.
pub(super) struct Pebble {
    child: Child,
    log: PathBuf,
    management: SocketAddr,
    /// The CA of its own HTTPS server.
    server_ca: TestCa,
    pub(super) directory: String,
    /// The file with the certificate of `server_ca`.
    pub(super) ca_bundle: PathBuf,
    /// The ports on which it validates challenges.
    pub(super) http_port: u16,
    pub(super) https_port: u16,
}

impl Pebble {
    /// Starts a CA whose certificates are valid for this many seconds.
    /// With `hmac_key`, it requires an external account with the ID `kid`.
    pub(super) fn start(folder: &Path, lifetime: u32, hmac_key: Option<&str>) -> Pebble {
        Pebble::with_dns(folder, lifetime, hmac_key, dns_over_tcp())
    }

    /// The same, with a DNS server of the test's own.
    pub(super) fn with_dns(folder: &Path, lifetime: u32, hmac_key: Option<&str>, dns: SocketAddr) -> Pebble {
        let [api, management, http_port, https_port] = [(); 4].map(|()| ports::free());
        let server_ca = TestCa::default();
        let server = server_ca.issue(&["localhost"]);
        let write = |name: &str, text: &str| {
            fs::write(folder.join(name), text).unwrap();
            folder.join(name)
        };
        let config = json!({"pebble": {
            "listenAddress": loopback(api), "managementListenAddress": loopback(management),
            "certificate": write("pebble.crt", &server.certificate), "privateKey": write("pebble.key", &server.key),
            "httpPort": http_port, "tlsPort": https_port,
            "externalAccountBindingRequired": hmac_key.is_some(), "externalAccountMACKeys": hmac_key.map(|key| json!({"kid": key})),
            "keyAlgorithm": "ecdsa", "profiles": {"default": {"validityPeriod": lifetime}},
        }});
        let log = folder.join("pebble.log");
        let output = File::create(&log).unwrap();
        let child = Command::new(portcullis_golang::pebble().unwrap())
            .arg("-config")
            .arg(write("pebble.json", &config.to_string()))
            .args(["-dnsserver", &dns.to_string()])
            // Every order validates a challenge, at once.
            .envs([("PEBBLE_VA_NOSLEEP", "1"), ("PEBBLE_AUTHZREUSE", "0"), ("PEBBLE_WFE_NONCEREJECT", "0")])
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .unwrap();
        let (directory, ca_bundle) =
            (format!("https://localhost:{api}/dir"), write("ca.pem", &server_ca.pem()));
        let management = loopback(management);
        let pebble =
            Pebble { child, log, management, server_ca, directory, ca_bundle, http_port, https_port };
        wait_for("Pebble", || TcpStream::connect(loopback(api)).and(TcpStream::connect(management)));
        pebble
    }

    /// The root of the certificates that it issues.
    pub(super) fn roots(&self) -> Arc<RootCertStore> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(&self.manage("GET /roots/0", "").body).unwrap()).unwrap();
        Arc::new(roots)
    }

    pub(super) fn root_pem(&self) -> String {
        self.manage("GET /roots/0", "").text()
    }

    /// Suggests by ARI that the first certificate of this PEM chain be renewed at once.
    pub(super) fn ask_for_renewal(&self, chain: &str) {
        let window =
            json!({"suggestedWindow": {"start": "2020-01-01T00:00:00Z", "end": "2020-01-02T00:00:00Z"}});
        let body = json!({"certificate": chain, "ariResponse": window.to_string()});
        self.manage("POST /set-renewal-info/", &body.to_string());
    }

    /// How many lines of its log contain `text`.
    pub(super) fn logged(&self, text: &str) -> usize {
        fs::read_to_string(&self.log).unwrap().lines().filter(|line| line.contains(text)).count()
    }

    pub(super) fn stop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    fn manage(&self, request: &str, body: &str) -> Response {
        let (mut connection, _) = connect(self.management, "localhost", &self.server_ca.roots()).unwrap();
        let request = format!(
            "{request} HTTP/1.1\r\nHost: localhost\r\nUser-Agent: test\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        connection.send(request.as_bytes()).unwrap();
        let response = connection.receive("GET").unwrap();
        assert_eq!(response.status, 200, "{}", response.text());
        response
    }
}

impl Drop for Pebble {
    fn drop(&mut self) {
        self.stop();
    }
}

/// A DNS server for [`HOST`] behind a relay from TCP, which is all that Pebble speaks (RFC 1035 §4.2.2).
fn dns_over_tcp() -> SocketAddr {
    let dns = DnsServer::start(loopback(0), 60);
    dns.set(HOST, &["127.0.0.1"]);
    backend::spawn(move |mut stream| {
        let mut length = [0; 2];
        stream.read_exact(&mut length).unwrap();
        let mut query = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut query).unwrap();
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        socket.send_to(&query, dns.address).unwrap();
        let mut response = [0; 512];
        let length = socket.recv(&mut response).unwrap();
        stream
            .write_all(&[&u16::try_from(length).unwrap().to_be_bytes(), &response[..length]].concat())
            .unwrap();
    })
}
