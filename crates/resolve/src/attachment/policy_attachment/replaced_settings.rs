//! Warns about the settings of a wider policy that a more specific one takes away.
//!
//! Of several policies of one kind, only the most specific applies, unless it has `mergeType`. So adding a policy to a
//! route silently switches off, for that route, every setting of its Gateway's policy that the new one does not repeat.
//!
//! Giving a setting another value is taken as deliberate, and is not reported. The exception is a list of *protections*
//! (settings that restrict access), such as authorization rules. A user may expect two lists to add up, but the more
//! specific list replaces the wider one, even with `mergeType`.
//!
//! In this file, `wider` are the settings of the wider policy as JSON, and `own` those of the more specific one.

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

/// The fields of a SecurityPolicy that authenticate clients. Replacing one of them by another is not reported as a loss.
const AUTHENTICATION: [&str; 5] = ["apiKeyAuth", "basicAuth", "extAuth", "jwt", "oidc"];

/// The hint for when `mergeType` would not help. Merging keeps only settings that the more specific policy leaves unset,
/// and so not the entries of a list that both have. It also works only from a route or rule into its listener's policy.
const REPEAT_HINT: &str = "to keep both, repeat these settings in this policy; mergeType would not keep them";

/// The warnings for the policy `key` on one of its targets, under one Gateway or ListenerSet.
pub(super) fn warnings(view: &View<'_>, key: &ObjectKey, policy_use: &PolicyUse<'_>) -> Vec<Finding> {
    let PolicyUse { target, merged_into, .. } = *policy_use;
    // Nothing is wider than a policy on a whole Gateway, and a policy on a backend covers no listener.
    let is_widest = target.object.kind == Kind::Gateway && target.section.is_none();
    let mut replacements = BTreeSet::new();
    if !is_widest && !target.is_backend() {
        for listener in &covered_listeners(view, key, policy_use) {
            for wider in replaced_policies(view, key, policy_use, listener) {
                replacements.insert((wider, Traffic::on(listener)));
            }
        }
    }

    let mut warnings = Vec::new();
    for (wider, traffic) in replacements {
        let could_merge = target.object.kind.is_route() && merged_into.is_none() && wider.covers_listener;
        let stack = PolicyStack::new(key, merged_into);
        let query = LostSettings { stack, wider: wider.policy, traffic, could_merge };
        warnings.extend_from_slice(&view.get(&query));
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

/// Whether a policy is empty, although it is of a kind that exists to protect traffic.
fn sets_nothing(view: &View<'_>, policy: &ObjectKey) -> bool {
    matches!(policy.kind, Kind::SecurityPolicy | Kind::EnvoyExtensionPolicy)
        && *view.get(&IsEmptyPolicy { policy: policy.clone() })
}

/// Query: whether a policy has neither settings nor the annotation `skip-authentication`. As a query, it is computed only
/// once for all the targets of the policy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct IsEmptyPolicy {
    policy: ObjectKey,
}

impl Query for IsEmptyPolicy {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        settings(view, &self.policy).as_object().is_some_and(serde_json::Map::is_empty)
            && skip_annotation(view, &self.policy).is_none()
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WiderPolicy {
    policy: ObjectKey,
    /// Whether this is a policy of the listener. Otherwise it is a route's policy, which a rule's policy replaces.
    covers_listener: bool,
}

/// The wider policies whose settings the policy `key` may take away on a listener: those that would be in effect there
/// without `key`, and the one that `key` is merged into.
fn replaced_policies(
    view: &View<'_>,
    key: &ObjectKey,
    PolicyUse { target, merged_into, .. }: &PolicyUse<'_>,
    listener: &CoveredListener,
) -> Vec<WiderPolicy> {
    let mut replaced = Vec::new();
    let mut affects_listener_policy = true;

    // A policy on a rule replaces the policy on its route, if there is one. The listener's policy then matters only if one
    // of those two merges with it. Otherwise the route's policy had already replaced it.
    let is_on_rule = target.object.kind.is_route() && target.section.is_some();
    if is_on_rule
        && let Some(on_route) = section_policies(view, key.kind, &target.object, None).pop()
        && on_route.policy != *key
    {
        affects_listener_policy = merged_into.is_some() || has_merge_type(view, &on_route.policy);
        replaced.push(WiderPolicy { policy: on_route.policy, covers_listener: false });
    }

    if affects_listener_policy
        && let Some(on_listener) = listener.policies.iter().find(|other| other.policy != *key)
    {
        replaced.push(WiderPolicy { policy: on_listener.policy.clone(), covers_listener: true });
    }
    replaced
}

/// What a listener carries, which decides the settings that can apply to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Traffic {
    is_http: bool,
    has_tls: bool,
}

impl Traffic {
    fn on(listener: &CoveredListener) -> Traffic {
        let has_tls = matches!(listener.protocol, Some(Protocol::Https | Protocol::Http3 | Protocol::Tls));
        Traffic { is_http: listener.l4_route_kind.is_none(), has_tls }
    }
}

/// Query: the warnings for a `stack` (a policy, and the one that it is merged into) that takes the place of a wider policy.
/// As a query, it is computed only once for all targets with the same policies.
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
        let own = effective_settings(view, &self.stack);
        let wider = settings(view, &self.wider);
        let (Some(own), Value::Object(wider)) = (own, wider) else { return Vec::new() };

        let mut losses = Vec::new();
        for (field, value) in &wider {
            losses.extend(self.losses_in(field, value, &own));
        }
        let (protections, other_settings): (Vec<Loss>, Vec<Loss>) =
            losses.into_iter().partition(|loss| loss.is_protection);

        let verb =
            if sets_nothing(view, &self.stack.policy) { "sets nothing, and replaces" } else { "replaces" };
        let mut warnings = Vec::new();
        if !protections.is_empty() {
            warnings.push(self.warning(&POLICY_REMOVES_PROTECTION, verb, "enforced", &protections));
        }
        if !other_settings.is_empty() {
            warnings.push(self.warning(&POLICY_REPLACES_SETTINGS, verb, "applied", &other_settings));
        }
        warnings
    }
}

