//! Proxies of the first release do not know listeners' TLS defaults, so these are applied to the cluster.

use portcullis_model::{
    Alpn, BackendTlsDefaults, Curve, Hostname, InheritedTls, SignatureScheme, TlsOptions, TlsVersion, Trust,
    UpstreamName, UpstreamTls,
};
use serde::Deserialize;

use super::*;
use crate::body::ClusterBody;
use crate::cbor;

/// What that release reads of a cluster's options.
#[derive(Deserialize)]
struct FirstRelease {
    tls: BackendTlsDefaults,
}

fn with_tls_backend() -> Model {
    let tls = UpstreamTls {
        origin: origin("BackendTLSPolicy", 0),
        server_name: UpstreamName::Given(Hostname::new("a.test").expect("a valid value")),
        names: Vec::new(),
        trust: Trust::System,
        options: TlsOptions::default(),
        inherits: InheritedTls { versions: true, cipher_suites: true, curves: true, signature_schemes: true },
        alpn: None,
        identity: None,
    };
    let mut model = model(Vec::new());
    Arc::make_mut(&mut model.clusters)
        .insert(cluster(0), Arc::new(Cluster::new(cluster(0), Some(Arc::new(tls)))));
    model
}

/// The model with a listener for each of these defaults.
fn with_listeners(model: &Model, defaults: &[Option<&BackendTlsDefaults>]) -> Arc<Model> {
    let listeners = defaults.iter().enumerate().map(|(number, defaults)| {
        let mut listener = Listener::clone(&listener(vec![route(0)]));
        listener.id.name = number.to_string().into();
        listener.backend_tls = defaults.cloned().map(Arc::new);
        Arc::new(listener)
    });
    let port = Arc::new(Port { listeners: listeners.collect() });
    Arc::new(Model {
        ports: model.ports.keys().map(|at| (*at, Arc::clone(&port))).collect(),
        ..model.clone()
    })
}

#[test]
fn a_proxy_of_the_first_release_uses_no_weaker_tls_than_its_listeners_ask_for() {
    let tls_defaults = |min_version, curves: &[Curve], alpn| BackendTlsDefaults {
        options: TlsOptions { min_version, curves: curves.into(), ..TlsOptions::default() },
        alpn,
    };
    let strict = tls_defaults(TlsVersion::V1_3, &[Curve::P384, Curve::P256], Some(vec![Alpn::H2]));
    let unset = BackendTlsDefaults { options: TlsOptions::default(), alpn: None };
    let strictest_of_both = tls_defaults(TlsVersion::V1_3, &[Curve::P256], Some(vec![Alpn::H2]));
    let (model, mut translator) = (with_tls_backend(), NativeTranslator::new());
    let cases = [
        (&[None][..], &unset),
        (&[Some(&strict)], &strict),
        (&[None, Some(&strict)], &strictest_of_both),
        (&[None], &unset),
    ];
    for (defaults, expected) in cases {
        let snapshot = translator.update(&with_listeners(&model, defaults));
        let body = &snapshot.of(ResourceType::NativeCluster).next().expect("expected a cluster").body.value;
        let mut expected = expected.clone();
        expected.options.signature_schemes.retain(|scheme| *scheme != SignatureScheme::EcdsaSecp521r1Sha512);
        assert_eq!(cbor::read::<FirstRelease>(body).map(|read| read.tls), Ok(expected));
        let current = cbor::read::<ClusterBody>(body).map(|read| read.tls.map(|tls| tls.without_defaults()));
        assert_eq!(
            current,
            Ok(Some((TlsOptions::default(), None))),
            "later releases apply each listener's defaults"
        );
    }
}
