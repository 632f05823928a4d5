//! Real clients and servers on either side of both engines: git, WebDAV, oauth2-proxy, Node.js and Python application servers,
//! and peers of HTTP/2 and gRPC.
//!
//! `cargo xtask test --all` installs the programs.

mod app_servers;
mod git;
mod http2_peers;
mod nginx_locations;
mod oauth2_proxy;
mod single_page_application;
mod webdav;

use std::fs;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use portcullis_e2e::{Portcullis, TestCa, manifests, ports};
use portcullis_testkit::wait_for;
use tempfile::TempDir;

/// Whether these programs are installed. If not, reports the test as skipped.
fn are_installed(programs: &[&str]) -> bool {
    let is_missing = |program: &str| {
        command(program).arg("-h").output().is_err_and(|error| error.kind() == ErrorKind::NotFound)
    };
    let Some(missing) = programs.iter().find(|program| is_missing(program)) else { return true };
    portcullis_workspace::skip::report(format!("{missing} is not installed"));
    false
}

/// A command that is also looked for in `/usr/sbin`, and that uses no forward proxy.
fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin";
    command.env("PATH", path).env("no_proxy", "*").stdin(Stdio::null());
    command
}

/// Runs a command that must succeed.
fn run_ok(command: &mut Command) -> Output {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    output
}

/// Bytes that do not compress.
fn random_bytes(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    fastrand::fill(&mut bytes);
    bytes
}

/// A child process, terminated when dropped.
struct Process(Child);

impl Process {
    /// Starts a server and waits until it accepts connections at this port.
    fn serve(command: &mut Command, port: u16) -> Process {
        let server = Process(command.spawn().unwrap());
        wait_for("the server listens", || TcpStream::connect((Ipv4Addr::LOCALHOST, port)));
        server
    }

    /// Starts nginx in `folder`, with these top-level directives and these in its `http` block.
    fn nginx(folder: &Path, port: u16, main: &str, http: &str) -> Process {
        let temporary = ["client_body", "fastcgi", "proxy", "scgi", "uwsgi"];
        let temporary = temporary.map(|name| format!("{name}_temp_path {name};")).concat();
        let config = format!(
            "{main} daemon off; master_process off; pid nginx.pid; events {{}}
             http {{ access_log off; client_max_body_size 0; {temporary} {http} }}"
        );
        fs::write(folder.join("nginx.conf"), config).unwrap();
        Process::serve(command("nginx").args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder), port)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // SIGTERM, unlike SIGKILL, lets a server stop its workers.
        let _ = Command::new("kill").args(["-TERM", &self.0.id().to_string()]).status();
        let _ = self.0.wait();
    }
}

/// A way for a client to reach the gateway.
#[derive(Debug)]
struct Frontend {
    /// The scheme and authority.
    origin: String,
    /// `1.1` or `2`.
    version: &'static str,
    ca_file: PathBuf,
}

/// A response as curl received it.
struct Response {
    status: u16,
    /// All heads and trailers, in lower case.
    headers: String,
    body: Vec<u8>,
}

impl Response {
    fn values(&self, name: &str) -> Vec<&str> {
        self.headers.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).collect()
    }
}

impl Frontend {
    fn curl(&self, target: &str) -> Command {
        let mut curl = command("curl");
        curl.args(["-q", "--silent", "--show-error", "--globoff", "--max-time", "60", "--cacert"])
            .arg(&self.ca_file);
        curl.arg(format!("--http{}", self.version)).arg(format!("{}{target}", self.origin));
        curl
    }

    /// Sends a request with these further arguments of curl.
    fn request(&self, target: &str, arguments: &[&str]) -> Response {
        let output = run_ok(self.curl(target).args(["--dump-header", "/dev/stderr"]).args(arguments));
        let headers = String::from_utf8_lossy(&output.stderr).to_lowercase();
        let prefix = format!("http/{} ", self.version);
        let status =
            headers.lines().rev().find_map(|line| line.strip_prefix(&prefix)?.get(..3)?.parse().ok());
        let status = status.unwrap_or_else(|| panic!("no {prefix}status in {headers}"));
        Response { status, headers, body: output.stdout }
    }
}

/// A gateway that sends every request to one backend.
struct Gateway {
    /// Plaintext HTTP/1.1, then HTTP/1.1 and HTTP/2 over TLS.
    frontends: [Frontend; 3],
    _process: Portcullis,
    _folder: TempDir,
}

impl Gateway {
    fn start(backend: u16, engine: &[&str]) -> Gateway {
        let (http, https, ca) = (ports::free(), ports::free(), TestCa::default());
        let gateway = manifests::gateway(&format!(
            "{{name: http, protocol: HTTP, port: {http}}}, \
             {{name: https, protocol: HTTPS, port: {https}, tls: {{certificateRefs: [{{name: site}}]}}}}"
        ));
        let (route, secret) =
            (manifests::prefix("app", "/", backend), ca.issue(&["127.0.0.1"]).secret("site"));
        let folder = tempfile::tempdir().unwrap();
        let (file, ca_file) = (folder.path().join("all.yaml"), folder.path().join("ca.pem"));
        fs::write(&file, format!("{gateway}{route}---\n{secret}")).unwrap();
        fs::write(&ca_file, ca.pem()).unwrap();
        let frontends = [("http", http, "1.1"), ("https", https, "1.1"), ("https", https, "2")];
        let frontends = frontends.map(|(scheme, port, version)| Frontend {
            origin: format!("{scheme}://127.0.0.1:{port}"),
            version,
            ca_file: ca_file.clone(),
        });
        Gateway { frontends, _process: Portcullis::run(&file, engine), _folder: folder }
    }
}

/// Runs a check with each engine in front of the backend at this port.
fn on_both_engines(backend: u16, mut check: impl FnMut(&Gateway)) {
    eprintln!("native engine");
    check(&Gateway::start(backend, &[]));
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    eprintln!("Envoy");
    check(&Gateway::start(backend, &["--envoy", envoy.to_str().unwrap()]));
}

/// Runs a check on every frontend of both engines.
fn on_every_frontend(backend: u16, mut check: impl FnMut(&Frontend)) {
    on_both_engines(backend, |gateway| {
        for frontend in &gateway.frontends {
            eprintln!("{} with HTTP/{}", frontend.origin, frontend.version);
            check(frontend);
        }
    });
}
