//! The rules for writing statuses, case by case.

use portcullis_api::Kind;
use serde_json::{Value, json};

use super::*;

const NOW: &str = "2026-11-30T07:00:00Z";
const OLD: &str = "2025-01-01T00:00:00Z";
const OUR_CONTROLLER: &str = "portcullis.dev/gateway-controller";
const OTHER_CONTROLLER: &str = "other.example/controller";

/// Parses `TYPE=STATUS@GENERATION`, such as `Accepted=True@3`, into a condition as resolution produces it.
fn desired(spec: &str) -> Value {
    let (condition_type, rest) = spec.split_once('=').unwrap();
    let (status, generation) = rest.split_once('@').unwrap();
    json!({
        "type": condition_type, "status": status, "reason": condition_type, "message": "m",
        "observedGeneration": generation.parse::<i64>().unwrap(),
    })
}

/// The same condition as the API server stores it.
fn stored(spec: &str, since: &str) -> Value {
    let mut condition = desired(spec);
    condition["lastTransitionTime"] = since.into();
    condition
}

/// A condition of a type that we do not own.
fn third_party_condition() -> Value {
    stored("conformance.gateway.networking.k8s.io/StaleCondition=True@1", "2020-02-02T02:02:02Z")
}

fn merged_at(kind: Kind, generation: i64, before: &Value, desired: &Value) -> MergeResult {
    let controllers = [Arc::from(OUR_CONTROLLER)];
    let context = MergeContext { controllers: &controllers, now: NOW, pruned: &PrunedFields::default() };
    merge(kind, generation, before, desired, &context)
}

/// For an object at the newest generation that either status names.
fn merged(kind: Kind, before: &Value, desired: &Value) -> MergeResult {
    let generation = max_observed_generation(before).max(max_observed_generation(desired));
    merged_at(kind, generation.unwrap_or(1), before, desired)
}

fn gateway(conditions: &Value) -> Value {
    json!({"conditions": conditions, "listeners": []})
}

fn gateway_conditions(before: &Value, desired: &Value) -> MergeResult {
    match merged(Kind::Gateway, &gateway(before), &json!({ "conditions": desired })) {
        MergeResult::Write(after) => MergeResult::Write(after["conditions"].clone()),
        other => other,
    }
}

#[test]
fn the_transition_time_moves_only_when_the_status_flips() {
    assert_eq!(
        gateway_conditions(
            &json!([stored("Accepted=True@1", OLD), stored("Programmed=False@1", OLD)]),
            &json!([desired("Accepted=True@2"), desired("Programmed=True@2")]),
        ),
        MergeResult::Write(json!([stored("Accepted=True@2", OLD), stored("Programmed=True@2", NOW)])),
    );
}

#[test]
fn nothing_is_written_when_nothing_differs() {
    let before =
        json!([stored("Accepted=True@1", OLD), third_party_condition(), stored("Programmed=True@1", OLD)]);
    let same = json!([desired("Programmed=True@1"), desired("Accepted=True@1")]);
    assert_eq!(gateway_conditions(&before, &same), MergeResult::Unchanged);
}

#[test]
fn foreign_conditions_are_preserved_and_our_stale_ones_removed() {
    assert_eq!(
        gateway_conditions(
            &json!([
                stored("AddressesAssigned=False@1", OLD),
                third_party_condition(),
                stored("Accepted=True@1", OLD)
            ]),
            &json!([desired("Accepted=True@2"), desired("ResolvedRefs=True@2")]),
        ),
        MergeResult::Write(json!([
            third_party_condition(),
            stored("Accepted=True@2", OLD),
            stored("ResolvedRefs=True@2", NOW)
        ])),
    );
}

#[test]
fn a_status_from_a_newer_generation_is_not_overwritten() {
    let newer = json!([stored("Accepted=True@3", OLD)]);
    assert_eq!(gateway_conditions(&newer, &json!([desired("Accepted=False@2")])), MergeResult::Stale);
    let entry = |spec| json!({"parents": [parent("gw", OUR_CONTROLLER, &json!([stored(spec, OLD)]))]});
    let older = json!({"parents": [parent("gw", OUR_CONTROLLER, &json!([desired("Accepted=False@2")]))]});
    assert_eq!(merged_at(Kind::HttpRoute, 3, &entry("Accepted=True@3"), &older), MergeResult::Stale);
    let none = json!({"parents": []});
    assert_eq!(merged_at(Kind::HttpRoute, 3, &entry("Accepted=True@3"), &none), MergeResult::Write(none));
}

