//! Resolution common to all route kinds.

mod blocked;
mod common;
mod resolved;

pub(crate) use blocked::RouteBlock;
pub(crate) use common::CommonRouteSpec;
pub(crate) use resolved::{ResolvedRoute, ResolvedRouteOf, ServedRoute, summarize_rule_errors};
