//! Counts a request that matched no rule, by its Gateway and host.

use std::time::Instant;

use portcullis_http1::RequestHead;
use portcullis_model::is_bare_address;
use portcullis_telemetry::Outcome;

use super::{ConnectionContext, route};

/// Counts a request that matched no listener or no rule. Routing keeps nothing about a miss, so this finds the listener
/// again.
#[cold]
pub(super) fn count(ctx: &ConnectionContext<'_>, head: &RequestHead, now: Instant) {
    let served = ctx.served();
    let (host, listener) = route::host_and_listener(ctx, served.as_deref(), head);

    // Without a listener, the request can be attributed only if the port has a single Gateway.
    let gateway = match listener {
        Some(table) => Some(&table.listener().id.gateway),
        None => served.as_ref().and_then(|served| served.sole_gateway()),
    };
    // Whether the configuration has exactly this hostname, rather than only a wildcard that matches it.
    let is_named = || listener.is_some_and(|table| table.names_host(&host));

    // `shared.unmatched` holds the counts of such requests by Gateway and host.
    ctx.worker.shared.unmatched.count(gateway, &host, now, is_named);

    // A request for a bare IP address, or without a host, is also counted for its port.
    if is_bare_address(&host)
        && let Some(address) = ctx.address()
    {
        ctx.worker.count_unrouted(*address, Outcome::BareAddress);
    }
}