/// A restore takes an object back to an earlier generation.
#[test]
fn a_status_for_a_generation_that_the_object_does_not_have_is_neither_written_nor_kept() {
    let live = |spec| gateway(&json!([stored(spec, OLD)]));
    let wanted = |spec| json!({"conditions": [desired(spec)]});
    assert_eq!(
        merged_at(Kind::Gateway, 9, &live("Accepted=True@9"), &wanted("Accepted=True@10")),
        MergeResult::Stale
    );
    let MergeResult::Write(written) =
        merged_at(Kind::Gateway, 9, &live("Accepted=True@10"), &wanted("Accepted=True@9"))
    else {
        panic!("the status is kept");
    };
    assert_eq!(written["conditions"], json!([stored("Accepted=True@9", OLD)]));
}

#[test]
fn foreign_conditions_of_a_newer_generation_do_not_block_a_write() {
    let third_party = stored("example.com/Checked=True@9", OLD);
    assert_eq!(
        gateway_conditions(&json!([third_party]), &json!([desired("Accepted=True@1")])),
        MergeResult::Write(json!([third_party, stored("Accepted=True@1", NOW)])),
    );
}

#[test]
fn in_a_full_list_of_conditions_foreign_ones_stay() {
    let third_party: Vec<Value> = (0..7).map(|n| stored(&format!("example.com/C{n}=True@1"), OLD)).collect();
    let MergeResult::Write(after) = gateway_conditions(
        &json!(third_party),
        &json!([desired("Accepted=True@1"), desired("Programmed=True@1")]),
    ) else {
        panic!("one of ours must fit")
    };
    assert_eq!(after.as_array().unwrap()[..7], third_party);
    assert_eq!(after.as_array().unwrap()[7..], [stored("Accepted=True@1", NOW)]);
}

#[test]
fn listeners_follow_the_spec_and_keep_what_others_added() {
    let listener = |name, routes, conditions: Value| json!({"name": name, "attachedRoutes": routes, "supportedKinds": [], "conditions": conditions});
    let mut known = listener(
        "b",
        1,
        json!([third_party_condition(), stored("Accepted=True@1", OLD), stored("Conflicted=True@1", OLD)]),
    );
    known["theirs"] = json!({"x": 1});
    let before = json!({"conditions": [], "listeners": [listener("gone", 0, json!([third_party_condition()])), known]});
    let our_status = json!({"conditions": [], "listeners": [
        {"name": "a", "attachedRoutes": 0, "conditions": [desired("Accepted=False@2")]},
        {"name": "b", "attachedRoutes": 2, "supportedKinds": [{"kind": "HTTPRoute"}], "conditions": [desired("Accepted=True@2")]},
    ]});
    let mut b = listener("b", 2, json!([third_party_condition(), stored("Accepted=True@2", OLD)]));
    b["theirs"] = json!({"x": 1});
    b["supportedKinds"] = json!([{"kind": "HTTPRoute"}]);
    let a = listener("a", 0, json!([stored("Accepted=False@2", NOW)]));
    let after = json!({"conditions": [], "listeners": [a, b]});
    assert_eq!(merged(Kind::Gateway, &before, &our_status), MergeResult::Write(after.clone()));
    assert_eq!(merged(Kind::ListenerSet, &before, &our_status), MergeResult::Write(after.clone()));
    assert_eq!(merged(Kind::Gateway, &after, &our_status), MergeResult::Unchanged);
}

#[test]
fn a_gateway_loses_its_addresses_only_if_they_are_the_problem() {
    let addresses = json!([{"type": "IPAddress", "value": "10.0.0.1"}]);
    for (programmed, reason, expected) in [
        ("Programmed=False@1", "Invalid", Some(&addresses)),
        ("Programmed=False@1", "Pending", Some(&addresses)),
        ("Programmed=Unknown@1", "Pending", Some(&addresses)),
        ("Programmed=False@1", "AddressNotAssigned", None),
        ("Programmed=False@1", "AddressNotUsable", None),
    ] {
        let mut condition = desired(programmed);
        condition["reason"] = reason.into();
        let result =
            merged(Kind::Gateway, &json!({"addresses": addresses}), &json!({"conditions": [condition]}));
        let MergeResult::Write(after) = result else { panic!("{result:?}") };
        assert_eq!(after.get("addresses"), expected, "{programmed}: {reason}");
    }
}

