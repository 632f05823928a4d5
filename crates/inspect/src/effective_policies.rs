//! Shows which policy settings are in effect on each listener and rule, for `explain` and `status`.
//!
//! Several policies can target the same traffic, and they override or merge with each other. The result is the
//! *effective policy*. The views here list its fields, each with the policy that the value comes from.

use std::collections::BTreeMap;

use portcullis_model::{EffectiveField, EffectivePolicy, ListenerId, Model, Origin, Route};
use serde::Serialize;
use serde_json::Value;

use crate::credentials::shown_field;
use crate::origin::origin;

/// An effective policy. Its JSON keys are a stable interface.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PolicyView {
    /// The most specific policy, followed by the less specific policies that it is merged with.
    policies: Vec<Origin>,
    fields: Vec<FieldView>,
    /// Policies that cover this traffic but have no effect on it.
    overridden: Vec<Origin>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct FieldView {
    /// The path below `spec`.
    path: String,
    value: Value,
    /// The policy that set the field.
    from: Origin,
    /// The policies whose values this one replaces.
    overrides: Vec<Origin>,
}

impl PolicyView {
    pub(crate) fn new(policy: &EffectivePolicy) -> PolicyView {
        let field = |field: &EffectiveField| FieldView {
            path: field.path.to_string(),
            value: shown_field(&field.value),
            from: field.origin.clone(),
            overrides: field.overrides.clone(),
        };
        let fields = policy.fields.iter().map(field).collect();
        PolicyView { policies: policy.policies.clone(), fields, overridden: policy.overridden.clone() }
    }

    /// The policies in effect, the most specific first, and those that they override.
    pub(crate) fn applied_and_overridden(&self) -> (&[Origin], &[Origin]) {
        (&self.policies, &self.overridden)
    }

    /// Names the policies, and says which are merged and which are overridden.
    fn heading(&self) -> String {
        let policies = join(&self.policies, " merged into ");
        if self.overridden.is_empty() {
            policies
        } else {
            format!("{policies}, in place of {}", join(&self.overridden, ", "))
        }
    }

    /// A heading, and an indented line for each field.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![self.heading()];
        lines.extend(self.fields.iter().map(|field| self.field_line(field)));
        lines
    }

    fn field_line(&self, FieldView { path, value, from, overrides }: &FieldView) -> String {
        let mut notes = Vec::new();
        // With only one policy, the heading already says where the field is from.
        if self.policies.len() > 1 {
            notes.push(format!("from {from}"));
        }
        if !overrides.is_empty() {
            notes.push(format!("overrides {}", join(overrides, ", ")));
        }

        if notes.is_empty() {
            format!("  {path}: {value}")
        } else {
            format!("  {path}: {value} ({})", notes.join("; "))
        }
    }
}

fn join(objects: &[Origin], separator: &str) -> String {
    objects.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
}

/// The result of precedence and merging among the policies of one kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicySummary {
    /// The rules and listeners that the effective policy applies to, in words.
    pub scope: String,
    /// The policies, and how they relate.
    pub heading: String,
    /// The fields in effect.
    pub fields: Vec<PolicyField>,
}

/// A field of an effective policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyField {
    /// The field's path below `spec`.
    pub path: String,
    /// The field's value as JSON, with credentials redacted.
    pub value: String,
    /// The policy that set the field.
    pub from: String,
}

/// A policy, and the listeners and rules of one object on which it is in effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct PolicyScope {
    /// The rules, by index. Empty for a policy on listeners.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    rules: Vec<usize>,
    listeners: Vec<String>,
    #[serde(flatten)]
    pub(crate) policy: PolicyView,
}

impl PolicyScope {
    pub(crate) fn summary(&self) -> PolicySummary {
        let field = |FieldView { path, value, from, .. }: &FieldView| PolicyField {
            path: path.clone(),
            value: value.to_string(),
            from: from.to_string(),
        };
        let fields = self.policy.fields.iter().map(field).collect();
        PolicySummary { scope: self.place(), heading: self.policy.heading(), fields }
    }

    pub(crate) fn covers(&self, listener: &ListenerId) -> bool {
        self.listeners.contains(&listener.to_string())
    }

    /// Where the policy applies, in words.
    pub(crate) fn place(&self) -> String {
        let listeners = self.listeners.join(", ");
        match self.rules.as_slice() {
            [] => format!("on {listeners}"),
            rules => format!(
                "for rule {} on {listeners}",
                rules.iter().map(usize::to_string).collect::<Vec<_>>().join(", ")
            ),
        }
    }
}

