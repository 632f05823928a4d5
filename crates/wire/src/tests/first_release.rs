//! Proxies of the first release are sent nothing that they cannot decode or would serve less guarded than they did.

use std::collections::BTreeMap;

use portcullis_ads::{FIRST_RELEASE_FILTERS, ProxySupport, ReceivedResource};
use portcullis_model::{
    AccessLog, CaBundle, CaSet, ClientMode, ClientValidation, FilterKind, FilterKinds, Hostname,
    ListenerProtocol, LogFormat, LogSubject, PathRank, PathSource, RuleOptions, TlsOptions, TlsServer, Trust,
    UpstreamName, UpstreamTls,
};
use portcullis_testkit::CertAndKey;
use serde::Deserialize;

use super::*;
use crate::{ModelAssembler, cbor};

/// That release's `UpstreamName`, within its cluster.
#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum OldName {
    Given(Hostname),
    OfEndpoints(BTreeMap<EndpointAddress, Hostname>),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OldTls {
    server_name: OldName,
}

#[derive(Deserialize)]
struct OldCluster {
    tls: OldTls,
}

pub(super) fn sent(model: &Model, kind: ResourceType, proxy: ProxySupport) -> Vec<ReceivedResource> {
    let mut translator = NativeTranslator::new();
    let resources = translator.update(&Arc::new(model.clone())).of(kind).filter(|one| one.is_sent_to(proxy));
    let resources = resources.map(|one| Arc::clone(one).adapted_to(proxy));
    resources
        .map(|one| ReceivedResource {
            name: one.name.to_string(),
            version: "1".into(),
            body: one.body.value.clone(),
        })
        .collect()
}

/// The listener that a proxy with these filters serves.
fn served(model: &Model, supported: FilterKinds) -> Arc<Listener> {
    served_by(model, ProxySupport::with_filters(supported))
}

pub(super) fn served_by(model: &Model, proxy: ProxySupport) -> Arc<Listener> {
    let mut assembler = ModelAssembler::new();
    for kind in ResourceType::NATIVE {
        assert_eq!(assembler.apply(kind, sent(model, kind, proxy), &[]), []);
    }
    let model = assembler.model().expect("a complete model");
    model.ports.values().flat_map(|port| &port.listeners).next().cloned().expect("a listener")
}

pub(super) fn with_listener(change: impl FnOnce(&mut Listener)) -> Model {
    let (mut model, mut listener) = (model(Vec::new()), listener(vec![route(0)]));
    change(Arc::make_mut(&mut listener));
    let port = Arc::new(Port { listeners: vec![listener].into() });
    model.ports = model.ports.keys().map(|address| (*address, Arc::clone(&port))).collect();
    model
}

#[test]
fn a_backend_that_is_verified_for_each_requests_host_gets_500() {
    let tls = UpstreamTls {
        origin: origin("Backend", 0),
        server_name: UpstreamName::OfRequest,
        names: Vec::new(),
        trust: Trust::System,
        options: TlsOptions::default(),
        inherits: Default::default(),
        alpn: None,
        identity: None,
    };
    let mut model = model(vec![route(0)]);
    Arc::make_mut(&mut model.clusters)
        .insert(cluster(0), Arc::new(Cluster::new(cluster(0), Some(Arc::new(tls)))));
    let old_name = |supported| {
        let clusters = sent(&model, ResourceType::NativeCluster, ProxySupport::with_filters(supported));
        cbor::read::<OldCluster>(&clusters[0].body).ok().map(|cluster| cluster.tls.server_name)
    };
    assert_eq!(old_name(FilterKinds::ALL), None);
    assert_eq!(old_name(FIRST_RELEASE_FILTERS), Some(OldName::OfEndpoints(BTreeMap::new())));
    let target = |supported| {
        served(&model, supported).routes.first().expect("a route").rules[0].backends()[0].target.clone()
    };
    assert_eq!(target(FilterKinds::ALL), Target::Cluster(cluster(0)));
    assert!(matches!(target(FIRST_RELEASE_FILTERS), Target::Fail(failure) if failure.status == 500));
}

