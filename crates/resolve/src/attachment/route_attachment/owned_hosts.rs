//! Applies *host ownership* to the attachment of a route. A Gateway may reserve hostnames for certain namespaces. A route
//! does not attach to a listener on which all of its hosts are reserved for others.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::HostPattern;

use super::AttachPoint;
use crate::attachment::host_owners::host_access;
use crate::base::view::View;

/// The most reasons that a message gives.
const MAX_REASONS: usize = 4;

/// Keeps those `listeners` on which the route may serve at least one host. Returns a message that says which hosts it may
/// not serve, or `None` if it may serve them all.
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

        // `meet` gives the hosts that both the route's hostname and the listener's match.
        for hosts in hostnames.iter().filter_map(|hostname| hostname.meet(&listener.hostname)) {
            let access = host_access(view, gateway, &route.namespace, hosts);
            keeps_host |= !access.is_denied();
            // A TCP or UDP listener does not route by host. Losing some hosts means nothing there, and is not reported.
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
