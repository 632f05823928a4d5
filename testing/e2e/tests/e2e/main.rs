//! End-to-end tests of the `portcullis` binary with both engines.
//!
//! Long and timing-sensitive suites, and those that need further programs, are in `tests/extended`.
#![forbid(unsafe_code)]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod access_logs;
mod acme;
mod admin;
mod backend_tls_offered;
mod cert_manager;
mod certificate_choice;
mod certificate_expiry;
mod commands;
mod dashboard;
mod debug_events;
mod diff;
mod differential;
mod envoy_accepts;
mod envoy_process;
mod envoy_refusals;
mod envoy_telemetry;
mod explain;
mod explain_corpus;
mod extensions;
mod fail_closed;
mod grpc;
mod h2c_backend;
mod host_owners;
mod http3_client;
mod incidents;
mod inference_pool;
mod ingress;
mod init;
mod io_retries;
mod key_types;
mod log;
mod manifests_in_use;
mod mesh;
mod open_telemetry;
mod openssl;
mod otlp_partial_success;
mod output;
mod overload;
mod parity;
mod proxy;
mod readme;
mod released_exports;
mod route_metrics;
mod route_tests;
mod run;
mod security;
mod site;
mod stored_formats;
mod taken_ports;
mod takeover;
mod takeover_http3;
mod tap;
mod tls_options;
mod traffic_report;
mod udp;