#[test]
fn operators_have_their_short_names() {
    let format = |text| LogFormat::text(text).expect("a valid format");
    let model = with_listener(|listener| {
        let (subject, format) = (LogSubject::Requests, format("%REQUEST_HEADER(a)% %RESPONSE_HEADER(b):3%"));
        let log =
            AccessLog { subject, format, conditions: Vec::new(), files: Vec::new(), services: Vec::new() };
        listener.access_logs = [log].into();
    });
    assert_eq!(served(&model, FIRST_RELEASE_FILTERS).access_logs[0].format, format("%REQ(a)% %RESP(b):3%"));
}

#[test]
fn client_validation_is_enforced_or_handshakes_fail() {
    let identity = CertAndKey::self_signed(&["a.test"]);
    let bundle =
        CaBundle::parse(origin("ConfigMap", 0), identity.certificate.as_bytes()).expect("a certificate");
    let authorities = Arc::new(CaSet::new(vec![Arc::new(bundle)]).expect("a CA"));
    for (mode, is_pinned, is_served) in [
        (ClientMode::AllowValidOnly, false, true),
        (ClientMode::AllowValidOnly, true, false),
        (ClientMode::VerifyIfGiven, false, false),
        (ClientMode::RequireAny, false, false),
    ] {
        let mut clients =
            ClientValidation { mode, authorities: Arc::clone(&authorities), checks: Arc::default() };
        Arc::make_mut(&mut clients.checks).certificate_hashes.extend(is_pinned.then_some([1; 32]));
        let certificates = vec![identity.to_model(origin("Secret", 0))];
        let server = TlsServer {
            by_host: Arc::default(),
            certificates,
            options: TlsOptions::default(),
            clients: Some(Arc::new(clients)),
        };
        let model =
            with_listener(|listener| listener.protocol = ListenerProtocol::Https(Some(Arc::new(server))));
        let listener = served(&model, FIRST_RELEASE_FILTERS);
        let enforced =
            listener.protocol.tls().map(|server| server.clients.as_ref().map(|clients| clients.mode));
        assert_eq!(enforced, is_served.then_some(Some(mode)), "{mode:?}, pinned: {is_pinned}");
    }
}

#[test]
fn a_proxy_without_origin_labels_gets_plain_globs() {
    use portcullis_model::{Cors, Filter, ListOrWildcard, OriginGlob, Origins};
    let cors = |origins: fn(Vec<OriginGlob>) -> Origins| {
        vec![Filter::Cors(Cors {
            origins: origins(vec![OriginGlob::new("https://*.a.test")]),
            credentials: true,
            methods: ListOrWildcard::All,
            request_headers: ListOrWildcard::All,
            exposed_headers: ListOrWildcard::All,
            max_age: None,
        })]
    };
    let rules = vec![Arc::new(Rule { filters: cors(Origins::LabelGlobs), ..Rule::clone(&rule(0, 0, "/")) })];
    let model = model(vec![Arc::new(Route { rules, ..Route::clone(&route(0)) })]);
    let filters = |proxy| served_by(&model, proxy).routes.first().expect("a route").rules[0].filters.clone();
    let names: Vec<_> =
        FilterKind::VARIANTS.iter().map(|kind| format!("portcullis.dev/filter/{kind}")).collect();
    assert_eq!(filters(ProxySupport::from_announcement(&names)), cors(Origins::Globs));
    assert_eq!(filters(ProxySupport::with_filters(FilterKinds::ALL)), cors(Origins::LabelGlobs));
}

#[test]
fn a_rule_of_an_ingress_gets_500_from_the_proxies_of_both_releases() {
    let path_rank = Some(PathRank { length: 0, source: PathSource::Implied });
    let options = Some(Arc::new(RuleOptions { path_rank, ..RuleOptions::default() }));
    let rules = vec![Arc::new(Rule { options, ..Rule::clone(&rule(0, 0, "/")) })];
    let model = model(vec![Arc::new(Route { rules, ..Route::clone(&route(0)) })]);
    let status = |proxy| match &served_by(&model, proxy).routes.first().expect("a route").rules[0].action {
        Action::Fail(failure) => failure.status,
        _ => 200,
    };
    let of_second = FilterKind::VARIANTS[..26].iter().map(|kind| format!("portcullis.dev/filter/{kind}"));
    let [first, second] =
        [Vec::new(), of_second.collect()].map(|names| ProxySupport::from_announcement(&names));
    assert_eq!([first, second, ProxySupport::with_filters(FilterKinds::ALL)].map(status), [500, 500, 200]);
}
