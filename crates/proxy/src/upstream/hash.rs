//! Consistent hashing, by rendezvous (highest random weight): a key goes to the endpoint with which it scores highest.
//! Adding or removing an endpoint moves only the keys that it wins or had won.
//!
//! The hash is unseeded, so that all workers and all proxies of a fleet agree. Changing it would move every key
//! during an upgrade.

use std::net::{IpAddr, SocketAddr};

use portcullis_http1::Fields;
use portcullis_model::{HashKey, LoadBalancer};

/// What a load balancer may know about the request, connection or UDP flow that it places.
#[derive(Clone, Copy)]
pub(crate) struct BalancerInput<'r> {
    /// The client's address; unspecified for requests that the proxy originates.
    pub(crate) source: &'r SocketAddr,
    /// The request headers, after filters. `None` at L4.
    pub(crate) headers: Option<&'r Fields>,
}

/// The hash policy of a cluster, prepared for its current endpoints.
#[derive(Debug)]
pub(crate) struct ConsistentHash {
    key: HashKey,
    /// The hash of each endpoint's address, in the order of the endpoints.
    endpoints: Box<[u64]>,
}

impl ConsistentHash {
    /// `None` if the balancer does not hash.
    pub(super) fn new<'a>(balancer: &LoadBalancer, addresses: impl Iterator<Item = &'a str>) -> Option<Self> {
        match balancer {
            LoadBalancer::ConsistentHash(config) => {
                let key = config.keys.first()?; // TODO(17)
                let endpoints = addresses.map(|address| hash(0, address.as_bytes())).collect();
                Some(ConsistentHash { key: key.clone(), endpoints })
            }
            _ => None, // TODO(17)
        }
    }

    /// The index of the best endpoint that is available. `None` if the input has no key, or none is available.
    pub(super) fn pick(
        &self,
        input: BalancerInput<'_>,
        is_available: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let key = self.key(input)?;
        let mut best = None;
        for (index, endpoint) in self.endpoints.iter().enumerate() {
            let score = mix(key ^ endpoint);
            if best.is_none_or(|(best, _)| score > best) && is_available(index) {
                best = Some((score, index));
            }
        }
        best.map(|(_, index)| index)
    }

    fn key(&self, input: BalancerInput<'_>) -> Option<u64> {
        match &self.key {
            HashKey::Header(name) => {
                let values = input.headers?.get_all(name.as_str().as_bytes());
                values.fold(None, |state, value| Some(hash(state.unwrap_or(0), value)))
            }
            HashKey::QueryParameter(_) | HashKey::Cookie(_) => None, // TODO(17)
            HashKey::SourceAddress => match input.source.ip().to_canonical() {
                address if address.is_unspecified() => None,
                IpAddr::V4(address) => Some(hash(0, &address.octets())),
                IpAddr::V6(address) => Some(hash(0, &address.octets())),
            },
        }
    }
}

/// 64-bit FNV-1a, continued from `state`, with a final mix.
fn hash(state: u64, bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    mix(bytes.iter().fold(state ^ 0xcbf2_9ce4_8422_2325, step))
}

/// The finalizer of SplitMix64.
fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn pick(source: IpAddr) -> Option<usize> {
        let addresses = ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80", "10.0.0.4:80"];
        let balancer =
            LoadBalancer::ConsistentHash(portcullis_model::ConsistentHash::by(HashKey::SourceAddress));
        let input = BalancerInput { source: &SocketAddr::new(source, 1), headers: None };
        ConsistentHash::new(&balancer, addresses.into_iter()).unwrap().pick(input, |_| true)
    }

    /// The counts are exact because proxies of different releases must agree.
    #[test]
    fn keys_are_spread_evenly_and_the_same_way_in_every_process() {
        let mut counts = [0; 4];
        (1..=4000).for_each(|number| counts[pick(Ipv4Addr::from_bits(number).into()).unwrap()] += 1);
        assert_eq!(counts, [975, 972, 1006, 1047]);
    }

    #[test]
    fn mapped_addresses_hash_as_ipv4_and_unspecified_ones_have_no_key() {
        for address in (1..20).map(Ipv4Addr::from_bits) {
            assert_eq!(pick(address.to_ipv6_mapped().into()), pick(address.into()));
        }
        assert_eq!(pick(Ipv4Addr::UNSPECIFIED.into()), None);
    }
}
