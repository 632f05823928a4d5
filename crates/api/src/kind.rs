//! [`Kind`]: the kinds we know, with group, served versions and scope.

use std::fmt;

/// The group of the Gateway API.
pub const GATEWAY_API: &str = "gateway.networking.k8s.io";
/// The group of the Gateway API's experimental kinds.
pub const GATEWAY_API_EXPERIMENTAL: &str = "gateway.networking.x-k8s.io";
/// The group of Envoy Gateway's extensions.
pub const ENVOY_GATEWAY: &str = "gateway.envoyproxy.io";
/// The group of the Gateway API Inference Extension.
const INFERENCE_EXTENSION: &str = "inference.networking.k8s.io";
/// The group of Ingress.
pub(crate) const NETWORKING: &str = "networking.k8s.io";

/// The API group that a reference's `group` stands for. Envoy Gateway's policies may write `v1` for the core group.
pub fn canonical_group(group: &str) -> &str {
    if group == "v1" { "" } else { group }
}

/// The names of a kind before it was renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FormerKind {
    /// The API group.
    pub group: &'static str,
    /// The kind's only version in that group, which the current kind does not have.
    pub version: &'static str,
    /// The name in `kind:`.
    pub name: &'static str,
    /// The plural that URLs and RBAC rules use.
    pub plural: &'static str,
}

/// ListenerSet in Gateway API v1.4.
const X_LISTENER_SET: FormerKind = FormerKind {
    group: GATEWAY_API_EXPERIMENTAL,
    version: "v1alpha1",
    name: "XListenerSet",
    plural: "xlistenersets",
};

/// Defines `Kind` and its accessors from the table of kinds below.
macro_rules! kinds {
    ($($(#[$meta:meta])* $kind:ident ($name:literal) = $group:expr, $plural:literal, $scope:ident, [$($version:literal),+];)+) => {
        /// A kind that we know.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $($(#[$meta])* $kind,)+
        }

        impl Kind {
            /// Every kind that passes admission and that references can name. Those are all but [`Kind::Pod`], which
            /// must therefore stay last in the table.
            pub const ALL: &'static [Self] = [$(Self::$kind),+].split_at(Self::Pod as usize).0;

            /// The name in `kind:`.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)+
                }
            }

            /// The API group; empty for the core group.
            pub const fn group(self) -> &'static str {
                match self {
                    $(Self::$kind => $group,)+
                }
            }

            /// The plural that URLs and RBAC rules use.
            pub const fn plural(self) -> &'static str {
                match self {
                    $(Self::$kind => $plural,)+
                }
            }

            /// The versions that decode into our type, the preferred one first.
            pub const fn versions(self) -> &'static [&'static str] {
                match self {
                    $(Self::$kind => &[$($version),+],)+
                }
            }

            /// Whether objects of the kind live in a namespace.
            pub const fn is_namespaced(self) -> bool {
                match self {
                    $(Self::$kind => kinds!(@ $scope),)+
                }
            }
        }
    };
    (@ namespaced) => { true };
    (@ cluster) => { false };
}

