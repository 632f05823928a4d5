//! Test coverage for `portcullis test`: finds the rules of HTTPRoutes, GRPCRoutes and Ingresses that no test case's
//! request reaches.

use std::collections::HashSet;
use std::fmt;

use portcullis_api::ingress::Annotation;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_model::HostPattern;

use crate::Offline;
use crate::ingresses::is_foreign;
use crate::trace::{self, Explanation, RuleView};

/// The rules that the cases' requests have reached.
#[derive(Debug, Default)]
pub(super) struct ReachedRules(HashSet<RuleKey>);

/// A rule as it is written: its route, and its index in `spec.rules`.
#[derive(Debug, PartialEq, Eq, Hash)]
struct RuleKey {
    kind: String,
    namespace: String,
    name: String,
    index: usize,
}

/// How many rules there are, and which of them were not reached.
#[derive(Debug)]
pub(super) struct Coverage {
    pub(super) rules: usize,
    /// The rules that no case reaches, sorted by position.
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
        if let Some(position) = &self.position {
            write!(f, "{position}  ")?;
        }
        write!(f, "{} {}", self.route, self.rule)
    }
}

impl ReachedRules {
    /// Records the rule that gets a request. If a filter caused the request to be routed again, the first rule is
    /// recorded too.
    pub(super) fn add(&mut self, offline: &Offline, explanation: &Explanation) {
        let host = &explanation.request.host;
        if let (Some(route), Some(rule)) = (&explanation.route, &explanation.rule) {
            self.add_rule(offline, route, rule, host);
        }
        if let Some(earlier) = &explanation.moved_from {
            self.add_rule(offline, &earlier.route, &earlier.rule, host);
        }
    }

    fn add_rule(&mut self, offline: &Offline, route: &trace::Object, rule: &RuleView, host: &str) {
        let ingress_key = ObjectKey::new(Kind::Ingress, &*route.namespace, &*route.name);
        let indexes = if route.kind == Kind::Ingress.as_str()
            && let Some(Object::Ingress(ingress)) = offline.store.get(&ingress_key)
        {
            // Each entry of an Ingress's `spec.rules` is a host, and is translated to several rules, so `rule.index` is
            // not an index into the manifest. Find the entries by the request's host instead.
            let matching = ingress
                .rules
                .iter()
                .enumerate()
                .filter(|(_, entry)| HostPattern::parse(&entry.host).matches(host));
            matching.map(|(index, _)| index).collect()
        } else {
            vec![rule.index]
        };

        for index in indexes {
            self.0.insert(RuleKey {
                kind: route.kind.clone(),
                namespace: route.namespace.clone(),
                name: route.name.clone(),
                index,
            });
        }
    }

    /// Compares the reached rules with all rules in the manifests. Using the manifests means that the rules of a route
    /// which no listener accepts count as unreached too.
    pub(super) fn coverage(&self, offline: &Offline) -> Coverage {
        let mut coverage = Coverage { rules: 0, unreached: Vec::new() };
        for object in offline.store.objects().filter(|object| !is_foreign(&offline.store, object)) {
            let route = object.key();
            for (index, name) in rule_names(object).into_iter().enumerate() {
                coverage.rules += 1;
                let key = RuleKey {
                    kind: route.kind.as_str().to_owned(),
                    namespace: route.namespace.to_string(),
                    name: route.name.to_string(),
                    index,
                };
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

/// One entry for each rule of a route or an Ingress, with the rule's name if it has one. Empty for a canary Ingress,
/// which only adds backends to the rules of another Ingress.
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
