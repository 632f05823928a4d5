//! What only one of the two engines can do: our own (*native*) proxy, or Envoy.
//!
//! New capabilities go here, and not into [`Capabilities`](super::Capabilities). All fields of that struct are public, so
//! adding one would break code that constructs it.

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
    /// Error pages that replace only the proxy's own errors, and leave a backend's errors alone.
    LocalOnlyErrorPages,
    /// Buffering a request body of any size, to learn its length.
    BodySpooling,
    /// Mirroring a request without its body.
    MirrorWithoutBody,
    /// Knowing the forwarding headers as they were received, without a filter that copies them.
    ReceivedForwardingHeaders,
    /// Reading the client's address from a custom header, only for some peers.
    TrustedCustomHeader,
    /// Checking a client certificate's names or hashes, while still admitting clients that have no certificate.
    OptionalNamedCertificates,
    /// Password hashes other than SHA-1.
    SlowPasswordHashes,
    /// Limits on what each namespace may use.
    NamespaceBudgets,
    /// Telling a gRPC authorization service the client address that was taken from a header, instead of the peer's.
    DetectedClientInChecks,
    /// Streaming the requests that the proxy serves to `portcullis tap`.
    Tap,
    /// Removing hop-by-hop and framing headers by a policy's header mutations.
    HopByHopRemoval,
    /// Load balancers in dynamic modules.
    LoadBalancerModules,
    /// Every function and attribute of CEL that Envoy has.
    WholeCel,
    /// EnvoyPatchPolicies.
    Patches,
    /// Request headers that control the proxy, such as `x-envoy-max-retries`. An engine that has them removes them from
    /// clients' requests.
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
