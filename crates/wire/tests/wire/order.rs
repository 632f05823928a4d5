//! In any order of arrival, a model is either complete or absent.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use portcullis_ads::{ReceivedResource, ResourceType};
use portcullis_model::Model;
use portcullis_wire::ModelAssembler;
use proptest::prelude::*;

use super::models::{Typed, encoded, examples, is_complete};

static MODELS: LazyLock<Vec<(Arc<Model>, Vec<Typed>)>> = LazyLock::new(|| {
    examples().into_iter().map(|(_, model)| (Arc::clone(&model), encoded(&model))).collect()
});

/// One addition, update or removal of a resource.
type Change = (ResourceType, String, Option<ReceivedResource>);

fn changes(from: &[Typed], to: &[Typed]) -> Vec<Change> {
    let by_name = |all: &[Typed]| -> BTreeMap<(ResourceType, String), ReceivedResource> {
        all.iter().map(|(kind, one)| ((*kind, one.name.clone()), one.clone())).collect()
    };
    let (from, to) = (by_name(from), by_name(to));
    let gone =
        from.keys().filter(|key| !to.contains_key(key)).map(|(kind, name)| (*kind, name.clone(), None));
    let new = to.iter().filter(|(key, one)| from.get(key) != Some(one));
    gone.chain(new.map(|((kind, name), one)| (*kind, name.clone(), Some(one.clone())))).collect()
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
        let mut assembly = ModelAssembler::new();
        let mut had: &[Typed] = &[];
        for (goal, order) in [one.get(models), other.get(models)].into_iter().zip(orders) {
            let mut changes = changes(had, &goal.1);
            // A deterministic shuffle, seeded by `order`.
            changes.sort_by_key(|(kind, name, _)| {
                name.bytes().fold(order ^ *kind as u64, |mixed, byte| {
                    (mixed ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3).rotate_left(17)
                })
            });
            for some in changes.chunks(batch) {
                for kind in ResourceType::NATIVE {
                    let of_kind = || some.iter().filter(|(of, ..)| *of == kind);
                    let changed = of_kind().filter_map(|(.., one)| one.clone()).collect();
                    let gone = of_kind().filter(|(.., one)| one.is_none()).map(|(_, name, _)| name.clone());
                    let gone: Vec<String> = gone.collect();
                    prop_assert_eq!(assembly.apply(kind, changed, &gone), []);
                }
                if let Some(model) = assembly.model() {
                    prop_assert!(is_complete(&model));
                }
            }
            // By now every type has had a response, even the empty ones.
            let model = assembly.model();
            prop_assert!(model.is_some(), "lacks {:?}", assembly.awaits());
            prop_assert_eq!(&model.unwrap().ports, &goal.0.ports);
            had = &goal.1;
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
        let mut moved = Model::clone(model);
        let emptied = moved.endpoints.keys().map(|key| portcullis_model::Endpoints { key: key.clone(), endpoints: vec![] });
        moved.endpoints = Arc::new(emptied.map(|none| (none.key.clone(), Arc::new(none))).collect());
        let mut backends = [resources.clone(), encoded(&Arc::new(moved)), other.get(&MODELS).1.clone()].concat();
        backends.retain(|(kind, _)| matches!(kind, ResourceType::NativeCluster | ResourceType::NativeEndpoints));
        prop_assume!(!backends.is_empty());

        let [mut following, mut oracle] = [(); 2].map(|()| {
            let mut assembly = ModelAssembler::new();
            for kind in ResourceType::NATIVE {
                let of_kind = resources.iter().filter(|(of, _)| *of == kind).map(|(_, one)| one.clone());
                assembly.apply(kind, of_kind.collect(), &[]);
            }
            assembly.model().unwrap();
            assembly
        });
        for (which, how) in steps {
            let (kind, one) = which.get(&backends).clone();
            let (changed, gone) = match how {
                0 => (vec![], vec![one.name]),
                1 => (vec![ReceivedResource { body: Vec::new(), ..one }], vec![]),
                _ => (vec![one], vec![]),
            };
            following.apply(kind, changed.clone(), &gone);
            oracle.apply(ResourceType::NativePort, Vec::new(), &[]);
            oracle.apply(kind, changed, &gone);
            let (model, rebuilt) = (following.model().unwrap(), oracle.model().unwrap());
            prop_assert_eq!((&model.ports, &model.clusters), (&rebuilt.ports, &rebuilt.clusters));
            prop_assert_eq!(&model.endpoints, &rebuilt.endpoints);
            prop_assert_eq!(following.awaits(), oracle.awaits());
        }
    }
}

/// Even for empty types: until their response arrives, they may have resources.
#[test]
fn a_first_model_waits_for_every_type() {
    let (model, resources) = &MODELS[0];
    let mut assembly = ModelAssembler::new();
    for (number, kind) in ResourceType::NATIVE.into_iter().rev().enumerate() {
        assert!(assembly.model().is_none(), "after {number} types");
        let of_kind = resources.iter().filter(|(of, _)| *of == kind).map(|(_, one)| one.clone());
        assert_eq!(assembly.apply(kind, of_kind.collect(), &[]), []);
    }
    assert_eq!(assembly.model().unwrap().ports, model.ports);
    assert_eq!(assembly.awaits(), None);
}
