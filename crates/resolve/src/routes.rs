//! Resolution and status common to all route kinds.

mod blocked;
mod common;
mod resolved;
mod status;
mod unserved;

pub(crate) use blocked::RouteBlock;
pub(crate) use common::CommonRouteSpec;
pub(crate) use resolved::{ResolvedRoute, ResolvedRouteOf, ServedRoute, clusters, summarize_rule_errors};
pub(crate) use status::outcome;
