//! Resources that a proxy cannot decode, because they are corrupt or from a neighbouring release.

use std::collections::BTreeSet;
use std::sync::Arc;

use ciborium::Value;
use portcullis_ads::{ReceivedResource, ResourceType, nack_message};
use portcullis_model::{Action, FailureReason, ListenerFilters, Model, PathMatch, Rule, Target};
use portcullis_wire::ModelAssembler;

use super::models::{TypedResource, assembler_with, encoded, example, examples, is_complete};

fn value(body: &[u8]) -> Value {
    ciborium::from_reader(body).unwrap()
}

fn bytes(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).unwrap();
    bytes
}

/// The fields of a body. For a secret, those of its enum variant.
fn fields(value: &mut Value, kind: ResourceType) -> &mut Vec<(Value, Value)> {
    let Value::Map(fields) = value else { panic!("{value:?}") };
    if kind == ResourceType::NativeSecret { fields[0].1.as_map_mut().unwrap() } else { fields }
}

/// Replaces one field of a resource.
fn with_field(
    resource: &ReceivedResource,
    kind: ResourceType,
    field: &str,
    new_value: Value,
) -> ReceivedResource {
    let mut body = value(&resource.body);
    let fields = fields(&mut body, kind);
    fields.retain(|(name, _)| name.as_text() != Some(field));
    fields.push((Value::Text(field.to_owned()), new_value));
    ReceivedResource { body: bytes(&body), ..resource.clone() }
}

fn first_of_type(resources: &[TypedResource], kind: ResourceType) -> &ReceivedResource {
    &resources.iter().find(|(other_kind, _)| *other_kind == kind).unwrap().1
}

/// An enum variant that no release knows.
fn unknown_variant() -> Value {
    Value::Map(vec![(Value::Text("teleport".to_owned()), Value::Map(Vec::new()))])
}

#[test]
fn fields_of_a_later_release_are_ignored() {
    for (name, model) in examples() {
        let later: Vec<TypedResource> = encoded(&model)
            .into_iter()
            .map(|(kind, one)| (kind, with_field(&one, kind, "fromALaterRelease", unknown_variant())))
            .collect();
        let received = assembler_with(&later).model().unwrap();
        assert_eq!(received.ports, model.ports, "{name}");
    }
}

/// Its previous version stays in use, and the rest of the response is accepted.
#[test]
fn an_unprotected_rule_with_an_unknown_action_is_rejected_alone() {
    let model = example("quickstart");
    let resources = encoded(&model);
    let mut assembler = assembler_with(&resources);
    let before = assembler.model().unwrap();
    let rules: Vec<&ReceivedResource> =
        resources.iter().filter(|(kind, _)| *kind == ResourceType::NativeRule).map(|(_, one)| one).collect();
    let undecodable = with_field(rules[0], ResourceType::NativeRule, "action", unknown_variant());
    let good = with_field(rules[1], ResourceType::NativeRule, "retry", Value::Null);
    let rejected = assembler.apply(ResourceType::NativeRule, vec![undecodable, good], &[]);
    assert_eq!(rejected.iter().map(|one| &one.name).collect::<Vec<_>>(), [&rules[0].name]);
    assert!(rejected[0].why.contains("teleport"), "{rejected:?}");
    assert_eq!(assembler.model().unwrap().ports, before.ports);
    assert_eq!(
        nack_message(&rejected),
        format!("Error in resource(s) {}: {}", rejected[0].name, rejected[0].why)
    );
}

/// Everything else is served, and nothing waits for it.
#[test]
fn a_resource_that_was_never_valid_affects_only_itself() {
    for kind in ResourceType::NATIVE {
        for (name, model) in examples() {
            let mut resources = encoded(&model);
            let Some(one) = resources.iter_mut().find(|(other_kind, _)| *other_kind == kind) else {
                continue;
            };
            one.1.body = bytes(&unknown_variant());
            let broken = one.1.name.clone();
            let mut assembler = ModelAssembler::new();
            let mut rejected = BTreeSet::new();
            for kind in ResourceType::NATIVE {
                let of_kind = resources
                    .iter()
                    .filter(|(other_kind, _)| *other_kind == kind)
                    .map(|(_, one)| one.clone());
                rejected
                    .extend(assembler.apply(kind, of_kind.collect(), &[]).into_iter().map(|one| one.name));
            }
            assert_eq!(rejected, [broken].into(), "{name}");
            let received = assembler.model();
            assert!(
                received.is_some_and(|received| is_complete(&received)),
                "{name}: {:?}",
                assembler.awaits()
            );
        }
    }
}

fn targets(model: &Model) -> Vec<Target> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let rules = listeners.flat_map(|listener| &listener.routes).flat_map(|route| &route.rules);
    let backends = rules.filter_map(|rule| match &rule.action {
        Action::Forward(forward) => Some(&forward.backends),
        _ => None,
    });
    backends.flatten().map(|backend| backend.target.clone()).collect()
}

