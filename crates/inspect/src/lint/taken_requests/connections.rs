//! TLSRoutes, TCPRoutes and UDPRoutes that take the connections of a protected one, by hostname or by age.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use portcullis_model::{HostPattern, L4Route, Listener, ListenerProtocol, ProtectionComparer, Protections};

use super::findings::{Findings, Party, Taking};
use crate::samples;

struct Contender<'m> {
    route: &'m L4Route,
    /// The route's own.
    hostname: &'m HostPattern,
    protections: Protections,
}

pub(super) fn examine<'m>(listener: &'m Listener, findings: &mut Findings<'m>) {
    let by_host = contenders(listener);
    let mut comparer = ProtectionComparer::default();
    for (pattern, own) in &by_host {
        let Some(winner) = own.first() else { continue };
        let others = pattern.covering().filter_map(|pattern| by_host.get(&pattern)).flatten().skip(1);
        let mut losses =
            others.map(|other| (other, comparer.compare(&other.protections, &winner.protections)));
        let Some((protected, loss)) = losses.find(|(_, loss)| !loss.is_empty()) else { continue };
        let host = samples::host_among(pattern, &by_host);
        let sample = format!("{}://{host}:{}", scheme(&listener.protocol), listener.port);
        let taking = Taking { is_deliberate: false, loss, sample };
        findings.add(Party::whole(&protected.route.origin), Party::whole(&winner.route.origin), taking);
    }
}

/// For each hostname the winner, and then the routes with protections of their own.
fn contenders(listener: &Listener) -> BTreeMap<HostPattern, Vec<Contender<'_>>> {
    let mut all = Vec::new();
    for route in listener.protocol.l4_routes() {
        for hostname in &route.hostnames {
            all.push(Contender { route, hostname, protections: Protections::of_connection(listener, route) });
        }
    }
    all.sort_by(|one, other| one.route.seniority(other.route));
    all.sort_by_key(|contender| Reverse(contender.hostname.rank()));
    let mut by_host: BTreeMap<HostPattern, Vec<Contender<'_>>> = BTreeMap::new();
    for contender in all {
        let Some(hosts) = contender.hostname.meet(&listener.hostname) else { continue };
        let earlier = by_host.entry(hosts.clone()).or_default();
        if earlier.is_empty() || !contender.protections.categories().is_empty() {
            earlier.push(contender);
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