#[test]
fn fields_that_a_gateway_no_longer_has_are_removed() {
    let before = json!({
        "conditions": [], "listeners": [], "attachedListenerSets": 1, "theirs": 1,
        "addresses": [{"type": "IPAddress", "value": "10.0.0.1"}],
    });
    let after = json!({"conditions": [], "listeners": [], "attachedListenerSets": 0, "theirs": 1});
    assert_eq!(
        merged(Kind::Gateway, &before, &json!({"attachedListenerSets": 0})),
        MergeResult::Write(after)
    );
}

#[test]
fn a_class_has_conditions_and_features_in_one_write() {
    let our_status =
        json!({"conditions": [desired("Accepted=True@1")], "supportedFeatures": [{"name": "Gateway"}]});
    let before = json!({"conditions": [stored("Accepted=Unknown@0", "1970-01-01T00:00:00Z")]});
    let after =
        json!({"conditions": [stored("Accepted=True@1", NOW)], "supportedFeatures": [{"name": "Gateway"}]});
    assert_eq!(merged(Kind::GatewayClass, &before, &our_status), MergeResult::Write(after));
}

fn parent(name: &str, controller: &str, conditions: &Value) -> Value {
    json!({"parentRef": {"name": name}, "controllerName": controller, "conditions": conditions})
}

#[test]
fn entries_of_other_controllers_keep_their_position_and_content() {
    let third_party = parent("gw", OTHER_CONTROLLER, &json!([{"type": "Accepted", "odd": true}]));
    let before = json!({"parents": [
        parent("b", OUR_CONTROLLER, &json!([stored("Accepted=True@1", OLD)])),
        third_party,
        parent("stale", OUR_CONTROLLER, &json!([stored("Accepted=True@1", OLD)])),
    ]});
    let our_status = json!({"parents": [
        parent("gw", OUR_CONTROLLER, &json!([desired("Accepted=True@2")])),
        parent("b", OUR_CONTROLLER, &json!([desired("Accepted=True@2"), desired("ResolvedRefs=True@2")])),
    ]});
    let after = json!({"parents": [
        parent("b", OUR_CONTROLLER, &json!([stored("Accepted=True@2", OLD), stored("ResolvedRefs=True@2", NOW)])),
        third_party,
        parent("gw", OUR_CONTROLLER, &json!([stored("Accepted=True@2", NOW)])),
    ]});
    assert_eq!(merged(Kind::HttpRoute, &before, &our_status), MergeResult::Write(after.clone()));
    assert_eq!(
        merged(Kind::HttpRoute, &after, &our_status),
        MergeResult::Unchanged,
        "the order of entries means nothing"
    );
}

#[test]
fn entries_are_keyed_by_section_and_port_with_defaults_applied() {
    let entry = |reference: Value, condition: Value| json!({"parentRef": reference, "controllerName": OUR_CONTROLLER, "conditions": [condition]});
    let explicit_reference =
        json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "gw", "port": 80});
    let before = json!({"parents": [
        entry(json!({"name": "gw"}), stored("Accepted=True@1", OLD)),
        entry(json!({"name": "gw", "port": 80}), stored("Accepted=False@1", OLD)),
    ]});
    let our_status = json!({"parents": [
        entry(explicit_reference.clone(), desired("Accepted=False@1")),
        entry(json!({"name": "gw", "sectionName": "web"}), desired("Accepted=True@1")),
    ]});
    let after = json!({"parents": [
        entry(explicit_reference, stored("Accepted=False@1", OLD)),
        entry(json!({"name": "gw", "sectionName": "web"}), stored("Accepted=True@1", NOW)),
    ]});
    assert_eq!(merged(Kind::TlsRoute, &before, &our_status), MergeResult::Write(after));
}

