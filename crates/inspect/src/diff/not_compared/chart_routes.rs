//! Warns when a changed route shares a host or a backend with a route that a Helm chart creates.
//!
//! `diff` does not render charts, so a chart's routes are in neither the old nor the new configuration. A changed route
//! could take requests away from a chart's route, or give up requests to it, and tracing requests would not show that.
//! This module guesses the chart's hosts from the values of its *release* (the object that installs the chart).

use std::cell::OnceCell;
use std::collections::BTreeSet;

use portcullis_api::field_path::Step;
use portcullis_api::policy::PolicySpec;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey, Position};
use portcullis_store::each_target;
use serde_json::Value;

use super::documents::{Document, is_manifest, parse};
use super::loaded::Loaded;
use super::routing_words::has_routing_word;
use crate::diff::{Both, Configuration};
use crate::origin::origin;

/// A file that installs a chart contains one of these texts.
const RELEASE_MARKERS: [&str; 3] = ["HelmRelease", "argoproj.io", "helmCharts"];
/// The fields in which a release has its values.
const VALUES_FIELDS: [&str; 3] = ["values", "valuesInline", "valuesObject"];
/// The fields that decide which requests a route or Ingress gets. Adding or removing a rule or path does so too; see
/// `decides_matching`.
const MATCHING_FIELDS: [&str; 7] =
    ["host", "hostnames", "ingressClassName", "matches", "parentRefs", "path", "pathType"];

pub(super) struct ChartRoutes<'c> {
    loaded: &'c Both<Loaded<'c>>,
    /// The hosts that charts route, each with the release or values file that names it. Computed at first use, because
    /// only a changed route needs them.
    hosts: OnceCell<Vec<(String, Position)>>,
}

/// Where a value is in a release, judged by the names of the fields around it.
#[derive(Clone, Copy)]
struct ValueContext {
    /// The value is among the chart's values.
    is_in_values: bool,
    /// The name of an enclosing field, at any depth within the values, suggests routing.
    is_about_routing: bool,
    /// The name of the innermost field suggests hostnames.
    is_about_hosts: bool,
}

impl<'c> ChartRoutes<'c> {
    pub(super) fn new(loaded: &'c Both<Loaded<'c>>) -> ChartRoutes<'c> {
        ChartRoutes { loaded, hosts: OnceCell::new() }
    }

    /// Says what a changed route or Ingress shares with a chart's route.
    /// `None` if it shares nothing, and for other kinds.
    pub(super) fn shared_with(&self, pair: &Both<Option<Document>>, fields: &[FieldPath]) -> Option<String> {
        let route_keys = pair.map_with_side(|side, document| {
            let key = self.loaded.get(side).objects.get(&document.as_ref()?.position);
            key.filter(|key| key.kind.is_route() || key.kind == Kind::Ingress)
        });
        let is_route = route_keys.old.is_some() || route_keys.new.is_some();
        if !is_route || !self.loaded.new.tooling.installs_charts {
            return None;
        }

        if fields.iter().any(decides_matching)
            && let Some(message) = self.shared_host(pair)
        {
            return Some(message);
        }
        self.shared_backend(route_keys.new?)
    }

    /// Names the first host of either version of the route that a chart's values also route.
    fn shared_host(&self, pair: &Both<Option<Document>>) -> Option<String> {
        let chart_hosts = self.hosts.get_or_init(|| hosts_of_charts(&self.loaded.new));
        let versions = [&pair.old, &pair.new].into_iter().flatten();
        for host in versions.flat_map(hosts_of_route) {
            if let Some((_, position)) =
                chart_hosts.iter().find(|(chart_host, _)| may_be_same_host(host, chart_host))
            {
                let position = self.loaded.new.configuration.as_given(position);
                return Some(format!("the values at {position} also route {host}"));
            }
        }
        None
    }

    /// Names a Service that only the new version of the route leads to, and that may be the backend of a chart's protected
    /// route. Charts usually give a route and its Service the same name.
    fn shared_backend(&self, route: &ObjectKey) -> Option<String> {
        let services = self.loaded.map(|loaded| services_of(route, loaded.configuration));
        let new = self.loaded.new.configuration;
        let mut gained = services.new.difference(&services.old);
        let service = gained.find(|service| is_named_like_a_protected_route(service, new))?;
        Some(format!("{service} may be the backend of a chart's protected route with that name"))
    }
}

/// Whether a change of this field can change which requests a route or Ingress gets.
fn decides_matching(field: &FieldPath) -> bool {
    let names = field.steps().iter().filter_map(|step| match step {
        Step::Field(name) | Step::Key(name) => Some(&**name),
        Step::Index(_) => None,
    });
    let names: Vec<&str> = names.collect();
    match names.as_slice() {
        // The whole object or spec changed, or a rule or path was added or removed.
        [] | ["spec"] | ["spec", .., "rules" | "http" | "paths"] => true,
        ["spec", rest @ ..] => {
            // Inside a filter, a field such as `path` belongs to a rewrite or redirect, and not to a match.
            !rest.contains(&"filters") && rest.iter().any(|name| MATCHING_FIELDS.contains(name))
        }
        _ => false,
    }
}

