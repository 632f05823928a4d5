//! Tells a route or an Ingress that it loses traffic to another. That happens when both match some requests, and the
//! other route, the *taker*, has precedence. Each such case is a *loss*, and is reported in a condition and diagnostics.
//!
//! The taker may belong to another tenant. Tenants can read their statuses and Events, so for a taker in another
//! namespace those messages name only that namespace, and none of its objects. Only the *hint* of a diagnostic names the
//! object, and hints are shown only by the `check` command and the dashboard.

use std::collections::BTreeSet;

use portcullis_api::ingress::{Ingress, path_field};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{HostPattern, ListenerId};
use portcullis_routing::{Overlap, OverlapKind};

use crate::assembly::route_overlaps::Losses;
use crate::attachment::host_owners::{Owner, host_access};
use crate::attachment::route_attachment::Attachment;
use crate::base::causes::{Cause, MATCH_SHADOWED, REQUESTS_SHARED, REQUESTS_TAKEN};
use crate::base::finding::{Conditions, Finding, condition};
use crate::base::origin::origin;
use crate::base::view::View;

/// The most losses that the condition of a parent names.
const MAX_IN_CONDITION: usize = 3;
/// The most diagnostics of one object.
const MAX_FINDINGS: usize = 8;

/// The losses of one route. Those that call for action come first.
pub(super) struct LostTraffic<'l> {
    route: &'l ObjectKey,
    losses: Vec<Loss<'l>>,
}

/// An overlap in which the route loses, on one listener.
struct Loss<'l> {
    /// The listener as its Gateway or ListenerSet declares it. The model may serve a reserved hostname by a copy of
    /// that listener, but the copy's name would mean nothing to users.
    listener: ListenerId,
    overlap: &'l Overlap,
    cause: &'static Cause,
}

impl<'l> LostTraffic<'l> {
    /// Finds the cause of each of a route's losses, and drops those that are not worth reporting.
    pub(super) fn new(view: &View<'_>, route: &'l ObjectKey, losses: Option<&'l Losses>) -> LostTraffic<'l> {
        let Some(by_listener) = losses else { return LostTraffic { route, losses: Vec::new() } };

        let mut losses = Vec::new();
        for (listener, overlaps) in by_listener {
            for overlap in overlaps {
                if let Some(cause) = cause(view, route, listener, overlap) {
                    losses.push(Loss { listener: listener.declared(), overlap, cause });
                }
            }
        }

        // `false` sorts first: unintended losses precede intended ones, and those to another namespace precede the rest.
        losses.sort_by_key(|loss| {
            let is_intended = loss.cause == &REQUESTS_SHARED;
            let is_within_namespace = !is_foreign(route, loss.overlap);
            (is_intended, is_within_namespace)
        });
        LostTraffic { route, losses }
    }

    /// Adds the condition `RouteRulesOverlap`, if the route loses traffic on the listeners of this parent.
    ///
    /// Source: Envoy Gateway, whose condition has this type and reason, and is absent unless it is True.
    pub(super) fn add_condition(&self, conditions: &mut Conditions, attachment: &Attachment) {
        let Ok(listeners) = &attachment.listeners else { return };

        let mut messages: Vec<String> = Vec::new();
        for loss in &self.losses {
            if !listeners.contains(&loss.listener.name)
                || loss.listener.owner != origin(attachment.parent.key())
            {
                continue;
            }
            let message = self.message(loss.overlap);
            if messages.contains(&message) {
                continue;
            }
            if messages.len() == MAX_IN_CONDITION {
                // We do not say how many more. That number would change often, and each change would rewrite the status.
                messages.push("and more".to_owned());
                break;
            }
            messages.push(message);
        }

        if !messages.is_empty() {
            conditions.set_true(condition::ROUTE_RULES_OVERLAP, REQUESTS_TAKEN.reason, messages.join("; "));
        }
    }

    /// One finding for each combination of losing field, host and taker's namespace, up to `MAX_FINDINGS`. `ingress` is the
    /// object if the route is an Ingress.
    pub(super) fn findings(&self, ingress: Option<&Ingress>) -> Vec<Finding> {
        let mut reported = BTreeSet::new();
        let mut findings = Vec::new();
        for Loss { overlap, cause, .. } in &self.losses {
            if findings.len() == MAX_FINDINGS {
                break;
            }

            // A loss to a route of the same namespace gets no finding, because it is often deliberate. For example, a
            // redirect to HTTPS takes a route's requests on the HTTP listener only. The route's condition still shows the
            // loss, and `lint` warns if a match gets no requests at all. An Ingress has no conditions, so it does get a
            // finding.
            let is_foreign = is_foreign(self.route, overlap);
            if !is_foreign && ingress.is_none() {
                continue;
            }

            let field = losing_field(overlap, ingress);
            let is_new = reported.insert((field.clone(), &overlap.host, &overlap.taker.namespace));
            if is_new {
                let hint = is_foreign.then(|| format!("see {}; {}", overlap.taker, cause.rule.hint).into());
                findings.push(Finding { hint, ..Finding::new(cause, field, self.message(overlap)) });
            }
        }
        findings
    }

    /// Describes a loss. The taker is named only if it is in the route's own namespace.
    fn message(&self, overlap: &Overlap) -> String {
        let Overlap { host, requests, taker, kind } = overlap;
        let own = &self.route.namespace;
        let other = &taker.namespace;
        // An overlap without `requests` is one between L4 routes.
        match (requests, kind) {
            (None, _) if own == other => format!("{taker} takes the connections of {host}"),
            (None, _) => format!("namespace {other} takes the connections for {host} from namespace {own}"),
            (Some(lost), _) if own == other => format!("{taker} takes requests of {host}{}", lost.example),
            (Some(lost), OverlapKind::Identical) => format!(
                "namespace {other} takes the requests for {host}{} from namespace {own}, with the same match",
                lost.example
            ),
            (Some(lost), OverlapKind::Match | OverlapKind::Hostname) => format!(
                "namespace {other} takes requests for {host} from namespace {own}, such as some for {}",
                lost.example
            ),
        }
    }
}

/// Whether the route that takes the traffic is in another namespace.
fn is_foreign(route: &ObjectKey, overlap: &Overlap) -> bool {
    overlap.taker.namespace != route.namespace
}

/// The cause under which a loss is reported. `None` if host ownership means that nothing is really lost. With host
/// ownership, the Gateway reserves some hostnames (*listed* hosts) for certain namespaces.
fn cause(
    view: &View<'_>,
    route: &ObjectKey,
    listener: &ListenerId,
    overlap: &Overlap,
) -> Option<&'static Cause> {
    // A listed host is served by its own copy of the listener, which also gets its owners' wildcard routes. An overlap
    // there between the name and a wildcard is only an artefact of that copy.
    if overlap.kind == OverlapKind::Hostname && listener.listed_host().is_some() {
        return None;
    }

