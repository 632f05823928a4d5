//! The objects that differ, but are in effect on neither side, so that no sample shows their change.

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

/// The warnings about a class, parent, target or user that is missing. A cluster may have it.
const UNATTACHED: [&str; 10] =
    ["PC0303", "PC0344", "PC0356", "PC0404", "PC0405", "PC0451", "PC0458", "PC0459", "PC0480", "PC0901"];
/// The errors that sum up those of listeners.
const SUMMARIES: [&str; 3] = ["PC0312", "PC0314", "PC0343"];
/// The kinds that exist only for routes to refer to.
const USED_BY_ROUTES: [Kind; 4] = [Kind::Backend, Kind::HttpRouteFilter, Kind::InferencePool, Kind::XBackend];
/// The annotations that have an effect contain one of these.
const OWN_ANNOTATIONS: [&str; 2] = ["portcullis", "envoyproxy"];

/// Why an object, or a part of it, is not in effect.
struct Cause {
    /// A rule, a listener or the root.
    part: FieldPath,
    message: String,
}

/// Those of one side.
#[derive(Default)]
struct Causes(BTreeMap<ObjectKey, Vec<Cause>>);

pub(super) fn find(configurations: Both<&Configuration>) -> Vec<NotCompared> {
    let causes = configurations.map(|configuration| Causes::of(configuration));
    let keys: BTreeSet<&ObjectKey> = causes.old.0.keys().chain(causes.new.0.keys()).collect();
    let judge = |key| {
        judge(key, configurations, &causes).or_else(|| listener_of_one_side(key, configurations, &causes))
    };
    keys.into_iter().filter_map(judge).collect()
}

