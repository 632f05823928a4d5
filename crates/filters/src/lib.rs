//! The HTTP filter chain of the native proxy, with one module per filter.
//!
//! The crate has no sockets and no runtime. Whatever a filter needs from the outside goes through [`Host`], which the proxy
//! implements. A filter's code for each stage of a request or response is called a *hook*.
//!
//! - A [`Chain`] is a list of filters, compiled when the configuration changes.
//! - [`ActiveFilters`] is a chain's state for one request. It allocates nothing unless a filter acts on the response.
//! - A [`StateRegistry`] keeps the state that must survive a change of the configuration, such as rate limit buckets.
//! - [`budget`] limits how much of a worker's CPU and memory the filters of one namespace may use.
//!
//! Read in this order: `filter` (the hooks), `registry` (the list of filters), [`Chain`] (the request path),
//! [`ActiveFilters`] (the response path), [`RouterStep`] (header modifiers, rewrites, mirrors), then any filter.
//! What precedes the chain is in [`preparation`].
//!
//! To add a filter, implement `HttpFilter` in a new module and add its line to `registry`.
#![forbid(unsafe_code)]

mod active;
mod api_key_auth;
mod attributes;
mod authentication_skip;
mod authorization;
mod background;
mod bandwidth_limit;
mod basic_auth;
mod body;
mod body_limit;
pub mod budget;
mod chain;
mod client_certificate;
mod compression;
mod context;
mod cors;
mod credential;
mod csrf;
mod custom_response;
mod deprecated;
mod directives;
mod error_pages;
mod ext_proc;
mod external_auth;
mod fault;
mod filter;
mod forward_auth;
mod fuzzing;
mod geo_ip;
pub mod grpc;
mod grpc_web;
mod header_edits;
mod header_mutations;
mod host;
mod https_login;
mod implied;
mod jwt;
mod limits;
mod lua;
mod metadata;
mod oidc;
mod outcome;
mod passed;
pub mod preparation;
mod proxy_headers;
mod rate_limit;
mod registry;
mod request_buffer;
mod request_values;
mod response_override;
mod revocation;
mod router;
mod sealing;
mod state;
#[cfg(test)]
mod tests;
mod variables;

pub use active::ActiveFilters;
pub use background::{BackgroundFetch, FetchSettings};
pub use body::{BodyBuffer, BodyFilter, BodyFilters, BodySource};
pub use chain::{Chain, CompileError};
pub use context::ChainScope;
pub use custom_response::CompiledResponse;
pub use filter::{BodyChunk, LocalReply, ResponseContext, Stop};
pub use fuzzing::{credentials_are_consistent, processor_message_is_counted};
pub use grpc_web::is_grpc_web;
pub use header_mutations::{ExpandedMutations, mutate_response};
pub use host::{
    BodySpool, CallFailed, ConnectionIdentities, ConnectionInfo, DeferredSubrequest, Formatter, Host,
    PendingSubresponse, PickedEndpoints, PresentedCertificate, Reservation, ServiceId, StreamingCall,
    Subrequest, SubrequestSender, Subresponse, Timer,
};
pub use implied::{health_check_reply, is_health_check};
pub use jwt::fuzz_token;
pub use limits::{MAX_CLAIM_HEADER_BYTES, MAX_PROCESSOR_FIELD_BYTES, NAMESPACE_BUCKETS};
pub use metadata::DynamicMetadata;
pub use outcome::{FilterOutcome, FilterOutcomes, SkippedFilters, Verdict};
pub use passed::TrustedHeaders;
pub use response_override::InternalRedirect;
pub use revocation::keeps_credential;
pub use router::{CompiledRedirect, InvalidRewrite, RouterStep, replace_host, rewritten};
pub use sealing::SealingKey;
pub use state::{SharedState, StateKey, StateRegistry};

/// Frees what this thread keeps for later requests and may not need again: idle encoders, expired tokens, and the
/// interpreters of scripts that were removed.
#[doc(hidden)]
pub fn free_idle_state() {
    compression::free_idle_encoders();
    jwt::free_expired_tokens();
    lua::free_unused_interpreters();
}
