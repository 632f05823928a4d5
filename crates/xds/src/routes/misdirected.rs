//! Responds 421 (Misdirected Request) if a request's host belongs to one Gateway listener, but the SNI of its TLS
//! connection selected another. This happens when an HTTP/2 client reuses a connection for several hostnames.

use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use portcullis_model::Listener;

use super::matching::{header, with_header_match};
use super::{proto, rule};
use crate::filters::chain;
use crate::names;
use crate::values::exact;

/// The private header that names the listener whose filter chain accepted the connection. Several TLS listeners share a
/// route table, so routes need this header to tell them apart. The connection manager sets it before routing, overwriting
/// any client value, and it is removed before the request is forwarded.
pub(crate) const LISTENER_HEADER: &str = "x-portcullis-listener";

/// The first route of each virtual host of a TLS listener. It responds 421 to requests that arrived on another listener's
/// connection.
pub(super) fn route_for_other_listeners(listener: &Listener) -> proto::Route {
    let is_this_listener = header(LISTENER_HEADER, exact(&names::tls_listener(listener)));
    let is_other_listener =
        HeaderMatcher { invert_match: true, treat_missing_header_as_empty: true, ..is_this_listener };
    proto::Route {
        typed_per_filter_config: chain::disabled(),
        ..with_header_match(rule::catch_all(421), &is_other_listener)
    }
}