/// An assembler that has received a model, except that it cannot decode one resource.
fn with_undecodable(model: &Arc<Model>, name: &str) -> ModelAssembler {
    let mut resources = encoded(model);
    resources
        .iter_mut()
        .filter(|(_, one)| one.name == name)
        .for_each(|(_, one)| one.body = bytes(&unknown_variant()));
    let mut assembler = ModelAssembler::new();
    for kind in ResourceType::NATIVE {
        let of_kind =
            resources.iter().filter(|(other_kind, _)| *other_kind == kind).map(|(_, one)| one.clone());
        assembler.apply(kind, of_kind.collect(), &[]);
    }
    assembler
}

#[test]
fn requests_to_a_pool_whose_picker_is_undecodable_get_500() {
    let model = example("inference-pool");
    let picker = model.clusters.keys().find(|key| &*key.endpoints.origin.name == "llm-picker").unwrap();
    let received = with_undecodable(&model, &picker.to_string()).model().unwrap();
    let status = |target| if let Target::Fail(failure) = target { Some(failure.status) } else { None };
    let statuses: BTreeSet<_> = targets(&received).into_iter().map(status).collect();
    assert_eq!(statuses, BTreeSet::from([Some(500)]));
}

/// Other backends are unaffected.
#[test]
fn requests_to_an_undecodable_cluster_get_500() {
    let model = example("quickstart");
    let cluster = first_of_type(&encoded(&model), ResourceType::NativeCluster).name.clone();
    let mut assembler = with_undecodable(&model, &cluster);
    let received = assembler.model().unwrap();
    let mut failed = 0;
    for (sent, received) in targets(&model).iter().zip(targets(&received)) {
        match (sent, received) {
            (Target::Cluster(key), Target::Fail(failure)) if key.to_string() == cluster => {
                assert_eq!(failure.status, 500);
                failed += 1;
            }
            (sent, received) => assert_eq!(*sent, received),
        }
    }
    assert!(failed > 0);
    let again = assembler.model().unwrap();
    assert!(Arc::ptr_eq(&received, &again));
}

/// Covers every truncation, trailing bytes and a wrong name.
#[test]
fn a_corrupt_body_is_rejected() {
    let resources = encoded(&example("certificates.yaml"));
    for (kind, resource) in &resources {
        for end in 0..resource.body.len() {
            let cut = ReceivedResource { body: resource.body[..end].to_vec(), ..resource.clone() };
            assert_eq!(
                ModelAssembler::new().apply(*kind, vec![cut], &[]).len(),
                1,
                "{} to {end}",
                resource.name
            );
        }
        let longer = ReceivedResource { body: [&resource.body[..], &[0]].concat(), ..resource.clone() };
        assert_eq!(ModelAssembler::new().apply(*kind, vec![longer], &[]).len(), 1, "{}", resource.name);
        let other = ReceivedResource { name: format!("{}0", resource.name), ..resource.clone() };
        let is_name_checked = *kind != ResourceType::NativeRoute;
        assert_eq!(
            ModelAssembler::new().apply(*kind, vec![other], &[]).len(),
            usize::from(is_name_checked),
            "{}",
            resource.name
        );
    }
}

/// Only endpoints are updated while another change is incomplete.
#[test]
fn endpoints_wait_for_nothing() {
    let model = example("quickstart");
    let resources = encoded(&model);
    let mut assembler = assembler_with(&resources);
    let before = assembler.model().unwrap();
    let cluster = first_of_type(&resources, ResourceType::NativeCluster);
    assembler.apply(ResourceType::NativeCluster, Vec::new(), std::slice::from_ref(&cluster.name));
    let key = before.endpoints.keys().next().unwrap().clone();
    let moved = first_of_type(&resources, ResourceType::NativeEndpoints);
    assert_eq!(moved.name, key.to_string());
    let emptied = with_field(moved, ResourceType::NativeEndpoints, "endpoints", Value::Array(Vec::new()));
    assert_eq!(assembler.apply(ResourceType::NativeEndpoints, vec![emptied], &[]), []);
    let after = assembler.model().unwrap();
    // `awaits` names the missing resource that blocks a newer model.
    assert_eq!(assembler.awaits(), Some(format!("type.portcullis.dev/v1.Cluster {}", cluster.name)));
    assert_eq!(after.endpoints.get(&key).unwrap().endpoints, []);
    assert!(Arc::ptr_eq(&after.clusters, &before.clusters));
    assert_eq!(after.ports, before.ports);
}

/// A resource whose next version was rejected may refer to one that the controller has since removed. Other updates
/// must still apply.
#[test]
fn an_outdated_resource_does_not_wait_for_a_removed_one() {
    for name in ["quickstart", "certificates.yaml"] {
        let resources = encoded(&example(name));
        for (kind, outdated) in &resources {
            let undecodable = ReceivedResource { body: bytes(&unknown_variant()), ..outdated.clone() };
            for (removed_kind, removed) in
                resources.iter().filter(|(other_kind, one)| (other_kind, &one.name) != (kind, &outdated.name))
            {
                let mut assembler = assembler_with(&resources);
                assembler.model().unwrap();
                assert_eq!(assembler.apply(*kind, vec![undecodable.clone()], &[]).len(), 1);
                assembler.apply(*removed_kind, Vec::new(), std::slice::from_ref(&removed.name));
                let received = assembler.model().unwrap();
                assert_eq!(assembler.awaits(), None, "{}, without {}", outdated.name, removed.name);
                assert!(is_complete(&received), "{}, without {}", outdated.name, removed.name);
            }
        }
    }
}