/// A setting of the wider policy that is not in effect.
struct Loss {
    /// The setting's path below `spec`.
    name: String,
    is_protection: bool,
    /// Whether the more specific policy has nothing in its place, so that merging would keep it.
    is_unset: bool,
}

impl Loss {
    /// A setting that the more specific policy does not have.
    fn unset(name: &str, is_protection: bool) -> Loss {
        Loss { name: name.to_owned(), is_protection, is_unset: true }
    }

    /// A protection in whose place the more specific policy has something else.
    fn replaced(name: String) -> Loss {
        Loss { name, is_protection: true, is_unset: false }
    }
}

impl LostSettings {
    /// The warning that lists `losses`. `verb` says what the policy does to the wider one, such as "replaces". `effect`
    /// says what the lost settings no longer are: "enforced" or "applied".
    fn warning(&self, cause: &'static Cause, verb: &str, effect: &str, losses: &[Loss]) -> Finding {
        let names: Vec<&str> = losses.iter().map(|loss| loss.name.as_str()).collect();
        let message = format!(
            "this policy {verb} {} on its targets, where these settings are then not {effect}: {}",
            self.wider,
            names.join(", ")
        );

        // Without a hint of its own, the finding shows the default hint of its cause, which recommends `mergeType`.
        let would_merging_keep_all = self.could_merge && losses.iter().all(|loss| loss.is_unset);
        let hint = if would_merging_keep_all { None } else { Some(REPEAT_HINT.into()) };
        Finding { hint, ..Finding::new(cause, FieldPath::of("spec"), message) }
    }

    /// What is lost of one top-level `field` of the wider policy. `wider` is its value there, and `own_settings` are all
    /// settings of the more specific policy.
    fn losses_in(&self, field: &str, wider: &Value, own_settings: &Value) -> Vec<Loss> {
        let Traffic { is_http, has_tls } = self.traffic;
        match (self.wider.kind, field, own_settings.get(field)) {
            (Kind::SecurityPolicy, "authorization", Some(own)) => authorization_losses(wider, own),
            (Kind::ClientTrafficPolicy, "tls", own) if has_tls => tls_losses(wider, own),
            // These settings never applied to a listener without TLS, so nothing is lost.
            (Kind::ClientTrafficPolicy, "tls" | "http3", _) if !has_tls => Vec::new(),
            // A TLS, TCP or UDP route still inherits the wider policy's settings that apply to it, so nothing is lost.
            _ if !is_http => Vec::new(),
            (Kind::EnvoyExtensionPolicy, _, Some(own)) => extension_losses(field, wider, own),
            // An `extAuth` that gets request bodies is usually a WAF. Other authentication is no substitute for that.
            (Kind::SecurityPolicy, "extAuth", own) if wider.get("bodyToExtAuth").is_some() => match own {
                None => {
                    let is_protection = true;
                    vec![Loss::unset(field, is_protection)]
                }
                Some(own) if auth_service(own) != auth_service(wider) => {
                    vec![Loss::replaced(field.to_owned())]
                }
                Some(_) => Vec::new(),
            },
            // Giving the field another value is deliberate. So is replacing one kind of authentication by another.
            (_, _, Some(_)) => Vec::new(),
            (Kind::SecurityPolicy, _, None)
                if AUTHENTICATION.contains(&field) && authenticates(own_settings) =>
            {
                Vec::new()
            }
            (kind, _, None) => {
                // CORS does not count as a protection. Of the other kinds' settings, only a rate limit does.
                let is_protection = match kind {
                    Kind::SecurityPolicy | Kind::EnvoyExtensionPolicy => field != "cors",
                    _ => field == "rateLimit",
                };
                vec![Loss::unset(field, is_protection)]
            }
        }
    }
}

