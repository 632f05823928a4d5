//! Listeners: validation and conflicts.
//!
//! A listener goes through these steps: [`declared`] (parsing and validation on its own), [`conflicts`] by the rule
//! in [`claim`] (which listeners keep a shared port) and [`filters`]. [`served_listeners`](crate::assembly::served_listeners) then adds
//! its certificates, routes and policies.

mod claim;
mod conflicts;
mod contenders;
mod decisions;
mod declared;
mod filters;
mod http3;
mod kinds;

pub(crate) use claim::Conflict;
pub(crate) use conflicts::Loss;
pub(crate) use decisions::{Decision, Decisions};
pub(crate) use declared::{DeclaredListener, DeclaredListeners, Termination, parent_of, required_validation};
pub(crate) use filters::{FilterOutcome, FiltersOf, ListenerClusters, is_supported_on as supports_filters};
pub(crate) use http3::http3_ports;

#[cfg(test)]
pub(crate) use decisions::Losses;
