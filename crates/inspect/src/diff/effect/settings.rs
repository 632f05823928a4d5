//! The settings of listeners and rules.
//!
//! The fields of policies are compared as they are written, since users know them by those names. Annotations and the
//! ConfigMap of Ingresses have no such fields, so beside them both sides are compared as they are resolved.

use std::collections::BTreeMap;

use portcullis_api::Kind;
use portcullis_model::{Action, AuthorizationRules, ClientOptions, Filter, Listener, Model, Origin, Rule};
use serde::Serialize;
use serde_json::Value;

use super::{Effect, authorization};
use crate::trace::{Explanation, HeadersView, duration};

const BACKEND: &str = "backend setting";
const LISTENER: &str = "listener";

/// The fields of a ClientTrafficPolicy that the ConfigMap can set too, each with the aspect of its resolved value.
const LISTENER_FIELDS: [(&str, &str); 5] = [
    ("clientIPDetection", LISTENER),
    ("connection", LISTENER),
    ("proxyProtocol", LISTENER),
    ("timeout", LISTENER),
    ("tls.minVersion", "TLS option"),
];
/// The same for the other policies and annotations.
const RULE_FIELDS: [(&str, &str); 9] = [
    ("authorization", "authorization"),
    ("basicAuth.users", "authentication"),
    ("compressor", "compression"),
    ("loadBalancer", BACKEND),
    ("retry.numRetries", "retries"),
    ("retry.retryOn.httpStatusCodes", "retries"),
    ("timeout.http.requestTimeout", "timeout"),
    ("timeout.http.streamIdleTimeout", "timeout"),
    ("timeout.tcp.connectTimeout", BACKEND),
];

/// Whose settings are compared as they are resolved.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResolvedSettings {
    listener: bool,
    pub(super) rule: bool,
}

impl ResolvedSettings {
    /// Those that one of the sides does not take from a policy.
    pub(crate) fn of(sides: [&Explanation; 2]) -> ResolvedSettings {
        let served = || sides.iter().filter_map(|side| side.served_by.as_ref());
        let is_unlisted = |client: &ClientOptions| {
            client.proxy_protocol_peers.is_some()
                || (client.effective_policy.is_none() && *client != ClientOptions::default())
        };
        ResolvedSettings {
            listener: served().any(|(listener, _)| is_unlisted(&listener.client)),
            rule: served().any(|(_, rule)| *rule.id.route.kind == *Kind::Ingress.as_str()),
        }
    }

    /// The aspect of the facts that stand for a policy's field, if any do.
    pub(super) fn aspect_of(self, policy: &Origin, path: &str) -> Option<&'static str> {
        let (is_resolved, fields) = match *policy.kind == *Kind::ClientTrafficPolicy.as_str() {
            true => (self.listener, &LISTENER_FIELDS[..]),
            false => (self.rule, &RULE_FIELDS[..]),
        };
        let covers = |field: &str| {
            path.strip_prefix(field).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        fields.iter().find(|(field, _)| is_resolved && covers(field)).map(|(_, aspect)| *aspect)
    }
}

impl Effect {
    pub(super) fn add_listener_settings(&mut self, listener: &Listener) {
        if self.resolved.listener {
            self.add_fields(
                LISTENER,
                &ClientOptions { effective_policy: None, ..(*listener.client).clone() },
            );
        }
        if let Some(tls) = listener.protocol.tls() {
            self.add_fields("TLS option", &tls.options);
        }
    }

    pub(super) fn add_rule_settings(&mut self, rule: &Rule, model: &Model) {
        for filter in &rule.filters {
            match filter {
                Filter::Authorization(rules) | Filter::AddressFilter(rules) => self.add_authorization(rules),
                Filter::Compression(compression) if self.resolved.rule => {
                    self.add_fields("compression", compression);
                }
                _ => {}
            }
        }
        if self.resolved.rule && matches!(rule.action, Action::Forward(_)) {
            let serving = rule.backends().iter().filter(|backend| backend.weight > 0);
            for cluster in serving.filter_map(|backend| model.clusters.get(backend.cluster()?)) {
                self.add_fields(BACKEND, &*cluster.policy);
            }
            if let Some(time) = rule.options.as_ref().and_then(|options| options.stream_idle_timeout) {
                self.add("timeout", format!("{} without data", duration(time)));
            }
        }
    }

    pub(super) fn add_authorization(&mut self, rules: &AuthorizationRules) {
        let rules = authorization::normalized(rules);
        if self.resolved.rule {
            self.add("authorization", authorization::describe(&rules));
        }
        self.authorization.push(rules);
    }

    /// A fact for each header, however its changes are divided among modifiers.
    pub(super) fn add_headers<'v>(
        &mut self,
        aspect: &'static str,
        modifiers: impl Iterator<Item = &'v HeadersView>,
        scheme: &str,
    ) {
        let mut changes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for HeadersView { set, add, remove } in modifiers {
            changes.extend(remove.iter().map(|name| (&**name, vec![format!("remove {name}")])));
            for (name, value) in set {
                // The proxy has set that header by then.
                let value =
                    if self.resolved.rule && value == "$http_x_forwarded_proto" { scheme } else { value };
                changes.insert(name, vec![format!("set {name}: {value}")]);
            }
            for (name, value) in add {
                changes.entry(name).or_default().push(format!("add {name}: {value}"));
            }
        }
        changes.values().for_each(|changes| self.add(aspect, changes.join(", then ")));
    }

    /// A fact for each field that is no object.
    fn add_fields(&mut self, aspect: &'static str, settings: &impl Serialize) {
        let mut pending = vec![(String::new(), serde_json::to_value(settings).unwrap_or_default())];
        while let Some((path, value)) = pending.pop() {
            match value {
                Value::Object(fields) if path.is_empty() || !fields.is_empty() => {
                    pending.extend(fields.into_iter().map(|(name, value)| (format!("{path}.{name}"), value)));
                }
                value => self.add(aspect, format!("{}: {value}", path.trim_start_matches('.'))),
            }
        }
    }
}
