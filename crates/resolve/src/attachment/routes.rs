//! What routes of all kinds are resolved to.

mod blocked;
mod ingress_routes;
mod resolved;

pub(crate) use blocked::RouteBlock;
pub(crate) use ingress_routes::{HostRoute, IngressRoutes};
pub(crate) use resolved::{ResolvedRoute, ServedRoute, summarize_rule_errors};
