//! What can be said about each listener without looking at the others: its parsed and validated spec ([`declared`]), the
//! port, protocol and hostname that it asks for ([`claim`]), and its [`filters`].
//!
//! [`listener_acceptance`](crate::attachment::listener_acceptance) then decides between listeners, and
//! [`served_listeners`](crate::assembly::served_listeners) adds their certificates, routes and policies.

mod claim;
mod declared;
mod filters;
mod http3;
mod kinds;

pub(crate) use claim::{Candidate, Claim, Conflict, can_share, conflict};
pub(crate) use declared::{DeclaredListener, DeclaredListeners, Termination, required_validation};
pub(crate) use filters::{FilterOutcome, FiltersOf, is_supported_on as supports_filters};
pub(crate) use http3::http3_ports;