/// A listener that is added to an object or removed from it, and is not in effect.
fn listener_of_one_side(
    key: &ObjectKey,
    configurations: Both<&Configuration>,
    causes: &Both<Causes>,
) -> Option<NotCompared> {
    let name = origin(key);
    let listeners =
        configurations.map(|configuration| declared_listeners(configuration.defined(&name)?)).both()?;
    [Side::New, Side::Old].into_iter().find_map(|side| {
        let is_own =
            |listener: &api::Listener| listeners.get(side.other()).iter().all(|it| it.name != listener.name);
        let own = listeners.get(side).iter().enumerate().filter(|(_, listener)| is_own(listener));
        let parts: Vec<FieldPath> = own.map(|(index, _)| listener_path(index)).collect();
        let cause = causes.get(side).0.get(key)?.iter().find(|cause| parts.contains(&cause.part))?;
        Some(NotCompared {
            reason: Reason::NotServed,
            position: configurations.new.source(Side::New, &name, None).position,
            object: Some(key.to_string()),
            change: Edit::Changed,
            fields: vec![FieldPath::ROOT.fields("spec.listeners").to_string()],
            message: Some(cause.message.clone()),
        })
    })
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

fn judge(
    key: &ObjectKey,
    configurations: Both<&Configuration>,
    causes: &Both<Causes>,
) -> Option<NotCompared> {
    let name = origin(key);
    let objects = configurations.map(|configuration| configuration.defined(&name));
    let has_cluster = configurations.old.is_cluster() || configurations.new.is_cluster();
    let mut fields = changed_parts(objects, has_cluster);
    fields.retain(|field| !is_foreign_annotation(field));
    fields.retain(|field| {
        objects
            .sides()
            .iter()
            .all(|(side, object)| object.is_none() || causes.get(*side).of_field(key, field).is_some())
    });

    let side = if objects.new.is_some() { Side::New } else { Side::Old };
    let cause = causes.get(side).of_field(key, fields.first()?)?;
    Some(NotCompared {
        reason: Reason::NotServed,
        position: configurations.get(side).source(side, &name, None).position,
        object: Some(key.to_string()),
        change: Edit::of(&objects),
        fields: fields.iter().filter(|field| !field.is_root()).map(ToString::to_string).collect(),
        message: Some(cause.message.clone()),
    })
}

/// A cluster adds to the metadata, and to the specs of Kubernetes' own kinds, so those tell nothing there.
fn changed_parts(objects: Both<Option<&Object>>, has_cluster: bool) -> Vec<FieldPath> {
    if objects.old == objects.new {
        return Vec::new();
    }
    let spec = |object: &Value| object.get("spec").cloned().unwrap_or_default();
    match objects.map(|object| object.and_then(json)) {
        Both { old: Some(old), new: Some(new) } if has_cluster => {
            changed_fields(&spec(&old), &spec(&new), &FieldPath::of("spec"))
        }
        Both { old: Some(old), new: Some(new) } => changed_fields(&old, &new, &FieldPath::ROOT),
        Both { old: None, new: None } if has_cluster => Vec::new(),
        _ => vec![FieldPath::ROOT],
    }
}

/// Whether a field is an annotation of another tool, such as external-dns.
fn is_foreign_annotation(field: &FieldPath) -> bool {
    let [.., Step::Field(parent), Step::Field(key)] = field.steps() else { return false };
    **parent == *"annotations" && key.contains('/') && !OWN_ANNOTATIONS.iter().any(|part| key.contains(part))
}

impl Causes {
    /// Each step passes on what those before it have found.
    fn of(configuration: &Configuration) -> Causes {
        let store = &configuration.offline().store;
        let mut causes = Causes::default();
        causes.add_diagnostics(configuration);
        listeners(configuration.model()).for_each(|listener| causes.add_failing_rules(listener));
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

    /// A field outside all parts, such as a route's hostnames, concerns each of them.
    fn of_field(&self, key: &ObjectKey, field: &FieldPath) -> Option<&Cause> {
        let own = part_of(field);
        self.0.get(key)?.iter().find(|cause| cause.part.is_root() || own.is_root() || cause.part == own)
    }

    fn add_diagnostics(&mut self, configuration: &Configuration) {
        for (key, diagnostics) in &configuration.offline().resolver.resolved().diagnostics {
            for found in diagnostics.iter().filter(|found| !SUMMARIES.contains(&found.rule.code)) {
                if found.is_error()
                    || (configuration.is_for_cluster() && UNATTACHED.contains(&found.rule.code))
                {
                    self.add(key.clone(), part_of(&found.path), &found.message);
                }
            }
        }
    }

    /// A rule that a policy blocks has no error of its own.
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

    /// A cluster may have further routes, such as those of charts.
    fn add_unused(&mut self, configuration: &Configuration) {
        let store = &configuration.offline().store;
        let mut used = BTreeSet::new();
        let mut granting_namespaces = BTreeSet::new();
        for object in store.objects() {
            for target in targets(object).into_iter().filter(|target| !takes_policies(target.kind)) {
                if target.namespace != object.key().namespace {
                    granting_namespaces.insert(target.namespace.clone());
                }
                used.insert(target);
            }
        }
        for key in store.objects().map(Object::key) {
            let is_unused_grant =
                key.kind == Kind::ReferenceGrant && !granting_namespaces.contains(&key.namespace);
            if is_unused_grant || (USED_BY_ROUTES.contains(&key.kind) && !used.contains(&key)) {
                self.add(key, FieldPath::ROOT, "no route or policy uses it");
            }
        }
    }

    /// One whose class is missing has no diagnostic, since it may be another controller's.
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

    fn add_unused_listeners(&mut self, configuration: &Configuration) {
        let used = listeners(configuration.model()).filter(|listener| has_routes(listener));
        let used: BTreeSet<_> = used
            .map(|listener| listener.id.declared())
            .map(|id| (id.owner.clone(), id.name.to_string()))
            .collect();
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

    fn add_policies(&mut self, store: &Store) {
        for policy in store.objects().filter(|object| object.kind().is_policy()) {
            let of_target =
                |target: &ObjectKey| Some(format!("on {target}, {}", self.0.get(target)?.first()?.message));
            if let Some(message) = targets(policy).iter().find_map(of_target) {
                self.add(policy.key(), FieldPath::ROOT, message);
            }
        }
    }

    /// Such as the Secret of a policy, or the Backend of a route.
    fn add_referents(&mut self, store: &Store) {
        let mut pending: Vec<ObjectKey> = self.0.keys().cloned().collect();
        while let Some(referrer) = pending.pop() {
            for target in store.get(&referrer).into_iter().flat_map(targets) {
                if !takes_policies(target.kind) && !self.0.contains_key(&target) {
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

fn takes_policies(kind: Kind) -> bool {
    kind.is_route() || matches!(kind, Kind::Gateway | Kind::ListenerSet)
}

fn targets(object: &Object) -> Vec<ObjectKey> {
    let mut found = Vec::new();
    each_target(object, &mut |target| found.push(target));
    found
}

fn listeners(model: &Model) -> impl Iterator<Item = &Listener> {
    let ports = model.ports.values().chain(model.fleets.values().flat_map(|ports| ports.values()));
    ports.flat_map(|port| &port.listeners).map(AsRef::as_ref)
}

fn has_routes(listener: &Listener) -> bool {
    !listener.routes.is_empty()
        || !listener.grpc_routes.is_empty()
        || !listener.protocol.l4_routes().is_empty()
}

/// The rule or listener that has a field, or else the root.
fn part_of(field: &FieldPath) -> FieldPath {
    match field.steps() {
        [_, Step::Field(list), Step::Index(index), ..] if matches!(&**list, "rules" | "listeners") => {
            FieldPath::of("spec").field(list).index(*index)
        }
        _ => FieldPath::ROOT,
    }
}
