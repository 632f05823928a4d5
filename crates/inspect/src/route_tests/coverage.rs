//! The rules of HTTPRoutes, GRPCRoutes and Ingresses that no case reaches.

use std::collections::HashSet;
use std::fmt;

use portcullis_api::ingress::Annotation;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_model::HostPattern;

use crate::Offline;
use crate::ingresses::is_foreign;
use crate::trace::{Explanation, RuleView};

/// The rules that requests have reached, by the kind, namespace and name of their route and their index.
#[derive(Debug, Default)]
pub(super) struct ReachedRules(HashSet<(String, String, String, usize)>);

/// How many rules there are, and which of them were not reached.
#[derive(Debug)]
pub(super) struct Coverage {
    pub(super) rules: usize,
    /// Sorted by position.
    pub(super) unreached: Vec<UnreachedRule>,
}

#[derive(Debug)]
pub(super) struct UnreachedRule {
    position: Option<Position>,
    route: ObjectKey,
    rule: RuleView,
}

impl fmt::Display for UnreachedRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.position.iter().try_for_each(|position| write!(f, "{position}  "))?;
        write!(f, "{} {}", self.route, self.rule)
    }
}

impl ReachedRules {
    pub(super) fn add(&mut self, offline: &Offline, explanation: &Explanation) {
        let winner = explanation.route.as_ref().zip(explanation.rule.as_ref());
        let earlier = explanation.moved_from.as_ref().map(|earlier| (&earlier.route, &earlier.rule));
        for (route, rule) in winner.into_iter().chain(earlier) {
            let key = ObjectKey::new(Kind::Ingress, &*route.namespace, &*route.name);
            let indexes = match offline.store.get(&key).filter(|_| route.kind == Kind::Ingress.as_str()) {
                // An entry of its `spec.rules` is a host, and becomes several rules.
                Some(Object::Ingress(ingress)) => {
                    let hosts = ingress.rules.iter().map(|rule| HostPattern::parse(&rule.host)).enumerate();
                    let matching = hosts.filter(|(_, host)| host.matches(&explanation.request.host));
                    matching.map(|(index, _)| index).collect()
                }
                _ => vec![rule.index],
            };
            for index in indexes {
                self.0.insert((route.kind.clone(), route.namespace.clone(), route.name.clone(), index));
            }
        }
    }

    /// Compares with the rules as they are written, so that those of a route that no listener accepts count too.
    pub(super) fn coverage(&self, offline: &Offline) -> Coverage {
        let mut coverage = Coverage { rules: 0, unreached: Vec::new() };
        for object in offline.store.objects().filter(|object| !is_foreign(&offline.store, object)) {
            let route = object.key();
            for (index, name) in rule_names(object).into_iter().enumerate() {
                coverage.rules += 1;
                let key = (
                    route.kind.as_str().to_owned(),
                    route.namespace.to_string(),
                    route.name.to_string(),
                    index,
                );
                if !self.0.contains(&key) {
                    let position =
                        offline.sources.locate(&route, &FieldPath::of("spec").field("rules").index(index));
                    coverage.unreached.push(UnreachedRule {
                        position,
                        route: route.clone(),
                        rule: RuleView { index, name },
                    });
                }
            }
        }
        coverage
            .unreached
            .sort_by_cached_key(|rule| (rule.position.clone(), rule.route.clone(), rule.rule.index));
        coverage
    }
}

/// For each rule of a route or an Ingress, its name if it has one.
fn rule_names(object: &Object) -> Vec<Option<String>> {
    use Object::{GrpcRoute, HttpRoute, Ingress};
    match object {
        HttpRoute(route) => {
            route.spec.rules.iter().map(|rule| rule.name.as_deref().map(str::to_owned)).collect()
        }
        GrpcRoute(route) => {
            route.spec.rules.iter().map(|rule| rule.name.as_deref().map(str::to_owned)).collect()
        }
        Ingress(ingress) if ingress.value_of(Annotation::Canary) != Some("true") => {
            vec![None; ingress.rules.len()]
        }
        _ => Vec::new(),
    }
}
