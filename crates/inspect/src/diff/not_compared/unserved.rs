//! Reports changed objects that are not in effect in either the old or the new configuration (the two *sides*).
//!
//! `diff` finds changes by tracing sample requests, and no request reaches such an object. The change may still matter.
//! For example, a route's Gateway may be defined in another repository: the cluster serves the route, although these
//! manifests alone do not. So the change is listed as "not compared", with the *cause* that keeps it out of effect.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::field_path::Step;
use portcullis_api::listener as api;
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use portcullis_controller_core::object_key;
use portcullis_model::{Action, FailureReason, Listener, Model};
use portcullis_store::{Store, each_target};
use serde_json::Value;

use super::documents::changed_fields;
use super::{Edit, NotCompared, Reason};
use crate::diff::{Both, Configuration, Side};
use crate::offline::references::json;
use crate::origin::origin;

/// The codes of the warnings that an object is not attached, because its class, parent or target is missing or nothing
/// uses it. The cluster may have the missing object.
const UNATTACHED_CODES: [&str; 10] =
    ["PC0303", "PC0344", "PC0356", "PC0404", "PC0405", "PC0451", "PC0458", "PC0459", "PC0480", "PC0901"];
/// The codes of the errors that only summarize the errors of listeners. They are skipped, since they would mark a whole
/// Gateway as out of effect when only one listener is.
const SUMMARY_CODES: [&str; 3] = ["PC0312", "PC0314", "PC0343"];
/// The kinds that exist only for routes to refer to.
const USED_BY_ROUTES: [Kind; 4] = [Kind::Backend, Kind::HttpRouteFilter, Kind::InferencePool, Kind::XBackend];
/// The key of an annotation that Portcullis reads contains one of these strings.
const OWN_ANNOTATIONS: [&str; 2] = ["portcullis", "envoyproxy"];

/// Why an object, or a part of it, is not in effect.
struct Cause {
    /// The path of a rule or a listener, or the root for the whole object.
    part: FieldPath,
    message: String,
}

/// For each object of one side, the reasons why it is wholly or partly not in effect.
#[derive(Default)]
struct Causes(BTreeMap<ObjectKey, Vec<Cause>>);

/// One item for each object whose change is in a part that is not in effect.
pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let causes = configurations.map(|configuration| Causes::find(configuration));
    let keys: BTreeSet<&ObjectKey> = causes.old.0.keys().chain(causes.new.0.keys()).collect();
    keys.into_iter()
        .filter_map(|key| {
            item_for_changed_fields(key, configurations, &causes)
                .or_else(|| item_for_added_or_removed_listener(key, configurations, &causes))
        })
        .collect()
}

/// The item for an object that gains or loses a listener which is not in effect.
fn item_for_added_or_removed_listener(
    key: &ObjectKey,
    configurations: Both<&Configuration>,
    causes: &Both<Causes>,
) -> Option<NotCompared> {
    let object_origin = origin(key);
    let listeners = configurations
        .map(|configuration| declared_listeners(configuration.defined(&object_origin)?))
        .both()?;

    for side in [Side::New, Side::Old] {
        let parts = paths_of_extra_listeners(listeners.get(side), listeners.get(side.other()));
        let Some(object_causes) = causes.get(side).0.get(key) else { continue };
        let Some(cause) = object_causes.iter().find(|cause| parts.contains(&cause.part)) else { continue };
        return Some(NotCompared {
            reason: Reason::NotServed,
            position: configurations.new.source(Side::New, &object_origin, None).position,
            object: Some(key.to_string()),
            change: Edit::Changed,
            fields: vec![FieldPath::ROOT.fields("spec.listeners").to_string()],
            message: Some(cause.message.clone()),
        });
    }
    None
}

/// The paths of the `listeners` whose names `others` does not have.
fn paths_of_extra_listeners(listeners: &[api::Listener], others: &[api::Listener]) -> Vec<FieldPath> {
    let mut paths = Vec::new();
    for (index, listener) in listeners.iter().enumerate() {
        if others.iter().all(|other| other.name != listener.name) {
            paths.push(listener_path(index));
        }
    }
    paths
}

fn declared_listeners(object: &Object) -> Option<&[api::Listener]> {
    match object {
        Object::Gateway(gateway) => Some(&gateway.spec.listeners),
        Object::ListenerSet(set) => Some(&set.spec.listeners),
        _ => None,
    }
}

fn listener_path(index: usize) -> FieldPath {
    FieldPath::of("spec").field("listeners").index(index)
}

