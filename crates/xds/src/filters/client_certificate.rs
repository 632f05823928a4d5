//! mTLS for one host. The host's filter chain accepts any client, and a fixed Lua script then checks each request.

use envoy_types::pb::envoy::config::listener::v3::{Filter as NetworkFilter, filter};
use envoy_types::pb::envoy::extensions::filters::network::set_filter_state::v3::Config as SetFilterState;
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientCertificateCheck, ClientMode,
    ClientValidation, HeaderName, Origin, Pattern, Rule,
};
use serde_json::json;

use super::authorization::rbac_filter;
use super::chain::EnvoyFilter;
use super::{Translate, scripted};
use crate::listeners::connection_auth::filter_state_value;
use crate::names;
use crate::routes::RuleContext;
use crate::values::any;

/// The key of the filter state that identifies the CAs with which a connection's client certificate was validated.
const VALIDATED_WITH: &str = "portcullis.client_ca";

/// The network filter that records the CAs of a filter chain. The script needs them, because a request may have come on
/// any chain of its listener, or on an older version of one.
pub(crate) fn record_authorities(validation: &ClientValidation) -> NetworkFilter {
    let secrets: Vec<&Origin> = validation.authorities.origins().collect();
    let state = filter_state_value(VALIDATED_WITH, "envoy.string", &names::digest(&secrets));
    let config = SetFilterState { on_new_connection: vec![state], ..SetFilterState::default() };
    NetworkFilter {
        name: "envoy.filters.network.set_filter_state".to_owned(),
        config_type: Some(filter::ConfigType::TypedConfig(any(&config))),
    }
}

impl Translate for &ClientCertificateCheck {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        use ClientMode::{AllowInsecureFallback, RequireAny, VerifyIfGiven};
        let ClientCertificateCheck { secret, mode, error_page, subject, passes_certificate } = self;
        let settings = json!({
            "state": VALIDATED_WITH, "authorities": names::digest(&vec![secret]), "error_page": error_page,
            "allows": {
                "SUCCESS": true,
                "NONE": matches!(mode, VerifyIfGiven | AllowInsecureFallback),
                "FAILED": matches!(mode, RequireAny | AllowInsecureFallback),
            },
            "passes_certificate": passes_certificate,
        });

        let check = scripted::filter(
            "client_certificate",
            include_str!("client_certificate.lua"),
            &settings,
            context,
        );

        let mut filters = vec![check];
        if let Some(pattern) = subject {
            // This name sorts after the script's, which sets the header with the subject.
            filters.push(rbac_filter("rule/client_certificate_subject", &allow_subject(pattern), context));
        }
        filters
    }
}

/// Authorization rules that allow only a client certificate whose subject matches `pattern`.
fn allow_subject(pattern: &Pattern) -> AuthorizationRules {
    let allow = |header| AuthorizationRule {
        name: "subject".into(),
        action: AuthorizationAction::Allow,
        header_pattern: Some((header, pattern.clone())),
        ..AuthorizationRule::default()
    };
    AuthorizationRules {
        rules: HeaderName::new("ssl-client-subject-dn").map(allow).into_iter().collect(),
        default_action: AuthorizationAction::Deny,
        ..AuthorizationRules::default()
    }
}