#[test]
fn in_full_lists_of_entries_foreign_ones_stay() {
    for (kind, field, reference, max) in [
        (Kind::HttpRoute, "parents", "parentRef", 32),
        (Kind::BackendTlsPolicy, "ancestors", "ancestorRef", 16),
    ] {
        let entry = |name: String, controller, condition: Value| json!({reference: {"name": name}, "controllerName": controller, "conditions": [condition]});
        let third_party =
            (0..max - 1).map(|n| entry(format!("x{n}"), OTHER_CONTROLLER, stored("Accepted=True@1", OLD)));
        let third_party: Vec<Value> = third_party.collect();
        let our_status =
            ["a", "b"].map(|name| entry(name.into(), OUR_CONTROLLER, desired("Accepted=True@1")));
        let MergeResult::Write(after) =
            merged(kind, &json!({ field: third_party }), &json!({ field: our_status }))
        else {
            panic!("one of ours must fit")
        };
        let after = after[field].as_array().unwrap();
        assert_eq!(after[..max - 1], third_party);
        assert_eq!(after[max - 1..], [entry("a".into(), OUR_CONTROLLER, stored("Accepted=True@1", NOW))]);
    }
}

#[test]
fn a_foreign_object_without_a_status_gets_none() {
    assert_eq!(merged(Kind::HttpRoute, &Value::Null, &json!({"parents": []})), MergeResult::Unchanged);
    let third_party = json!({"parents": [parent("gw", OTHER_CONTROLLER, &json!([]))]});
    assert_eq!(merged(Kind::HttpRoute, &third_party, &json!({"parents": []})), MergeResult::Unchanged);
}

#[test]
fn pruned_fields_do_not_count_as_a_difference() {
    let controllers = [Arc::from(OUR_CONTROLLER)];
    let mut pruned = PrunedFields::default();
    let our_status = json!({"conditions": [desired("Accepted=True@1")], "attachedListenerSets": 0});
    let written = match merged(Kind::Gateway, &Value::Null, &our_status) {
        MergeResult::Write(written) => written,
        other => panic!("{other:?}"),
    };
    let mut returned = written.clone();
    returned.as_object_mut().unwrap().remove("attachedListenerSets");
    assert!(pruned.learn(&written, &returned));
    let context = MergeContext { controllers: &controllers, now: NOW, pruned: &pruned };
    assert_eq!(merge(Kind::Gateway, 1, &returned, &our_status, &context), MergeResult::Unchanged);
}

fn withdrawn(kind: Kind, before: &Value, managed_fields: &Value) -> MergeResult {
    let controllers = [Arc::from(OUR_CONTROLLER)];
    let context = MergeContext { controllers: &controllers, now: NOW, pruned: &PrunedFields::default() };
    withdraw(kind, 2, before, managed_fields, &context)
}

/// An entry of `metadata.managedFields`. In its FieldsV1 notation, `f:` is a field and `k:` a list item by key.
fn manager(name: &str, status: &Value) -> Value {
    json!({"manager": name, "operation": "Update", "subresource": "status", "fieldsV1": {"f:status": status}})
}

fn accepted_fields() -> Value {
    json!({".": {}, "f:status": {}, "f:reason": {}})
}

#[test]
fn fields_that_only_we_own_are_withdrawn_from_a_gateway_of_another_class() {
    let before = json!({
        "addresses": [{"value": "10.0.0.1"}],
        "conditions": [stored("Accepted=True@1", OLD), stored("Programmed=True@2", OLD), stored("ResolvedRefs=True@1", OLD), third_party_condition()],
        "listeners": [
            {"name": "a", "attachedRoutes": 1, "conditions": [stored("Accepted=True@1", OLD)]},
            {"name": "b", "attachedRoutes": 1, "conditions": [stored("Accepted=True@1", OLD), third_party_condition()]},
            {"name": "theirs", "attachedRoutes": 1, "conditions": [stored("Accepted=True@2", OLD)]},
        ],
    });
    let entry =
        json!({".": {}, "f:name": {}, "f:conditions": {"k:{\"type\":\"Accepted\"}": accepted_fields()}});
    let our_status = json!({
        "f:addresses": {},
        "f:conditions": {
            "k:{\"type\":\"Accepted\"}": accepted_fields(),
            "k:{\"type\":\"Programmed\"}": {".": {}},
            "k:{\"type\":\"ResolvedRefs\"}": accepted_fields(),
        },
        "f:listeners": {"k:{\"name\":\"a\"}": entry, "k:{\"name\":\"b\"}": entry},
    });
    let other_fields = json!({"f:conditions": {"k:{\"type\":\"Programmed\"}": accepted_fields()}});
    let default = json!({
        "type": "Accepted", "status": "Unknown", "reason": "Pending", "message": "Waiting for controller",
        "lastTransitionTime": "1970-01-01T00:00:00Z",
    });
    let after = json!({
        "conditions": [default, stored("Programmed=True@2", OLD), third_party_condition()],
        "listeners": [
            {"name": "b", "attachedRoutes": 1, "conditions": [third_party_condition()]},
            {"name": "theirs", "attachedRoutes": 1, "conditions": [stored("Accepted=True@2", OLD)]},
        ],
    });
    let fields = json!([manager("portcullis", &our_status), manager("other", &other_fields)]);
    assert_eq!(withdrawn(Kind::Gateway, &before, &fields), MergeResult::Write(after.clone()));
    assert_eq!(withdrawn(Kind::Gateway, &after, &fields), MergeResult::Unchanged);
}