/// The item for an object with changed fields that are in effect on neither side. `None` if it has no such field.
fn item_for_changed_fields(
    key: &ObjectKey,
    configurations: Both<&Configuration>,
    causes: &Both<Causes>,
) -> Option<NotCompared> {
    let object_origin = origin(key);
    let objects = configurations.map(|configuration| configuration.defined(&object_origin));
    let has_live_cluster = configurations.old.is_live_cluster() || configurations.new.is_live_cluster();

    let is_out_of_effect = |side: Side, field: &FieldPath| {
        objects.get(side).is_none() || causes.get(side).for_field(key, field).is_some()
    };
    let mut fields = changed_object_fields(objects, has_live_cluster);
    fields.retain(|field| !is_foreign_annotation(field));
    fields.retain(|field| is_out_of_effect(Side::Old, field) && is_out_of_effect(Side::New, field));

    let side = if objects.new.is_some() { Side::New } else { Side::Old };
    let cause = causes.get(side).for_field(key, fields.first()?)?;
    Some(NotCompared {
        reason: Reason::NotServed,
        position: configurations.get(side).source(side, &object_origin, None).position,
        object: Some(key.to_string()),
        change: Edit::between(&objects),
        fields: fields.iter().filter(|field| !field.is_root()).map(ToString::to_string).collect(),
        message: Some(cause.message.clone()),
    })
}

/// The fields in which the two versions of an object differ, or the root if only one side has it.
///
/// A cluster adds fields to the metadata of all objects, and to the specs of Kubernetes' built-in kinds. Those
/// additions must not count as changes. So if one side is a cluster, only the specs are compared, and built-in kinds
/// (for which `json` returns `None`) are not compared at all.
fn changed_object_fields(objects: Both<Option<&Object>>, has_live_cluster: bool) -> Vec<FieldPath> {
    if objects.old == objects.new {
        return Vec::new();
    }
    let spec = |object: &Value| object.get("spec").cloned().unwrap_or_default();
    match objects.map(|object| object.and_then(json)) {
        Both { old: Some(old), new: Some(new) } if has_live_cluster => {
            changed_fields(&spec(&old), &spec(&new), &FieldPath::of("spec"))
        }
        Both { old: Some(old), new: Some(new) } => changed_fields(&old, &new, &FieldPath::ROOT),
        Both { old: None, new: None } if has_live_cluster => Vec::new(),
        _ => vec![FieldPath::ROOT],
    }
}

/// Whether a field is an annotation of another tool, such as external-dns.
fn is_foreign_annotation(field: &FieldPath) -> bool {
    let [.., Step::Field(parent), Step::Field(key)] = field.steps() else { return false };
    **parent == *"annotations" && key.contains('/') && !OWN_ANNOTATIONS.iter().any(|part| key.contains(part))
}

impl Causes {
    /// Finds the causes of one side. The order matters: policies inherit the causes of their targets, and then
    /// referenced objects inherit those of the objects that use them.
    fn find(configuration: &Configuration) -> Causes {
        let store = &configuration.offline().store;
        let mut causes = Causes::default();
        causes.add_diagnostics(configuration);
        for listener in listeners(configuration.model()) {
            causes.add_failing_rules(listener);
        }
        causes.add_unused_listeners(configuration);
        if configuration.is_for_cluster() {
            causes.add_unused(configuration);
            causes.add_unserved_ingresses(configuration);
        }

        causes.add_policies(store);
        causes.add_referents(store);
        causes
    }

    fn add(&mut self, key: ObjectKey, part: FieldPath, message: impl Into<String>) {
        self.0.entry(key).or_default().push(Cause { part, message: message.into() });
    }

    /// The first cause that keeps a field from having an effect. A field outside all rules and listeners, such as a
    /// route's hostnames, applies to all of them, so a cause on any rule or listener counts for that field.
    fn for_field(&self, key: &ObjectKey, field: &FieldPath) -> Option<&Cause> {
        let field_part = enclosing_part(field);
        self.0
            .get(key)?
            .iter()
            .find(|cause| cause.part.is_root() || field_part.is_root() || cause.part == field_part)
    }

    /// Adds each error of resolution. For a cluster's manifests, also adds each warning that an object is not attached.
    fn add_diagnostics(&mut self, configuration: &Configuration) {
        for (key, diagnostics) in &configuration.offline().resolver.resolved().diagnostics {
            for diagnostic in
                diagnostics.iter().filter(|diagnostic| !SUMMARY_CODES.contains(&diagnostic.rule.code))
            {
                let is_unattached =
                    configuration.is_for_cluster() && UNATTACHED_CODES.contains(&diagnostic.rule.code);
                if diagnostic.is_error() || is_unattached {
                    self.add(key.clone(), enclosing_part(&diagnostic.path), &diagnostic.message);
                }
            }
        }
    }

