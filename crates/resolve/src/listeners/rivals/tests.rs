use portcullis_api::Kind;
use portcullis_model::Age;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::super::claim::Claim;
use super::super::judgement::Standing;
use super::*;
use crate::age::Seniority;
use crate::gateways::Relation;

fn entries() -> impl Strategy<Value = Vec<Candidate>> {
    use Protocol::{Http, Http3, Https, Tcp, Tls, Udp};
    let protocol = prop_oneof![3 => Just(Https), 1 => select(vec![Http, Tls, Tcp, Udp, Http3])];
    let entry = (protocol, 0..12, prop::bool::weighted(0.2), any::<u32>());
    let entry = entry.prop_map(|(protocol, host, refused, name)| {
        let hostname =
            if protocol.has_hostname() { HostPattern::parse(&format!("h{host}")) } else { HostPattern::Any };
        Candidate { name: name.to_string().into(), claim: Claim { port: 443, protocol, hostname }, refused }
    });
    vec(entry, 1..3)
}

fn bid(number: usize, entries: Vec<Candidate>) -> Arc<Bid> {
    let key = ObjectKey::new(Kind::ListenerSet, "default", format!("s{number}"));
    let (seniority, gateway) =
        (Seniority { age: Age::UNKNOWN, key }, ObjectKey::new(Kind::Gateway, "default", "gw"));
    Arc::new(Bid { rank: Arc::new(Rank { is_set: true, seniority, gateway }), entries })
}

fn claimant(bid: &Arc<Bid>) -> Claimant {
    Claimant { owner: bid.rank.seniority.key.clone(), gateway: 0, entries: bid.entries.clone() }
}

/// Copying them for each that comes would be a square. A copy shows in how often a bid is held.
#[test]
fn a_claim_to_a_hostname_does_not_copy_the_others() {
    let claim = Claim { port: 443, protocol: Protocol::Https, hostname: HostPattern::parse("h") };
    let entry = Candidate { name: "web".into(), claim, refused: false };
    let all: Vec<_> = (0..1000).map(|number| bid(number, vec![entry.clone()])).collect();
    let holders = || all.iter().map(Arc::strong_count).sum::<usize>();
    let mut bids = Bids::default();
    all.iter().for_each(|bid| bids.count(bid, &entry, true));
    let (before, mut next) = (holders(), bids.clone());
    next.count(&bid(1000, vec![entry.clone()]), &entry, true);
    assert_eq!(holders(), before);
    assert_eq!((bids.rivals(&[]).len(), next.rivals(&[]).len()), (1000, 1001));
}

proptest! {
    /// Also after a ListenerSet has gone.
    #[test]
    fn judging_the_rivals_is_judging_all(own in entries(), sets in vec(entries(), 1..8)) {
        let own = [claimant(&bid(9, own))];
        let all: Vec<_> = sets.into_iter().enumerate().map(|(number, entries)| bid(number, entries)).collect();
        let mut bids = Bids::default();
        for (bid, comes) in all.iter().rev().map(|bid| (bid, true)).chain([(&all[0], false)]) {
            bid.entries.iter().for_each(|entry| bids.count(bid, entry, comes));
        }
        let losses = |sets: Vec<&Arc<Bid>>| {
            let mut standing = Standing::new(&|_, _| Relation::Merged);
            standing.judge(&own);
            let losses = standing.judge(&sets.into_iter().map(claimant).collect::<Vec<_>>());
            losses.into_iter().map(|(_, name, loss)| (name, loss)).collect::<Vec<_>>()
        };
        prop_assert_eq!(losses(bids.rivals(&own)), losses(all[1..].iter().collect()));
    }
}