#[test]
fn fields_that_another_manager_wrote_or_shares_are_not_withdrawn() {
    let before = json!({"conditions": [stored("Accepted=True@1", OLD)]});
    let fields = json!({"f:conditions": {"k:{\"type\":\"Accepted\"}": accepted_fields()}});
    let third_party = json!([manager("other", &fields)]);
    assert_eq!(withdrawn(Kind::Gateway, &before, &third_party), MergeResult::Unchanged);
    let shared = json!([manager("portcullis", &fields), manager("other", &fields)]);
    assert_eq!(withdrawn(Kind::Gateway, &before, &shared), MergeResult::Unchanged);
}

#[test]
fn our_entries_are_withdrawn_by_controller_name() {
    let third_party = parent("gw", OTHER_CONTROLLER, &json!([]));
    let before = json!({"parents": [third_party, parent("gw", OUR_CONTROLLER, &json!([stored("Accepted=True@2", OLD)]))]});
    let after = json!({"parents": [third_party]});
    assert_eq!(withdrawn(Kind::GrpcRoute, &before, &Value::Null), MergeResult::Write(after));
}

/// EnvoyProxy entries name no controller, so ours are those that the desired status lists.
#[test]
fn envoy_proxy_entries_are_replaced_or_removed_by_reference() {
    let entry = |kind: &str, name: &str, conditions: Value| json!({"ancestorRef": {"group": "gateway.networking.k8s.io", "kind": kind, "name": name}, "conditions": conditions});
    let third_party = entry("Gateway", "theirs", json!([stored("Accepted=True@1", OLD)]));
    let before = json!({"ancestors": [
        entry("Gateway", "gone", json!([stored("Accepted=True@1", OLD)])),
        third_party,
        entry("GatewayClass", "ours", json!([stored("Accepted=True@1", OLD), stored("Warning=True@1", OLD)])),
    ]});
    let desired = json!({"ancestors": [
        entry("GatewayClass", "ours", json!([desired("Accepted=False@1")])),
        entry("Gateway", "new", json!([desired("Accepted=True@1")])),
        entry("Gateway", "gone", json!([])),
    ]});
    let after = json!({"ancestors": [
        third_party,
        entry("GatewayClass", "ours", json!([stored("Accepted=False@1", NOW)])),
        entry("Gateway", "new", json!([stored("Accepted=True@1", NOW)])),
    ]});
    assert_eq!(merged(Kind::EnvoyProxy, &before, &desired), MergeResult::Write(after.clone()));
    assert_eq!(merged(Kind::EnvoyProxy, &after, &Value::Null), MergeResult::Unchanged);
}

#[test]
fn the_status_that_another_installation_wrote_is_not_withdrawn() {
    let before = json!({"conditions": [stored("Accepted=True@2", OLD)]});
    let condition = |fields: Value| json!({"f:conditions": {"k:{\"type\":\"Accepted\"}": fields}});
    let other = crate::writer::status_manager(&["example.com/internal".into()]);
    let its_own = json!([manager(&other, &condition(accepted_fields()))]);
    // It took the Gateway over from us, with the same verdict.
    let taken_over = json!([
        manager("portcullis", &condition(accepted_fields())),
        manager(&other, &condition(json!({"f:observedGeneration": {}}))),
    ]);
    for fields in [its_own, taken_over] {
        assert_eq!(withdrawn(Kind::Gateway, &before, &fields), MergeResult::Unchanged, "{fields}");
    }
}
