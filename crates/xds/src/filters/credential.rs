//! Credential injection, as Envoy's `credential_injector` filter. The credential itself is an SDS Secret.
//!
//! That filter has no per-route configuration, so no route can switch it off. It must therefore be created only for
//! requests that are meant to get the credential.
//!
//! A rule's credential is normally injected by a filter in the chain of the rule's routes. In two cases the filter is
//! instead an upstream filter, in a separate Envoy cluster for the backend:
//!
//! - The credential belongs to only one of the rule's backends.
//! - A filter, such as the Gateway listener's ExternalAuth, may move the request to another route after its chain was
//!   created.

mod redaction;

use envoy_types::pb::envoy::extensions::filters::http::credential_injector::v3::CredentialInjector;
use envoy_types::pb::envoy::extensions::http::injected_credentials::generic::v3::Generic;
use portcullis_model::{Action, CredentialInjection, Filter, Rule, WeightedBackend};

pub(crate) use redaction::{
    HEADER, PLACEHOLDER, redacting, redacting_header, redacting_log, with_placeholder,
};

use super::Translate;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig, is_route_final};
use crate::routes::RuleContext;
use crate::values::{any, extension};
use crate::{names, secrets};

impl Translate for &CredentialInjection {
    fn http_filters(&self, index: usize, rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        // If the route may change, the cluster injects the credential instead. A rule that forwards to no backend needs no
        // credential at all.
        if !is_route_final(context) || !matches!(rule.action, Action::Forward(_)) {
            return Vec::new();
        }

        context.upstreams.use_credential(self);
        vec![EnvoyFilter {
            name: format!("rule/credential_injector/{index:02}/{}", names::digest(self)),
            scope: Scope::Route,
            config: SwitchedConfig { config: any(&injector(self)), per_route: None, per_host: None },
        }]
    }
}

/// The credentials that the cluster of a rule's backend injects, in order: the rule's if its route may change, and then
/// the backend's own.
pub(crate) fn for_cluster(
    rule: &Rule,
    backend: &WeightedBackend,
    context: &RuleContext<'_>,
) -> Vec<CredentialInjection> {
    let rule_filters: &[Filter] = if is_route_final(context) { &[] } else { &rule.filters };

    let mut credentials = Vec::new();
    for filter in rule_filters.iter().chain(&backend.filters) {
        if let Filter::Credential(injection) = filter {
            credentials.push(injection.clone());
        }
    }
    credentials
}

/// The configuration of the `credential_injector` filter. While Envoy lacks the Secret, the filter responds 401.
pub(crate) fn injector(injection: &CredentialInjection) -> CredentialInjector {
    let source = Generic {
        credential: Some(secrets::credential_reference(injection)),
        header: injection.header.as_str().to_owned(),
        ..Generic::default()
    };
    CredentialInjector {
        overwrite: injection.overwrite,
        allow_request_without_credential: false,
        credential: Some(extension("envoy.http.injected_credentials.generic", &source)),
    }
}