#[test]
fn a_removed_resource_is_awaited_again_once_nothing_is_outdated() {
    let resources = encoded(&example("quickstart"));
    let mut assembler = assembler_with(&resources);
    let (rule, cluster) = (
        first_of_type(&resources, ResourceType::NativeRule),
        first_of_type(&resources, ResourceType::NativeCluster),
    );
    let undecodable = ReceivedResource { body: bytes(&unknown_variant()), ..rule.clone() };
    assembler.apply(ResourceType::NativeRule, vec![undecodable], &[]);
    assembler.apply(ResourceType::NativeCluster, Vec::new(), std::slice::from_ref(&cluster.name));
    assembler.model().unwrap();
    assert_eq!(assembler.awaits(), None);
    assembler.apply(ResourceType::NativeRule, vec![rule.clone()], &[]);
    assembler.model().unwrap();
    assert_eq!(assembler.awaits(), Some(format!("type.portcullis.dev/v1.Cluster {}", cluster.name)));
}

fn field<'v>(map: &'v mut Value, name: &str) -> &'v mut Value {
    &mut map.as_map_mut().unwrap().iter_mut().find(|(key, _)| key.as_text() == Some(name)).unwrap().1
}

/// The first rule of the quick start as it is served before and after a newer controller edits it.
fn edited_rule(edit: impl FnOnce(&mut Value)) -> [Arc<Rule>; 2] {
    let resources = encoded(&example("quickstart"));
    let (mut assembler, sent) =
        (assembler_with(&resources), first_of_type(&resources, ResourceType::NativeRule));
    let served = |assembler: &mut ModelAssembler| {
        let model = assembler.model().unwrap();
        let routes =
            model.ports.values().flat_map(|port| &port.listeners).flat_map(|listener| &listener.routes);
        let mut rules = routes.flat_map(|route| &route.rules);
        Arc::clone(rules.find(|rule| format!("{}#{}", rule.id.route, rule.id.index) == sent.name).unwrap())
    };
    let (before, mut body) = (served(&mut assembler), value(&sent.body));
    edit(&mut body);
    let edited = ReceivedResource { body: bytes(&body), ..sent.clone() };
    assert_eq!(assembler.apply(ResourceType::NativeRule, vec![edited], &[]), []);
    [before, served(&mut assembler)]
}

fn assert_responds_500(rule: &Rule) {
    let Action::Fail(failure) = &rule.action else { panic!("{rule:?}") };
    assert_eq!(
        (failure.status, failure.reason, rule.is_protected()),
        (500, FailureReason::FilterUnresolved, true)
    );
}

#[test]
fn a_rule_with_an_unknown_filter_responds_500_instead_of_keeping_its_previous_version() {
    let filters = |filter| Value::Array(vec![filter]);
    let new_setting = Value::Map(vec![("auth".into(), unknown_variant())]);
    for [before, after] in [
        edited_rule(|rule| *field(rule, "filters") = filters(unknown_variant())),
        edited_rule(|rule| *field(rule, "filters") = filters(new_setting)),
        edited_rule(|rule| {
            let backends = field(field(field(rule, "action"), "forward"), "backends");
            *field(&mut backends.as_array_mut().unwrap()[0], "filters") = filters(unknown_variant());
        }),
    ] {
        assert_responds_500(&after);
        assert_eq!(after.matches, before.matches);
    }
}

#[test]
fn an_unknown_match_in_a_rule_with_an_unknown_filter_is_widened() {
    let [_, after] = edited_rule(|rule| {
        *field(rule, "filters") = Value::Array(vec![unknown_variant()]);
        *field(&mut field(rule, "matches").as_array_mut().unwrap()[0], "path") = unknown_variant();
    });
    assert_responds_500(&after);
    assert_eq!(after.matches[0].path, PathMatch::Prefix("".into()));
}

#[test]
fn a_listener_with_an_unknown_filter_responds_500() {
    let resources = encoded(&example("quickstart"));
    let (mut assembler, kind) = (assembler_with(&resources), ResourceType::NativeListener);
    let edited = with_field(first_of_type(&resources, kind), kind, "filters", unknown_variant());
    let name = edited.name.clone();
    assert_eq!(assembler.apply(kind, vec![edited], &[]), []);
    let model = assembler.model().unwrap();
    let mut listeners = model.ports.values().flat_map(|port| &port.listeners);
    let listener =
        listeners.find(|listener| portcullis_ads::names::listener_id(&listener.id) == name).unwrap();
    assert!(
        matches!(&listener.filters, ListenerFilters::Fail(failure) if failure.status == 500),
        "{listener:?}"
    );
}
