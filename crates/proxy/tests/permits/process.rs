//! A child process that runs only the proxy of one case, and reports its memory.
//!
//! The child is this binary, running the same test. It finds its case by name, and reads commands from its standard
//! input until that closes.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use std::{env, io};

use cap::Cap;
use mimalloc::MiMalloc;
use portcullis_model::{
    CaBundle, CaSet, Certificate, ListenerProtocol, Model, TlsOptions, Trust, UpstreamProtocol,
};
use portcullis_proxy::Bytes;
use serde::{Deserialize, Serialize};

use crate::case::{Case, GRPC_SERVICE, HOST, HTTP_SERVICE, Listener, Protocol};
use crate::support::model::{l4_route, origin, upstream_tls};
use crate::support::tls::{Ca, http3, https};
use crate::support::{Gateway, Rules, TestProxy, admin};

/// Counts the bytes that were requested and not yet freed, without the allocator's rounding.
#[global_allocator]
static ALLOCATOR: Cap<MiMalloc> = Cap::new(MiMalloc, usize::MAX);

/// The environment variable that marks a child, with its [`Setup`] in JSON.
const SETUP_VARIABLE: &str = "PORTCULLIS_TEST_SETUP";
/// What precedes a child's replies, among the output of the test harness.
const REPLY_PREFIX: &str = "reply: ";
const GAUGE: &str = "portcullis_memory_granted_bytes ";

/// What a child needs besides its case.
#[derive(Deserialize, Serialize)]
pub(crate) struct Setup {
    pub(crate) case: String,
    pub(crate) backend: SocketAddr,
    pub(crate) service: SocketAddr,
    /// In PEM, like the next two.
    pub(crate) ca: String,
    pub(crate) certificate: String,
    pub(crate) key: String,
}

#[derive(Deserialize, Serialize)]
enum Request {
    Addresses,
    Usage,
    RemoveConfiguration,
}

/// The memory of a proxy, in bytes, and its connections.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Usage {
    pub(crate) allocated: usize,
    /// Without code. Zero on systems without `/proc`.
    pub(crate) resident: usize,
    pub(crate) connections: u64,
}

/// The parent's handle of a child. Dropping it ends the child.
pub(crate) struct ProxyProcess {
    child: Child,
    replies: BufReader<ChildStdout>,
}

/// Where a child listens.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(crate) struct Addresses {
    pub(crate) listener: SocketAddr,
    admin: SocketAddr,
}

impl Addresses {
    /// The bytes that the proxy has granted, including what its worker has taken and not yet used.
    pub(crate) fn granted(self) -> usize {
        let (_, metrics) = admin(self.admin, "/metrics");
        let value = metrics.lines().find_map(|line| line.strip_prefix(GAUGE));
        value.unwrap().parse().unwrap()
    }
}

impl ProxyProcess {
    /// `test` is the name of a test that calls [`run_if_child`].
    pub(crate) fn start(test: &str, setup: &Setup) -> ProxyProcess {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--exact", test, "--nocapture"]);
        command.env(SETUP_VARIABLE, serde_json::to_string(setup).unwrap());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let replies = BufReader::new(child.stdout.take().unwrap());
        ProxyProcess { child, replies }
    }

    pub(crate) fn addresses(&mut self) -> Addresses {
        self.call(&Request::Addresses)
    }

    pub(crate) fn usage(&mut self) -> Usage {
        self.call(&Request::Usage)
    }

    pub(crate) fn remove_configuration(&mut self) {
        self.call::<()>(&Request::RemoveConfiguration);
    }

    fn call<T: serde::de::DeserializeOwned>(&mut self, request: &Request) -> T {
        let line = serde_json::to_string(request).unwrap() + "\n";
        self.child.stdin.as_mut().unwrap().write_all(line.as_bytes()).unwrap();
        let mut lines = self.replies.by_ref().lines().map(Result::unwrap);
        let reply = lines.find_map(|line| Some(line.split_once(REPLY_PREFIX)?.1.to_owned()));
        serde_json::from_str(&reply.expect("the proxy's process is running")).unwrap()
    }
}

impl Drop for ProxyProcess {
    fn drop(&mut self) {
        // Waiting closes the child's standard input.
        let _ = self.child.wait();
    }
}

