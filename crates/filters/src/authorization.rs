//! The authorization filter: the first rule that matches a request allows it or denies it with 403.

mod geo_ip;

use std::convert::Infallible;
use std::sync::Arc;

use portcullis_http1::RequestHead;
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClaimCondition, CpuLimit,
    JWT_METADATA_NAMESPACE, JwtPrincipal, PathMatch, Reason,
};
use serde_json::Value;

use self::geo_ip::{GeoIp, GeoRecords};
use crate::attributes;
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Stop};
use crate::header_edits::HeaderEdits;
use crate::host::Host;
use crate::metadata::DeferredEntry;

/// The body that Envoy sends.
const MESSAGE: &str = "RBAC: access denied";
/// Where Envoy records the decision for later filters.
const METADATA_NAMESPACE: &str = "envoy.filters.http.rbac";

#[derive(Debug)]
pub(crate) struct AuthorizationFilter {
    config: Arc<AuthorizationRules>,
    geo_ip: GeoIp,
    /// If some rule has a CEL or regular expression, the namespace whose share of the CPU the evaluation counts against.
    /// Otherwise `None`: the other conditions are too cheap to be worth measuring.
    metered_namespace: Option<Arc<str>>,
}

impl HttpFilter for AuthorizationFilter {
    type Config = Arc<AuthorizationRules>;
    type State = Infallible;

    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(AuthorizationFilter {
            config: Arc::clone(config),
            geo_ip: GeoIp::new(config, context.scope.registry),
            metered_namespace: config.rules.iter().any(has_expression).then(|| context.scope.namespace()),
        })
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        let records = self.geo_ip.records(host).await?;

        let mut action = self.config.default_action;
        let mut cpu = self.metered_namespace.as_ref().map(|namespace| host.budgets().cpu.share(namespace));
        for rule in &self.config.rules {
            let is_match = match &mut cpu {
                Some(cpu) => {
                    cpu.ready(host).await?;
                    cpu.run_limited(|| rule_matches(rule, host))
                        .ok_or(Stop::Error { status: 400, reason: Reason::CpuLimit })?
                }
                None => rule_matches(rule, host),
            };
            if is_match && is_in_locations(rule, &records, host)? {
                action = rule.action;
                break;
            }
        }
        let is_allowed = action == AuthorizationAction::Allow;

        // Later filters can read the decision.
        host.metadata().set_deferred(DeferredEntry::Text {
            namespace: METADATA_NAMESPACE,
            key: "enforced_engine_result",
            text: if is_allowed { "allowed" } else { "denied" },
        });
        if is_allowed {
            return Ok(Next::Continue);
        }
        Err(LocalReply::error(host.request(), 403, Reason::AccessDenied, MESSAGE).into())
    }
}

/// Whether a rule has a CEL expression or a regular expression, which can be costly.
fn has_expression(rule: &AuthorizationRule) -> bool {
    rule.cel.is_some()
        || rule.header_pattern.is_some()
        || rule.path.as_ref().is_some_and(|path| matches!(path.condition, PathMatch::Regex(_)))
}

/// Whether all of a rule's conditions hold, apart from its locations. The cheap ones come first.
///
/// A condition that cannot be decided fails closed: it holds for a rule that denies, and not for one that allows.
fn rule_matches(rule: &AuthorizationRule, host: &mut impl Host) -> bool {
    let is_client_unknown = host.is_client_unknown();
    let is_deny_rule = rule.action == AuthorizationAction::Deny;

    let in_networks = if is_client_unknown && rule.client_networks.is_some() {
        is_deny_rule
    } else {
        rule.matches_client(host.client_address().ip())
    };
    if !in_networks || !matches_head(rule, host.request()) {
        return false;
    }
    if let Some(principal) = &rule.jwt
        && !matches_token(principal, is_deny_rule, host)
    {
        return false;
    }

    let Some(expression) = &rule.cel else { return true };
    let Ok(condition) = expression.compiled() else { return is_deny_rule };
    if is_client_unknown && rule.has_client_expression() {
        return is_deny_rule;
    }
    let value =
        condition.evaluate_within(CpuLimit::charge_search, |attribute| attributes::value(host, attribute));
    value.unwrap_or(is_deny_rule)
}

/// Whether a rule's conditions on the method, the path and the headers hold.
fn matches_head(rule: &AuthorizationRule, request: &RequestHead) -> bool {
    let is_method = |method: &Arc<str>| method.as_bytes().eq_ignore_ascii_case(request.method_name());
    if !rule.methods.is_empty() && !rule.methods.iter().any(is_method) {
        return false;
    }

    if rule.path.is_some() {
        let path = String::from_utf8_lossy(request.path());
        let query = String::from_utf8_lossy(request.query().unwrap_or_default());
        if !rule.matches_path(&path, &query) {
            return false;
        }
    }

    if let Some((name, pattern)) = &rule.header_pattern {
        let value = attributes::header(request, name.as_str());
        if !value.is_some_and(|value| pattern.matches(&value)) {
            return false;
        }
    }
    rule.headers.iter().all(|principal| {
        let value = attributes::header(request, principal.name.as_str());
        value.is_some_and(|value| principal.matches(&value, rule.action))
    })
}

/// Whether the JWT that a provider has verified has all scopes and claims of a principal. False if there is no such
/// JWT.
fn matches_token(principal: &JwtPrincipal, is_deny_rule: bool, host: &mut impl Host) -> bool {
    let matches_payload = |payload: &Value| {
        principal.scopes.iter().all(|scope| has_scope(payload, scope))
            && principal.claims.iter().all(|claim| has_claim(payload, claim, is_deny_rule))
    };
    host.metadata().read_entry(JWT_METADATA_NAMESPACE, &principal.provider, matches_payload).unwrap_or(false)
}

/// Whether one of the claims that list a token's scopes has this scope.
fn has_scope(payload: &Value, scope: &str) -> bool {
    let mut lists = JwtPrincipal::SCOPE_CLAIMS.iter().filter_map(|claim| payload.get(claim));
    lists.any(|list| has_item(list, scope))
}

/// Whether a token's claim is, or lists, one of the condition's values.
fn has_claim(payload: &Value, condition: &ClaimCondition, is_deny_rule: bool) -> bool {
    let Some(claim) = condition.path.iter().try_fold(payload, |object, key| object.get(&**key)) else {
        return false;
    };

    // The claim should have the configured `valueType`: a string or a list. A rule that allows insists on that. A rule that
    // denies accepts either, because with a forgotten `valueType` it would otherwise deny nobody.
    if !is_deny_rule && claim.is_array() != condition.is_list {
        return false;
    }
    condition.values.iter().any(|value| has_item(claim, value) || claim.as_str() == Some(value))
}

/// Whether a JSON value is an array that contains this string.
fn has_item(list: &Value, text: &str) -> bool {
    list.as_array().is_some_and(|items| items.iter().any(|item| item.as_str() == Some(text)))
}

/// Whether the client is in one of a rule's locations, or the rule names none. An unknown client fails closed: it is in
/// the locations of a rule that denies, and not in those of one that allows.
fn is_in_locations(
    rule: &AuthorizationRule,
    records: &GeoRecords<'_>,
    host: &impl Host,
) -> Result<bool, Stop> {
    if rule.locations.is_empty() {
        return Ok(true);
    }
    if host.is_client_unknown() {
        return Ok(rule.action == AuthorizationAction::Deny);
    }

    for location in &rule.locations {
        if records.is_in(location)? {
            return Ok(true);
        }
    }
    Ok(false)
}
