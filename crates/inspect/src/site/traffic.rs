//! Sets and removes the traffic settings of a site (a Gateway with its routes), for `portcullis site`.
//!
//! Compression, the rate limit, the timeout and the health check are in the Gateway's BackendTrafficPolicy. The upload
//! limit and the error pages are annotations of the site's routes.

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

/// The `retry` settings that behave like a rule with no retry settings at all.
///
/// The site's timeout can only be set inside `retry`. But once `retry` is present, its own defaults apply, and those
/// would send a POST again after a 503. So these values are written along with the timeout.
fn default_retry() -> Value {
    json!({"numRetries": 1, "retryOn": {"triggers": ["connect-failure", "refused-stream"]}})
}

/// The `rateLimit` that gives each IPv4 and IPv6 client address this limit.
pub(super) fn rate_limit_field(limit: RateLimit) -> Value {
    let rule = |network: &str| {
        json!({
            "clientSelectors": [{"sourceCIDR": {"type": "Distinct", "value": network}}],
            "limit": {"requests": limit.requests, "unit": limit.unit},
        })
    };
    json!({"local": {"rules": [rule("0.0.0.0/0"), rule("::/0")]}})
}

/// A policy's rate limit. `None` unless it is exactly what `rate_limit_field` generates, and so was not written by hand.
pub(super) fn own_rate_limit(policy: &Manifest) -> Option<RateLimit> {
    let field = policy.value.at(RATE_LIMIT);
    let first_limit = field.at("/local/rules/0/limit");
    let limit = format!("{}/{}", first_limit.at("/requests"), first_limit.text("/unit")?).parse().ok()?;
    if rate_limit_field(limit) == *field { Some(limit) } else { None }
}

/// Turns on compression. If the policy already has compressors, they stay.
pub(super) fn set_compression(site: &mut Scope<'_>) -> Result<(), FatalError> {
    let codings = [("Zstd", "zstd"), ("Brotli", "brotli"), ("Gzip", "gzip")];
    let compressor = codings.map(|(kind, settings_field)| json!({"type": kind, settings_field: {}}));

    // Compression normally removes `Accept-Encoding` from requests. Keep it, so that an application can still compress.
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

/// Sets how long an application may take to begin its response, and notes the routes that override that.
pub(super) fn set_timeout(site: &mut Scope<'_>, timeout: &Timeout) -> Result<(), FatalError> {
    for route in site.serving_routes() {
        if route
            .value
            .items(RULES)
            .iter()
            .any(|rule| rule.has("/retry") || rule.has("/timeouts/backendRequest"))
        {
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

/// Sets a health check that requests `path`. With `None`, the check only opens a connection. Intervals and thresholds
/// that the user has set stay.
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

        // The panic threshold is the share of healthy endpoints below which health is ignored, and all endpoints get
        // requests. The default is 50%. At 1%, the remaining healthy endpoints keep getting all requests.
        if !policy.has(PANIC_THRESHOLD) {
            policy.set(PANIC_THRESHOLD, 1.into());
        }
    })
}

/// Removes the health check, and the panic threshold that was set with it.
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

/// Removes the timeout, and the `retry` around it unless the user has changed that.
pub(super) fn unset_timeout(site: &mut Scope<'_>) -> Result<(), FatalError> {
    unset(site, TIMEOUT, "timeout")?;
    for policy in site.gateway_policies(TRAFFIC_POLICY) {
        if *policy.value.at(RETRY) == default_retry() {
            access::unset_fields(site, &policy.id, &[RETRY])?;
        }
    }
    Ok(())
}

/// Fails if the site has a rate limit that was written by hand.
fn refuse_handwritten_limit(site: &Scope<'_>) -> Result<(), FatalError> {
    let policies = site.gateway_policies(TRAFFIC_POLICY);
    match policies.iter().find(|policy| policy.value.has(RATE_LIMIT) && own_rate_limit(policy).is_none()) {
        Some(policy) => Err(access::handwritten(policy, "a rate limit")),
        None => Ok(()),
    }
}

/// Runs `change`, which sets `field` in the site's policy.
///
/// A route's own BackendTrafficPolicy would replace the site's, so each such policy also gets a `mergeType`.
pub(super) fn set(
    site: &mut Scope<'_>,
    field: &str,
    change: impl FnOnce(&mut Value),
) -> Result<(), FatalError> {
    let policy = site_policy(site)?;
    site.update(&policy, change)?;
    for policy in site.route_policies(TRAFFIC_POLICY).iter().filter(|policy| !policy.value.has(MERGE_TYPE)) {
        access::merge(site, policy)?;
    }
    note_route_overrides(site, field);
    Ok(())
}

/// Removes `field` from the site's policy. If the site lacks it, the user gets a note that calls it `setting`.
fn unset(site: &mut Scope<'_>, field: &str, setting: &str) -> Result<(), FatalError> {
    let mut policies = site.gateway_policies(TRAFFIC_POLICY);
    policies.retain(|policy| policy.value.has(field));
    if policies.is_empty() {
        site.note_absent(&format!("{setting} for the whole site"));
    }
    for policy in policies {
        access::unset_fields(site, &policy.id, &[field])?;
    }
    note_route_overrides(site, field);
    Ok(())
}

/// Notes each policy of a route that has a value of its own for `field`.
fn note_route_overrides(site: &mut Scope<'_>, field: &str) {
    for policy in site.route_policies(TRAFFIC_POLICY).iter().filter(|policy| policy.value.has(field)) {
        let name = field.trim_start_matches("/spec/").replace('/', ".");
        site.notes.push(format!("{policy} keeps its own `{name}`"));
    }
}

/// The Gateway's one BackendTrafficPolicy, which is added if there is none.
fn site_policy(site: &mut Scope<'_>) -> Result<ObjectId, FatalError> {
    let policies = site.gateway_policies(TRAFFIC_POLICY);
    if let Some(policy) =
        policies.iter().find(|policy| policy.targets().any(|(_, listener)| listener.is_some()))
    {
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

/// Sets an annotation on every HTTPRoute of the site that has a backend, or the redirect of `--redirect-to`.
pub(super) fn annotate(site: &mut Scope<'_>, name: &str, value: &str) -> Result<(), FatalError> {
    for route in site.serving_routes().iter().filter(|route| route.serves()) {
        site.update(&route.id, |route| route.set(&annotation(name), value.into()))?;
    }
    Ok(())
}

/// Removes an annotation from the site's routes. If no route has it, the user gets a note that calls it `setting`.
pub(super) fn remove_annotation(site: &mut Scope<'_>, name: &str, setting: &str) -> Result<(), FatalError> {
    if !site.serving_routes().iter().any(|route| route.value.has(&annotation(name))) {
        site.note_absent(setting);
    }
    remove_from_routes(site, name)
}

/// Removes an annotation from the site's routes, without a note if none has it.
fn remove_from_routes(site: &mut Scope<'_>, name: &str) -> Result<(), FatalError> {
    let mut routes = site.serving_routes();
    routes.retain(|route| route.value.has(&annotation(name)));
    routes.iter().try_for_each(|route| site.update(&route.id, |route| route.unset(&annotation(name))))
}
