//! The spec of Envoy Gateway's SecurityPolicy: authentication, authorization, CORS and CSRF, with one module for each.

pub mod api_key_auth;
pub mod authorization;
pub mod basic_auth;
pub mod cors;
pub mod csrf;
pub mod ext_auth;
pub mod jwt;
pub mod oidc;

use crate::{
    backend_traffic_policy::PolicyMergeType,
    cel::{backend_traffic::NOT_REPLACE, security as rules},
    merge::{MergeKey, MergeKeys},
    policy::{PolicySpec, merge_specs},
    schema::ReadError,
    schema::object,
};

/// The annotation of a SecurityPolicy that, if `true`, makes the check requests to its HTTP `extAuth` service use GET.
/// Any 2xx response then allows the request, and not just 200.
#[doc(hidden)]
pub const FORWARD_AUTH_ANNOTATION: &str = "portcullis.dev/forward-auth";

/// The annotation of a SecurityPolicy that lets requests skip its authentication: `all`, or a list of addresses and
/// networks.
pub const SKIP_AUTHENTICATION_ANNOTATION: &str = "portcullis.dev/skip-authentication";

object! {
    /// The spec of a SecurityPolicy.
    pub struct SecurityPolicySpec {
        /// How a route's policy is merged over its parent's. If absent, it replaces the parent's.
        pub merge_type as "mergeType": Option<PolicyMergeType> [.rules(&[&NOT_REPLACE])],
        /// Authentication by API key.
        pub api_key_auth as "apiKeyAuth": Option<api_key_auth::ApiKeyAuth> [.security_setting()],
        /// Rules that allow or deny requests.
        pub authorization: Option<authorization::Authorization> [.security_setting()],
        /// Authentication by user name and password.
        pub basic_auth as "basicAuth": Option<basic_auth::BasicAuth> [.security_setting()],
        /// Cross-origin resource sharing.
        pub cors: Option<cors::Cors>,
        /// Protection against cross-site request forgery.
        pub csrf: Option<csrf::Csrf> [.security_setting()],
        /// Authorization by an external service.
        pub ext_auth as "extAuth": Option<ext_auth::ExtAuth> [.security_setting()],
        /// Authentication by JSON Web Token.
        pub jwt: Option<jwt::Jwt> [.security_setting()],
        /// Login with an OpenID Connect provider.
        pub oidc: Option<oidc::Oidc> [.security_setting()],
    }
    inline {
        /// What the policy applies to.
        pub targets: PolicySpec,
    }
    rules rules::SECURITY_POLICY
}

/// The lists that a strategic merge combines entry by entry.
///
/// Source: the `patchMergeKey` tags of the Go types.
const STRATEGIC_KEYS: MergeKeys = &[("contextExtensions", MergeKey::Field("name"))];

impl SecurityPolicySpec {
    /// This spec merged over its parent's, as its `mergeType` says. The targets and `mergeType` are this spec's. As in
    /// Envoy Gateway, the result is not validated again: it may have both of two fields that exclude each other.
    ///
    /// # Errors
    /// If `mergeType` has an unknown value.
    pub fn merged_over(&self, parent: &Self) -> Result<Self, ReadError> {
        merge_specs(self, parent, self.merge_type.as_ref(), STRATEGIC_KEYS)
    }

    /// The spec as a JSON object, without its targets and `mergeType`.
    pub fn settings(&self) -> serde_json::Value {
        PolicySpec::settings_of(self)
    }
}