// Each entry is `Variant ("kind") = group, "plural", scope, [served versions];`.
kinds! {
    /// Which controller serves, and how.
    GatewayClass ("GatewayClass") = GATEWAY_API, "gatewayclasses", cluster, ["v1", "v1beta1"];
    /// Addresses and listeners.
    Gateway ("Gateway") = GATEWAY_API, "gateways", namespaced, ["v1", "v1beta1"];
    /// More listeners for a Gateway.
    ListenerSet ("ListenerSet") = GATEWAY_API, "listenersets", namespaced, ["v1"];
    /// Routes for HTTP requests.
    HttpRoute ("HTTPRoute") = GATEWAY_API, "httproutes", namespaced, ["v1", "v1beta1"];
    /// Routes for gRPC calls.
    GrpcRoute ("GRPCRoute") = GATEWAY_API, "grpcroutes", namespaced, ["v1"];
    /// Routes for TLS connections by server name.
    TlsRoute ("TLSRoute") = GATEWAY_API, "tlsroutes", namespaced, ["v1", "v1alpha3", "v1alpha2"];
    /// Routes for TCP connections.
    TcpRoute ("TCPRoute") = GATEWAY_API, "tcproutes", namespaced, ["v1", "v1alpha2"];
    /// Routes for UDP sessions.
    UdpRoute ("UDPRoute") = GATEWAY_API, "udproutes", namespaced, ["v1", "v1alpha2"];
    /// Permission to refer from one namespace into another.
    ReferenceGrant ("ReferenceGrant") = GATEWAY_API, "referencegrants", namespaced, ["v1", "v1beta1"];
    /// TLS settings for a backend.
    BackendTlsPolicy ("BackendTLSPolicy") = GATEWAY_API, "backendtlspolicies", namespaced, ["v1", "v1alpha3"];
    /// Envoy Gateway's endpoints outside the cluster.
    Backend ("Backend") = ENVOY_GATEWAY, "backends", namespaced, ["v1alpha1"];
    /// Envoy Gateway's proxy settings.
    EnvoyProxy ("EnvoyProxy") = ENVOY_GATEWAY, "envoyproxies", namespaced, ["v1alpha1"];
    /// Envoy Gateway's authentication and authorization policy.
    SecurityPolicy ("SecurityPolicy") = ENVOY_GATEWAY, "securitypolicies", namespaced, ["v1alpha1"];
    /// Envoy Gateway's policy for client connections.
    ClientTrafficPolicy ("ClientTrafficPolicy") = ENVOY_GATEWAY, "clienttrafficpolicies", namespaced, ["v1alpha1"];
    /// Envoy Gateway's policy for requests to backends.
    BackendTrafficPolicy ("BackendTrafficPolicy") = ENVOY_GATEWAY, "backendtrafficpolicies", namespaced, ["v1alpha1"];
    /// Envoy Gateway's policy for request-processing extensions.
    EnvoyExtensionPolicy ("EnvoyExtensionPolicy") = ENVOY_GATEWAY, "envoyextensionpolicies", namespaced, ["v1alpha1"];
    /// Envoy Gateway's patches to Envoy's configuration.
    EnvoyPatchPolicy ("EnvoyPatchPolicy") = ENVOY_GATEWAY, "envoypatchpolicies", namespaced, ["v1alpha1"];
    /// Envoy Gateway's filters for route rules.
    HttpRouteFilter ("HTTPRouteFilter") = ENVOY_GATEWAY, "httproutefilters", namespaced, ["v1alpha1"];
    /// An external hostname or a set of pods.
    XBackend ("XBackend") = GATEWAY_API_EXPERIMENTAL, "xbackends", namespaced, ["v1alpha1"];
    /// Retry budgets and session persistence for backends.
    XBackendTrafficPolicy ("XBackendTrafficPolicy") = GATEWAY_API_EXPERIMENTAL, "xbackendtrafficpolicies", namespaced, ["v1alpha1"];
    /// Tracing for Gateways.
    XTelemetryPolicy ("XTelemetryPolicy") = GATEWAY_API_EXPERIMENTAL, "xtelemetrypolicies", namespaced, ["v1alpha1"];
    /// Pods that serve a model.
    InferencePool ("InferencePool") = INFERENCE_EXTENSION, "inferencepools", namespaced, ["v1"];
    /// A Kubernetes Service.
    Service ("Service") = "", "services", namespaced, ["v1"];
    /// Endpoints of a Service.
    EndpointSlice ("EndpointSlice") = "discovery.k8s.io", "endpointslices", namespaced, ["v1"];
    /// Certificates and keys.
    Secret ("Secret") = "", "secrets", namespaced, ["v1"];
    /// CA certificates and other configuration.
    ConfigMap ("ConfigMap") = "", "configmaps", namespaced, ["v1"];
    /// A namespace, for its labels.
    Namespace ("Namespace") = "", "namespaces", cluster, ["v1"];
    /// CA certificates of the cluster.
    ClusterTrustBundle ("ClusterTrustBundle") = "certificates.k8s.io", "clustertrustbundles", cluster, ["v1", "v1beta1", "v1alpha1"];
    /// Which Gateway serves some Ingresses.
    IngressClass ("IngressClass") = NETWORKING, "ingressclasses", cluster, ["v1"];
    /// Hosts and paths, with the annotations of ingress-nginx.
    Ingress ("Ingress") = NETWORKING, "ingresses", namespaced, ["v1"];
    // `Kind::ALL` ends here.
    /// A possible member of an InferencePool.
    Pod ("Pod") = "", "pods", namespaced, ["v1"];
}

impl Kind {
    /// The kind that has or [had](Kind::former) this group and name, if we know it.
    pub fn of(group: &str, kind: &str) -> Option<Self> {
        if kind == X_LISTENER_SET.name && group == X_LISTENER_SET.group {
            return Some(Self::ListenerSet);
        }
        Self::ALL.iter().copied().find(|known| known.as_str() == kind && known.group() == group)
    }

    /// The group and names that this kind had in an earlier Gateway API release, if it was renamed. The schema is the same.
    pub const fn former(self) -> Option<FormerKind> {
        if matches!(self, Self::ListenerSet) { Some(X_LISTENER_SET) } else { None }
    }

    /// The preferred `apiVersion:`, such as `gateway.networking.k8s.io/v1` or `v1`.
    pub fn api_version(self) -> String {
        self.api_version_of(self.versions().first().copied().unwrap_or("v1"))
    }

    /// The `apiVersion:` of one version.
    pub fn api_version_of(self, version: &str) -> String {
        match self.group() {
            "" => version.to_owned(),
            group => format!("{group}/{version}"),
        }
    }

    /// Whether objects of this kind have routing rules that attach to listeners: a [route](Kind::is_route) or an Ingress.
    pub const fn has_rules(self) -> bool {
        self.is_route() || matches!(self, Self::Ingress)
    }

    /// Whether this is one of the Gateway API's routes, which name their parents.
    pub const fn is_route(self) -> bool {
        matches!(self, Self::HttpRoute | Self::GrpcRoute | Self::TlsRoute | Self::TcpRoute | Self::UdpRoute)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Kind {
    /// The kind that a reference names. Unlike [`Kind::of`], it also accepts a ClusterTrustBundle without a group,
    /// which is how Envoy Gateway's documentation writes it.
    pub fn of_reference(group: &str, kind: &str) -> Option<Self> {
        let is_trust_bundle = group.is_empty() && kind == Self::ClusterTrustBundle.as_str();
        if is_trust_bundle { Some(Self::ClusterTrustBundle) } else { Self::of(group, kind) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_known_by_group_and_name() {
        assert_eq!(Kind::of(GATEWAY_API, "HTTPRoute"), Some(Kind::HttpRoute));
        assert_eq!(Kind::of("", "HTTPRoute"), None);
        assert_eq!(Kind::of("", "Service"), Some(Kind::Service));
        assert_eq!(Kind::TlsRoute.api_version(), "gateway.networking.k8s.io/v1");
        assert_eq!(Kind::Secret.api_version(), "v1");
    }
}
