//! Layer 3: listeners, routes, and which routes and policies attach to which listeners.
//!
//! - Parents: [`acme`], [`gateways`], [`listener_sets`], [`listeners`], [`mesh`]
//! - Routes: [`grpc_routes`], [`http_routes`], [`ingress`], [`l4_routes`], [`route_attachment`], [`routes`]
//! - What all policy kinds share: [`policy_attachment`]

pub(crate) mod acme;
pub(crate) mod gateways;
pub(crate) mod grpc_routes;
pub(crate) mod http_routes;
pub(crate) mod ingress;
pub(crate) mod l4_routes;
pub(crate) mod listener_sets;
pub(crate) mod listeners;
pub(crate) mod mesh;
pub(crate) mod policy_attachment;
pub(crate) mod route_attachment;
pub(crate) mod routes;