/// In a child, runs the proxy and exits. In the parent, does nothing.
pub(crate) fn run_if_child(cases: &[Case]) {
    let Ok(setup) = env::var(SETUP_VARIABLE) else { return };
    let setup: Setup = serde_json::from_str(&setup).unwrap();
    let case = cases.iter().find(|case| case.name == setup.case).unwrap();
    let running = TestProxy::with_limits(&gateway(case, &setup), |limits| {
        // With the limit of a cgroup, the permits would include the kernel's socket buffers, and hide what they lack.
        limits.memory_bytes = Bytes(4095 << 20);

        // On a busy machine a case outlasts the defaults.
        let long = Duration::from_secs(600);
        limits.head_timeout = long;
        limits.auth_timeout = long;
        limits.mirror_timeout = long;
        limits.connect_timeout = long;
    });

    let listener = if case.client == Protocol::Http3 { running.quic() } else { running.address() };
    let addresses = Addresses { listener, admin: running.proxy.admin().unwrap() };
    for line in io::stdin().lines() {
        let reply = match serde_json::from_str(&line.unwrap()).unwrap() {
            Request::Addresses => serde_json::to_string(&addresses),
            Request::Usage => serde_json::to_string(&Usage {
                allocated: ALLOCATOR.allocated(),
                resident: resident(),
                connections: running.proxy.open_connections(),
            }),
            Request::RemoveConfiguration => {
                running.proxy.apply(&Arc::new(Model::default()));
                serde_json::to_string(&())
            }
        };
        println!("{REPLY_PREFIX}{}", reply.unwrap());
    }
    std::process::exit(0);
}

fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let Some(line) = status.lines().find_map(|line| line.strip_prefix("RssAnon:")) else { return 0 };
    line.trim().strip_suffix(" kB").unwrap().parse::<usize>().unwrap() * 1024
}

fn gateway(case: &Case, setup: &Setup) -> Gateway {
    let backend = if case.backend.protocol.is_http2() { "web-h2c" } else { "web" };
    let protocol = listener_protocol(case, setup, backend);
    let mut gateway = if case.listener == Listener::Http {
        let rules = Rules::new().to("/", backend).filters(case.filters.clone()).with_last(case.edit_rule);
        Gateway::new().listener("", protocol, rules)
    } else {
        Gateway::new().l4_listener("", protocol)
    };

    gateway = gateway.backend(backend, &[setup.backend]);
    gateway = gateway.backend(HTTP_SERVICE, &[setup.service]).backend(GRPC_SERVICE, &[setup.service]);
    if case.backend.protocol.is_tls() {
        let bundle = CaBundle::parse(origin("ConfigMap", "ca"), setup.ca.as_bytes()).unwrap();
        let mut tls = upstream_tls(&Ca::new(), HOST);
        tls.trust = Trust::Given(Arc::new(CaSet::new(vec![Arc::new(bundle)]).unwrap()));
        gateway = gateway.tls(backend, tls);
    }
    (case.edit_gateway)(gateway)
}

fn listener_protocol(case: &Case, setup: &Setup, backend: &str) -> ListenerProtocol {
    let certificate =
        Certificate::parse(origin("Secret", "tls"), setup.certificate.as_bytes(), setup.key.as_bytes());
    let certificates = vec![Arc::new(certificate.unwrap())];
    let routes = |protocol| vec![l4_route("route", &[""], protocol, &[(backend, 1)])];

    match case.listener {
        Listener::Http if case.client == Protocol::Http3 => http3(https(certificates, TlsOptions::default())),
        Listener::Http if case.client.is_tls() => https(certificates, TlsOptions::default()),
        Listener::Http => ListenerProtocol::Http,
        Listener::Tcp => ListenerProtocol::Tcp(routes(UpstreamProtocol::Tcp)),
        Listener::TlsPassthrough => ListenerProtocol::TlsPassthrough(routes(UpstreamProtocol::Tls)),
        Listener::TlsTerminate => {
            let options = TlsOptions { alpn: Vec::new(), ..TlsOptions::default() };
            let ListenerProtocol::Https(server) = https(certificates, options) else { unreachable!() };
            ListenerProtocol::TlsTerminate(server, routes(UpstreamProtocol::Tcp))
        }
        Listener::Udp => ListenerProtocol::Udp(routes(UpstreamProtocol::Udp)),
    }
}