/// The effective policies of a model, by the Gateway, ListenerSet or route that they affect.
#[derive(Debug, Default)]
pub struct EffectivePolicies(BTreeMap<Origin, Vec<PolicyScope>>);

impl EffectivePolicies {
    /// Collects the effective policies of all listeners and routes of a model.
    #[must_use]
    pub fn of(model: &Model) -> EffectivePolicies {
        let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
        // The map has each listener once, even if it is bound at several addresses.
        let listeners: BTreeMap<_, _> =
            ports.flat_map(|port| &port.listeners).map(|listener| (&listener.id, listener)).collect();

        let mut policies = EffectivePolicies::default();
        for (id, listener) in listeners {
            let id = id.declared();
            if let Some(policy) = &listener.client.effective_policy {
                policies.add(&id.owner, PolicyView::new(policy), Vec::new(), id.to_string());
            }
            for route in listener.protocol.l4_routes() {
                for policy in route.effective_policies() {
                    // Only the first rule of an L4 route is served.
                    policies.add(&route.origin, PolicyView::new(policy), vec![0], id.to_string());
                }
            }
            for route in listener.routes.iter().chain(&listener.grpc_routes) {
                policies.add_route(route, &id);
            }
        }
        policies
    }

    /// Records the policies of a route's rules on one listener. Consecutive rules with the same policy share one scope.
    fn add_route(&mut self, route: &Route, listener: &ListenerId) {
        let mut rule_policies = Vec::new();
        for rule in &route.rules {
            let Some(options) = &rule.options else { continue };
            for policy in options.effective_policies() {
                rule_policies.push((rule.id.index, policy));
            }
        }

        // Group by the kind of policy, so that equal policies are adjacent for `chunk_by`. The sort is stable, so the
        // rules stay in order within each kind.
        rule_policies.sort_by_key(|(_, policy)| policy.policies.first().map(|first| &first.kind));
        for same_policy in rule_policies.chunk_by(|(_, policy), (_, next)| policy == next) {
            let Some((_, policy)) = same_policy.first() else { continue };
            let rules = same_policy.iter().map(|(index, _)| *index).collect();
            self.add(&route.origin, PolicyView::new(policy), rules, listener.to_string());
        }
    }

    /// Records a policy on a listener. Listeners with the same policy and rules share one scope.
    fn add(&mut self, object: &Origin, policy: PolicyView, rules: Vec<usize>, listener: String) {
        let scopes = self.0.entry(object.clone()).or_default();
        match scopes.iter_mut().find(|scope| scope.policy == policy && scope.rules == rules) {
            // A listener can have several generated copies with the same declared name. List that name only once.
            Some(scope) if scope.listeners.last() == Some(&listener) => {}
            Some(scope) => scope.listeners.push(listener),
            None => scopes.push(PolicyScope { rules, listeners: vec![listener], policy }),
        }
    }

    /// Each effective policy, with the object that it affects.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Origin, &PolicyView)> {
        self.0.iter().flat_map(|(object, scopes)| scopes.iter().map(move |scope| (object, &scope.policy)))
    }

    /// The effective policies on a Gateway, ListenerSet or route.
    pub(crate) fn on(&self, object: &portcullis_api::ObjectKey) -> &[PolicyScope] {
        self.0.get(&origin(object)).map_or(&[], Vec::as_slice)
    }
}

#[cfg(test)]
mod tests {
    use portcullis_controller_core::conditions;

    use super::*;
    use crate::explain::{ConnectionQuery, Query, RequestQuery};
    use crate::offline::sample;
    use crate::render::Paint;
    use crate::status::StatusList;

    /// A Gateway's policy, and a route's that is merged into it.
    const MERGED: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop}
spec: {parentRefs: [{name: web}], rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: wide}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]
  timeout: {http: {requestTimeout: 5s}, tcp: {connectTimeout: 1s}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: shop}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop}]
  mergeType: StrategicMerge
  timeout: {http: {requestTimeout: 9s}}
