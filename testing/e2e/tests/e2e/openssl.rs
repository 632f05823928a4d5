//! OpenSSL as the issuer of certificates, and as a TLS client and server.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};
use std::thread;

use tempfile::TempDir;

/// The subjectAltName of every leaf certificate, except X.509 v1, which has none.
pub(crate) const LEAF_HOSTNAME: &str = "app.test";

/// A kind of certificate, which is X.509 v3 unless it is `V1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CertKind {
    Rsa,
    P256,
    P384,
    P521,
    Ed25519,
    /// X.509 v1, with an RSA key.
    V1,
    /// RSA with too few bits.
    Rsa1024,
    /// An RSA key in a certificate that is signed with SHA-1.
    Sha1,
}

impl CertKind {
    /// The kinds that are supported.
    pub(crate) const ALL: [CertKind; 6] =
        [CertKind::Rsa, CertKind::P256, CertKind::P384, CertKind::P521, CertKind::Ed25519, CertKind::V1];

    /// A name for files and objects.
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    fn new_key(self) -> &'static str {
        match self {
            CertKind::Rsa | CertKind::V1 | CertKind::Sha1 => "rsa:2048",
            CertKind::Rsa1024 => "rsa:1024",
            CertKind::P256 => "ec -pkeyopt ec_paramgen_curve:P-256",
            CertKind::P384 => "ec -pkeyopt ec_paramgen_curve:P-384",
            CertKind::P521 => "ec -pkeyopt ec_paramgen_curve:P-521",
            CertKind::Ed25519 => "ed25519",
        }
    }
}

/// A directory with `NAME.crt` and `NAME.key` for each certificate. OpenSSL runs in it.
pub(crate) struct Pki(TempDir);

impl Pki {
    pub(crate) fn new() -> Pki {
        Pki(tempfile::tempdir().unwrap())
    }

    /// Creates a CA, which is a root if it has no issuer.
    pub(crate) fn ca(&self, name: &str, kind: CertKind, issuer: Option<&str>) {
        self.issue(name, kind, issuer, "basicConstraints=critical,CA:true");
    }

    /// Creates a certificate for [`LEAF_HOSTNAME`].
    pub(crate) fn leaf(&self, name: &str, kind: CertKind, issuer: &str) {
        self.issue(name, kind, Some(issuer), &format!("subjectAltName=DNS:{LEAF_HOSTNAME}"));
    }

    fn issue(&self, name: &str, kind: CertKind, issuer: Option<&str>, extension: &str) {
        let issuer = issuer.map_or_default(|ca| format!("-CA {ca}.crt -CAkey {ca}.key"));
        let version = match kind {
            // Before OpenSSL 3.2, a certificate without extensions is v1.
            CertKind::V1 if self.run("req -help").contains("-x509v1") => "-x509v1".to_owned(),
            CertKind::V1 => "-x509".to_owned(),
            CertKind::Sha1 => format!("-x509 -sha1 -addext {extension}"),
            _ => format!("-x509 -addext {extension}"),
        };
        let key = format!("-newkey {} -nodes -keyout {name}.key", kind.new_key());
        self.run(&format!("req -config /dev/null {version} {key} {issuer} -subj /CN={name} -out {name}.crt"));
        let text = self.run(&format!("x509 -in {name}.crt -noout -text"));
        assert_eq!(text.contains("Version: 1 "), kind == CertKind::V1, "{text}");
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new("openssl");
        command.args(arguments.split_whitespace()).current_dir(self.0.path());
        command
    }

    fn run(&self, arguments: &str) -> String {
        let output = self.command(arguments).output().expect("openssl is installed");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "openssl {arguments}: {text}");
        text
    }

    pub(crate) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    /// The manifest of a Secret with this certificate and key.
    pub(crate) fn secret(&self, name: &str) -> String {
        let [chain, key] = ["crt", "key"].map(|suffix| self.read(&format!("{name}.{suffix}")));
        format!(
            "---\napiVersion: v1\nkind: Secret\nmetadata: {{name: {name}}}\n\
             stringData: {{tls.crt: {chain:?}, tls.key: {key:?}}}\n"
        )
    }

    /// The manifest of a ConfigMap with this CA.
    pub(crate) fn config_map(&self, name: &str) -> String {
        let ca = self.read(&format!("{name}.crt"));
        format!(
            "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata: {{ca.crt: {ca:?}}}\n"
        )
    }

    /// Sends a GET request with `s_client`. Returns the status line, which is empty if the handshake fails.
    pub(crate) fn get(&self, port: u16, host: &str, arguments: &str) -> String {
        let connect = format!("-connect 127.0.0.1:{port} -servername {host}");
        let mut client = self.command(&format!("s_client -quiet -verify_return_error {connect} {arguments}"));
        let mut client = client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        let _ = client.stdin.take().unwrap().write_all(request.as_bytes()); // it may have failed already
        let status_line = BufReader::new(client.stdout.take().unwrap()).lines().next();
        let _ = client.kill();
        client.wait().unwrap();
        status_line.transpose().unwrap().unwrap_or_default()
    }

    /// Starts `s_server` with this certificate. It responds to requests with a description of the session.
    pub(crate) fn serve(&self, name: &str, arguments: &str) -> Server {
        let arguments =
            format!("s_server -www -accept 127.0.0.1:0 -cert {name}.crt -key {name}.key {arguments}");
        let mut child = self.command(&arguments).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let port = |line: String| line.strip_prefix("ACCEPT 127.0.0.1:")?.parse().ok();
        let port = output.by_ref().lines().map_while(Result::ok).find_map(port);
        thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        Server { child, port: port.expect("s_server listens") }
    }
}

/// A running `s_server`, killed when dropped.
pub(crate) struct Server {
    child: Child,
    pub(crate) port: u16,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
