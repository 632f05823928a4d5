//! Layer 3: listeners, routes, and which routes and policies attach to which listeners.
//!
//! Each module builds on those before it:
//!
//! - Parents: [`gateways`], [`host_owners`], [`mesh`], [`restrictions`]
//! - Which policy applies: [`policy_hierarchy`]
//! - Listeners: [`listeners`], [`listener_acceptance`], [`acme`]
//! - What attaches where: [`route_attachment`], [`policy_attachment`]
//! - What routes mean: [`routes`], [`http_routes`], [`grpc_routes`], [`l4_routes`], [`ingress`], [`route_resolution`]

pub(crate) mod acme;
pub(crate) mod gateways;
pub(crate) mod grpc_routes;
pub(crate) mod host_owners;
pub(crate) mod http_routes;
pub(crate) mod ingress;
pub(crate) mod l4_routes;
pub(crate) mod listener_acceptance;
pub(crate) mod listeners;
pub(crate) mod mesh;
pub(crate) mod policy_attachment;
pub(crate) mod policy_hierarchy;
pub(crate) mod restrictions;
pub(crate) mod route_attachment;
pub(crate) mod route_resolution;
pub(crate) mod routes;
