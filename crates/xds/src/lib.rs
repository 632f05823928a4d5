//! The model as Envoy's resources and as those of our own proxies, and the server that both take them from.
//!
//! Read in this order: [`Resource`] and [`Snapshot`] (what goes over the wire), [`Translator`] (how it is made for Envoys),
//! [`native`] (how it is made for our own proxies, and read by these), [`Server`] (how it gets there, and what they say of
//! it).
#![forbid(unsafe_code)]

mod access_log;
mod ambiguous_paths;
mod auth;
mod backends;
mod bootstrap;
mod client;
mod clusters;
mod endpoints;
mod json;
mod limits;
mod listeners;
mod names;
pub mod native;
mod over_limit;
mod resource;
mod routes;
mod secrets;
mod server;
mod settings;
mod telemetry;
mod tls;
mod translate;
mod values;

pub use bootstrap::{BootstrapChange, BootstrapError, PatchOperation, changed as changed_bootstrap};
pub use client::{Client, Held, Taker, Unreadable, Update, Versions};
pub use clusters::static_cluster;
pub use json::{JsonError, REDACTED, check_json};
pub use limits::LIST_COPIES;
pub use names::{address_of, listener as name_of};
pub use over_limit::{RuleOverLimit, rules_over_limit};
pub use resource::{Resource, ResourceMap, ResourceType, Snapshot};
pub use server::{
    Audience, Authoriser, DroppedRule, Event, Generation, Node, Peer, RefusalReason, ServeError, Server,
};
pub use settings::Settings;
pub use translate::Translator;
