//! A call that its backend ends at the deadline has failed with `DEADLINE_EXCEEDED`. grpc-go resets the stream then, and grpcio
//! sends that status.

use portcullis_e2e::{Engine, manifests};

use super::peers::{DEADLINE_EXCEEDED, Grpc, Node, OK, UNAVAILABLE, outcomes};
use super::{assert_on_both, grpc_route, http_route, serve};

/// Ejects the only endpoint after two failures, and then sends it nothing.
const EJECTION: &str = "healthCheck: {panicThreshold: 0, passive: {consecutive5XxErrors: 2, \
                        consecutiveLocalOriginFailures: 2, maxEjectionPercent: 100, baseEjectionTime: 10m}}";

/// Node sends `grpc-timeout` but has no timer, so it sees what a gRPC client sees whose own timer is late.
fn deadlines_are_reported(library: Option<Grpc>) {
    let (Some(library), Some(node)) = (library, Node::installed()) else { return };
    let server = library.serve();
    let Some(engines) = serve(&grpc_route(server.port)) else { return };
    // One of each group of deadlines that Envoy tells apart, but for the shortest.
    for timeout in ["50000000n", "300000u", "1S", "10000m"] {
        assert_on_both(timeout, &outcomes(&[(DEADLINE_EXCEEDED, 10)]), |engine| {
            node.request(engines.address(engine), &format!("deadline /test.Peer/Hang 10 {timeout}"))
        });
    }
}

#[test]
fn a_deadline_that_grpc_go_enforces_is_deadline_exceeded() {
    deadlines_are_reported(Grpc::go());
}

#[test]
fn a_deadline_that_grpcio_enforces_is_deadline_exceeded() {
    deadlines_are_reported(Grpc::python());
}

#[test]
fn a_reset_long_before_the_deadline_is_unavailable() {
    let Some(node) = Node::installed() else { return };
    let server = node.serve();
    let Some(engines) = serve(&http_route(server.port)) else { return };
    assert_on_both("a deadline of a minute", &outcomes(&[(UNAVAILABLE, 1)]), |engine| {
        node.request(engines.address(engine), "deadline /reset 1 1M")
    });
}

/// Envoy counts every reset as a failure, and resets a response that has begun (docs/tasks/envoy-differences.md).
#[test]
fn natively_a_reset_at_the_deadline_is_no_failure_even_within_a_response() {
    let (Some(library), Some(node)) = (Grpc::go(), Node::installed()) else { return };
    let server = library.serve();
    let policy = manifests::policy("BackendTrafficPolicy", "GRPCRoute", "calls", EJECTION);
    let Some(engines) = serve(&(grpc_route(server.port) + &policy)) else { return };
    let address = engines.address(Engine::Native);
    for method in ["Hang", "ReplyAndHang"] {
        let expired = node.request(address, &format!("deadline /test.Peer/{method} 10 300m"));
        assert_eq!(expired, outcomes(&[(DEADLINE_EXCEEDED, 10)]), "{method}");
        assert_eq!(library.call(address, "sequence", 1), outcomes(&[(OK, 1)]), "after {method}");
    }
}
