//! Parsers for option values.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
pub(crate) use portcullis_controller::parse_duration as duration;

/// Parses a port, which cannot be 0.
pub(crate) fn port(text: &str) -> Result<u16, String> {
    port_at_least(text, 1)
}

/// Parses a port offset: a number that is added to the port of each listener. Unlike a port, it can be 0.
pub(crate) fn port_offset(text: &str) -> Result<u16, String> {
    port_at_least(text, 0)
}

/// Parses a number of bytes, such as `2Gi`.
pub(crate) fn size(text: &str) -> Result<u64, String> {
    portcullis_api::quantity::parse_bytes(text).ok_or_else(|| "expected a size such as 2Gi".to_owned())
}

fn port_at_least(text: &str, min: u16) -> Result<u16, String> {
    let number = text.parse().ok().filter(|number| *number >= min);
    number.ok_or_else(|| format!("expected a number from {min} to {}", u16::MAX))
}

/// Parses a CIDR, or a single address.
pub(crate) fn network(text: &str) -> Result<IpNet, String> {
    let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    network.map_err(|_| "expected a network such as 10.0.0.0/8, or an address".to_owned())
}

/// Parses `HOST:PORT`. An IPv6 address is returned without its brackets.
pub(crate) fn host_and_port(text: &str) -> Result<(String, u16), String> {
    if let Some((host, port)) = text.rsplit_once(':')
        && let Ok(port) = port.parse::<u16>()
        && !host.is_empty()
        && port > 0
    {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        return Ok((host.to_owned(), port));
    }
    Err("expected HOST:PORT".to_owned())
}

/// Parses `HOST:PORT` and resolves the host.
///
/// `lookup_host` lists IPv4 addresses first, and this takes the first address. That suits `localhost`, which usually
/// stands for the default admin address, an IPv4 one.
pub(crate) fn resolved_address(text: &str) -> Result<SocketAddr, String> {
    let (host, port) = host_and_port(text)?;

    // Options are parsed before the command starts its Tokio runtime, so the lookup needs a temporary runtime.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    let addresses =
        runtime.block_on(portcullis_dns::lookup_host(&host, port)).map_err(|error| error.to_string())?;
    addresses.first().copied().ok_or_else(|| "the name has no address".to_owned())
}

/// Parses a DNS name or an IPv4 address, and removes a trailing dot.
pub(crate) fn host_name(text: &str) -> Result<String, String> {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_valid =
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    if !is_valid {
        return Err("expected a host name, without a port or wildcard".to_owned());
    }
    Ok(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_have_a_range() {
        assert_eq!((port("1"), port("65535"), port_offset("0")), (Ok(1), Ok(65_535), Ok(0)));
        for wrong in ["0", "65536", "-1", "http", ""] {
            assert_eq!(port(wrong), Err("expected a number from 1 to 65535".to_owned()), "{wrong}");
        }
        assert_eq!(port_offset("65536"), Err("expected a number from 0 to 65535".to_owned()));
    }

    #[test]
    fn host_and_port_accepts_names_and_addresses() {
        let parsed = |host: &str, port: u16| Ok((host.to_owned(), port));
        assert_eq!(host_and_port("portcullis-xds.edge.svc:18000"), parsed("portcullis-xds.edge.svc", 18_000));
        assert_eq!(host_and_port("[::1]:1"), parsed("::1", 1));
        for wrong in ["", "a", ":1", "a:", "a:0", "a:65536"] {
            assert!(host_and_port(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_bare_address_is_a_single_host_network() {
        assert_eq!(network("10.1.0.0/16").unwrap().to_string(), "10.1.0.0/16");
        assert_eq!(network("10.0.0.1").unwrap().to_string(), "10.0.0.1/32");
        assert_eq!(network("::1").unwrap().to_string(), "::1/128");
        assert!(network("1.2.3.4/33").is_err());
    }
}
