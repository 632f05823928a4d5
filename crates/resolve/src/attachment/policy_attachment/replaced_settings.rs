//! Warns about the settings of a wider policy that a more specific one takes away.
//!
//! The most specific policy applies whole, so adding one to a route silently ends whatever else its Gateway's policy did
//! there. Giving a setting another value is deliberate, and is not reported. Lists of protections are the exception, because
//! even merging replaces a list.

use std::collections::BTreeSet;

use ipnet::IpNet;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use serde_json::Value;

use super::covered_listeners::{CoveredListener, covered_listeners};
use super::provenance::{settings, skip_annotation};
use super::stack::PolicyStack;
use super::status::PolicyUse;
use crate::attachment::policy_hierarchy::{has_merge_type, section_policies};
use crate::base::causes::{Cause, POLICY_EMPTY, POLICY_REMOVES_PROTECTION, POLICY_REPLACES_SETTINGS};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::protocol::Protocol;
use crate::base::view::View;

/// The fields of a SecurityPolicy that authenticate. A route may exchange one for another.
const AUTHENTICATION: [&str; 5] = ["apiKeyAuth", "basicAuth", "extAuth", "jwt", "oidc"];

/// Merging replaces lists, and joins only a route's or rule's policy with one that covers its listener.
const REPEAT_HINT: &str = "to keep both, repeat these settings in this policy; mergeType would not keep them";

/// The warnings for one use of an admitted policy.
pub(super) fn warnings(view: &View<'_>, key: &ObjectKey, policy_use: &PolicyUse<'_>) -> Vec<Finding> {
    let PolicyUse { target, merged_into, .. } = *policy_use;
    let is_widest = target.object.kind == Kind::Gateway && target.section.is_none();
    let listeners =
        if is_widest || target.is_backend() { Vec::new() } else { covered_listeners(view, key, policy_use) };
    let mut replacements = BTreeSet::new();
    for listener in &listeners {
        let replaced = replaced_policies(view, key, policy_use, listener);
        replacements.extend(replaced.into_iter().map(|wider| (wider, Traffic::of(listener))));
    }
    let mut warnings = Vec::new();
    for (wider, traffic) in replacements {
        let could_merge = target.object.kind.is_route() && merged_into.is_none() && wider.is_of_listener;
        let stack = PolicyStack::new(key, merged_into);
        warnings.extend_from_slice(&view.get(&LostSettings {
            stack,
            wider: wider.policy,
            traffic,
            could_merge,
        }));
    }
    if warnings.is_empty() && sets_nothing(view, key) {
        warnings.push(Finding::new(
            &POLICY_EMPTY,
            FieldPath::of("spec"),
            "this policy sets nothing, so it protects nothing",
        ));
    }
    warnings
}

fn sets_nothing(view: &View<'_>, policy: &ObjectKey) -> bool {
    matches!(policy.kind, Kind::SecurityPolicy | Kind::EnvoyExtensionPolicy)
        && *view.get(&IsEmpty { policy: policy.clone() })
}

/// Query: whether a policy has no settings, and skips no authentication. Its targets share the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct IsEmpty {
    policy: ObjectKey,
}

impl Query for IsEmpty {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        settings(view, &self.policy).as_object().is_some_and(serde_json::Map::is_empty)
            && skip_annotation(view, &self.policy).is_none()
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WiderPolicy {
    policy: ObjectKey,
    /// Whether it covers the listener, rather than the route of a rule.
    is_of_listener: bool,
}

/// The policies that would be in effect on a listener without this one, and the one that it is merged into.
fn replaced_policies(
    view: &View<'_>,
    key: &ObjectKey,
    PolicyUse { target, merged_into, .. }: &PolicyUse<'_>,
    listener: &CoveredListener,
) -> Vec<WiderPolicy> {
    let is_on_rule = target.object.kind.is_route() && target.section.is_some();
    let of_route = is_on_rule.then(|| section_policies(view, key.kind, &target.object, None).pop()).flatten();
    let of_route = of_route.map(|attached| attached.policy).filter(|policy| policy != key);
    let reaches_listener =
        merged_into.is_some() || of_route.as_ref().is_none_or(|policy| has_merge_type(view, policy));
    let of_listener = listener.policies.iter().find(|attached| reaches_listener && attached.policy != *key);
    let of_listener =
        of_listener.map(|attached| WiderPolicy { policy: attached.policy.clone(), is_of_listener: true });
    of_route
        .map(|policy| WiderPolicy { policy, is_of_listener: false })
        .into_iter()
        .chain(of_listener)
        .collect()
}

/// What a listener carries, which decides the settings that can apply to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Traffic {
    is_http: bool,
    has_tls: bool,
}

