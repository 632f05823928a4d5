//! Compression, the rate limit, the timeout and the health check, which are in the Gateway's BackendTrafficPolicy; and the upload limit and error
//! pages, which are annotations of its routes.

use portcullis_api::http_route::KEEP_ACCEPT_ENCODING_ANNOTATION;
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::access::{self, MERGE_TYPE};
use super::fields::{Fields, annotation};
use super::manifest::{ENVOY_GATEWAY_API, Manifest, ObjectId, RULES, TARGETS, TRAFFIC_POLICY};
use super::scope::Scope;
use super::settings::{RateLimit, Timeout};
use crate::init::manifests::TRAFFIC_COMMENT;

pub(super) const COMPRESSOR: &str = "/spec/compressor";
pub(super) const RATE_LIMIT: &str = "/spec/rateLimit";
pub(super) const HEALTH_CHECK: &str = "/spec/healthCheck/active";
const PANIC_THRESHOLD: &str = "/spec/healthCheck/panicThreshold";
const RETRY: &str = "/spec/retry";
pub(super) const TIMEOUT: &str = "/spec/retry/perRetry/timeout";

/// What a rule without `retry` does. A policy's defaults would send a POST again after a 503.
fn default_retry() -> Value {
    json!({"numRetries": 1, "retryOn": {"triggers": ["connect-failure", "refused-stream"]}})
}

pub(super) fn rate_limit_field(limit: RateLimit) -> Value {
    let rule = |network: &str| {
        json!({
            "clientSelectors": [{"sourceCIDR": {"type": "Distinct", "value": network}}],
            "limit": {"requests": limit.requests, "unit": limit.unit},
        })
    };
    json!({"local": {"rules": [rule("0.0.0.0/0"), rule("::/0")]}})
}

/// A policy's rate limit, if it is just what `site` writes.
pub(super) fn own_rate_limit(policy: &Manifest) -> Option<RateLimit> {
    let found = policy.value.at(RATE_LIMIT);
    let limit = found.at("/local/rules/0/limit");
    let limit = format!("{}/{}", limit.at("/requests"), limit.text("/unit")?).parse().ok()?;
    (rate_limit_field(limit) == *found).then_some(limit)
}

pub(super) fn set_compression(site: &mut Scope<'_>) -> Result<(), FatalError> {
    let codings = [("Zstd", "zstd"), ("Brotli", "brotli"), ("Gzip", "gzip")];
    let compressor = codings.map(|(kind, settings)| json!({"type": kind, settings: {}}));
    annotate(site, KEEP_ACCEPT_ENCODING_ANNOTATION, "true")?;
    set(site, COMPRESSOR, |policy| {
        if !policy.has(COMPRESSOR) {
            policy.set(COMPRESSOR, json!(compressor));
        }
    })
}

pub(super) fn set_rate_limit(site: &mut Scope<'_>, limit: RateLimit) -> Result<(), FatalError> {
    refuse_handwritten_limit(site)?;
    set(site, RATE_LIMIT, |policy| policy.set(RATE_LIMIT, rate_limit_field(limit)))
}

pub(super) fn set_timeout(site: &mut Scope<'_>, timeout: &Timeout) -> Result<(), FatalError> {
    for route in site.serving_routes() {
        if route.value.items(RULES).iter().any(|it| it.has("/retry") || it.has("/timeouts/backendRequest")) {
            site.notes
                .push(format!("{route} has a rule whose own `retry` or `timeouts` replace the timeout"));
        }
    }
    set(site, TIMEOUT, |policy| {
        if !policy.has(RETRY) {
            policy.set(RETRY, default_retry());
        }
        policy.set(TIMEOUT, timeout.0.as_str().into());
    })
}

/// Without a path, the check only connects. The user's intervals and thresholds stay.
pub(super) fn set_health_check(site: &mut Scope<'_>, path: Option<&str>) -> Result<(), FatalError> {
    set(site, HEALTH_CHECK, |policy| {
        let mut check = policy.at(HEALTH_CHECK).clone();
        check.unset("/grpc");
        if let Some(path) = path {
            check.set("/type", "HTTP".into());
            check.set("/http/path", path.into());
            check.unset("/tcp");
        } else {
            check.set("/type", "TCP".into());
            if !check.has("/tcp") {
                check.set("/tcp", json!({}));
            }
            check.unset("/http");
        }
        policy.set(HEALTH_CHECK, check);
        // By default, unhealthy endpoints get requests again once they are the majority.
        if !policy.has(PANIC_THRESHOLD) {
            policy.set(PANIC_THRESHOLD, 1.into());
        }
    })
}

pub(super) fn unset_health_check(site: &mut Scope<'_>) -> Result<(), FatalError> {
    unset(site, HEALTH_CHECK, "health check")?;
    for policy in site.gateway_policies(TRAFFIC_POLICY) {
        if *policy.value.at(PANIC_THRESHOLD) == 1 {
            access::unset_fields(site, &policy.id, &[PANIC_THRESHOLD])?;
        }
    }
    Ok(())
}

