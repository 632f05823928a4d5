//! mTLS for one host: checks the client certificate of each request against the host's own CAs and mode.
//!
//! The TLS filter chain of such a host asks for a certificate, but completes the handshake with any client. The Lua script
//! `client_certificate.lua` then decides for each request, so that a rejected client gets an HTTP response or a redirect
//! to an error page. The script passes what it found to the backend in `ssl-client-*` headers.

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

/// The network filter that records on each connection which CAs its TLS filter chain validates certificates with.
///
/// Envoy only tells the script whether a certificate was valid, not for which CAs. A request for this host may arrive on
/// another host's filter chain, or on an older version of this host's chain. So the script compares the recorded CAs with
/// the host's current CAs, and responds 421 if they differ, which makes the client open a new connection.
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

        // The script gives each request one of three verdicts, and looks the verdict up in `allows` to see whether the
        // request may pass:
        //
        // - `SUCCESS`: the client presented a valid certificate. Every mode allows that.
        // - `NONE`: the client presented no certificate.
        // - `FAILED`: the client presented a certificate that the CAs do not validate.
        let allows_missing_certificate = matches!(mode, VerifyIfGiven | AllowInsecureFallback);
        let allows_invalid_certificate = matches!(mode, RequireAny | AllowInsecureFallback);

        // `authorities` must equal the digest that `record_authorities` stores, which is that of a list of Secrets.
        let settings = json!({
            "state": VALIDATED_WITH, "authorities": names::digest(&vec![secret]), "error_page": error_page,
            "allows": {
                "SUCCESS": true,
                "NONE": allows_missing_certificate,
                "FAILED": allows_invalid_certificate,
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
            // This filter must run after the script, because it checks the header `ssl-client-subject-dn`, which the script
            // sets. The Envoy filters of one check run in the order of their names. The script's name is
            // `rule/client_certificate`, perhaps followed by `/` and a digest, so the name below sorts after it.
            filters.push(rbac_filter("rule/client_certificate_subject", &allow_subject(pattern), context));
        }
        filters
    }
}

/// Authorization rules that allow only a client certificate whose subject matches `pattern`. They read the subject from
/// the header that the script sets.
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
