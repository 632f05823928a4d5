//! Downloads what policies name by URL: OIDC discovery documents, Wasm modules and shared libraries.
//!
//! Resolution, the step that turns configuration objects into the proxy's configuration, does no I/O. It lists the
//! downloads that it needs. This crate fetches them, and puts the results in the store of objects, where the next
//! resolution finds them.
//!
//! Nothing that a server sends is trusted: time, size and redirects are bounded ([`limits`]), and digests are verified.
//!
//! Read in this order: [`Downloader`] (which downloads run, and quotas), `retry` (when), `fetch` (one attempt), `client`
//! (HTTP and the rules for addresses), `registry` (OCI images) and `wasm` (archives).
#![forbid(unsafe_code)]

mod challenge;
mod client;
mod downloader;
mod error;
mod fetch;
pub mod limits;
mod registry;
mod retry;
mod retry_after;
#[cfg(test)]
mod tests;
mod tls;
mod wasm;

pub use challenge::Challenge;
pub use client::Client;
pub use downloader::Downloader;
pub use error::DownloadError;
pub use retry_after::retry_after;
