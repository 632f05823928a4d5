//! Renders a site's policy as manifests.

use super::envoy_gateway_object;
use crate::bench::guards::{self, ALLOW_LIST, AUDIENCE, ISSUER, RATE_LIMIT};
use crate::bench::site::{Coding, Policy};

pub(super) fn render(policy: Policy) -> String {
    let traffic = |fields: &str| attached("BackendTrafficPolicy", fields);
    let rate_limit = || {
        traffic(&format!(
            "rateLimit: {{local: {{rules: [{{limit: {{requests: {RATE_LIMIT}, unit: Hour}}}}]}}}}"
        ))
    };
    match policy {
        Policy::Guards => security() + &rate_limit(),
        Policy::RateLimit => rate_limit(),
        Policy::LeastRequest => traffic("loadBalancer: {type: LeastRequest}"),
        // Not for the Gateway, whose policy the routes of other namespaces would inherit.
        Policy::RequestBuffer => envoy_gateway_object(
            "BackendTrafficPolicy",
            "targetSelectors: [{kind: HTTPRoute, matchLabels: {}}], requestBuffer: {limit: 1Mi}",
        ),
        Policy::Compression(Coding::Gzip) => traffic("compressor: [{type: Gzip, gzip: {}}]"),
        Policy::Compression(Coding::Brotli) => traffic("compressor: [{type: Brotli, brotli: {}}]"),
        Policy::Compression(Coding::Zstd) => traffic("compressor: [{type: Zstd, zstd: {}}]"),
    }
}

fn security() -> String {
    let cidrs = ALLOW_LIST.map(|(address, length)| format!("{address}/{length}")).join(", ");
    let fields = format!(
        "jwt: {{providers: [{{name: bench, issuer: '{ISSUER}', audiences: [{AUDIENCE}], \
         localJWKS: {{inline: '{}'}}}}]}}, \
         authorization: {{defaultAction: Deny, rules: [{{action: Allow, principal: {{clientCIDRs: [{cidrs}]}}}}]}}",
        guards::jwks()
    );
    attached("SecurityPolicy", &fields)
}

/// A policy for the whole Gateway.
fn attached(kind: &str, fields: &str) -> String {
    let target = "{group: gateway.networking.k8s.io, kind: Gateway, name: bench}";
    envoy_gateway_object(kind, &format!("targetRefs: [{target}], {fields}"))
}
