//! Resource types and admission: what users write, and whether an API server would accept it.
//!
//! No I/O. Each kind has one Rust type, decoded from every served version. Enumerations are open, lists default to
//! empty, and values with a format (hostnames, ports, durations) have their own types.
//!
//! Read in this order: [`kind`] and [`names`] (kinds and keys), [`gateway`], [`listener`] and [`http_route`] (the
//! main types), [`object`] (an object of any kind), [`diagnostic`] (how problems are reported), [`admission`] (from
//! JSON to an object, with every error that an API server with the upstream CRDs would report).
//!
//! The types are written with the macros `object!`, `open_enum!` and `resource!`. Their syntax is described in
//! `schema/object.rs`, `schema/open_enum.rs` and `resource.rs`.
#![forbid(unsafe_code)]

pub mod admission;
pub mod backend;
pub mod backend_cluster;
pub mod backend_tls_policy;
pub mod backend_traffic_policy;
mod cel;
pub mod client_traffic_policy;
pub mod cluster_settings;
pub mod compressor;
pub mod core_shapes;
pub mod cors;
pub mod custom_response;
mod deprecated;
pub mod diagnostic;
pub mod duration;
pub mod envoy_proxy;
pub mod extension_policy;
pub mod external_auth;
pub mod field_path;
pub mod gateway;
pub mod gateway_class;
pub mod grpc_route;
pub mod header;
pub mod hostname;
pub mod http_filter;
pub mod http_route;
pub mod http_route_filter;
pub mod indexed;
pub mod inference_pool;
pub mod ingress;
pub mod intern;
pub mod kind;
pub mod l4_route;
pub mod label_selector;
pub mod listener;
pub mod listener_set;
pub mod merge;
pub mod names;
pub mod object;
pub mod patch_policy;
mod patterns;
pub mod pod;
pub mod policy;
pub mod port;
pub mod quantity;
pub mod reference_grant;
pub mod references;
mod resource;
pub mod route;
mod schema;
pub mod secret;
pub mod security_policy;
pub mod service;
pub mod session_persistence;
pub mod spelling;
pub mod status;
mod text;
pub mod tls_route;
pub mod unsupported;
pub mod value_source;
pub mod xbackend;
pub mod xbackend_traffic_policy;
pub mod xtelemetry_policy;

pub use admission::{AdmissionResult, admit, admit_stored};
pub use deprecated::{admission::*, recent, unread};
pub use diagnostic::{CERTIFICATE_EXPIRED_CODE, Diagnostic, Position, Rule, Severity};
pub use field_path::FieldPath;
pub use kind::Kind;
pub use names::ObjectKey;
pub use object::Object;
pub use resource::Resource;
pub use schema::{Constraint, ReadError, constraints, is_sensitive};
pub use text::InvalidText;

pub use k8s_openapi;
