//! The HTTP filter chain of the native proxy, with one module per filter.
//!
//! No sockets and no clock: whatever a filter needs from the outside goes through [`Host`], which the proxy implements.
//! A [`Chain`] is compiled when the configuration changes. [`ActiveFilters`] is its state for one request, and allocates
//! nothing unless a filter has something to do with the response.
//!
//! Read in this order: `filter` (the hooks), `registry` (the list of filters), [`Chain`] (the request path),
//! [`ActiveFilters`] (the response path), [`RouterStep`] (header modifiers, rewrites, mirrors), then any filter.
//!
//! To add a filter, implement `HttpFilter` in a new module and add its line to `registry`.
#![forbid(unsafe_code)]

mod active;
mod chain;
mod compression;
mod cors;
mod external_auth;
mod filter;
pub mod grpc;
mod header_edits;
mod host;
mod registry;
mod router;
#[cfg(test)]
mod tests;

pub use active::ActiveFilters;
pub use chain::{Chain, CompileError};
pub use filter::{BodyChunk, LocalReply, Stop};
pub use host::{Host, ServiceId, Subrequest, Subresponse};
pub use router::{CompiledRedirect, RouterStep, rewritten};
