//! No request fails or waits because of how a backend's connections are shared.

use std::collections::BTreeSet;
use std::fs;

use portcullis_e2e::{Engine, Engines, manifests, ports};
use portcullis_testkit::wait_for;
use tempfile::TempDir;

use super::peers::{self, Grpc, Node, OK, outcomes};
use super::{assert_on_both, grpc_route, http_route, serve};
use crate::real_programs::{Process, are_installed};

const STREAM_LIMITS: [u32; 3] = [1, 4, 10];

/// nginx as a plaintext HTTP/2 backend, which logs the target of each request that it has processed.
struct Nginx {
    port: u16,
    _process: Process,
    folder: TempDir,
}

impl Nginx {
    fn start(directives: &str) -> Nginx {
        let folder = tempfile::tempdir().unwrap();
        let port = ports::free();
        // `/delay` is paced by a rate limit, which `return` would precede.
        let http = format!(
            "log_format targets $request_uri; limit_req_zone all zone=pace:1m rate=50r/s;
             server {{
                 listen 127.0.0.1:{port} http2; access_log targets.log targets; {directives}
                 location / {{ return 204; }}
                 location /delay {{ limit_req zone=pace burst=1000; try_files /none =204; }}
             }}"
        );
        Nginx { port, _process: Process::nginx(folder.path(), port, "", &http), folder }
    }

    fn targets(&self) -> Vec<String> {
        let log = fs::read_to_string(self.folder.path().join("targets.log")).unwrap();
        log.lines().map(str::to_owned).collect()
    }
}

#[test]
fn paused_downloads_do_not_delay_another_client() {
    let Some(node) = Node::installed() else { return };
    let server = node.serve();
    let Some(engines) = serve(&http_route(server.port)) else { return };
    assert_on_both("70 downloads and a small file", &outcomes(&[("paused", 70), ("200", 1)]), |engine| {
        node.request(engines.address(engine), &format!("paused-downloads 70 {}", peers::address(&server)))
    });
}

#[test]
fn a_burst_fits_the_stream_limit_of_grpc_go() {
    let Some(library) = Grpc::go() else { return };
    for limit in STREAM_LIMITS {
        let server = library.serve_streams(limit);
        let Some(engines) = serve(&grpc_route(server.port)) else { return };
        assert_on_both(&format!("{limit} streams"), &outcomes(&[(OK, 60)]), |engine| {
            library.call(engines.address(engine), "burst", 60)
        });
    }
}

/// grpcio resets excess streams with `ENHANCE_YOUR_CALM`, which does not allow a retry. Envoy cannot wait for its
/// SETTINGS, so it has to be told the limit (docs/tasks/envoy-differences.md).
#[test]
fn a_burst_fits_the_stream_limit_of_grpcio() {
    let Some(library) = Grpc::python() else { return };
    for limit in STREAM_LIMITS {
        let server = library.serve_streams(limit);
        let settings = format!("http2: {{maxConcurrentStreams: {limit}}}");
        let manifests = |engine, port| {
            let routes = manifests::http_gateway(port) + &grpc_route(server.port);
            match engine {
                Engine::Native => routes,
                Engine::Envoy => {
                    routes + &manifests::policy("BackendTrafficPolicy", "GRPCRoute", "calls", &settings)
                }
            }
        };
        let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
        assert_on_both(&format!("{limit} streams"), &outcomes(&[(OK, 60)]), |engine| {
            library.call(engines.address(engine), "burst", 60)
        });
    }
}

#[test]
fn a_burst_fits_the_stream_limit_of_node() {
    let Some(node) = Node::installed() else { return };
    for limit in STREAM_LIMITS {
        let server = node.serve_streams(limit);
        let Some(engines) = serve(&http_route(server.port)) else { return };
        assert_on_both(&format!("{limit} streams"), &outcomes(&[("200", 60)]), |engine| {
            node.request(engines.address(engine), "posts /delay 60 60")
        });
    }
}

#[test]
fn a_burst_fits_the_stream_limit_of_nginx() {
    let Some(node) = Node::installed().filter(|_| are_installed(&["nginx"])) else { return };
    for limit in STREAM_LIMITS {
        let nginx = Nginx::start(&format!("http2_max_concurrent_streams {limit};"));
        let Some(engines) = serve(&http_route(nginx.port)) else { return };
        assert_on_both(&format!("{limit} streams"), &outcomes(&[("204", 60)]), |engine| {
            node.request(engines.address(engine), "posts /delay 60 60")
        });
    }
}

/// A rule with a timeout has its own retry policy on Envoy.
#[test]
fn every_post_is_processed_once_although_nginx_sends_goaway_after_100() {
    let Some(node) = Node::installed().filter(|_| are_installed(&["nginx"])) else { return };
    for fields in ["", "timeouts: {backendRequest: 60s}, "] {
        let nginx = Nginx::start("keepalive_requests 100;");
        let routes = http_route(nginx.port).replace("backendRefs", &format!("{fields}backendRefs"));
        let Some(engines) = serve(&routes) else { return };
        assert_on_both(&format!("a rule with {{{fields}}}"), &outcomes(&[("204", 6000)]), |engine| {
            node.request(engines.address(engine), &format!("posts /{engine:?} 6000 200"))
        });
        wait_for("nginx has logged them", || nginx.targets().len() >= 12_000);
        let targets = nginx.targets();
        assert_eq!(targets.len(), 12_000);
        assert_eq!(BTreeSet::from_iter(targets).len(), 12_000);
    }
}
