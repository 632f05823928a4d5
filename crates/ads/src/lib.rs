//! xDS resources, and the delta ADS server and client that carry them.
//!
//! The server serves both Envoy and remote native proxies (Portcullis's own proxy). This crate does not build their
//! resources: `portcullis-xds` does so for Envoy, and `portcullis-wire` for native proxies.
//!
//! Read in this order: [`Resource`] and [`Snapshot`] (what is sent), [`Server`] (in which order, and the resulting
//! [`Event`]s), [`recovery`] (what replaces a rejected resource), [`Client`] (the native proxy's end of the stream).
#![forbid(unsafe_code)]

mod client;
mod deprecated;
mod features;
mod json;
mod limits;
pub mod names;
mod received;
pub mod recovery;
mod resource;
mod resource_map;
mod server;

pub use client::{CacheFileError, Client, ResourceCache, Update, UpdateHandler, Versions};
pub use deprecated::*;
pub use features::{FIRST_RELEASE_FILTERS, ProxyFeature, ProxySupport};
pub use json::{EncodedMessage, JsonError, JsonPart, REDACTED, check_json, descriptor};
pub use received::{ReceivedResource, RejectedResource, nack_message};
pub use resource::{ModuleMap, Resource, ResourceType, Snapshot};
pub use resource_map::ResourceMap;
pub use server::{
    Audience, DUMP_MARKER, DroppedRule, Event, Generation, LocalStream, NackReason, Node, NodeAuthorizer,
    Peer, RateLimitConfigServer, ServeError, Server, SnapshotUpdate, Source, SourceState, Variants,
};
