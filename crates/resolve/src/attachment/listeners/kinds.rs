//! The route kinds that a listener accepts.

use portcullis_api::listener::RouteGroupKind;
use portcullis_api::{FieldPath, Kind};

use crate::base::causes::INVALID_ROUTE_KINDS;
use crate::base::engine::Capabilities;
use crate::base::finding::Finding;
use crate::base::protocol::Protocol;
use crate::base::route_kinds::RouteKind;

/// The route kinds that are compatible with a protocol and supported by the engine.
fn compatible_kinds(protocol: Protocol, engine: &Capabilities) -> Vec<Kind> {
    let kinds = RouteKind::for_listener(protocol).iter().map(|route| route.kind());
    kinds.filter(|kind| engine.route_kinds.contains(kind)).collect()
}

/// The kinds that a listener accepts, for its `status.supportedKinds`. `listed` is its `allowedRoutes.kinds`. Also returns
/// a finding for each listed kind that the listener cannot accept.
pub(super) fn supported(
    listed: &[RouteGroupKind],
    protocol: Protocol,
    terminates_tls: bool,
    engine: &Capabilities,
    path: &FieldPath,
) -> (Vec<Kind>, Vec<Finding>) {
    let mut compatible = compatible_kinds(protocol, engine);
    if listed.is_empty() {
        return (compatible, Vec::new());
    }

    // Some kinds are accepted only if they are listed, so add those to `compatible` now. A TLS listener that terminates TLS
    // forwards a plain TCP stream, so it may list TCPRoute.
    if protocol == Protocol::Tls && terminates_tls {
        compatible.extend(compatible_kinds(Protocol::Tcp, engine));
    }
    // Ingress may be listed wherever HTTPRoute may, and on a passthrough listener, for `ssl-passthrough`. A listener with no
    // list accepts Ingresses along with HTTPRoutes, but does not show that in `supportedKinds`.
    let is_passthrough = protocol == Protocol::Tls && !terminates_tls;
    if compatible.contains(&Kind::HttpRoute) || is_passthrough {
        compatible.push(Kind::Ingress);
    }

    let mut supported = Vec::new();
    let mut findings = Vec::new();
    for (index, entry) in listed.iter().enumerate() {
        match Kind::of(entry.group.as_str(), entry.kind.as_str()).filter(|kind| compatible.contains(kind)) {
            Some(kind) if supported.contains(&kind) => {}
            Some(kind) => supported.push(kind),
            None => {
                let message = format!("routes of kind {} cannot attach to this listener", entry.kind);
                findings.push(Finding::new(&INVALID_ROUTE_KINDS, path.index(index), message));
            }
        }
    }
    (supported, findings)
}
