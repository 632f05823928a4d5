//! After any edits, a remote native proxy that is updated incrementally has what a new one would get.

use std::sync::Arc;

use portcullis_ads::{
    Audience, LocalStream, Node, ReceivedResource, ResourceCache, ResourceType, Server, Snapshot,
    SnapshotUpdate, Update,
};
use portcullis_model::{
    Endpoint, EndpointAddress, Hints, Locality, Model, TrafficPolicy, UpstreamScope, ZoneAwareness,
};
use portcullis_resolution_testing::universe::{self, Edit, runner_for};
use portcullis_resolve::{Engine, Resolver};
use portcullis_store::Store;
use portcullis_wire::{ModelAssembler, NativeTranslator};
use portcullis_workspace::random;
use proptest::prelude::*;

/// The number of edit sequences and their length.
const RUNS: u32 = 64;
const EDITS: usize = 40;

/// What follows an edit.
#[derive(Clone, Copy, Debug)]
enum Delivery {
    /// The controller translates this edit together with the next.
    Batched,
    /// The proxy reads only this many responses, so it skips versions.
    Partial(usize),
    Complete,
    /// The stream breaks before the proxy has read anything.
    Reconnected,
    /// The proxy connects to a controller that has just started.
    Restarted,
}

fn delivery() -> impl Strategy<Value = Delivery> {
    prop_oneof![
        6 => Just(Delivery::Complete),
        2 => Just(Delivery::Batched),
        3 => (0..4_usize).prop_map(Delivery::Partial),
        1 => Just(Delivery::Reconnected),
        1 => Just(Delivery::Restarted),
    ]
}

/// Settings that depend on the locality, which the universe hardly has.
#[derive(Clone, Copy, Debug)]
struct Topology {
    /// The index of the cluster with zone-aware routing.
    zone_aware: usize,
    /// One bit per backend: whether it has an endpoint for the proxy's zone and one for another.
    hinted: u8,
}

fn topology() -> impl Strategy<Value = Topology> {
    (0..8_usize, prop_oneof![Just(0), any::<u8>()])
        .prop_map(|(zone_aware, hinted)| Topology { zone_aware, hinted })
}

/// Where the proxy runs.
fn locality() -> Locality {
    Locality { zone: Some("a".into()), node: Some("n".into()) }
}

struct Controller {
    translator: NativeTranslator,
    server: Server,
}

impl Controller {
    fn start() -> Controller {
        let mut translator = NativeTranslator::new();
        translator.set_localities([&locality()]);
        Controller { translator, server: Server::new().0 }
    }

    /// Publishes the proxy's snapshot and returns it, once it is seen to equal a fresh translation.
    fn publish(&mut self, model: &Arc<Model>) -> Snapshot {
        let mut fresh = NativeTranslator::new();
        let common = self.translator.update(model).clone();
        assert_eq!(&common, fresh.update(model));
        fresh.set_localities([&locality()]);
        let local = self.translator.snapshot_in(&locality());
        assert_eq!(local, fresh.snapshot_in(&locality()));
        let snapshot = local.unwrap_or(common);
        self.server.update(SnapshotUpdate::new(Audience::Everyone, Arc::new(snapshot.clone())));
        snapshot
    }

    fn connect(&self, proxy: &Proxy) -> LocalStream {
        LocalStream::open(&self.server, Node::default(), proxy.cache.versions())
    }
}

#[derive(Default)]
struct Proxy {
    cache: ResourceCache,
    assembler: ModelAssembler,
    /// Gets the same responses, and rebuilds its model after each.
    oracle: ModelAssembler,
}

impl Proxy {
    fn read(&mut self, stream: &mut LocalStream, responses: usize) {
        for response in std::iter::from_fn(|| stream.next_response()).take(responses) {
            let Update { kind, changed, removed, .. } = Update::from_response(response).unwrap();
            changed.iter().for_each(|resource| self.cache.put(kind, resource));
            removed.iter().for_each(|name| self.cache.remove(kind, name));
            assert_eq!(self.assembler.apply(kind, changed.clone(), &removed), []);
            self.oracle.apply(ResourceType::NativeSecret, Vec::new(), &[]); // forces the rebuild
            self.oracle.apply(kind, changed, &removed);
            assert_same_model(
                &mut self.assembler,
                &mut self.oracle,
                &format!("after a response of {kind:?}"),
            );
        }
    }

