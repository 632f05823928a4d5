//! The client's address as a listener determines it, and the forwarding headers that rules and filters then see.

use std::net::IpAddr;

use portcullis_model::{ClientIpSource, ClientOptions, HeaderName, HeaderValue, Reason};

use super::explanation::Rejection;
use super::query::RequestQuery;
use super::scheme_name;

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_HOST: &str = "x-forwarded-host";
const FORWARDED_PROTO: &str = "x-forwarded-proto";
/// Only a peer in `--trusted-proxies` may send these.
const TRUSTED_ONLY: [&str; 3] = ["forwarded", FORWARDED_HOST, "x-forwarded-port"];

/// Who the filters take the client for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    /// The query has no address.
    Unspecified,
    At(IpAddr),
    /// The trusted proxy at this address has named a client whose address cannot be read.
    Behind(IpAddr),
}

impl Client {
    /// The address that filters see.
    pub(super) fn address(self) -> Option<IpAddr> {
        match self {
            Client::Unspecified => None,
            Client::At(address) | Client::Behind(address) => Some(address),
        }
    }

    /// Applies the listener's client IP detection.
    pub(super) fn detect(source: &ClientIpSource, query: &RequestQuery) -> Result<Client, Rejection> {
        let value = source.header_name().map(|name| joined(query, name, ",")).unwrap_or_default();
        // This source trusts every peer, so it needs no address to reject a request.
        if let ClientIpSource::Header { name, fail_closed: true } = source
            && source.detect(IpAddr::from([0; 4]), &value).is_none()
        {
            let message = format!("the listener requires the client's address in {}", name.as_str());
            return Err(Rejection::with(403, Reason::ClientIpUnknown, message));
        }
        let Some(peer) = query.peer else { return Ok(Client::Unspecified) };
        Ok(match source.detect(peer, &value) {
            Some(address) => Client::At(address),
            None if source.has_entry(peer, &value) => Client::Behind(peer),
            None => Client::At(peer),
        })
    }
}

/// Sets `X-Forwarded-For`, `-Proto` and `-Host` as the proxy does for a peer that is not in `--trusted-proxies`, which
/// manifests do not show. A query without an address keeps the forwarding headers that it has.
pub(super) fn set_forwarding_headers(options: &ClientOptions, query: &mut RequestQuery) {
    if query.client.is_some() {
        return; // the mesh leaves them as they are
    }
    if let Some(peer) = query.peer {
        let is_early_header = |name: &str| options.headers.early_request.constant(name).is_some();
        for name in TRUSTED_ONLY.into_iter().filter(|name| !is_early_header(name)) {
            remove(query, name);
        }
        if !options.client_ip.source.trusts(peer) {
            remove(query, FORWARDED_FOR);
            if !options.scheme.trusts_any_peer {
                remove(query, FORWARDED_PROTO);
            }
        }
        if !options.client_ip.skip_xff_append {
            add(query, FORWARDED_FOR, &peer.to_canonical().to_string());
            let list = joined(query, FORWARDED_FOR, ", ");
            remove(query, FORWARDED_FOR);
            add(query, FORWARDED_FOR, &list);
        }
    }
    if query.header(FORWARDED_PROTO).is_none() {
        add(query, FORWARDED_PROTO, scheme_name(query.scheme));
    }
    if query.header(FORWARDED_HOST).is_none() {
        let authority = query.authority().to_owned();
        add(query, FORWARDED_HOST, &authority);
    }
}

fn joined(query: &RequestQuery, name: &str, separator: &str) -> String {
    let values: Vec<_> = query.header_values(name).map(String::from_utf8_lossy).collect();
    values.join(separator)
}

fn add(query: &mut RequestQuery, name: &str, value: &str) {
    query.headers.extend(HeaderName::new(name).zip(HeaderValue::new(value.as_bytes())));
}

fn remove(query: &mut RequestQuery, name: &str) {
    query.headers.retain(|(other, _)| other.as_str() != name);
}
