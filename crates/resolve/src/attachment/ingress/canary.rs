//! Canaries: Ingresses that have no rules of their own, and take some requests from the one with the same path.

use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_api::ingress::{Annotation, Ingress, IngressPath, path_field};
use portcullis_model::{CookieMatch, HeaderMatch, ValueMatch};

use super::backends::{cookie_name, report_unresolved};
use super::host_claims::claim_of;
use super::hosts::Host;
use super::paths::search;
use super::reader::{AnnotationReader, nginx_field};
use crate::base::causes::INGRESS_HOST_NOT_OWNED;

/// Which requests a canary gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Canary {
    /// In order, each with whether its requests go to the canary. They precede the weight.
    pub(super) conditions: Vec<(Condition, bool)>,
    /// Of the main backend and of the canary.
    pub(super) weights: [u32; 2],
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Header(HeaderMatch),
    Cookie(CookieMatch),
}

impl Canary {
    pub(super) fn read(reader: &mut AnnotationReader<'_>) -> Canary {
        let mut conditions = header_conditions(reader).unwrap_or_default();
        if let Some(name) =
            reader.get(Annotation::CanaryByCookie).and_then(|value| cookie_name(reader, &value))
        {
            conditions
                .extend(switches(|value| Condition::Cookie(CookieMatch { name: Arc::clone(&name), value })));
        }
        let total = reader.number(Annotation::CanaryWeightTotal, 1..=1_000_000).unwrap_or(100);
        let weight = reader.number(Annotation::CanaryWeight, 0..=u32::MAX).unwrap_or(0).min(total);
        Canary { conditions, weights: [total - weight, weight] }
    }
}

fn header_conditions(reader: &mut AnnotationReader<'_>) -> Option<Vec<(Condition, bool)>> {
    let name = reader.get(Annotation::CanaryByHeader)?;
    let name = reader.validator.header_name(&name.path, name.text)?;
    let condition = |value| Condition::Header(HeaderMatch { name: name.clone(), value });
    if let Some(value) = reader.get(Annotation::CanaryByHeaderValue) {
        return Some(vec![(condition(ValueMatch::Exact(value.text.into())), true)]);
    }
    let Some(value) = reader.get(Annotation::CanaryByHeaderPattern) else {
        return Some(switches(condition).into());
    };
    let pattern = search(value.text, false).map_or_else(|error| reader.ignored(&value, error), Some)?;
    Some(vec![(condition(ValueMatch::Regex(pattern)), true)])
}

fn switches(condition: impl Fn(ValueMatch) -> Condition) -> [(Condition, bool); 2] {
    [("always", true), ("never", false)]
        .map(|(text, is_canary)| (condition(ValueMatch::Exact(text.into())), is_canary))
}

pub(super) fn is_same_path(one: &IngressPath, other: &IngressPath) -> bool {
    (&one.path, one.path_type) == (&other.path, other.path_type)
}

/// Reports what is wrong with a canary.
pub(super) fn check(reader: &mut AnnotationReader<'_>, hosts: &[Host]) {
    Canary::read(reader);
    reader.report_unread("a canary has the settings of the main Ingress");
    report_unresolved(reader);
    let view = reader.validator.view;
    for host in hosts {
        let is_main = |key: &ObjectKey| {
            claim_of(view, key)
                .is_some_and(|claim| claim.canary.is_none() && claim.gateway == reader.class.gateway)
        };
        let mains: Vec<_> = view
            .ingresses_of(&host.name)
            .into_iter()
            .filter(is_main)
            .filter_map(|key| view.ingress(&key))
            .collect();
        for (indexes, path) in reader.ingress.paths_of(&host.name) {
            let has_path =
                |main: &&Arc<Ingress>| main.paths_of(&host.name).any(|(_, other)| is_same_path(path, other));
            let mut namespaces =
                mains.iter().filter(has_path).filter_map(|main| main.metadata.namespace.as_deref());
            let Some(first) = namespaces.clone().next() else {
                reader
                    .validator
                    .ignored(&path_field(indexes), "no main Ingress has this host, path and pathType");
                continue;
            };
            if !reader.class.shares_hosts && !namespaces.any(|namespace| *namespace == *reader.key.namespace)
            {
                let problem =
                    format_args!("it has no effect, because the main Ingress is in namespace {first}");
                reader.validator.report(&INGRESS_HOST_NOT_OWNED, &nginx_field(Annotation::Canary), problem);
            }
        }
    }
}
