//! The data plane on loopback sockets, with hand-built models: no Kubernetes object, no library for HTTP.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod auth;
mod auth_grpc;
mod bulk;
mod client_certificates;
mod client_options;
mod compression;
mod configuration;
mod connection_auth;
mod cors;
mod disconnects;
mod filter_order;
mod filters;
mod forwarding;
mod grpc;
mod health;
mod hosts;
mod http2;
mod http2_limits;
mod http2_upstream;
mod http3;
mod hygiene;
mod listener_filters;
#[cfg(target_os = "linux")]
mod mesh;
mod mirror;
mod namespaces;
mod old_configurations;
mod paths;
mod request_ids;
mod retry;
mod shares;
mod smuggling;
mod support;
mod tcp;
mod timeouts;
mod tls;
mod tls_routes;
mod traffic_policy;
mod udp;
mod upstream_tls;
mod waiting;
mod websocket_streams;
mod window_growth;
mod workers;