";

    /// The text of `explain` and of `status`.
    fn explain_and_status(manifests: &str, query: &Query) -> (String, String) {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("all.yaml"), manifests).unwrap();
        let offline =
            crate::Offline::read(&[folder.path().to_owned()], false, crate::ServingOptions::default());
        let resolved = offline.resolver.resolved();
        let explained = query.explain(&offline, None).unwrap().text(Paint::PLAIN);
        let policies = EffectivePolicies::of(&resolved.model);
        (explained, StatusList::new(&conditions::snapshot(resolved)).policies(&policies).text(Paint::PLAIN))
    }

    /// The route's policy overrides one block of the Gateway's, and inherits another. `retry` is for requests only.
    #[test]
    fn l4_routes_show_the_fields_that_they_use() {
        for (scheme, kind, listener, hostnames) in [
            ("tcp", "TCPRoute", "protocol: TCP", ""),
            ("udp", "UDPRoute", "protocol: UDP", ""),
            ("tls", "TLSRoute", "protocol: TLS, tls: {mode: Passthrough}", "hostnames: [a.test],"),
        ] {
            let objects = format!(
                "\
apiVersion: gateway.networking.k8s.io/v1
kind: {kind}
metadata: {{name: db}}
spec: {{parentRefs: [{{name: web}}], {hostnames} rules: [{{backendRefs: [{{name: db, port: 1}}]}}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {{name: wide}}
spec:
  targetRefs: [{{group: gateway.networking.k8s.io, kind: Gateway, name: web}}]
  loadBalancer: {{type: RoundRobin}}
  dns: {{dnsRefreshRate: 5s}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {{name: db}}
spec:
  targetRefs: [{{group: gateway.networking.k8s.io, kind: {kind}, name: db}}]
  loadBalancer: {{type: Random}}
  retry: {{numRetries: 1}}
"
            );
            let manifests = sample::gateway(&format!("{{name: l4, port: 99, {listener}}}")) + &objects;
            let query = ConnectionQuery::parse(&format!("{scheme}://a.test:99")).unwrap().unwrap();
            let (explained, status) = explain_and_status(&manifests, &Query::Connection(query));
            for line in [
                "BackendTrafficPolicy/default/db merged into BackendTrafficPolicy/default/wide\n",
                "dns.dnsRefreshRate: \"5s\" (from BackendTrafficPolicy/default/wide)\n",
                "loadBalancer.type: \"Random\" (from BackendTrafficPolicy/default/db; overrides BackendTrafficPolicy/default/wide)\n",
            ] {
                assert!(explained.contains(line), "{explained}");
                assert!(status.contains(line), "{status}");
            }
            assert!(!explained.contains("retry"), "{explained}");
            assert!(status.contains("policy for rule 0 on Gateway/default/web/l4\n"), "{status}");
        }
    }

    #[test]
    fn a_rule_shows_each_kind_of_policy_and_says_which_one_blocks_it() {
        let security = "---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: login}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web}]
  basicAuth: {users: {name: absent}}
";
        let manifests = sample::gateway("{name: http, port: 80, protocol: HTTP}") + MERGED + security;
        let query = Query::Request(RequestQuery::new("GET", "a.test/", &[]).unwrap());
        let (explained, status) = explain_and_status(&manifests, &query);
        for line in ["basicAuth.users.name: \"absent\"\n", "timeout.http.requestTimeout: \"9s\""] {
            assert!(explained.contains(line), "{explained}");
            assert!(status.contains(line), "{status}");
        }
        assert!(explained.contains("SecurityPolicy/default/login is invalid"), "{explained}");
        assert!(!explained.contains("basicAuth.users.kind"), "a default is listed: {explained}");
    }

    #[test]
    fn explain_and_status_attribute_each_field_to_its_policy() {
        let manifests = sample::gateway("{name: http, port: 80, protocol: HTTP}") + MERGED;
        let query = Query::Request(RequestQuery::new("GET", "a.test/", &[]).unwrap());
        let (explained, status) = explain_and_status(&manifests, &query);
        for line in [
            "BackendTrafficPolicy/default/shop merged into BackendTrafficPolicy/default/wide\n",
            "timeout.http.requestTimeout: \"9s\" (from BackendTrafficPolicy/default/shop; overrides BackendTrafficPolicy/default/wide)\n",
            "timeout.tcp.connectTimeout: \"1s\" (from BackendTrafficPolicy/default/wide)\n",
        ] {
            assert!(explained.contains(line), "{explained}");
            assert!(status.contains(line), "{status}");
        }
        assert!(status.contains("policy for rule 0 on Gateway/default/web/http\n"), "{status}");
    }
}
