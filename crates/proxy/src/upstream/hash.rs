//! Consistent hashing, by rendezvous (highest random weight): a key goes to the endpoint with which it scores highest.
//! Adding or removing an endpoint moves only the keys that it wins or had won.
//!
//! The hash has no random seed, so that all workers and all replicas of the proxy send a key to the same endpoint. It must
//! not change between releases, or an upgrade would move every key.

use std::net::{IpAddr, SocketAddr};

use portcullis_filters::PickedEndpoints;
use portcullis_http1::RequestHead;
use portcullis_model::{HashCookie, HashKey};
use portcullis_routing::decoded;

use super::balancer::{DefaultAlgorithm, Random};
use super::cookies::cookie_values;

/// What a load balancer may know about the request, connection or UDP flow that it places.
#[derive(Clone, Copy)]
pub(crate) struct BalancerInput<'r> {
    /// The client's address; unspecified for requests that the proxy originates.
    pub(crate) source: &'r SocketAddr,
    /// The request, after filters. `None` at L4.
    pub(crate) request: Option<&'r RequestHead>,
    /// The endpoints that the backend's external endpoint picker has chosen for this request, if it has such a picker.
    pub(crate) picked: Option<&'r PickedEndpoints>,
    /// Whether the route's rule has fallback backends, which take over when this backend is unhealthy.
    pub(crate) has_fallback: bool,
    pub(crate) default_algorithm: DefaultAlgorithm,
}

impl BalancerInput<'_> {
    /// The input for an L4 connection or a UDP flow, which has only its source address.
    pub(crate) fn l4(source: &SocketAddr) -> BalancerInput<'_> {
        let default_algorithm = DefaultAlgorithm::LeastRequest;
        BalancerInput { source, request: None, picked: None, has_fallback: false, default_algorithm }
    }
}

/// The hash of a request.
#[derive(Default)]
pub(super) struct RequestHash {
    /// `None` if the request has none of the keys.
    pub(super) key: Option<u64>,
    /// If the request lacked the cookie to hash, we generate one and hash that. This is the `Set-Cookie` value that gives it
    /// to the client, so that its later requests reach the same endpoint.
    pub(super) set_cookie: Option<String>,
}

impl RequestHash {
    /// Hashes the values that the input has for the policy's `keys`, in their order.
    pub(super) fn new(keys: &[HashKey], input: BalancerInput<'_>, random: &Random) -> RequestHash {
        let mut hashed = RequestHash::default();
        for key in keys {
            match (key, input.request) {
                (HashKey::SourceAddress, _) => match input.source.ip().to_canonical() {
                    address if address.is_unspecified() => {}
                    IpAddr::V4(address) => hashed.add(&address.octets()),
                    IpAddr::V6(address) => hashed.add(&address.octets()),
                },
                (HashKey::Header(name), Some(request)) => {
                    for value in request.fields.get_all(name.as_str().as_bytes()) {
                        hashed.add(value);
                    }
                }
                (HashKey::QueryParameter(name), Some(request)) => {
                    if let Some(value) = query_parameter(request, name) {
                        hashed.add(&value);
                    }
                }
                (HashKey::Cookie(cookie), Some(request)) => hashed.add_cookie(cookie, request, random),
                (_, None) => {} // an L4 connection has no headers, query or cookies
            }
        }
        hashed
    }

    fn add(&mut self, bytes: &[u8]) {
        self.key = Some(hash(self.key.unwrap_or(0), bytes));
    }

    /// Hashes a cookie's value. If the request lacks the cookie and the policy gives it a TTL, generates the cookie. A TTL of
    /// zero makes it a session cookie.
    fn add_cookie(&mut self, cookie: &HashCookie, request: &RequestHead, random: &Random) {
        if let Some(value) = cookie_values(&request.fields, &cookie.name).find(|value| !value.is_empty()) {
            return self.add(value);
        }

        let Some(ttl) = cookie.ttl else { return };
        let value = format!("{:016x}", random.next());
        self.add(value.as_bytes());

        let mut parts = vec![format!("{}=\"{value}\"", cookie.name)];
        if !ttl.is_zero() {
            parts.push(format!("Max-Age={}", ttl.as_secs()));
        }
        parts.extend(cookie.attributes.iter().map(|(name, value)| match &**value {
            "" => name.to_string(),
            value => format!("{name}={value}"),
        }));
        parts.push("HttpOnly".into());

        // The name and attributes come from the configuration. A line break in them would inject another header.
        let set_cookie = parts.join("; ");
        self.set_cookie = if set_cookie.contains(char::is_control) { None } else { Some(set_cookie) };
    }
}

/// The decoded value of the first parameter with this name.
fn query_parameter(request: &RequestHead, name: &str) -> Option<Vec<u8>> {
    let query = std::str::from_utf8(request.query()?).ok()?;
    for parameter in query.split('&') {
        let (raw_name, raw_value) = parameter.split_once('=').unwrap_or((parameter, ""));
        if decoded(raw_name).eq(name.bytes()) {
            return Some(decoded(raw_value).collect());
        }
    }
    None
}

/// The index of the best available endpoint for a key, given the hash of each one's address.
pub(super) fn pick(key: u64, endpoints: &[u64], is_available: impl Fn(usize) -> bool) -> Option<usize> {
    let mut best = None;
    for (index, endpoint) in endpoints.iter().enumerate() {
        let score = mix(key ^ endpoint);
        if best.is_none_or(|(best_score, _)| score > best_score) && is_available(index) {
            best = Some((score, index));
        }
    }
    best.map(|(_, index)| index)
}

/// 64-bit FNV-1a, continued from `state`, with a final mix.
pub(super) fn hash(state: u64, bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;

    let mut hash = state ^ OFFSET_BASIS;
    for byte in bytes {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
    }
    mix(hash)
}

/// Scrambles a number, so that every input bit affects every output bit. This is the finalizer of SplitMix64.
pub(super) fn mix(value: u64) -> u64 {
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
        let source = SocketAddr::new(source, 1);
        let input = BalancerInput::l4(&source);
        let key = RequestHash::new(&[HashKey::SourceAddress], input, &Random::default()).key?;
        super::pick(key, &addresses.map(|address| hash(0, address.as_bytes())), |_| true)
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
