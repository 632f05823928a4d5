//! In any order of arrival, a model is either complete or absent.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use portcullis_ads::{ReceivedResource, ResourceType};
use portcullis_model::Model;
use portcullis_wire::ModelAssembler;
use proptest::prelude::*;

use super::models::{TypedResource, encoded, examples, is_complete};

static MODELS: LazyLock<Vec<(Arc<Model>, Vec<TypedResource>)>> = LazyLock::new(|| {
    examples().into_iter().map(|(_, model)| (Arc::clone(&model), encoded(&model))).collect()
});

/// One addition, update or removal of a resource.
type Change = (ResourceType, String, Option<ReceivedResource>);

fn changes(from: &[TypedResource], to: &[TypedResource]) -> Vec<Change> {
    let by_name = |all: &[TypedResource]| -> BTreeMap<(ResourceType, String), ReceivedResource> {
        all.iter().map(|(kind, one)| ((*kind, one.name.clone()), one.clone())).collect()
    };
    let (from, to) = (by_name(from), by_name(to));
    let removed =
        from.keys().filter(|key| !to.contains_key(key)).map(|(kind, name)| (*kind, name.clone(), None));
    let new = to.iter().filter(|(key, one)| from.get(key) != Some(one));
    removed.chain(new.map(|((kind, name), one)| (*kind, name.clone(), Some(one.clone())))).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// Goes from nothing to one example and on to another, with the changes shuffled and batched.
    #[test]
    fn no_model_has_a_dangling_reference(
        one in any::<prop::sample::Index>(),
        other in any::<prop::sample::Index>(),
        orders in prop::collection::vec(any::<u64>(), 2),
        batch in 1..8_usize,
    ) {
        let models = &*MODELS;
        let mut assembler = ModelAssembler::new();
        let mut previous: &[TypedResource] = &[];
        for (target, order) in [one.get(models), other.get(models)].into_iter().zip(orders) {
            let mut changes = changes(previous, &target.1);
            // A deterministic shuffle, seeded by `order`.
            changes.sort_by_key(|(kind, name, _)| {
                name.bytes().fold(order ^ *kind as u64, |mixed, byte| {
                    (mixed ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3).rotate_left(17)
                })
            });
            for chunk in changes.chunks(batch) {
                for kind in ResourceType::NATIVE {
                    let of_kind = || chunk.iter().filter(|(other_kind, ..)| *other_kind == kind);
                    let changed = of_kind().filter_map(|(.., one)| one.clone()).collect();
                    let removed = of_kind().filter(|(.., one)| one.is_none()).map(|(_, name, _)| name.clone());
                    let removed: Vec<String> = removed.collect();
                    prop_assert_eq!(assembler.apply(kind, changed, &removed), []);
                }
                if let Some(model) = assembler.model() {
                    prop_assert!(is_complete(&model));
                }
            }
            // By now every type has had a response, even the empty ones.
            let model = assembler.model();
            // `awaits` names the missing resource.
            prop_assert!(model.is_some(), "lacks {:?}", assembler.awaits());
            prop_assert_eq!(&model.unwrap().ports, &target.0.ports);
            previous = &target.1;
        }
    }

    /// Clusters and endpoints are added, changed, removed and corrupted. An empty port update forces the oracle to
    /// rebuild.
    #[test]
    fn incremental_backend_updates_equal_a_rebuild(
        one in any::<prop::sample::Index>(),
        other in any::<prop::sample::Index>(),
        steps in prop::collection::vec((any::<prop::sample::Index>(), 0..8_u8), 1..20),
    ) {
        let (model, resources) = one.get(&MODELS);
        let mut without_endpoints = Model::clone(model);
        let emptied = without_endpoints.endpoints.keys().map(|key| portcullis_model::Endpoints { key: key.clone(), endpoints: vec![] });
        without_endpoints.endpoints = Arc::new(emptied.map(|empty| (empty.key.clone(), Arc::new(empty))).collect());
        let mut backends = [resources.clone(), encoded(&Arc::new(without_endpoints)), other.get(&MODELS).1.clone()].concat();
        backends.retain(|(kind, _)| matches!(kind, ResourceType::NativeCluster | ResourceType::NativeEndpoints));
        prop_assume!(!backends.is_empty());

        let [mut incremental, mut oracle] = [(); 2].map(|()| {
            let mut assembler = ModelAssembler::new();
            for kind in ResourceType::NATIVE {
                let of_kind = resources.iter().filter(|(other_kind, _)| *other_kind == kind).map(|(_, one)| one.clone());
                assembler.apply(kind, of_kind.collect(), &[]);
            }
            assembler.model().unwrap();
            assembler
        });
        for (which, operation) in steps {
            let (kind, one) = which.get(&backends).clone();
            // 0 removes the resource, 1 sends it with a corrupt body, and the rest send it intact.
            let (changed, removed) = match operation {
                0 => (vec![], vec![one.name]),
                1 => (vec![ReceivedResource { body: Vec::new(), ..one }], vec![]),
                _ => (vec![one], vec![]),
            };
            incremental.apply(kind, changed.clone(), &removed);
            oracle.apply(ResourceType::NativePort, Vec::new(), &[]);
            oracle.apply(kind, changed, &removed);
            let (model, rebuilt) = (incremental.model().unwrap(), oracle.model().unwrap());
            prop_assert_eq!((&model.ports, &model.clusters), (&rebuilt.ports, &rebuilt.clusters));
            prop_assert_eq!(&model.endpoints, &rebuilt.endpoints);
            prop_assert_eq!(incremental.awaits(), oracle.awaits());
        }
    }
}

/// Even for empty types: until their response arrives, they may have resources.
#[test]
fn a_first_model_waits_for_every_type() {
    let (model, resources) = &MODELS[0];
    let mut assembler = ModelAssembler::new();
    for (number, kind) in ResourceType::NATIVE.into_iter().rev().enumerate() {
        assert!(assembler.model().is_none(), "after {number} types");
        let of_kind =
            resources.iter().filter(|(other_kind, _)| *other_kind == kind).map(|(_, one)| one.clone());
        assert_eq!(assembler.apply(kind, of_kind.collect(), &[]), []);
    }
    assert_eq!(assembler.model().unwrap().ports, model.ports);
    assert_eq!(assembler.awaits(), None);
}