    fn assert_has(&mut self, snapshot: &Snapshot) {
        let mut fresh = ModelAssembler::default();
        for kind in ResourceType::NATIVE {
            let published = snapshot.of(kind).map(|resource| ReceivedResource::from(&**resource));
            assert_eq!(self.cache.of(kind).collect::<Vec<_>>(), published.collect::<Vec<_>>(), "{kind:?}");
            assert_eq!(fresh.apply(kind, self.cache.of(kind).collect(), &[]), []);
        }
        assert_eq!(self.assembler.awaits(), None);
        assert_same_model(&mut self.assembler, &mut fresh, "beside a proxy that has just started");
    }
}

fn assert_same_model(one: &mut ModelAssembler, other: &mut ModelAssembler, when: &str) {
    let [one, other] = [one, other].map(|assembler| {
        let model = assembler.model()?;
        Some((model.ports.clone(), Arc::clone(&model.clusters), Arc::clone(&model.endpoints)))
    });
    assert_eq!(one, other, "{when}");
}

/// The model of the first fleet, if there is one, with a topology.
fn served(model: &Model, topology: Topology) -> Arc<Model> {
    let fleet = model.fleets.keys().next().and_then(|fleet| model.of_fleet(fleet));
    let mut served = fleet.unwrap_or_else(|| model.clone());
    if let Some((key, cluster)) = model.clusters.iter().nth(topology.zone_aware) {
        let zones = Some(ZoneAwareness::PreferLocal { min_endpoints: 1, percent: 100, force_from: None });
        let mut cluster = Arc::clone(cluster);
        Arc::make_mut(&mut cluster).policy = Arc::new(TrafficPolicy { zones, ..TrafficPolicy::default() });
        Arc::make_mut(&mut served.clusters).insert(key.clone(), cluster);
    }
    let endpoint = |(port, zone): (u16, &str)| Endpoint {
        hints: Hints { zones: vec![zone.into()], nodes: Vec::new() },
        ..Endpoint::ready(EndpointAddress::Socket(([192, 0, 2, 1], port).into()))
    };
    for (bit, (key, all)) in (0..u8::BITS).zip(model.endpoints.iter()) {
        if topology.hinted & (1 << bit) != 0 {
            let mut all = Arc::clone(all);
            Arc::make_mut(&mut all).endpoints =
                [(u16::from(topology.hinted % 3) + 1, "a"), (4, "b")].map(endpoint).into();
            Arc::make_mut(&mut served.endpoints).insert(key.clone(), all);
        }
    }
    Arc::new(served)
}

fn check(engine: Engine, steps: Vec<(Edit, Topology, Delivery)>) {
    let mut store = Store::new();
    store.apply(universe::initial_objects());
    let mut resolver = Resolver::new(engine.assuming_bound(), &store);
    let (mut controller, mut proxy) = (Controller::start(), Proxy::default());
    let mut stream = controller.connect(&proxy);
    for (edit, topology, delivery) in steps {
        let changes = store.apply(edit.changes().unwrap_or_default());
        resolver.update(&store, &changes);
        match delivery {
            Delivery::Batched => continue,
            Delivery::Restarted => controller = Controller::start(),
            _ => {}
        }
        let snapshot = controller.publish(&served(&resolver.resolved().model, topology));
        if matches!(delivery, Delivery::Reconnected | Delivery::Restarted) {
            stream = controller.connect(&proxy);
        }
        if let Delivery::Partial(responses) = delivery {
            proxy.read(&mut stream, responses);
        } else {
            proxy.read(&mut stream, usize::MAX);
            proxy.assert_has(&snapshot);
        }
    }
}

/// At each of three stages: the translation, the deltas on the stream, and the proxy's model.
#[test]
fn incremental_updates_equal_a_fresh_translation() {
    check_edits(universe::edit(), RUNS);
}

#[test]
fn incremental_updates_of_ingresses_equal_a_fresh_translation() {
    check_edits(universe::edit_with_ingresses(), RUNS / 3);
}

fn check_edits(edit: impl Strategy<Value = Edit>, runs: u32) {
    let steps = prop::collection::vec((edit, topology(), delivery()), 1..EDITS);
    let result = runner_for(random::cases(runs)).run(&(any::<bool>(), steps), |(has_fleets, steps)| {
        match has_fleets {
            true => check(Engine::native_fleets(UpstreamScope::Anywhere), steps),
            false => check(Engine::native_from_files(), steps),
        }
        Ok(())
    });
    result.unwrap();
}