pub(super) fn unset_compression(site: &mut Scope<'_>) -> Result<(), FatalError> {
    remove_from_routes(site, KEEP_ACCEPT_ENCODING_ANNOTATION)?;
    unset(site, COMPRESSOR, "compression")
}

pub(super) fn unset_rate_limit(site: &mut Scope<'_>) -> Result<(), FatalError> {
    refuse_handwritten_limit(site)?;
    unset(site, RATE_LIMIT, "rate limit")
}

pub(super) fn unset_timeout(site: &mut Scope<'_>) -> Result<(), FatalError> {
    unset(site, TIMEOUT, "timeout")?;
    for policy in site.gateway_policies(TRAFFIC_POLICY) {
        if *policy.value.at(RETRY) == default_retry() {
            access::unset_fields(site, &policy.id, &[RETRY])?;
        }
    }
    Ok(())
}

fn refuse_handwritten_limit(site: &Scope<'_>) -> Result<(), FatalError> {
    let policies = site.gateway_policies(TRAFFIC_POLICY);
    match policies.iter().find(|policy| policy.value.has(RATE_LIMIT) && own_rate_limit(policy).is_none()) {
        Some(policy) => Err(access::handwritten(policy, "a rate limit")),
        None => Ok(()),
    }
}

/// Changes a field of the site's policy, and makes the policies of its routes merge with that.
pub(super) fn set(
    site: &mut Scope<'_>,
    field: &str,
    change: impl FnOnce(&mut Value),
) -> Result<(), FatalError> {
    let policy = site_policy(site)?;
    site.update(&policy, change)?;
    for policy in site.route_policies(TRAFFIC_POLICY).iter().filter(|it| !it.value.has(MERGE_TYPE)) {
        access::merge(site, policy)?;
    }
    note_own_values(site, field);
    Ok(())
}

fn unset(site: &mut Scope<'_>, field: &str, setting: &str) -> Result<(), FatalError> {
    let mut policies = site.gateway_policies(TRAFFIC_POLICY);
    policies.retain(|policy| policy.value.has(field));
    if policies.is_empty() {
        site.note_absent(&format!("{setting} for the whole site"));
    }
    for policy in policies {
        access::unset_fields(site, &policy.id, &[field])?;
    }
    note_own_values(site, field);
    Ok(())
}

fn note_own_values(site: &mut Scope<'_>, field: &str) {
    for policy in site.route_policies(TRAFFIC_POLICY).iter().filter(|policy| policy.value.has(field)) {
        let name = field.trim_start_matches("/spec/").replace('/', ".");
        site.notes.push(format!("{policy} keeps its own `{name}`"));
    }
}

/// The Gateway's one BackendTrafficPolicy, which is added if there is none.
fn site_policy(site: &mut Scope<'_>) -> Result<ObjectId, FatalError> {
    let policies = site.gateway_policies(TRAFFIC_POLICY);
    if let Some(policy) = policies.iter().find(|it| it.targets().any(|(_, listener)| listener.is_some())) {
        return Err(policy
            .obstacle("replaces the Gateway's policy on a listener")
            .hint("move its settings to a policy for the whole Gateway, or edit it by hand"));
    }
    match policies.as_slice() {
        [] => {
            let name = site.folder.free_name(&[TRAFFIC_POLICY], &format!("{}-traffic", site.id.name));
            let id = site.id.sibling(TRAFFIC_POLICY, &name);
            let mut policy = id.to_object(ENVOY_GATEWAY_API);
            policy.push(TARGETS, site.id.to_target(None));
            let file = site.gateway().file.clone();
            site.folder.add(&file, TRAFFIC_COMMENT, &policy)?;
            Ok(id)
        }
        [policy] => Ok(policy.id.clone()),
        [first, second, ..] => Err(second
            .obstacle(format!("has the same target as {first}, and only one of them applies"))
            .hint("put the settings of both into one")),
    }
}

/// Sets an annotation on every HTTPRoute that reaches a backend.
pub(super) fn annotate(site: &mut Scope<'_>, name: &str, value: &str) -> Result<(), FatalError> {
    for route in site.serving_routes().iter().filter(|route| route.serves()) {
        site.update(&route.id, |route| route.set(&annotation(name), value.into()))?;
    }
    Ok(())
}

pub(super) fn remove_annotation(site: &mut Scope<'_>, name: &str, setting: &str) -> Result<(), FatalError> {
    if !site.serving_routes().iter().any(|route| route.value.has(&annotation(name))) {
        site.note_absent(setting);
    }
    remove_from_routes(site, name)
}

fn remove_from_routes(site: &mut Scope<'_>, name: &str) -> Result<(), FatalError> {
    let mut routes = site.serving_routes();
    routes.retain(|route| route.value.has(&annotation(name)));
    routes.iter().try_for_each(|route| site.update(&route.id, |route| route.unset(&annotation(name))))
}
