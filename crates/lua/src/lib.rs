//! Runs scripts that are written for Envoy's Lua filter, in a sandbox and within limits.
//!
//! No I/O except logging. The crate has three users:
//!
//! - Portcullis's own ("native") proxy runs a script in an [`Interpreter`], with one [`Call`] for each request or
//!   response.
//! - The controller [`validate`]s a script by running it in the same way on a made-up request and response.
//! - If the proxy is Envoy, it is given the script wrapped in the same sandbox ([`for_envoy`]).
//!
//! Read in this order: `lua/sandbox.lua` (what a script sees), `lua/stream_handle.lua` (Envoy's API), `interpreter`,
//! `budget` (how limits are enforced), `preemption`, `host` (what the API is built on), `pattern`.
#![forbid(unsafe_code)]

mod budget;
mod call;
mod envoy;
mod error;
mod header_map;
mod host;
mod interpreter;
mod json;
mod limits;
pub mod pattern;
mod preemption;
mod stream;
#[cfg(test)]
mod tests;
mod validation;

pub use call::{Call, Progress};
pub use envoy::for_envoy;
pub use error::ScriptError;
pub use header_map::HeaderMap;
pub use interpreter::Interpreter;
pub use limits::Limits;
pub use stream::{Body, Metadata, Phase, Reply, Stream, StreamInfo};
pub use validation::{Coverage, check_syntax, validate};

/// The Lua code that restricts what a script can see. The native proxy and Envoy both run it.
const SANDBOX: &str = include_str!("lua/sandbox.lua");
