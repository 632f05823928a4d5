//! The statistics that the controller reads from an Envoy, whose pod a tenant may control.

use std::sync::{Arc, LazyLock};

use portcullis_controller::decode_envoy_statistics;
use portcullis_model::Ports;
use portcullis_resolve::{Engine, Resolver};
use portcullis_store::{Change, Store};

static PORTS: LazyLock<Arc<Ports>> = LazyLock::new(|| {
    let mut store = Store::new();
    store.apply(portcullis_files::load(&[crate::MANIFESTS.into()]).objects.into_iter().map(Change::Put));
    let engine = Engine { assume_bound: true, ..Engine::envoy_from_files() };
    Arc::new(Resolver::new(engine, &store).resolved().model.ports.clone())
});

/// Memory is bounded by the input, and reading the same statistics again counts nothing.
pub(crate) fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let decode = || decode_envoy_statistics(&text, Arc::clone(&PORTS));
    let Some(report) = decode() else { return };
    assert!(report.traffic.series.len() <= text.lines().count());
    for series in decode().unwrap().since(&report).traffic.series {
        assert_eq!(series.totals.requests(), 0);
    }
}
