//! Finds TLSRoutes, TCPRoutes and UDPRoutes that take connections away from a protected route, and lack its protections
//! (such as an IP allow list). A route wins a connection by having a more specific hostname, or else by being older.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use portcullis_model::{HostPattern, L4Route, Listener, ListenerProtocol, ProtectionComparer, Protections};

use super::findings::{Findings, Party, Taking};
use crate::samples;

/// A route under one of its hostnames, which competes for the connections to that name.
struct Contender<'m> {
    route: &'m L4Route,
    /// The hostname as the route has it, before its intersection with the listener's.
    hostname: &'m HostPattern,
    protections: Protections,
}

/// For each hostname of a listener, records the first route whose protections the winning route lacks.
pub(super) fn examine<'m>(listener: &'m Listener, findings: &mut Findings<'m>) {
    let by_host = contenders(listener);
    let mut comparer = ProtectionComparer::default();
    for (pattern, host_contenders) in &by_host {
        let Some(winner) = host_contenders.first() else { continue };

        // `covering` yields this pattern and then ever broader ones. The first contender of this pattern is the winner
        // itself, so it is skipped.
        let losers = pattern.covering().filter_map(|pattern| by_host.get(&pattern)).flatten().skip(1);
        for loser in losers {
            let loss = comparer.compare(&loser.protections, &winner.protections);
            if loss.is_empty() {
                continue;
            }

            let host = samples::host_among(pattern, &by_host);
            let sample = format!("{}://{host}:{}", scheme(&listener.protocol), listener.port);
            let taking = Taking { is_deliberate: false, loss, sample };
            findings.add(Party::whole(&loser.route.origin), Party::whole(&winner.route.origin), taking);
            break;
        }
    }
}

/// For each hostname, the route that wins it, followed by the other routes that have a protection.
fn contenders(listener: &Listener) -> BTreeMap<HostPattern, Vec<Contender<'_>>> {
    let mut all = Vec::new();
    for route in listener.protocol.l4_routes() {
        for hostname in &route.hostnames {
            all.push(Contender { route, hostname, protections: Protections::of_connection(listener, route) });
        }
    }

    // The most specific hostname wins, and among equals the oldest route. The second sort is stable, so it keeps the
    // order by age within each rank of hostname.
    all.sort_by(|one, other| one.route.seniority(other.route));
    all.sort_by_key(|contender| Reverse(contender.hostname.rank()));

    let mut by_host: BTreeMap<HostPattern, Vec<Contender<'_>>> = BTreeMap::new();
    for contender in all {
        let Some(hosts) = contender.hostname.meet(&listener.hostname) else { continue };
        let host_contenders = by_host.entry(hosts.clone()).or_default();
        let is_winner = host_contenders.is_empty();
        if is_winner || !contender.protections.categories().is_empty() {
            host_contenders.push(contender);
        }
    }
    by_host
}

fn scheme(protocol: &ListenerProtocol) -> &'static str {
    match protocol {
        ListenerProtocol::Udp(_) => "udp",
        ListenerProtocol::Tcp(_) => "tcp",
        _ => "tls",
    }
}
