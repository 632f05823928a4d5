//! Views of a configuration that serve no traffic: what is wrong with it, its statuses, and where a request would go.
//!
//! They use the controller's own resolution and the proxy's own routing tables, so they cannot disagree with what is served.
//! Functions return values or text; printing is left to the caller.
//!
//! Start with [`Offline`] (files or a cluster, resolved once). Then [`check`] (diagnostics, with `lint`), [`explain`] (one request
//! or connection), [`translate`] (what an engine would receive), [`overview`] (what the dashboard shows),
//! [`banner`] (what `run` prints) and [`render`] (text, JSON, YAML, SARIF).
//! [`init`] generates a first configuration, and is the only module that writes files.
//! [`tap`] shows the requests of a running proxy, through the client in `admin`.
//! [`AcmeReport`] and [`PortsReport`] carry the state of automatic certificates and of ports from a running process to these views.
//! [`route_tests`] checks expectations about many requests, and [`diff`] finds those that two configurations treat differently.
#![forbid(unsafe_code)]

mod acme;
mod admin;
pub mod banner;
pub mod check;
pub mod convert;
pub mod diff;
mod effective_policies;
pub mod explain;
mod ingresses;
pub mod init;
mod lint;
mod mesh_nodes;
mod offline;
pub mod overview;
mod ports;
pub mod render;
pub mod route_tests;
pub mod rules;
mod running;
mod samples;
pub mod tap;
mod trace;
pub mod translate;

pub use acme::AcmeReport;
pub use effective_policies::EffectivePolicies;
pub use mesh_nodes::mesh_nodes_text;
pub use offline::{Offline, ServingOptions};
pub use ports::PortsReport;
pub use running::RunningView;
