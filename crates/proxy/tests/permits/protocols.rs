//! The cases of each protocol, without filters.

use std::time::Duration;

use portcullis_model::{Retry, RetryOptions};

use crate::case::Protocol::{Http1, Http1Tls, Http2, Http2Tls, Http3, Udp};
use crate::case::{Behavior, Body, Case, HeldAt, Listener, Message};

pub(crate) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for case in http_protocols() {
        cases.extend(http_states(&case));
        cases.extend(websocket_states(&case));
    }
    cases.extend(l4_listeners().iter().flat_map(l4_states));
    cases.push(udp_flows());
    cases.extend(retries());
    cases
}

/// Each kind of client with an HTTP/1 backend, and each kind of backend with HTTP/1 clients.
fn http_protocols() -> [Case; 8] {
    [
        Case::new("HTTP/1"),
        Case::new("TLS client").over(Http1Tls, Http1),
        Case::new("HTTP/2 connections").over(Http2Tls, Http1),
        Case::new("HTTP/2 streams").multiplexed(Http2),
        Case::new("HTTP/3 connections").over(Http3, Http1),
        Case::new("HTTP/3 streams").multiplexed(Http3),
        Case::new("TLS backend").over(Http1, Http1Tls),
        Case::new("HTTP/2 backend").over(Http1, Http2),
    ]
}

fn http_states(case: &Case) -> [Case; 7] {
    let state = |name| case.clone().named(name);
    let endless = || Message::new(Body::Endless);
    let streaming = Case { held_at: HeldAt::ReadResponse, ..state("idle response") };
    let mut uploaded = state("hanging backend after an upload").upload(Body::Whole(300 << 10));
    uploaded.backend.behavior = Behavior::ReadAndHang;
    [
        state("hanging backend"),
        state("hanging backend").large_head(),
        uploaded,
        state("unread upload").upload(Body::Endless),
        streaming.responding(200, Message::new(Body::Start(100))),
        state("unread response").unread_response(endless()),
        state("unread response with large head").unread_response(endless().large_head()),
    ]
}

fn websocket_states(case: &Case) -> [Case; 2] {
    let websocket = Case { is_websocket: true, held_at: HeldAt::UnreadResponse, ..case.clone() };
    let websocket = websocket.header("sec-websocket-version", "13");
    let idle = websocket.clone().named("idle WebSocket");
    let stalled = websocket.named("stalled WebSocket").upload(Body::Endless);
    [idle.responding(101, Message::new(Body::None)), stalled.responding(101, Message::new(Body::Endless))]
}

fn l4_listeners() -> [Case; 4] {
    let l4 = |name: &str, listener| Case { listener, ..Case::new(name) };
    [
        l4("TCP", Listener::Tcp),
        l4("TCP to TLS backend", Listener::Tcp).over(Http1, Http1Tls),
        l4("TLS passthrough", Listener::TlsPassthrough).over(Http1Tls, Http1Tls),
        l4("TLS terminated", Listener::TlsTerminate).over(Http1Tls, Http1),
    ]
}

fn l4_states(case: &Case) -> [Case; 2] {
    let stalled = case.clone().named("stalled both ways").upload(Body::Endless);
    [case.clone().named("idle"), stalled.unread_response(Message::new(Body::Endless))]
}

fn udp_flows() -> Case {
    let case = Case::new("UDP flows").over(Udp, Udp);
    Case {
        requests: 300,
        listener: Listener::Udp,
        held_at: HeldAt::ReadResponse,
        outlives_clients: true,
        ..case
    }
}

/// A request that may be retried keeps its head, and its body up to `replay-bytes`.
fn retries() -> [Case; 2] {
    let mut case = Case::new("retry");
    case.backend.behavior = Behavior::ReadAndHang;
    case.edit_rule = |rule| {
        let options = RetryOptions::default();
        rule.retry =
            Some(Box::new(Retry { codes: vec![503], attempts: 1, backoff: Duration::ZERO, options }));
    };
    [case.clone().large_head(), case.named("body kept for replay").upload(Body::Whole(63 << 10))]
}
