//! What only one of the engines can do. New capabilities go here, because the fields of
//! [`Capabilities`](super::Capabilities) are public API and cannot grow.

use super::Engine;

/// Something that an engine may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Capability {
    /// The annotations, ConfigMap keys and directives of ingress-nginx that are marked as native.
    AllNginxSettings,
    /// All of nginx's variables that are implemented, wherever a value may have one.
    AllNginxVariables,
    /// The metrics of ingress-nginx.
    NginxMetrics,
    /// Error pages for the proxy's own errors, and not for a backend's.
    LocalOnlyErrorPages,
    /// Buffering a request body of any size, to learn its length.
    BodySpooling,
    /// Mirroring a request without its body.
    MirrorWithoutBody,
    /// Knowing the forwarding headers as they were received, without a filter that copies them.
    ReceivedForwardingHeaders,
    /// Reading the client's address from a custom header, only for some peers.
    TrustedCustomHeader,
    /// Checking a client certificate's names or hashes only if there is one.
    OptionalNamedCertificates,
    /// Password hashes other than SHA-1.
    SlowPasswordHashes,
    /// Limits on what each namespace may use.
    NamespaceBudgets,
    /// Telling a gRPC authorization service the client that a header names.
    DetectedClientInChecks,
    /// Streaming the requests that the proxy serves to the command `tap`.
    Tap,
    /// Removing hop-by-hop and framing headers by a policy's header mutations.
    HopByHopRemoval,
    /// Load balancers in dynamic modules.
    LoadBalancerModules,
    /// Every function and attribute of CEL that Envoy has.
    WholeCel,
    /// EnvoyPatchPolicies.
    Patches,
    /// Headers that control the proxy, such as `x-envoy-max-retries`. Such a proxy removes those that clients send.
    ControlHeaders,
}

impl Engine {
    /// Whether the engine has a capability.
    #[must_use]
    pub fn has(&self, capability: Capability) -> bool {
        match capability {
            Capability::AllNginxSettings
            | Capability::AllNginxVariables
            | Capability::NginxMetrics
            | Capability::LocalOnlyErrorPages
            | Capability::BodySpooling
            | Capability::MirrorWithoutBody
            | Capability::ReceivedForwardingHeaders
            | Capability::TrustedCustomHeader
            | Capability::OptionalNamedCertificates
            | Capability::SlowPasswordHashes
            | Capability::NamespaceBudgets
            | Capability::DetectedClientInChecks
            | Capability::Tap => !self.is_envoy(),
            Capability::HopByHopRemoval
            | Capability::LoadBalancerModules
            | Capability::WholeCel
            | Capability::Patches
            | Capability::ControlHeaders => self.is_envoy(),
        }
    }
}
