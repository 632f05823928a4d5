//! Client IP detection, and the forwarding headers that a client or a trusted proxy may set.
//!
//! Envoy detects the client's address either by the connection manager's own settings, or by a *detection extension*.
//! Before that, *early mutations* change the request's headers, so that Envoy behaves like Portcullis's native proxy.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::core::v3::{CidrRange, TypedExtensionConfig};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{ForwardProtoConfig, HttpConnectionManager};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::InternalAddressConfig;
use envoy_types::pb::envoy::extensions::http::original_ip_detection::custom_header::v3::CustomHeaderConfig;
use envoy_types::pb::envoy::extensions::http::original_ip_detection::xff::v3::{XffConfig, XffTrustedCidrs};
use envoy_types::pb::envoy::r#type::v3::{HttpStatus, StatusCode};
use portcullis_model::{ClientIpDetection, ClientIpSource, ClientOptions, RequestIdMode, SchemeDetection};

use super::header_mutations::{add, remove, set};
use crate::values::{boolean, cidr_range, extension, number};

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_HOST: &str = "x-forwarded-host";
const PEER_ADDRESS: &str = "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%";
const REQUEST_HOST: &str = "%REQ(:authority)%";

/// The most entries of X-Forwarded-For whose ports are removed. Each costs a regular expression for every request.
const MAX_ENTRIES_WITH_PORTS: u32 = 4;
/// A regular expression for a list with an entry that has a port. For the last such entry, its four groups are: what is
/// before the entry, its IPv4 address, its IPv6 address, and what is after it. In RE2, only `\C` matches any byte.
const ENTRY_WITH_PORT: &str = r"^(\C*,)?\s*(?:([0-9.]+)|\[([0-9a-fA-F:.]+)\]):[0-9]+\s*(,\C*)?$";

/// Headers that a client must not set. Envoy removes them itself, except when it uses a detection extension.
const EDGE_HEADERS: [&str; 6] = [
    "x-envoy-decorator-operation",
    "x-envoy-downstream-service-cluster",
    "x-envoy-downstream-service-node",
    "x-envoy-external-address",
    "x-envoy-original-host",
    "x-envoy-original-path",
];

/// Sets where the connection manager reads the client's address. It sees the headers after [`early_mutations`].
///
/// Envoy lets clients with an *internal* address set timeouts and retries by `x-envoy-*` headers. To prevent that, no
/// address is configured as internal.
pub(super) fn configure(manager: &mut HttpConnectionManager, detection: &ClientIpDetection) {
    // Envoy's own appending to X-Forwarded-For is off: for a peer on the same host, it would append Envoy's address and not
    // the peer's. An early mutation appends the peer's address instead.
    manager.skip_xff_append = true;

    match detection_extension(detection) {
        Some(detector) => {
            manager.use_remote_address = Some(boolean(false));
            // A client may be able to choose the detected address, and so match any list of internal addresses.
            manager.internal_address_config = None;
            manager.original_ip_detection_extensions.push(detector);
        }
        None => {
            manager.use_remote_address = Some(boolean(true));
            manager.internal_address_config = Some(no_internal_peer());
        }
    }

    if let ClientIpSource::TrustedHops(hops @ 1..) = detection.source {
        // The entry that the early mutation has appended is one more to skip.
        let appended_entries = u32::from(!detection.skip_xff_append);
        manager.xff_num_trusted_hops = hops.saturating_add(appended_entries);
    }
}

/// A list of internal addresses that contains no peer. It has one unused address, because Envoy would take an empty list
/// to mean all private addresses.
fn no_internal_peer() -> InternalAddressConfig {
    let unused = CidrRange { address_prefix: "0.0.0.0".to_owned(), prefix_len: Some(number(32)) };
    InternalAddressConfig { cidr_ranges: vec![unused], unix_sockets: false }
}

/// The extension that detects the client's address. `None` if the connection manager's own settings are enough.
fn detection_extension(detection: &ClientIpDetection) -> Option<TypedExtensionConfig> {
    match &detection.source {
        // `TrustedHeader` exists only for the native proxy, and never occurs in a configuration for Envoy.
        ClientIpSource::Peer | ClientIpSource::TrustedHops(_) | ClientIpSource::TrustedHeader { .. } => None,
        ClientIpSource::TrustedCidrs(networks) if networks.is_empty() => None,
        ClientIpSource::TrustedCidrs(networks) => {
            let config = XffConfig {
                xff_trusted_cidrs: Some(XffTrustedCidrs { cidrs: networks.iter().map(cidr_range).collect() }),
                // The extension appends an untrusted peer to X-Forwarded-For whatever this says. An early mutation would append that
                // peer a second time. So there is no such mutation for this source, and the extension appends trusted peers too.
                skip_xff_append: Some(boolean(detection.skip_xff_append)),
                ..XffConfig::default()
            };
            Some(extension("envoy.http.original_ip_detection.xff", &config))
        }
        ClientIpSource::Header { name, fail_closed } => {
            let config = CustomHeaderConfig {
                header_name: name.as_str().to_owned(),
                allow_extension_to_set_address_as_trusted: false,
                reject_with_status: fail_closed.then(|| HttpStatus { code: StatusCode::Forbidden.into() }),
            };
            Some(extension("envoy.http.original_ip_detection.custom_header", &config))
        }
    }
}

/// Whether the client's address may come from a header that a proxy has set.
fn trusts_a_proxy(source: &ClientIpSource) -> bool {
    match source {
        ClientIpSource::Peer | ClientIpSource::TrustedHeader { .. } => false,
        ClientIpSource::TrustedHops(hops) => *hops > 0,
        ClientIpSource::TrustedCidrs(networks) => !networks.is_empty(),
        ClientIpSource::Header { .. } => true,
    }
}