impl Traffic {
    fn of(listener: &CoveredListener) -> Traffic {
        let has_tls = matches!(listener.protocol, Some(Protocol::Https | Protocol::Http3 | Protocol::Tls));
        Traffic { is_http: listener.l4_route_kind.is_none(), has_tls }
    }
}

/// Query: the warnings for policies that take the place of a wider one. All their targets share them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LostSettings {
    stack: PolicyStack,
    wider: ObjectKey,
    traffic: Traffic,
    /// Whether `mergeType` would merge the two.
    could_merge: bool,
}

impl Query for LostSettings {
    type Value = Vec<Finding>;

    fn compute(&self, view: &View<'_>) -> Vec<Finding> {
        let (Some(own), Value::Object(wider)) =
            (effective_settings(view, &self.stack), settings(view, &self.wider))
        else {
            return Vec::new();
        };
        let mut losses = Vec::new();
        for (field, value) in &wider {
            losses.extend(self.losses_in(field, value, &own));
        }
        let subject =
            if sets_nothing(view, &self.stack.policy) { "sets nothing, and replaces" } else { "replaces" };
        let warning = |(is_protection, cause, effect): (bool, &'static Cause, &str)| {
            let losses: Vec<&Loss> =
                losses.iter().filter(|loss| loss.is_protection == is_protection).collect();
            let names: Vec<&str> = losses.iter().map(|loss| loss.name.as_str()).collect();
            let message = format!(
                "this policy {subject} {} on its targets, where these settings are then not {effect}: {}",
                self.wider,
                names.join(", ")
            );
            let would_be_merged = self.could_merge && losses.iter().all(|loss| loss.is_unset);
            let hint = (!would_be_merged).then_some(REPEAT_HINT.into());
            (!losses.is_empty())
                .then(|| Finding { hint, ..Finding::new(cause, FieldPath::of("spec"), message) })
        };
        let kinds =
            [(true, &POLICY_REMOVES_PROTECTION, "enforced"), (false, &POLICY_REPLACES_SETTINGS, "applied")];
        kinds.into_iter().filter_map(warning).collect()
    }
}

/// A setting of the wider policy that is not in effect.
struct Loss {
    /// Its path below `spec`.
    name: String,
    is_protection: bool,
    /// Whether the more specific policy has nothing in its place, so that merging would keep it.
    is_unset: bool,
}

impl Loss {
    fn unset(name: &str, is_protection: bool) -> Loss {
        Loss { name: name.to_owned(), is_protection, is_unset: true }
    }

    fn replaced(name: String) -> Loss {
        Loss { name, is_protection: true, is_unset: false }
    }
}

impl LostSettings {
    /// What is lost of one top-level field of the wider policy.
    fn losses_in(&self, field: &str, wider: &Value, own: &Value) -> Vec<Loss> {
        let Traffic { is_http, has_tls } = self.traffic;
        let authenticates = || AUTHENTICATION.iter().any(|name| own.get(name).is_some());
        match (self.wider.kind, field, own.get(field)) {
            (Kind::SecurityPolicy, "authorization", Some(own)) => authorization_losses(wider, own),
            (Kind::ClientTrafficPolicy, "tls", own) if has_tls => tls_losses(wider, own),
            (Kind::ClientTrafficPolicy, "tls" | "http3", _) if !has_tls => Vec::new(),
            // An L4 route inherits the settings that apply to it.
            _ if !is_http => Vec::new(),
            (Kind::EnvoyExtensionPolicy, _, Some(own)) => {
                let lost = items(wider).filter(|(_, entry)| !items(own).any(|(_, kept)| kept == *entry));
                lost.map(|(index, _)| Loss::replaced(format!("{field}[{index}]"))).collect()
            }
            // A service that inspects bodies is usually a WAF, for which no other authentication is a substitute.
            (Kind::SecurityPolicy, "extAuth", own) if wider.get("bodyToExtAuth").is_some() => match own {
                None => vec![Loss::unset(field, true)],
                Some(own) if auth_service(own) != auth_service(wider) => {
                    vec![Loss::replaced(field.to_owned())]
                }
                Some(_) => Vec::new(),
            },
            (_, _, Some(_)) => Vec::new(),
            (Kind::SecurityPolicy, _, None) if AUTHENTICATION.contains(&field) && authenticates() => {
                Vec::new()
            }
            (Kind::SecurityPolicy | Kind::EnvoyExtensionPolicy, _, None) => {
                vec![Loss::unset(field, field != "cors")]
            }
            (_, _, None) => vec![Loss::unset(field, field == "rateLimit")],
        }
    }
}