    /// Adds the rules that fail every request. `add_diagnostics` misses such a rule if the error is reported on a
    /// policy and not on the route.
    fn add_failing_rules(&mut self, listener: &Listener) {
        for rule in listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules) {
            if let Action::Fail(failure) = &rule.action
                && matches!(failure.reason, FailureReason::RuleInvalid | FailureReason::FilterUnresolved)
                && let Some(route) = object_key(&rule.id.route)
            {
                self.add(route, FieldPath::of("spec").field("rules").index(rule.id.index), &*failure.message);
            }
        }
    }

    /// Adds the backends, filters and ReferenceGrants that nothing in these manifests uses. The cluster may have other
    /// routes that use them, such as routes created by charts.
    fn add_unused(&mut self, configuration: &Configuration) {
        let store = &configuration.offline().store;
        let mut used = BTreeSet::new();
        let mut namespaces_needing_grants = BTreeSet::new();
        for object in store.objects() {
            for target in targets(object).into_iter().filter(|target| !is_attachment_target(target.kind)) {
                // A reference across namespaces needs a ReferenceGrant in the target's namespace.
                if target.namespace != object.key().namespace {
                    namespaces_needing_grants.insert(target.namespace.clone());
                }
                used.insert(target);
            }
        }

        for key in store.objects().map(Object::key) {
            let is_unused_grant =
                key.kind == Kind::ReferenceGrant && !namespaces_needing_grants.contains(&key.namespace);
            let is_unused_referent = USED_BY_ROUTES.contains(&key.kind) && !used.contains(&key);
            if is_unused_grant || is_unused_referent {
                self.add(key, FieldPath::ROOT, "no route or policy uses it");
            }
        }
    }

    /// Adds the Ingresses that no listener serves. The diagnostics do not cover these: an Ingress whose class is
    /// missing gets no diagnostic, because it may belong to another controller.
    fn add_unserved_ingresses(&mut self, configuration: &Configuration) {
        let routes = listeners(configuration.model()).flat_map(|listener| &listener.routes);
        let served: BTreeSet<_> = routes.map(|route| &route.origin).collect();
        for key in configuration.offline().store.list(Kind::Ingress).map(Object::key) {
            if !served.contains(&origin(&key)) {
                self.add(
                    key,
                    FieldPath::ROOT,
                    "no listener has its rules; its IngressClass may be elsewhere",
                );
            }
        }
    }

    /// Adds the declared listeners that have no route.
    fn add_unused_listeners(&mut self, configuration: &Configuration) {
        let mut used = BTreeSet::new();
        for listener in listeners(configuration.model()).filter(|listener| has_routes(listener)) {
            let id = listener.id.declared();
            used.insert((id.owner.clone(), id.name.to_string()));
        }
        let store = &configuration.offline().store;
        for owner in store.list(Kind::Gateway).chain(store.list(Kind::ListenerSet)) {
            for (index, listener) in declared_listeners(owner).into_iter().flatten().enumerate() {
                if !used.contains(&(origin(&owner.key()), listener.name.to_string())) {
                    let message = format!("the listener {} has no route", listener.name);
                    self.add(owner.key(), listener_path(index), message);
                }
            }
        }
    }

    /// Adds the policies with a target that is not wholly in effect.
    fn add_policies(&mut self, store: &Store) {
        for policy in store.objects().filter(|object| object.kind().is_policy()) {
            let message = targets(policy).iter().find_map(|target| {
                let cause = self.0.get(target)?.first()?;
                Some(format!("on {target}, {}", cause.message))
            });
            if let Some(message) = message {
                self.add(policy.key(), FieldPath::ROOT, message);
            }
        }
    }

    /// Adds everything that an object with a cause refers to, directly or not,
    /// such as the Secret of a policy or the Backend of a route.
    fn add_referents(&mut self, store: &Store) {
        let mut pending: Vec<ObjectKey> = self.0.keys().cloned().collect();
        while let Some(referrer) = pending.pop() {
            let Some(object) = store.get(&referrer) else { continue };
            for target in targets(object) {
                if !is_attachment_target(target.kind) && !self.0.contains_key(&target) {
                    self.add(
                        target.clone(),
                        FieldPath::ROOT,
                        format!("{referrer} uses it, and is not wholly in effect"),
                    );
                    pending.push(target);
                }
            }
        }
    }
}

/// Whether policies or routes attach to this kind. An object that attaches to a Gateway or route does not "use" it: the
/// Gateway or route stays in effect even if the attaching object is not in effect.
fn is_attachment_target(kind: Kind) -> bool {
    kind.is_route() || matches!(kind, Kind::Gateway | Kind::ListenerSet)
}

/// Every object that this one refers to.
fn targets(object: &Object) -> Vec<ObjectKey> {
    let mut keys = Vec::new();
    each_target(object, &mut |target| keys.push(target));
    keys
}

/// The listeners of all ports, including the ports of fleets (groups of proxies with a configuration of their own).
fn listeners(model: &Model) -> impl Iterator<Item = &Listener> {
    let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
    ports.flat_map(|port| &port.listeners).map(AsRef::as_ref)
}

fn has_routes(listener: &Listener) -> bool {
    !listener.routes.is_empty()
        || !listener.grpc_routes.is_empty()
        || !listener.protocol.l4_routes().is_empty()
}

/// The path of the rule or listener that contains a field, or else the root.
fn enclosing_part(field: &FieldPath) -> FieldPath {
    match field.steps() {
        [_, Step::Field(list), Step::Index(index), ..] if matches!(&**list, "rules" | "listeners") => {
            FieldPath::of("spec").field(list).index(*index)
        }
        _ => FieldPath::ROOT,
    }
}
