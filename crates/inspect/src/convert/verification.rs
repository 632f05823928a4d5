//! Checks that the converted objects are safe to apply, so that a host whose conversion is not safe can be left out.
//!
//! The objects are validated as `portcullis check` would, together with the existing routes and policies. Then request
//! handling before and after is compared as `portcullis diff` would. A request is *harmed* if the diff rates its change
//! as dangerous, for example because the request no longer needs authentication. A *fault* is a reason to leave a host
//! out.

use std::collections::BTreeMap;

use portcullis_api::admission::admit;
use portcullis_api::{Diagnostic, Kind, ObjectKey};
use portcullis_controller_core::FatalError;
use portcullis_model::{HostPattern, Origin};
use portcullis_store::Change;
use serde_json::Value;

use super::assembly::Assembly;
use super::certificates::NEEDS_LISTENER_SET;
use super::hosts::Plan;
use super::source::{Source, put};
use super::target::{Target, input_with_one_gateway, resolved};
use crate::diff::{ChangedRequest, Configuration, Diff};
use crate::offline::placeholders_for_hosts;
use crate::origin::origin;

/// The hosts that must be left out, each with the first reason.
pub(super) type Faults = BTreeMap<HostPattern, String>;

/// Finds the hosts whose converted objects are invalid, or would handle a request worse than their Ingresses do.
pub(super) struct Verifier<'t> {
    target: &'t Target,
    /// What `target` serves before the conversion.
    before: Configuration,
    /// A second `target` and `before`, in which the Services that the input lacks do not exist. The first pair assumes
    /// that they do exist. Both cases are checked, because routing to a missing Service is a common way to block a path.
    with_missing_services: Option<(Target, Configuration)>,
}

impl<'t> Verifier<'t> {
    pub(super) fn new(target: &'t Target) -> Verifier<'t> {
        let configuration_before = |target: &Target| Configuration::from_cluster_objects(target.before());
        let with_missing_services = target.with_missing_services().map(|target| {
            let configuration = configuration_before(&target);
            (target, configuration)
        });
        Verifier { target, before: configuration_before(target), with_missing_services }
    }

    /// The hosts of `plan` that must be left out. If there are any, the check has to be repeated without them.
    ///
    /// There are three stages: each object must be valid alone, then among the others, and then no request may be
    /// harmed. The first stage that finds a fault ends the check.
    pub(super) fn faults(&self, plan: &Plan, assembly: &Assembly<'_>) -> Faults {
        let mut faults = Faults::new();
        let mut objects = Vec::new();
        for (key, manifest) in &assembly.manifests.by_key {
            let admitted = admit(manifest.clone());
            add_fault_for_error(&mut faults, assembly, key, &admitted.diagnostics);
            objects.extend(admitted.object.map(Change::Put));
        }
        if !faults.is_empty() {
            return faults;
        }

        let after = self.target.after(objects.clone());
        // Only a host's first fault is kept. ListenerSets come first, because an error in a ListenerSet is the cause of
        // the errors in the routes that attach to it.
        let mut keys: Vec<&ObjectKey> = assembly.hosts.keys().collect();
        keys.sort_by_key(|key| key.kind != Kind::ListenerSet);
        for key in keys {
            if let Some(diagnostics) = after.resolver.resolved().diagnostics.get(key) {
                add_fault_for_error(&mut faults, assembly, key, diagnostics);
            }
        }
        if !faults.is_empty() {
            return faults;
        }

        let diff = Diff::between(&self.before, &Configuration::from_cluster_objects(after));
        add_changed_requests(&mut faults, plan, assembly, diff.changed_requests());
        add_undecided(&mut faults, assembly, &diff);

        // With missing Services, only requests with a repeated slash are checked. Suppose that `/admin` is blocked by a
        // missing Service. nginx merges slashes, so it blocks `//admin` too. A route does not merge them, so `//admin`
        // could reach the backend of `/`.
        if let Some((target, before)) = &self.with_missing_services {
            let diff = Diff::between(before, &Configuration::from_cluster_objects(target.after(objects)));
            let with_repeated_slash = diff.changed_requests().filter(ChangedRequest::has_repeated_slash);
            add_changed_requests(&mut faults, plan, assembly, with_repeated_slash);
        }
        faults
    }
}

/// If the diagnostics of the object `key` hold an error, makes it a fault of each host that needs the object.
fn add_fault_for_error(
    faults: &mut Faults,
    assembly: &Assembly<'_>,
    key: &ObjectKey,
    diagnostics: &[Diagnostic],
) {
    let Some(error) = diagnostics.iter().find(|diagnostic| diagnostic.is_error()) else { return };
    let reason = if key.kind == Kind::ListenerSet {
        format!("{NEEDS_LISTENER_SET}. But {}: {}", error.message, error.hint())
    } else {
        format!("{key} would be invalid at {}: {}", error.path, error.message)
    };
    add_for_object(faults, assembly, key, &reason);
}

/// Adds a fault for each host that needs the object `key`, unless the host already has one.
fn add_for_object(faults: &mut Faults, assembly: &Assembly<'_>, key: &ObjectKey, reason: &str) {
    for &host in assembly.hosts.get(key).into_iter().flatten() {
        faults.entry(host.clone()).or_insert_with(|| reason.to_owned());
    }
}

/// Adds a fault for the host of each request whose change is not acceptable.
///
/// A request belongs to the most specific host that matches it. If that host is already left out, the request is
/// ignored, because the host's Ingresses go on serving it.
fn add_changed_requests<'d>(
    faults: &mut Faults,
    plan: &Plan,
    assembly: &Assembly<'_>,
    requests: impl Iterator<Item = ChangedRequest<'d>>,
) {
    for request in requests {
        let requested = HostPattern::parse(request.host());
        let owner = requested.covering().find_map(|name| plan.hosts.get_key_value(&name));
        if let Some((host, Ok(_))) = owner
            && let Some(reason) = unacceptable_change(&request, assembly)
        {
            faults.entry(host.clone()).or_insert(reason);
        }
    }
}

