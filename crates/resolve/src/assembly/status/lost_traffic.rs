//! The condition and the diagnostics of a route or an Ingress that loses traffic to another.
//!
//! A tenant reads statuses and Events, so their messages name another namespace but none of its objects. Only hints do,
//! which `check` and the dashboard show.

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

/// The losses of one route, those that call for action first.
pub(super) struct LostTraffic<'l> {
    route: &'l ObjectKey,
    losses: Vec<Loss<'l>>,
}

struct Loss<'l> {
    /// As it is declared.
    listener: ListenerId,
    overlap: &'l Overlap,
    cause: &'static Cause,
}

impl<'l> LostTraffic<'l> {
    pub(super) fn new(view: &View<'_>, route: &'l ObjectKey, losses: Option<&'l Losses>) -> LostTraffic<'l> {
        let mut judged = Vec::new();
        for (listener, overlaps) in losses.into_iter().flatten() {
            for overlap in overlaps {
                if let Some(cause) = cause(view, route, listener, overlap) {
                    judged.push(Loss { listener: listener.declared(), overlap, cause });
                }
            }
        }
        judged.sort_by_key(|loss| (loss.cause == &REQUESTS_SHARED, !is_foreign(route, loss.overlap)));
        LostTraffic { route, losses: judged }
    }

    /// Adds the condition, if the route loses traffic on the listeners of this parent.
    ///
    /// Source: Envoy Gateway, whose condition has this type and reason, and is absent unless it is True.
    pub(super) fn add_condition(&self, conditions: &mut Conditions, attachment: &Attachment) {
        let Ok(listeners) = &attachment.listeners else { return };
        let is_of_parent = |loss: &&Loss<'_>| {
            listeners.contains(&loss.listener.name) && loss.listener.owner == origin(attachment.parent.key())
        };
        let mut seen = BTreeSet::new();
        let messages = self.losses.iter().filter(is_of_parent).map(|loss| self.message(loss.overlap));
        let distinct = messages.filter(|message| seen.insert(message.clone()));
        let mut named: Vec<String> = distinct.take(MAX_IN_CONDITION + 1).collect();
        // The rest are not counted, so that they do not rewrite the status.
        if let Some(rest) = named.get_mut(MAX_IN_CONDITION) {
            "and more".clone_into(rest);
        }
        if !named.is_empty() {
            conditions.set_true(condition::ROUTE_RULES_OVERLAP, REQUESTS_TAKEN.reason, named.join("; "));
        }
    }

    /// One finding for each field, host and namespace that takes its traffic.
    ///
    /// Within its namespace a route may repeat a match on only some of its listeners and hosts, as behind a redirect
    /// to HTTPS. The condition says so, and lint warns if the match gets no request at all.
    pub(super) fn findings(&self, ingress: Option<&Ingress>) -> Vec<Finding> {
        let mut seen = BTreeSet::new();
        let mut findings = Vec::new();
        for Loss { overlap, cause, .. } in &self.losses {
            if findings.len() == MAX_FINDINGS {
                break;
            }
            let is_foreign = is_foreign(self.route, overlap);
            if !is_foreign && ingress.is_none() {
                continue;
            }
            let field = field(overlap, ingress);
            if seen.insert((field.clone(), &overlap.host, &overlap.taker.namespace)) {
                let hint = is_foreign.then(|| format!("see {}; {}", overlap.taker, cause.rule.hint).into());
                findings.push(Finding { hint, ..Finding::new(cause, field, self.message(overlap)) });
            }
        }
        findings
    }

    fn message(&self, overlap: &Overlap) -> String {
        let Overlap { host, requests, taker, kind } = overlap;
        let own = &self.route.namespace;
        let other = &taker.namespace;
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

fn is_foreign(route: &ObjectKey, overlap: &Overlap) -> bool {
    overlap.taker.namespace != route.namespace
}

/// `None` if host ownership keeps the overlap from happening, or is all that makes it one.
fn cause(
    view: &View<'_>,
    route: &ObjectKey,
    listener: &ListenerId,
    overlap: &Overlap,
) -> Option<&'static Cause> {
    // The copy of a listener for one name is no reason to compare that name with a wildcard.
    if overlap.kind == OverlapKind::Hostname && listener.listed_host().is_some() {
        return None;
    }
    let gateway =
        ObjectKey::new(Kind::Gateway, listener.gateway.namespace.clone(), listener.gateway.name.clone());
    let owners = [&route.namespace, &overlap.taker.namespace]
        .map(|namespace| host_access(view, &gateway, namespace, &overlap.host).owner);
    if owners.contains(&Owner::Others) {
        return None;
    }
    let is_intended = owners.contains(&Owner::Namespace) || overlap.taker.namespace == gateway.namespace;
    Some(match overlap.kind {
        OverlapKind::Identical => &MATCH_SHADOWED,
        OverlapKind::Match | OverlapKind::Hostname if is_intended => &REQUESTS_SHARED,
        OverlapKind::Match | OverlapKind::Hostname => &REQUESTS_TAKEN,
    })
}

fn field(overlap: &Overlap, ingress: Option<&Ingress>) -> FieldPath {
    let spec = FieldPath::of("spec");
    match (&overlap.requests, ingress) {
        (None, _) => spec,
        (Some(lost), None) => {
            spec.field("rules").index(lost.rule_index).field("matches").index(lost.match_index)
        }
        (Some(lost), Some(ingress)) => {
            let written =
                lost.ranked_path.as_ref().and_then(|path| ingress_path_field(ingress, &overlap.host, path));
            written.unwrap_or_else(|| spec.field("rules"))
        }
    }
}

/// The field of the Ingress path that serves `host`, and that a rule's [`PathSource`](portcullis_model::PathSource) names.
#[must_use]
pub fn ingress_path_field(ingress: &Ingress, host: &HostPattern, path: &str) -> Option<FieldPath> {
    host.covering().find_map(|pattern| {
        let name = if pattern == HostPattern::Any { String::new() } else { pattern.to_string() };
        // The source of a prefix has a final slash.
        let same = ingress
            .paths_of(&name)
            .find(|(_, one)| one.path.trim_end_matches('/') == path.trim_end_matches('/'));
        same.map(|(indexes, _)| path_field(indexes))
    })
}
