//! Whether a single filter protects its backend. There are four senses of that, each stricter than the one before:
//!
//! 1. `protection_category`: filters of its kind can stop requests.
//! 2. `is_access_control`: it is unsafe to serve the rule without this filter.
//! 3. `enforced_category`: as it is configured, it does stop some requests.
//! 4. `is_guard`: it keeps some clients out altogether.
//!
//! The exception to this order is a policy's rate limit, which can be enforced without being access control.

use super::{ProtectionCategory, client_certificates, rate_limits};
use crate::{Filter, JwtRequirement};

impl Filter {
    /// The filter's category if it is a protection, even one that lets every request pass, as in shadow mode.
    #[must_use]
    pub fn protection_category(&self) -> Option<ProtectionCategory> {
        match self {
            Filter::Directives(directives) if !directives.may_protect() => None,
            _ => self.kind().protection_category(),
        }
    }

    /// Whether the filter is a protection that a proxy must never leave out. That includes authentication that lets requests
    /// without a credential pass, because it still removes identity headers that the client may have forged.
    #[must_use]
    pub fn is_access_control(&self) -> bool {
        match self {
            Filter::Authorization(rules) | Filter::AddressFilter(rules) => rules.restricts_access(),
            Filter::Csrf(csrf) => csrf.is_enforced(),
            Filter::Directives(directives) => directives.may_protect(),
            _ => self.kind().is_access_control(),
        }
    }

    /// The filter's category. `None` if it is not a protection, or if it enforces nothing, as in shadow mode.
    #[must_use]
    pub fn enforced_category(&self) -> Option<ProtectionCategory> {
        let is_enforced = match self {
            Filter::Authorization(_) | Filter::AddressFilter(_) | Filter::Csrf(_) | Filter::Directives(_) => {
                self.is_access_control()
            }
            Filter::Jwt(jwt) => jwt.requirement == JwtRequirement::Required,
            Filter::ExtProc(processor) => !processor.shadow_mode,
            Filter::LocalRateLimit(_)
            | Filter::GlobalRateLimit(_)
            | Filter::ClientRateLimit(_)
            | Filter::ClientConcurrencyLimit(_) => rate_limits::is_enforced(self),
            // This counts even if the certificate is optional. The filter then tells the backend whether the certificate
            // was valid, and the backend decides.
            Filter::ClientCertificate(_) => true,
            Filter::Auth(_)
            | Filter::ApiKeyAuth(_)
            | Filter::BasicAuth(_)
            | Filter::Oidc(_)
            | Filter::ForwardAuth(_)
            | Filter::Lua(_)
            | Filter::Wasm(_)
            | Filter::DynamicModule(_) => true,
            Filter::RequestHeaders(_)
            | Filter::ResponseHeaders(_)
            | Filter::Rewrite(_)
            | Filter::Cors(_)
            | Filter::Mirror(_)
            | Filter::Compression(_)
            | Filter::GrpcJsonTranscoder(_)
            | Filter::ResponseOverride(_)
            | Filter::Fault(_)
            | Filter::Session(_)
            | Filter::RequestBuffer(_)
            | Filter::BandwidthLimit(_)
            | Filter::Credential(_)
            | Filter::DynamicRewrite(_)
            | Filter::BodyLimit(_)
            | Filter::ProxyHeaders(_)
            | Filter::EndpointPicker(_)
            | Filter::ErrorPages(_) => false,
        };
        if is_enforced { self.kind().protection_category() } else { None }
    }

    /// Whether the filter decides who has access: there are clients that cannot pass it.
    #[must_use]
    pub fn is_guard(&self) -> bool {
        match self {
            Filter::Authorization(rules) | Filter::AddressFilter(rules) => rules.denies_some_client(),
            Filter::ClientCertificate(check) => client_certificates::is_required(check),
            _ => self.enforced_category().is_some_and(ProtectionCategory::decides_access),
        }
    }
}