/// The changes to the forwarding headers that precede Envoy's detection of the client.
pub(super) fn early_mutations(options: &ClientOptions) -> Vec<Action> {
    let mut actions = normalize_addresses(&options.client_ip.source);
    actions.extend(forwarded_for_mutation(&options.client_ip));
    if !is_set_by_policy(FORWARDED_HOST, options) {
        actions.push(set(FORWARDED_HOST, REQUEST_HOST));
    }

    // With a detection extension, Envoy skips its own cleaning of a client's request.
    if detection_extension(&options.client_ip).is_some() {
        actions.extend(EDGE_HEADERS.map(remove));
        // Envoy then also keeps a client's request ID. If the ID is to be generated, the client's must be removed.
        if matches!(options.headers.request_id, None | Some(RequestIdMode::Generate)) {
            actions.push(remove("x-request-id"));
        }
    }
    actions
}

/// The change to X-Forwarded-For, if any. The received header is kept only if a proxy is trusted.
fn forwarded_for_mutation(detection: &ClientIpDetection) -> Option<Action> {
    let may_append = match &detection.source {
        // The detection extension appends the peer.
        ClientIpSource::TrustedCidrs(networks) => networks.is_empty(),
        // If the client's address is read from X-Forwarded-For as a custom header, it must hold only that address.
        ClientIpSource::Header { name, .. } => name.as_str() != FORWARDED_FOR,
        ClientIpSource::Peer | ClientIpSource::TrustedHops(_) | ClientIpSource::TrustedHeader { .. } => true,
    };
    let adds_peer = may_append && !detection.skip_xff_append;

    if trusts_a_proxy(&detection.source) {
        adds_peer.then(|| add(FORWARDED_FOR, PEER_ADDRESS, HeaderAppendAction::AppendIfExistsOrAdd))
    } else if adds_peer {
        Some(set(FORWARDED_FOR, PEER_ADDRESS))
    } else {
        Some(remove(FORWARDED_FOR))
    }
}

/// The setting that derives the scheme from the PROXY header's destination port. It takes effect when Envoy sets
/// `X-Forwarded-Proto` itself. `None` if the listener does not derive the scheme from the port.
pub(super) fn scheme_by_port(options: &ClientOptions) -> Option<ForwardProtoConfig> {
    let to_u32 = |ports: &[u16]| ports.iter().copied().map(u32::from).collect();
    let (https_ports, http_ports): (&[u16], &[u16]) = match &options.scheme_ports {
        Some(ports) => (&ports.https, &ports.http),
        None if options.scheme.uses_proxy_port => (&[SchemeDetection::HTTPS_PORT], &[]),
        None => return None,
    };
    Some(ForwardProtoConfig {
        https_destination_ports: to_u32(https_ports),
        http_destination_ports: to_u32(http_ports),
    })
}

/// The mutation that derives the scheme from the PROXY header's destination port. It covers the case that `scheme_by_port`
/// does not: Envoy keeps the received `X-Forwarded-Proto`, which it does for any peer if it has a detection extension.
pub(super) fn scheme_mutation(detection: SchemeDetection) -> Option<Action> {
    if !detection.uses_proxy_port {
        return None;
    }
    let scheme = format!("%CEL(destination.port == {} ? 'https' : '')%", SchemeDetection::HTTPS_PORT);
    Some(set("x-forwarded-proto", &scheme))
}

/// The mutations that make Envoy read the client's address as the native proxy does. They mend two differences:
///
/// - Envoy cannot read an address with a port, which some load balancers write. So ports are removed.
/// - If a custom header is repeated, Envoy would take the first value, which may be the client's own. So the values are
///   joined into one header.
///
/// Each mutation leaves the header as it is if its CEL expression gives an empty string or fails.
fn normalize_addresses(source: &ClientIpSource) -> Vec<Action> {
    let Some(name) = source.header_name() else { return Vec::new() };

    // Envoy does not allow header mutations to change `Host`.
    if !trusts_a_proxy(source) || name == "host" {
        return Vec::new();
    }

    // A header's name may contain `'`, which would end the CEL string, and `%`, which would end the command operator.
    let value = format!("request.headers['{}']", name.replace('\'', r"\x27").replace('%', r"\x25"));
    let without_last_port = format!(
        r"%CEL({value}.matches(r'{ENTRY_WITH_PORT}') ? re.extract({value}, r'{ENTRY_WITH_PORT}', r'\1\2\3\4') : '')%"
    );
    let remove_last_port = set(name, &without_last_port);

    // Each repetition of `remove_last_port` removes one port, from the end of the list.
    match source {
        ClientIpSource::Header { .. } => {
            // CEL sees repeated headers joined by commas. Writing that back makes them one header.
            let join_repeated = set(name, &format!("%CEL({value}.contains(',') ? {value} : '')%"));
            vec![join_repeated, remove_last_port]
        }
        ClientIpSource::TrustedHops(hops) => {
            vec![remove_last_port; (*hops).min(MAX_ENTRIES_WITH_PORTS) as usize]
        }
        _ => vec![remove_last_port; MAX_ENTRIES_WITH_PORTS as usize],
    }
}

/// Removes the forwarding headers that we do not set ourselves, so that a client cannot forge them. A header stays if the
/// listener's policy has set it.
pub(super) fn untrusted_removals(options: &ClientOptions) -> impl Iterator<Item = Action> {
    ["forwarded", "x-forwarded-port"].into_iter().filter(|name| !is_set_by_policy(name, options)).map(remove)
}

/// Whether the listener's policy always replaces the client's value of a header. A value with operators does not count,
/// because it may expand to nothing.
fn is_set_by_policy(name: &str, options: &ClientOptions) -> bool {
    options.headers.early_request.constant(name).is_some()
}
