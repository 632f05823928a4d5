//! Layer 5: applies policies to routes and listeners, and puts together the model and the statuses.
//!
//! - The model: [`attached_routes`], [`mesh_frontends`], [`policy_filters`], [`served_listeners`]
//! - Statuses and the public API: [`deprecated`], [`resolver`], [`route_overlaps`], [`status`]

pub(crate) mod attached_routes;
pub(crate) mod deprecated;
pub(crate) mod mesh_frontends;
pub(crate) mod policy_filters;
pub(crate) mod resolver;
pub(crate) mod route_overlaps;
pub(crate) mod served_listeners;
pub(crate) mod status;
