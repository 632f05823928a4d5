//! Messages for ports that cannot be bound.

use std::net::SocketAddr;

use portcullis_model::{BindAddress, Transport};
use portcullis_proxy::BindFailure;

/// The lowest unprivileged port on Linux by default (`net.ipv4.ip_unprivileged_port_start`).
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

/// One line with the cause and a fix. It names the address that was tried, which includes the port offset.
pub(crate) fn message(address: BindAddress, port_offset: u16, failure: &BindFailure) -> String {
    let BindAddress { ip, port, transport } = address;
    let Some(actual_port) = port.checked_add(port_offset) else {
        return format!(
            "cannot listen on {ip}: port {port} and --port-offset {port_offset} add up to more than 65535; lower \
             --port-offset, or give the listener a lower port"
        );
    };

    let address = SocketAddr::new(ip, actual_port);
    let transport_suffix = match transport {
        Transport::Tcp => "",
        Transport::Udp => "/udp",
    };

    let remedy = match failure {
        BindFailure::InUse => {
            "another process is using the port (see `ss -lntup`): stop it, or choose another port"
        }
        BindFailure::NoPermission if address.port() < FIRST_UNPRIVILEGED_PORT => {
            "ports under 1024 need privileges: run as root, grant CAP_NET_BIND_SERVICE, or use --port-offset"
        }
        BindFailure::NoPermission => "check for a security policy that blocks the port",
        BindFailure::NotLocal => "no local interface has this address: correct it, or bring the interface up",
        // Normally not reached: the early return above handles this case, with the numbers in the message.
        BindFailure::PortTooHigh => "lower --port-offset",
        BindFailure::Other(_) => "binding will be retried",
    };
    format!("cannot listen on {address}{transport_suffix}: {failure}; {remedy}")
}

/// The cause as statuses report it.
pub(crate) fn cause(failure: &BindFailure) -> portcullis_store::BindFailure {
    use portcullis_store::BindFailure as Cause;
    match failure {
        BindFailure::InUse => Cause::InUse,
        BindFailure::NoPermission => Cause::NotPermitted,
        BindFailure::NotLocal => Cause::NotLocal,
        BindFailure::PortTooHigh | BindFailure::Other(_) => Cause::Other,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn at(port: u16) -> BindAddress {
        BindAddress::tcp(Ipv4Addr::LOCALHOST.into(), port)
    }

    /// Retrying cannot help, and there is no valid socket address to print.
    #[test]
    fn a_port_above_65535_names_the_values_to_change() {
        let expected = "cannot listen on 127.0.0.1: port 60000 and --port-offset 18000 add up to more than 65535; \
                        lower --port-offset, or give the listener a lower port";
        assert_eq!(message(at(60_000), 18_000, &BindFailure::PortTooHigh), expected);
        assert!(message(at(443), 18_000, &BindFailure::InUse).contains(" 127.0.0.1:18443: "));
    }

    #[test]
    fn a_privileged_port_gets_its_own_hint() {
        let low = message(at(80), 0, &BindFailure::NoPermission);
        assert!(low.contains("127.0.0.1:80") && low.contains("--port-offset"), "{low}");
        assert!(!message(at(80), 8000, &BindFailure::NoPermission).contains("--port-offset"));
        assert!(message(at(8080), 0, &BindFailure::InUse).contains("ss -lntup"));
    }
}
