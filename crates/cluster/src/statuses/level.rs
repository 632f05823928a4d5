//! [`Level`]: the places in a status that have a list of conditions, and the condition types that are ours in each place.
//!
//! A condition does not say which controller wrote it. When we update a status, we replace or remove the conditions of these types, and
//! keep all others.

use portcullis_api::Kind;

/// The location of a list of conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    /// In the status of an object of this kind.
    Object(Kind),
    /// In the status of a listener of a Gateway or ListenerSet.
    Listener,
    /// In our entry of a route's `parents`.
    Parent,
    /// In our entry of the `ancestors` of a policy or XBackend.
    Ancestor,
    /// In an entry of an EnvoyProxy's `ancestors`.
    EnvoyProxyAncestor,
}

impl Level {
    /// The condition types that are ours in this place. They include some types that only Envoy Gateway writes. So when we
    /// take over a GatewayClass from Envoy Gateway, its old conditions are removed, instead of staying for ever.
    ///
    /// Source: the condition types of `GatewayClassStatus`, `GatewayStatus`, `ListenerStatus`, `ListenerSetStatus`,
    /// `RouteParentStatus`, GEP-713 for policies, and `EnvoyProxyStatus`.
    pub(super) fn types(self) -> &'static [&'static str] {
        match self {
            Self::Object(Kind::GatewayClass) => &["Accepted", "SupportedVersion"],
            Self::Object(Kind::Gateway) => &[
                "Accepted",
                "Programmed",
                "ResolvedRefs",
                "AddressesAssigned",
                "InsecureFrontendValidationMode",
                "DefaultGateway",
                "portcullis.dev/FleetNotUpdated",
                "portcullis.dev/FleetProgressing",
                "portcullis.dev/LoadBalancerError",
                "portcullis.dev/PolicyNotApplied",
                "portcullis.dev/Refused",
            ],
            Self::Object(Kind::Backend) => &["Accepted", "Invalid"],
            Self::Object(_) => &["Accepted", "Programmed", "portcullis.dev/Refused"],
            Self::Listener => &[
                "Accepted",
                "Programmed",
                "ResolvedRefs",
                "Conflicted",
                "OverlappingTLSConfig",
                "portcullis.dev/HostsExcluded",
                "portcullis.dev/PolicyNotApplied",
            ],
            Self::Parent => &[
                "Accepted",
                "ResolvedRefs",
                "PartiallyInvalid",
                "Aggregated",
                "BackendsAvailable",
                "RouteRulesOverlap",
                "portcullis.dev/HostsExcluded",
                "portcullis.dev/PolicyNotApplied",
                "portcullis.dev/Refused",
            ],
            Self::Ancestor => &["Accepted", "ResolvedRefs", "Overridden", "Merged", "Warning", "Aggregated"],
            Self::EnvoyProxyAncestor => &["Accepted", "Warning"],
        }
    }

    /// The types that the CRD defaults to `Unknown/Pending`, dated 1970, until a controller sets them.
    pub(super) fn defaults(self) -> &'static [&'static str] {
        match self {
            Self::Object(Kind::GatewayClass) => &["Accepted"],
            Self::Object(Kind::Backend) => &[],
            Self::Object(_) => &["Accepted", "Programmed"],
            Self::Listener | Self::Parent | Self::Ancestor | Self::EnvoyProxyAncestor => &[],
        }
    }
}