/// The hosts of a route or Ingress as they are written, with their variables.
fn hosts_of_route(route: &Document) -> impl Iterator<Item = &str> {
    let items =
        |pointer: &str| route.content.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
    let ingress_hosts = items("/spec/rules").filter_map(|rule| rule.get("host"));
    items("/spec/hostnames").chain(ingress_hosts).filter_map(Value::as_str)
}

/// Whether two hosts may be the same. A host can contain a variable, as in `app.${DOMAIN}`. Its value is unknown, so
/// the hosts may then be the same if their first labels are equal.
fn may_be_same_host(one: &str, other: &str) -> bool {
    if one.eq_ignore_ascii_case(other) {
        return true;
    }
    let Some((label, _)) = one.split_once('.') else { return false };
    let Some((other_label, _)) = other.split_once('.') else { return false };
    label == other_label && !has_variable(label) && (has_variable(one) || has_variable(other))
}

fn has_variable(text: &str) -> bool {
    text.contains(['$', '{'])
}

/// The hosts that the side's releases and values files seem to route, each with the position of its document.
fn hosts_of_charts(loaded: &Loaded<'_>) -> Vec<(String, Position)> {
    let Some(files) = &loaded.configuration.files else { return Vec::new() };

    let mut chart_hosts = Vec::new();
    for (name, path) in files.list().into_iter().filter(|(name, _)| is_manifest(name)) {
        let text = loaded.text_of(&path);
        let is_values_file = name.to_string_lossy().contains("values");
        if !is_values_file && !RELEASE_MARKERS.iter().any(|mark| text.contains(mark)) {
            continue;
        }

        for document in parse(&path, Some(text.as_bytes())) {
            let is_in_values = is_values_file && document.kind().is_none();
            let context = ValueContext { is_in_values, is_about_routing: false, is_about_hosts: false };
            let mut hosts = Vec::new();
            context.collect_hosts(&document.content, &mut hosts);
            for host in &hosts {
                chart_hosts.push((with_release_name(host, &document), document.position.clone()));
            }
        }
    }
    chart_hosts
}

/// Replaces `{{ .Release.Name }}` in a host by the name of the release.
fn with_release_name(host: &str, release: &Document) -> String {
    let Some(name) = release.text("/spec/releaseName").or_else(|| release.text("/metadata/name")) else {
        return host.to_owned();
    };
    host.replace(' ', "").replace("{{.Release.Name}}", name)
}

impl ValueContext {
    /// Collects the hosts in a value that has this context. A section with `enabled: false` is skipped.
    fn collect_hosts(self, value: &Value, hosts: &mut Vec<String>) {
        match value {
            Value::String(host) if self.is_about_routing && self.is_about_hosts => hosts.push(host.clone()),
            Value::Array(items) => items.iter().for_each(|item| self.collect_hosts(item, hosts)),
            Value::Object(fields) if fields.get("enabled") != Some(&Value::Bool(false)) => {
                for (name, child) in fields {
                    self.collect_from_field(name, child, hosts);
                }
            }
            _ => {}
        }
    }

    /// Collects the hosts in the field `name` of an object that has this context.
    fn collect_from_field(self, name: &str, value: &Value, hosts: &mut Vec<String>) {
        if self.is_in_values {
            let is_about_routing = self.is_about_routing || has_routing_word(name);
            let lower = name.to_ascii_lowercase();
            let is_about_hosts = lower.contains("host") || lower.contains("domain");
            return ValueContext { is_about_routing, is_about_hosts, ..self }.collect_hosts(value, hosts);
        }

        let context = ValueContext { is_in_values: VALUES_FIELDS.contains(&name), ..self };
        if context.is_in_values
            && let Some(text) = value.as_str()
        {
            // Argo CD can hold the values as one string of YAML.
            for values in parse(name.as_ref(), Some(text.as_bytes())) {
                context.collect_hosts(&values.content, hosts);
            }
        } else {
            context.collect_hosts(value, hosts);
        }
    }
}

/// The Services that a route refers to.
fn services_of(route: &ObjectKey, configuration: &Configuration) -> BTreeSet<ObjectKey> {
    let mut services = BTreeSet::new();
    if let Some(route) = configuration.offline().store.get(route) {
        each_target(route, &mut |target| {
            if target.kind == Kind::Service {
                services.insert(target);
            }
        });
    }
    services
}

/// Whether a SecurityPolicy targets a route that has the same name as this Service and is missing from the manifests.
/// Such a route is probably created by a chart, with this Service as its backend.
fn is_named_like_a_protected_route(service: &ObjectKey, configuration: &Configuration) -> bool {
    let policies = configuration.offline().store.list(Kind::SecurityPolicy);
    let in_same_namespace = policies.filter(|policy| policy.key().namespace == service.namespace);

    for target in in_same_namespace.filter_map(Object::policy).flat_map(PolicySpec::references) {
        if target.name.as_str() != &*service.name {
            continue;
        }
        for kind in [Kind::HttpRoute, Kind::GrpcRoute] {
            let route = ObjectKey::new(kind, &service.namespace, &*service.name);
            if target.kind.as_str() == kind.as_str() && configuration.defined(&origin(&route)).is_none() {
                return true;
            }
        }
    }
    false
}
