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
    /// The namespace that the time of evaluation counts against. `None` without expressions, since the other conditions are cheap.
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
                    cpu.run_limited(|| matches(rule, host))
                        .ok_or(Stop::Error { status: 400, reason: Reason::CpuLimit })?
                }
                None => matches(rule, host),
            };
            if is_match && is_in_locations(rule, &records, host)? {
                action = rule.action;
                break;
            }
        }
        let is_allowed = action == AuthorizationAction::Allow;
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

fn has_expression(rule: &AuthorizationRule) -> bool {
    rule.cel.is_some()
        || rule.header_pattern.is_some()
        || rule.path.as_ref().is_some_and(|path| matches!(path.condition, PathMatch::Regex(_)))
}

/// Whether all conditions but the locations hold. The cheap ones come first.
fn matches(rule: &AuthorizationRule, host: &mut impl Host) -> bool {
    let (is_unknown, denies) = (host.is_client_unknown(), rule.action == AuthorizationAction::Deny);
    let in_networks = match is_unknown && rule.client_networks.is_some() {
        true => denies,
        false => rule.matches_client(host.client_address().ip()),
    };
    in_networks
        && matches_head(rule, host.request())
        && rule.jwt.iter().all(|principal| matches_token(principal, denies, host))
        && rule.cel.iter().all(|expression| {
            let condition =
                expression.compiled().ok().filter(|_| !(is_unknown && rule.has_client_expression()));
            let value = condition.and_then(|it| {
                it.evaluate_within(CpuLimit::charge_search, |attribute| attributes::value(host, attribute))
            });
            value.unwrap_or(denies)
        })
}

fn matches_head(rule: &AuthorizationRule, request: &RequestHead) -> bool {
    let is_method = |method: &Arc<str>| method.as_bytes().eq_ignore_ascii_case(request.method_name());
    let text = String::from_utf8_lossy;
    (rule.methods.is_empty() || rule.methods.iter().any(is_method))
        && (rule.path.is_none()
            || rule.matches_path(&text(request.path()), &text(request.query().unwrap_or_default())))
        && rule.header_pattern.iter().all(|(name, pattern)| {
            attributes::header(request, name.as_str()).is_some_and(|value| pattern.matches(&value))
        })
        && rule.headers.iter().all(|principal| {
            let header = attributes::header(request, principal.name.as_str());
            header.is_some_and(|header| principal.matches(&header, rule.action))
        })
}

fn matches_token(principal: &JwtPrincipal, denies: bool, host: &mut impl Host) -> bool {
    let matches = |payload: &Value| {
        let has_scope = |scope: &Arc<str>| {
            let mut lists = JwtPrincipal::SCOPE_CLAIMS.iter().filter_map(|claim| payload.get(claim));
            lists.any(|list| has_item(list, scope))
        };
        principal.scopes.iter().all(has_scope)
            && principal.claims.iter().all(|claim| has_claim(payload, claim, denies))
    };
    host.metadata().read_entry(JWT_METADATA_NAMESPACE, &principal.provider, matches).unwrap_or(false)
}

/// A rule that `denies` matches a string and a list alike, or a forgotten `valueType` would let everyone pass.
fn has_claim(payload: &Value, condition: &ClaimCondition, denies: bool) -> bool {
    let Some(claim) = condition.path.iter().try_fold(payload, |object, key| object.get(&**key)) else {
        return false;
    };
    (denies || claim.is_array() == condition.is_list)
        && condition.values.iter().any(|value| has_item(claim, value) || claim.as_str() == Some(value))
}

fn has_item(list: &Value, text: &str) -> bool {
    list.as_array().is_some_and(|items| items.iter().any(|item| item.as_str() == Some(text)))
}

fn is_in_locations(
    rule: &AuthorizationRule,
    records: &GeoRecords<'_>,
    host: &impl Host,
) -> Result<bool, Stop> {
    if !rule.locations.is_empty() && host.is_client_unknown() {
        return Ok(rule.action == AuthorizationAction::Deny);
    }
    for location in &rule.locations {
        if records.is_in(location)? {
            return Ok(true);
        }
    }
    Ok(rule.locations.is_empty())
}
