//! Forward authentication: a subrequest to an authentication service decides whether a request may pass, as with nginx's
//! `auth_request`.
//!
//! The Lua script `forward_auth.lua` implements it. Envoy's `ext_authz` filter does not fit: it allows a request only on
//! 200 rather than on any 2xx, cannot redirect to a sign-in page, and cannot expand variables.

use portcullis_model::{ForwardAuth, Rule};
use serde_json::json;

use super::chain::EnvoyFilter;
use super::{Translate, scripted};
use crate::routes::RuleContext;

impl Translate for &ForwardAuth {
    fn http_filters(&self, _: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let ForwardAuth {
            cluster,
            authority,
            method,
            target,
            headers,
            response_headers,
            variables: _,
            sign_in,
        } = self;

        let settings = json!({
            "cluster": context.cluster(cluster),
            "authority": authority,
            "method": method,
            "target": target,
            "headers": headers,
            "response_headers": response_headers,
            "sign_in": sign_in,
            "timeout_ms": ForwardAuth::TIMEOUT.as_secs() * 1000,
        });
        vec![scripted::filter("forward_auth", include_str!("forward_auth.lua"), &settings, context)]
    }
}
