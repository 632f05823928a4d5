//! The native data plane: serves a [`portcullis_model::Model`] over HTTP/1, HTTP/2, HTTP/3, TLS, TCP and UDP.
//!
//! There is one worker thread per core, each with its own runtime, sockets and upstream connections. The request path
//! competes for no locks, except briefly: to queue a log line, to count a connection, to count a request that matches no
//! route or belongs to a low-traffic metric series, to borrow an upstream connection from another worker, and for limits
//! that count over all workers. A configuration is compiled once, outside the request path, and swapped in without
//! affecting open connections.
//!
//! In mesh mode ([`ProxyOptions::is_mesh`]) it binds no port, and serves the sockets of client pods ([`MeshPod`]).
//!
//! Start with [`Proxy`] and [`ProxyHandle`]; [`Limits`] lists every limit and timeout. The modules form layers, and a
//! module imports only from its own layer and lower ones, without cycles (checked by `xtask/tests/layers.rs`):
//!
//! 1. Settings and errors: `clock`, `error`, `events`, `limits`, `options`, `platform`, `reason`, `start_error`
//! 2. I/O primitives: `batching`, `budget`, `buffers`, `http2`, `overload`, `spool`, `stream`, `tasks`, `timer`, `tunnel`, `turns`, `window`
//! 3. Sockets, TLS, load balancing and connection pools: `listen`, `tls`, `upstream`
//! 4. The compiled configuration and shared state: `shared`, `tables`, `tap`, `view`
//! 5. One request and the worker state that it uses: `exchange`, `export`, `fetch`, `outgoing`, `scratch`, `telemetry`, `worker`
//! 6. Downstream connections: `accept`, `connection`, `l4`, `mesh`, `quic`
//! 7. Threads and the public API: `admin`, `control`, `deprecated`, `inherited`, `proxy`, `runtime`
#![forbid(unsafe_code)]

mod accept;
mod admin;
mod batching;
mod budget;
mod buffers;
mod clock;
mod connection;
mod control;
mod deprecated;
mod error;
mod events;
mod exchange;
mod export;
mod fetch;
mod http2;
mod inherited;
mod l4;
mod limits;
mod listen;
mod mesh;
mod options;
mod outgoing;
mod overload;
mod platform;
mod proxy;
mod quic;
mod reason;
mod runtime;
mod scratch;
mod shared;
mod spool;
mod start_error;
mod stream;
mod tables;
mod tap;
mod tasks;
mod telemetry;
mod timer;
mod tls;
mod tunnel;
mod turns;
mod upstream;
mod view;
mod window;
mod worker;

pub use clock::Clock;
pub use connection::http3::{Http3Part, http3_head, http3_parts, http3_trailers};
pub use control::Report;
pub use deprecated::*;
pub use inherited::InheritedFds;
pub use l4::udp::{FlowInsertion, FlowTable, FlowsFull};
pub use l4::{ClientHello, ClientHelloReader, NoClientHello};
pub use limits::{
    Bytes, FILTER_TIME_SLICE, GrowingWindows, LimitError, LimitInfo, LimitValue, Limits, TaskLimit,
};
pub use listen::bind::{BindFailure, are_all_ports_taken};
pub use listen::dual_stack::{bind_dual_stack, with_ipv4_fallback};
pub use mesh::MeshPod;
pub use options::{Drain, ProxyOptions, SessionKey, default_workers};
pub use portcullis_filters::grpc::error_status as grpc_answer;
pub use portcullis_filters::{
    CompiledRedirect, MAX_CLAIM_HEADER_BYTES, MAX_PROCESSOR_FIELD_BYTES, NAMESPACE_BUCKETS, rewritten,
};
pub use portcullis_http_server::AdminAccess;
pub use portcullis_telemetry::{
    AccessLogFormat, AccessLogOptions, Destination, Durations, EndpointsReport, LogWriter, ReportedBackend,
    ReportedEndpoint, TapFilter, TapFilterError, Traffic, TrafficKey, TrafficReader, TrafficTotals, escape,
};
pub use proxy::{Proxy, ProxyHandle};
pub use quic::{CongestionControl, DrainingRelays, HandoverError, HandoverState, Identity};
pub use reason::Reason;
pub use shared::ClusterSync;
pub use spool::SpoolOptions;
pub use start_error::StartError;
pub use telemetry::endpoints::EndpointsReader;
pub use tls::x509_v1::x509_v1_is_valid;
pub use upstream::{PodSockets, orca_weight};