/// Why the change of a request is not acceptable: the request is harmed, or a route from another Ingress now serves it.
/// `None` if the change is acceptable.
fn unacceptable_change(request: &ChangedRequest<'_>, assembly: &Assembly<'_>) -> Option<String> {
    // No route is involved on either side. This is a health check, which the listener itself responds to as long as it
    // has Ingresses.
    if request.old_route.is_none() && request.new_route.is_none() {
        return None;
    }

    if request.harm.is_some() && request.has_repeated_slash() {
        return Some(format!(
            "{request} would reach a backend, since routes do not merge slashes. First give the Gateway a \
             ClientTrafficPolicy with `path: {{}}`, which merges them"
        ));
    }
    if let Some(harm) = &request.harm {
        return Some(format!("{request} would change. {harm}"));
    }

    // The change is harmless. What remains to check is a move between routes, which needs a route on both sides.
    let old = request.old_route?;
    let new = request.new_route?;

    // A converted route counts as the Ingress that it comes from.
    let new_source: &Origin = assembly.ingresses.get(new).copied().unwrap_or(new);
    if new_source == old {
        return None;
    }
    Some(format!("{request} would move from {old} to {new_source}"))
}

/// Adds a fault for the hosts of each route or Ingress for which the diff could not decide whether access control is
/// lost. The diff gives up on a rule if there are too many kinds of requests to try.
fn add_undecided(faults: &mut Faults, assembly: &Assembly<'_>, diff: &Diff) {
    for undecided_name in diff.undecided_protections() {
        for key in assembly.hosts.keys() {
            let route = origin(key);
            let Some(ingress) = assembly.ingresses.get(&route) else { continue };
            if route.to_string() == undecided_name || ingress.to_string() == undecided_name {
                let reason =
                    format!("{ingress} has rules that are too complex to rule out the loss of a protection");
                add_for_object(faults, assembly, key, &reason);
            }
        }
    }
}

/// Fails if the ClientTrafficPolicy `policy` would harm a request of an existing route.
///
/// The policy applies to all routes of the Gateway. Leaving out a host would not protect the existing routes from it,
/// so the whole conversion fails.
pub(super) fn check_client_policy(source: &Source<'_>, policy: &Value) -> Result<(), FatalError> {
    let mut before = input_with_one_gateway(source);
    before.apply(source.analyzed_ingresses().map(|ingress| Change::Remove(ingress.key())));
    let placeholders = placeholders_for_hosts(&before)?;
    before.apply(placeholders.into_iter().map(Change::Put));

    let mut after = before.clone();
    after.apply(put(policy.clone()));

    let diff = Diff::between(
        &Configuration::from_cluster_objects(resolved(before)),
        &Configuration::from_cluster_objects(resolved(after)),
    );
    for request in diff.changed_requests() {
        if let Some(harm) = &request.harm {
            let message = format!(
                "the ConfigMap's settings for clients would change {request} of an existing route. {harm}"
            );
            return Err(
                FatalError::new(message).hint("give the Gateway a ClientTrafficPolicy of your own first")
            );
        }
    }
    Ok(())
}
