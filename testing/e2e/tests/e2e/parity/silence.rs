//! Streams that are silent for a long time, and clients that stall.
//!
//! Time runs about 300 times as fast: the native proxy gets shorter limits, and Envoy's overload manager scales its stream idle
//! timer. So [`SILENCE`] stands for eleven minutes.

use std::thread;

use portcullis_e2e::manifests;

use super::backend::{self, SILENCE};
use super::{ENGINES, ENVOY, Engines, TO_BACKEND, block_on, http_listener, http2, route, upgrades};

const NATIVE_LIMITS: [&str; 2] = ["--limit", "body-timeout=1s"];

/// An overload action that is always active, and scales the timer to 0.3 %.
const SCALED_ENVOY: &str = r#"  infrastructure: {parametersRef: {group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {name: p}
spec:
  bootstrap:
    type: Merge
    value: |
      overload_manager:
        refresh_interval: 0.01s
        resource_monitors:
        - name: envoy.resource_monitors.fixed_heap
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig
            max_heap_size_bytes: 1
        actions:
        - name: envoy.overload_actions.reduce_timeouts
          triggers: [{name: envoy.resource_monitors.fixed_heap, threshold: {value: 0.5}}]
          typed_config:
            "@type": type.googleapis.com/envoy.config.overload.v3.ScaleTimersOverloadActionConfig
            timer_scale_factors: [{timer: HTTP_DOWNSTREAM_STREAM_IDLE, min_scale: {value: 0.3}}]
"#;

const GRPC_ROUTE: &str = "---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: g}
spec: {parentRefs: [{name: web}], hostnames: [grpc.test], rules: [{backendRefs: [{name: g, port: 80}]}]}
";

fn engines_with_scaled_timeouts() -> Option<Engines> {
    let long_timeout_rule =
        format!("{{matches: [{{method: PATCH}}], timeouts: {{request: 24h}}, {TO_BACKEND}}}");
    let routes = route(&format!("{{{TO_BACKEND}}}, {long_timeout_rule}")) + GRPC_ROUTE;
    let services = backend::service("a") + &manifests::service("g", backend::http2(None));
    Engines::start_each(&NATIVE_LIMITS, |engine, port| {
        http_listener(port) + if engine == ENVOY { SCALED_ENVOY } else { "" } + &routes + &services
    })
}

#[test]
fn long_polls_event_streams_and_tunnels_outlast_silence() {
    let Some(engines) = engines_with_scaled_timeouts() else { return };
    for engine in ENGINES {
        let (mut tunnel, _) = upgrades::open(&engines, engine, "GET", "websocket");
        let mut poll = engines.send(engine, "POST /late", "content-length: 1\r\n");
        poll.send(b"a").unwrap();
        let mut events = engines.send(engine, "GET /pause", "");
        assert_eq!(poll.receive("POST").unwrap().status, 200, "{engine}");
        assert_eq!(events.receive("GET").unwrap().text(), "ab", "{engine}");
        upgrades::assert_echoes(&mut tunnel);
    }
}

/// The end of the stalled upload shows that the proxy's timeout has passed for the other streams too.
#[test]
fn a_stalled_upload_ends_but_grpc_calls_and_rules_with_longer_timeouts_go_on() {
    let Some(engines) = engines_with_scaled_timeouts() else { return };
    let run = async |engine| {
        let call = http::Request::post("http://grpc.test/a.B/C").header("content-type", "application/grpc");
        let (response, mut messages) =
            http2(&engines, engine).await.send_request(call.body(()).unwrap(), false).unwrap();
        let mut echoes = response.await.unwrap().into_body();
        let (mut tunnel, _) = upgrades::open(&engines, engine, "PATCH", "made-up");
        tokio::time::sleep(SILENCE / 4).await;
        let mut stalled = engines.send(engine, "PUT /", "content-length: 2\r\n");
        let status =
            tokio::task::spawn_blocking(move || stalled.receive("PUT").unwrap().status).await.unwrap();
        assert_eq!(status, 408, "{engine}");
        messages.send_data("ping".into(), false).unwrap();
        assert_eq!(echoes.data().await.unwrap().unwrap(), "ping", "{engine}");
        upgrades::assert_echoes(&mut tunnel);
    };
    thread::scope(|scope| {
        for engine in ENGINES {
            let run = &run;
            scope.spawn(move || block_on(run(engine)));
        }
    });
}