/// The reference to the backends of an `extAuth`.
fn auth_service(ext_auth: &Value) -> Option<&Value> {
    let service = ext_auth.get("http").or_else(|| ext_auth.get("grpc"))?;
    service.get("backendRefs").or_else(|| service.get("backendRef"))
}

fn tls_losses(wider: &Value, own: Option<&Value>) -> Vec<Loss> {
    let fields = wider.as_object().into_iter().flatten();
    let unset = fields.filter(|(name, _)| own.and_then(|own| own.get(name)).is_none());
    let loss = |(name, value): (&String, &Value)| {
        Loss::unset(
            &format!("tls.{name}"),
            name == "clientValidation" || name == "minVersion" && value == "1.3",
        )
    };
    unset.map(loss).collect()
}

/// The Deny rules that are not repeated, and a denial by default that no longer holds, or admits further addresses.
fn authorization_losses(wider: &Value, own: &Value) -> Vec<Loss> {
    fn rules<'v>(settings: &'v Value, action: &'v str) -> impl Iterator<Item = (usize, &'v Value)> {
        let all = settings.get("rules").into_iter().flat_map(items);
        all.filter(move |(_, rule)| rule.get("action").is_some_and(|own| own == action))
    }
    let denies_by_default =
        |settings: &Value| settings.get("defaultAction").is_none_or(|action| action != "Allow");
    // `None` if a rule admits clients from anywhere.
    let admitted_networks = |settings: &Value| {
        let mut networks: Vec<IpNet> = Vec::new();
        for (_, rule) in rules(settings, "Allow") {
            let listed = items(rule.pointer("/principal/clientCIDRs")?);
            networks.extend(listed.filter_map(|(_, network)| network.as_str()?.parse::<IpNet>().ok()));
        }
        Some(IpNet::aggregate(&networks))
    };
    let admits_further_addresses = match (admitted_networks(wider), admitted_networks(own)) {
        (None, _) => false,
        (Some(_), None) => true,
        (Some(wider), Some(own)) => IpNet::aggregate(&[wider.as_slice(), &own].concat()) != wider,
    };
    let is_repeated = |rule: &Value| {
        rules(own, "Deny").any(|(_, kept)| {
            ["principal", "operation", "cel"].iter().all(|part| kept.get(part) == rule.get(part))
        })
    };
    let lost = rules(wider, "Deny").filter(|(_, rule)| !is_repeated(rule));
    let mut losses: Vec<Loss> =
        lost.map(|(index, _)| Loss::replaced(format!("authorization.rules[{index}] (Deny)"))).collect();
    if denies_by_default(wider) && !denies_by_default(own) {
        losses.push(Loss::replaced("authorization.defaultAction (Deny)".to_owned()));
    } else if denies_by_default(wider) && admits_further_addresses {
        let allow_list = rules(wider, "Allow");
        losses.extend(
            allow_list.map(|(index, _)| {
                Loss::replaced(format!("authorization.rules[{index}].principal.clientCIDRs"))
            }),
        );
    }
    losses
}

fn items(list: &Value) -> impl Iterator<Item = (usize, &Value)> {
    list.as_array().into_iter().flatten().enumerate()
}

/// The settings of a policy, merged if it asks for that. `None` if they cannot be.
fn effective_settings(view: &View<'_>, stack: &PolicyStack) -> Option<Value> {
    let Some(parent) = &stack.merged_into else { return Some(settings(view, &stack.policy)) };
    match (view.object(&stack.policy)?, view.object(parent)?) {
        (Object::SecurityPolicy(own), Object::SecurityPolicy(parent)) => {
            Some(own.spec.merged_over(&parent.spec).ok()?.settings())
        }
        (Object::EnvoyExtensionPolicy(own), Object::EnvoyExtensionPolicy(parent)) => {
            Some(own.spec.merged_over(&parent.spec).ok()?.settings())
        }
        (Object::BackendTrafficPolicy(own), Object::BackendTrafficPolicy(parent)) => {
            Some(own.spec.merged_over(&parent.spec).ok()?.settings())
        }
        _ => None,
    }
}