/// Whether the settings of a SecurityPolicy have any authentication.
fn authenticates(settings: &Value) -> bool {
    AUTHENTICATION.iter().any(|name| settings.get(name).is_some())
}

/// The extensions in the wider policy's list `field` that the more specific one does not repeat.
fn extension_losses(field: &str, wider: &Value, own: &Value) -> Vec<Loss> {
    let mut losses = Vec::new();
    for (index, extension) in items(wider) {
        let is_repeated = items(own).any(|(_, kept)| kept == extension);
        if !is_repeated {
            losses.push(Loss::replaced(format!("{field}[{index}]")));
        }
    }
    losses
}

/// The reference to the backends of an `extAuth`.
fn auth_service(ext_auth: &Value) -> Option<&Value> {
    let service = ext_auth.get("http").or_else(|| ext_auth.get("grpc"))?;
    service.get("backendRefs").or_else(|| service.get("backendRef"))
}

/// The fields of the wider policy's `tls` that the more specific one does not set.
fn tls_losses(wider: &Value, own: Option<&Value>) -> Vec<Loss> {
    let Some(fields) = wider.as_object() else { return Vec::new() };
    let mut losses = Vec::new();
    for (name, value) in fields {
        if own.and_then(|own| own.get(name)).is_none() {
            let is_protection = name == "clientValidation" || (name == "minVersion" && value == "1.3");
            losses.push(Loss::unset(&format!("tls.{name}"), is_protection));
        }
    }
    losses
}

/// What is lost of the wider policy's `authorization`:
///
/// - each Deny rule that `own` does not repeat,
/// - its `defaultAction: Deny`, if `own` allows by default,
/// - its list of allowed addresses, if both deny by default, but `own` allows further addresses.
fn authorization_losses(wider: &Value, own: &Value) -> Vec<Loss> {
    let mut losses = Vec::new();
    for (index, rule) in rules_with_action(wider, "Deny") {
        let is_repeated = rules_with_action(own, "Deny").any(|(_, kept)| has_same_conditions(kept, rule));
        if !is_repeated {
            losses.push(Loss::replaced(format!("authorization.rules[{index}] (Deny)")));
        }
    }

    if !denies_by_default(wider) {
        return losses;
    }
    if !denies_by_default(own) {
        losses.push(Loss::replaced("authorization.defaultAction (Deny)".to_owned()));
    } else if admits_further_addresses(wider, own) {
        for (index, _) in rules_with_action(wider, "Allow") {
            losses.push(Loss::replaced(format!("authorization.rules[{index}].principal.clientCIDRs")));
        }
    }
    losses
}

/// The rules of an `authorization` that have this action, each with its index among all rules.
fn rules_with_action<'v>(
    authorization: &'v Value,
    action: &'v str,
) -> impl Iterator<Item = (usize, &'v Value)> {
    let rules = authorization.get("rules").unwrap_or(&Value::Null);
    items(rules).filter(move |(_, rule)| rule.get("action").is_some_and(|value| value == action))
}

/// Whether two authorization rules match the same requests.
fn has_same_conditions(one: &Value, other: &Value) -> bool {
    ["principal", "operation", "cel"].iter().all(|part| one.get(part) == other.get(part))
}

fn denies_by_default(authorization: &Value) -> bool {
    authorization.get("defaultAction").is_none_or(|action| action != "Allow")
}

/// Whether the Allow rules of `own` admit a client address that those of `wider` do not.
fn admits_further_addresses(wider: &Value, own: &Value) -> bool {
    let Some(wider_networks) = admitted_networks(wider) else { return false };
    let Some(own_networks) = admitted_networks(own) else { return true };

    // `own` adds an address exactly if joining its networks to those of `wider` changes the result.
    let union = IpNet::aggregate(&[wider_networks.as_slice(), &own_networks].concat());
    union != wider_networks
}

/// The networks that the Allow rules of an `authorization` admit, aggregated. `None` if a rule admits clients from anywhere.
fn admitted_networks(authorization: &Value) -> Option<Vec<IpNet>> {
    let mut networks = Vec::new();
    for (_, rule) in rules_with_action(authorization, "Allow") {
        let listed = rule.pointer("/principal/clientCIDRs")?;
        networks.extend(items(listed).filter_map(|(_, network)| network.as_str()?.parse::<IpNet>().ok()));
    }
    Some(IpNet::aggregate(&networks))
}

/// The items of a JSON array with their indexes. Any other value has none.
fn items(list: &Value) -> impl Iterator<Item = (usize, &Value)> {
    list.as_array().into_iter().flatten().enumerate()
}

/// The settings of a stack's policy, merged into those of its parent if it has one. `None` if they cannot be merged.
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
