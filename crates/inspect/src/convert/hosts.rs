//! The routes and policies of each host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::admission::admit;
use portcullis_api::{Kind, ObjectKey, Severity};
use portcullis_model::{Action, FailureReason, HostPattern, Origin, Route};
use serde_json::{Value, json};

use super::output::reference;
use super::rules::{Inexpressible, Policies, RuleConverter};
use super::source::Source;
use super::{Conversion, paths};

/// The most that the API allows in a route.
const MAX_RULES: usize = 16;

/// Converts one host, and remembers what it has added.
pub(super) struct HostConverter<'c> {
    pub(super) source: &'c Source<'c>,
    conversion: &'c mut Conversion,
    hostnames: &'c [HostPattern],
    added: Vec<ObjectKey>,
    pub(super) differences: BTreeSet<(Origin, String)>,
}

pub(super) fn convert(source: &Source<'_>, parents: &[Vec<Value>; 2], conversion: &mut Conversion) {
    let mut hosts: BTreeMap<&[HostPattern], Vec<(bool, &Arc<Route>)>> = BTreeMap::new();
    for is_tls in [false, true] {
        for route in source.listener(is_tls).into_iter().flat_map(|listener| &listener.routes) {
            hosts.entry(&route.hostnames).or_default().push((is_tls, route));
        }
    }
    for (hostnames, routes) in hosts {
        let mut host =
            HostConverter { source, conversion, hostnames, added: Vec::new(), differences: BTreeSet::new() };
        let result = [false, true].into_iter().zip(parents).try_for_each(|(is_tls, parents)| {
            let own = routes.iter().filter(|(other, _)| *other == is_tls);
            host.convert_scheme(&own.map(|(_, route)| *route).collect::<Vec<_>>(), parents, is_tls)
        });
        host.finish(result);
    }
}

impl HostConverter<'_> {
    /// Adds an object that is named after an Ingress.
    pub(super) fn add(&mut self, kind: Kind, (ingress, suffix): (&Origin, &str), spec: &Value) -> ObjectKey {
        let (wanted, count) = (
            ObjectKey::new(kind, &ingress.namespace, format!("{}{suffix}", ingress.name)),
            self.conversion.objects.len(),
        );
        let key = self.conversion.add(&self.source.input.store, &wanted, spec);
        self.added.extend((self.conversion.objects.len() > count).then(|| key.clone()));
        key
    }

    /// Rules of one Ingress with the same policies share a route.
    fn convert_scheme(
        &mut self,
        routes: &[&Arc<Route>],
        parents: &[Value],
        is_tls: bool,
    ) -> Result<(), Inexpressible> {
        if parents.is_empty() {
            // Nothing is written, but the host must not count as converted if this scheme fails.
            let mut rules = routes.iter().flat_map(|route| &route.rules);
            return rules.try_for_each(|rule| match &rule.action {
                Action::Fail(failure) if failure.reason != FailureReason::NoRule => {
                    Err(Inexpressible::of(&rule.id.route, &failure.message))
                }
                _ => Ok(()),
            });
        }
        let mut groups: Vec<(&Origin, Policies, Vec<Value>)> = Vec::new();
        for (rule, path) in paths::ordered(routes) {
            let is_not_found =
                matches!(&rule.action, Action::Fail(failure) if failure.reason == FailureReason::NoRule);
            if is_not_found && rule.filters.is_empty() && !self.has_broader_routes() {
                continue;
            }
            let (ingress, (written, policies)) =
                (&rule.id.route, RuleConverter::convert(self, rule, &path, is_tls)?);
            match groups.iter_mut().find(|(other, same, rules)| {
                *other == ingress && *same == policies && rules.len() < MAX_RULES
            }) {
                Some((.., rules)) => rules.push(written),
                None => groups.push((ingress, policies, vec![written])),
            }
        }
        let hostnames: Vec<_> = self
            .hostnames
            .iter()
            .filter(|host| **host != HostPattern::Any)
            .map(ToString::to_string)
            .collect();
        for (ingress, Policies { security, traffic }, rules) in groups {
            let name = (ingress, if is_tls { "" } else { "-http" });
            let route = self.add(
                Kind::HttpRoute,
                name,
                &json!({"parentRefs": parents, "hostnames": hostnames, "rules": rules}),
            );
            for (kind, mut spec) in [(Kind::SecurityPolicy, security), (Kind::BackendTrafficPolicy, traffic)]
            {
                match (self.may_inherit(kind), kind) {
                    _ if spec.is_empty() => continue,
                    (true, Kind::SecurityPolicy) => {
                        return Err(Inexpressible::of(
                            ingress,
                            "its SecurityPolicy would replace the Gateway's",
                        ));
                    }
                    (true, _) if spec.contains_key("rateLimit") => {
                        return Err(Inexpressible::of(ingress, "its rate limit could replace the Gateway's"));
                    }
                    (true, _) => _ = spec.insert("mergeType".into(), "StrategicMerge".into()),
                    (false, _) => {}
                }
                spec.insert("targetRefs".into(), json!([reference(&route)]));
                self.add(kind, name, &spec.into());
            }
        }
        Ok(())
    }

    /// Whether requests that match no path could reach another host's route.
    fn has_broader_routes(&self) -> bool {
        let mut hosts = self
            .source
            .listener(false)
            .into_iter()
            .flat_map(|listener| &listener.routes)
            .flat_map(|route| &route.hostnames);
        self.source.input.store.list(Kind::HttpRoute).next().is_some()
            || hosts.any(|host| !matches!(host, HostPattern::Exact(_)))
    }

    /// Whether a policy of this kind may target the Gateway or one of its listeners.
    fn may_inherit(&self, kind: Kind) -> bool {
        let gateway = &self.source.gateway;
        self.source.input.store.list(kind).any(|policy| {
            let Some(targets) = policy.policy() else { return false };
            let is_named = targets
                .references()
                .any(|to| to.kind.as_str() == "Gateway" && *to.name.as_str() == *gateway.name);
            (is_named && policy.key().namespace == gateway.namespace)
                || targets.target_selectors.iter().any(|selector| selector.kind.as_str() == "Gateway")
        })
    }

    /// Keeps what was added only if the whole host was converted, and an API server would accept all of it.
    fn finish(self, result: Result<(), Inexpressible>) {
        let rejection = self.added.iter().find_map(|key| {
            let diagnostics = admit(self.conversion.objects.get(key)?.clone()).diagnostics;
            let error = diagnostics.into_iter().find(|found| found.severity() == Severity::Error)?;
            Some(format!("{key} would be invalid at {}: {}", error.path, error.message))
        });
        let Some(reason) = result.err().map(|error| error.to_string()).or(rejection) else {
            self.conversion.converted_hosts += 1;
            return self
                .differences
                .into_iter()
                .for_each(|(ingress, difference)| self.conversion.differs(ingress, difference));
        };
        self.added.iter().for_each(|key| drop(self.conversion.objects.remove(key)));
        let host = self.hostnames.first().map(ToString::to_string).unwrap_or_default();
        self.conversion.skipped.insert(format!("host {host}, so keep all of its Ingresses"), reason);
    }
}
