//! Leaves out the listeners on which host ownership denies a route all of its hosts.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::HostPattern;

use super::AttachPoint;
use crate::attachment::host_owners::host_access;
use crate::base::view::View;

/// The most reasons that a message gives.
const MAX_REASONS: usize = 4;

/// Keeps those `listeners` on which a route gets some host. Returns why the route does not get all of its hosts, or `None` if
/// it does.
pub(super) fn retain_permitted(
    view: &View<'_>,
    gateway: &ObjectKey,
    route: &ObjectKey,
    hostnames: &[HostPattern],
    listeners: &mut Vec<&AttachPoint>,
) -> Option<Arc<str>> {
    let mut reasons: Vec<Arc<str>> = Vec::new();
    listeners.retain(|listener| {
        let mut keeps_host = false;
        for hosts in hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname)) {
            let access = host_access(view, gateway, &route.namespace, hosts);
            keeps_host |= !access.is_denied();
            // TCP and UDP have no hosts, so an exclusion matters there only if it is total.
            let is_relevant = listener.has_hosts || access.is_denied();
            if is_relevant
                && let Some(reason) = access.exclusion
                && !reasons.contains(&reason)
            {
                reasons.push(reason);
            }
        }
        keeps_host
    });

    if reasons.len() > MAX_REASONS {
        reasons.truncate(MAX_REASONS);
        reasons.push("and more".into());
    }
    if reasons.is_empty() { None } else { Some(reasons.join("; ").into()) }
}
