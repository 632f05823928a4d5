//! Admission of EndpointSlices: the checks that stand in for the API server's validation.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use k8s_openapi::api::discovery::v1::EndpointSlice;

use super::{ValidationContext, missing, reject};
use crate::{
    admission::rules::LOOPBACK_ENDPOINT, diagnostic::Diagnostic, field_path::FieldPath,
    hostname::PreciseHostname,
};

/// The maximum number of addresses per endpoint.
const MAX_ADDRESSES: usize = 100;
/// The maximum number of endpoints per slice.
const MAX_ENDPOINTS: usize = 1000;

/// Applies defaults (protocol TCP) and validates addresses and ports.
pub(super) fn default_and_validate(slice: &mut EndpointSlice, ctx: &mut ValidationContext) {
    match slice.address_type.as_str() {
        "IPv4" | "IPv6" | "FQDN" => {}
        "" => missing(FieldPath::of("addressType"), ctx),
        other => {
            let message = format!("must be IPv4, IPv6 or FQDN, not {other:?}");
            reject(FieldPath::of("addressType"), message, ctx);
        }
    }

    let path = FieldPath::of("endpoints");
    let endpoints = slice.endpoints.as_deref().unwrap_or_default();
    if endpoints.len() > MAX_ENDPOINTS {
        reject(path.clone(), format!("must have at most {MAX_ENDPOINTS} entries"), ctx);
    }
    for (index, endpoint) in endpoints.iter().enumerate() {
        let path = path.index(index).field("addresses");
        if endpoint.addresses.is_empty() {
            missing(path.clone(), ctx);
        }
        if endpoint.addresses.len() > MAX_ADDRESSES {
            reject(path.clone(), format!("must have at most {MAX_ADDRESSES} entries"), ctx);
        }
        for (address_index, address) in endpoint.addresses.iter().enumerate() {
            validate_address(&slice.address_type, address, path.index(address_index), ctx);
        }
    }

    for (index, port) in slice.ports.iter_mut().flatten().enumerate() {
        port.protocol.get_or_insert_with(|| "TCP".to_owned());
        if port.port.is_some_and(|port| !(1..=65_535).contains(&port)) {
            let path = FieldPath::of("ports").index(index).field("port");
            reject(path, "must be from 1 to 65535", ctx);
        }
    }
}

fn validate_address(address_type: &str, address: &str, path: FieldPath, ctx: &mut ValidationContext) {
    let ip: Option<IpAddr> = match address_type {
        "IPv4" => address.parse::<Ipv4Addr>().ok().map(IpAddr::V4),
        "IPv6" => address.parse::<Ipv6Addr>().ok().map(IpAddr::V6),
        "FQDN" => {
            let name = address.strip_suffix('.').unwrap_or(address);
            // Docker's container names may have underscores. An API server rejects those, but they resolve, so we accept them
            // with a note. They are replaced with a letter to check the rest of the name.
            if PreciseHostname::new(name.replace('_', "a").as_str()).is_err() {
                reject(path, format!("{address:?} is not a DNS name"), ctx);
            } else if name.contains('_') {
                // Despite its name, this rule covers any endpoint that we accept but an API server would reject.
                ctx.push(Diagnostic::new(&LOOPBACK_ENDPOINT, path, format!("{address} has an underscore")));
            }
            return;
        }
        _ => return, // already rejected
    };
    match ip {
        None => reject(path, format!("{address:?} is not an {address_type} address"), ctx),
        Some(ip) if ip.is_loopback() => {
            let message = format!("{address} is a loopback address");
            ctx.push(Diagnostic::new(&LOOPBACK_ENDPOINT, path, message));
        }
        Some(_) => {}
    }
}
