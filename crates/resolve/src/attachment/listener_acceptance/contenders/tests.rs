//! Tests that checking only the contending ListenerSets finds every conflict, and that adding a claim is cheap.

use portcullis_api::Kind;
use portcullis_model::Age;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::super::conflicts::AcceptedListeners;
use super::*;
use crate::attachment::gateways::Relation;
use crate::attachment::listener_acceptance::listener_sets::Tier;
use crate::attachment::listeners::Claim;
use crate::base::age::CreationOrder;

fn entries() -> impl Strategy<Value = Vec<Candidate>> {
    use Protocol::{Http, Http3, Https, Tcp, Tls, Udp};
    let protocol = prop_oneof![3 => Just(Https), 1 => select(vec![Http, Tls, Tcp, Udp, Http3])];
    let entry = (protocol, 0..12, prop::bool::weighted(0.2), any::<u32>());
    let entry = entry.prop_map(|(protocol, host, rejected, name)| {
        let hostname =
            if protocol.has_hostname() { HostPattern::parse(&format!("h{host}")) } else { HostPattern::Any };
        Candidate { name: name.to_string().into(), claim: Claim { port: 443, protocol, hostname }, rejected }
    });
    vec(entry, 1..3)
}

fn port_claim(number: usize, entries: Vec<Candidate>) -> Arc<PortClaim> {
    let key = ObjectKey::new(Kind::ListenerSet, "default", format!("s{number}"));
    let (creation_order, gateway) =
        (CreationOrder { age: Age::UNKNOWN, key }, ObjectKey::new(Kind::Gateway, "default", "gw"));
    Arc::new(PortClaim { rank: Arc::new(Rank { tier: Tier::Set, creation_order, gateway }), entries })
}

fn claimant(port_claim: &Arc<PortClaim>) -> Claimant {
    Claimant {
        owner: port_claim.rank.creation_order.key.clone(),
        gateway_index: 0,
        entries: port_claim.entries.clone(),
    }
}

/// Copying all claims on each insertion would be quadratic. A copy would raise their reference counts.
#[test]
fn adding_a_claim_does_not_copy_the_other_claims() {
    let claim = Claim { port: 443, protocol: Protocol::Https, hostname: HostPattern::parse("h") };
    let entry = Candidate { name: "web".into(), claim, rejected: false };
    let all: Vec<_> = (0..1000).map(|number| port_claim(number, vec![entry.clone()])).collect();
    let total_ref_count = || all.iter().map(Arc::strong_count).sum::<usize>();
    let mut port_claims = PortClaims::default();
    all.iter().for_each(|port_claim| port_claims.apply(Change::Add, port_claim, &entry));
    let (before, mut next) = (total_ref_count(), port_claims.clone());
    next.apply(Change::Add, &port_claim(1000, vec![entry.clone()]), &entry);
    assert_eq!(total_ref_count(), before);
    assert_eq!((port_claims.contenders(&[]).len(), next.contenders(&[]).len()), (1000, 1001));
}

proptest! {
    /// Checking only the contenders finds the same conflicts as checking all ListenerSets, also after one is
    /// removed.
    #[test]
    fn checking_contenders_equals_checking_all_sets(gateway_claims in entries(), sets in vec(entries(), 1..8)) {
        let gateway_claims = [claimant(&port_claim(9, gateway_claims))];
        let all: Vec<_> = sets.into_iter().enumerate().map(|(number, entries)| port_claim(number, entries)).collect();
        let mut port_claims = PortClaims::default();
        let additions = all.iter().rev().map(|port_claim| (port_claim, Change::Add));
        for (port_claim, change) in additions.chain([(&all[0], Change::Remove)]) {
            port_claim.entries.iter().for_each(|entry| port_claims.apply(change, port_claim, entry));
        }
        let losses = |sets: Vec<&Arc<PortClaim>>| {
            let mut accepted = AcceptedListeners::new(&|_, _| Relation::Merged);
            accepted.evaluate(&gateway_claims);
            let losses = accepted.evaluate(&sets.into_iter().map(claimant).collect::<Vec<_>>());
            losses.into_iter().map(|(_, name, loss)| (name, loss)).collect::<Vec<_>>()
        };
        prop_assert_eq!(losses(port_claims.contenders(&gateway_claims)), losses(all[1..].iter().collect()));
    }
}