    let gateway =
        ObjectKey::new(Kind::Gateway, listener.gateway.namespace.clone(), listener.gateway.name.clone());
    let loser_access = host_access(view, &gateway, &route.namespace, &overlap.host).owner;
    let taker_access = host_access(view, &gateway, &overlap.taker.namespace, &overlap.host).owner;

    // If one of the two routes may not serve this host at all, they never compete.
    if loser_access == Owner::Others || taker_access == Owner::Others {
        return None;
    }

    // The overlap counts as intended by the Gateway's owner in two cases: the owner has listed the host for these
    // namespaces, or the taker is in the Gateway's own namespace.
    let is_listed = loser_access == Owner::Namespace || taker_access == Owner::Namespace;
    let is_intended = is_listed || overlap.taker.namespace == gateway.namespace;
    Some(match overlap.kind {
        OverlapKind::Identical => &MATCH_SHADOWED,
        OverlapKind::Match | OverlapKind::Hostname if is_intended => &REQUESTS_SHARED,
        OverlapKind::Match | OverlapKind::Hostname => &REQUESTS_TAKEN,
    })
}

/// The field of the losing route that a finding points to: the match or the Ingress path, as far as it is known.
fn losing_field(overlap: &Overlap, ingress: Option<&Ingress>) -> FieldPath {
    let spec = FieldPath::of("spec");
    match (&overlap.requests, ingress) {
        (None, _) => spec,
        (Some(lost), None) => {
            spec.field("rules").index(lost.rule_index).field("matches").index(lost.match_index)
        }
        (Some(lost), Some(ingress)) => {
            let path_field =
                lost.ranked_path.as_ref().and_then(|path| ingress_path_field(ingress, &overlap.host, path));
            path_field.unwrap_or_else(|| spec.field("rules"))
        }
    }
}

/// Finds the field of an Ingress that a rule of the model came from. `path` is the text in the rule's
/// [`PathSource`](portcullis_model::PathSource). If several of the Ingress's rules cover `host` and have this path, the
/// one with the most specific host is chosen.
#[must_use]
pub fn ingress_path_field(ingress: &Ingress, host: &HostPattern, path: &str) -> Option<FieldPath> {
    // For a prefix, `path` always ends in a slash, even if the Ingress's path does not. So final slashes are ignored.
    let wanted = path.trim_end_matches('/');
    for pattern in host.covering() {
        let written_host = if pattern == HostPattern::Any { String::new() } else { pattern.to_string() };
        let mut paths = ingress.paths_of(&written_host);
        if let Some((indexes, _)) = paths.find(|(_, entry)| entry.path.trim_end_matches('/') == wanted) {
            return Some(path_field(indexes));
        }
    }
    None
}
