//! Views of a configuration that serve no traffic: what is wrong with it, its statuses, and where a request would go.
//!
//! They use the controller's own resolution and the proxy's own routing tables, so they cannot disagree with what is served.
//! Functions return values or text; printing is left to the caller.
//!
//! Start with [`Offline`] (files or a cluster, resolved once). Then [`check`] (diagnostics, with `lint`), [`explain`] (one request
//! or connection), [`translate`] (what an engine would receive), [`banner`] (what `run` prints) and [`render`] (text, JSON, YAML, SARIF).
#![forbid(unsafe_code)]

pub mod banner;
pub mod check;
mod effective_policies;
pub mod explain;
mod lint;
mod offline;
pub mod render;
pub mod rules;
pub mod translate;

pub use effective_policies::EffectivePolicies;
pub use offline::{Offline, ServingOptions};
