//! A proxy that trusts every PROXY header serves no access control on a listener that trusts only some peers.

use portcullis_ads::{ProxySupport, ReceivedResource};
use portcullis_model::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, ClientNetworks, Filter, FilterKind,
    FilterKinds, L4Route, ListenerProtocol,
};

use super::*;
use crate::ModelAssembler;

/// A proxy of 0.2.0.
fn released() -> ProxySupport {
    let filters = FilterKind::VARIANTS.iter().map(|kind| format!("portcullis.dev/filter/{kind}"));
    let features = ["trafficPolicies", "securityPolicies", "ingresses"]
        .map(|name| format!("portcullis.dev/feature/{name}"));
    ProxySupport::from_announcement(&filters.chain(features).collect::<Vec<_>>())
}

fn current() -> ProxySupport {
    ProxySupport::with_filters(FilterKinds::ALL)
}

fn peers() -> Arc<ClientNetworks> {
    Arc::new(vec!["10.0.0.0/8".parse().unwrap()].into())
}

fn allow_list() -> Arc<AuthorizationRules> {
    let rule = AuthorizationRule {
        action: AuthorizationAction::Allow,
        client_networks: Some(vec!["192.0.2.0/24".parse().unwrap()].into()),
        ..AuthorizationRule::default()
    };
    Arc::new(AuthorizationRules {
        rules: vec![rule],
        default_action: AuthorizationAction::Deny,
        ..AuthorizationRules::default()
    })
}

/// Updates the translator with the listener and these peers. Returns the listener as a proxy serves it.
fn served(
    translator: &mut NativeTranslator,
    listener: &Listener,
    peers: Option<Arc<ClientNetworks>>,
    proxy: ProxySupport,
) -> Arc<Listener> {
    let mut listener = listener.clone();
    Arc::make_mut(&mut listener.client).proxy_protocol_peers = peers;
    let port = Arc::new(Port { listeners: vec![Arc::new(listener)].into() });
    let mut model = model(Vec::new());
    model.ports = model.ports.keys().map(|address| (*address, Arc::clone(&port))).collect();
    let snapshot = translator.update(&Arc::new(model));
    let mut assembler = ModelAssembler::new();
    for kind in ResourceType::NATIVE {
        let received = snapshot.of(kind).map(|one| Arc::clone(one).adapted_to(proxy)).map(|one| {
            ReceivedResource { name: one.name.to_string(), version: "1".into(), body: one.body.value.clone() }
        });
        assert_eq!(assembler.apply(kind, received.collect(), &[]), []);
    }
    let model = assembler.model().expect("a complete model");
    model.ports.values().flat_map(|port| &port.listeners).next().cloned().expect("a listener")
}

#[test]
fn only_rules_with_access_control_get_500_and_only_while_peers_are_restricted() {
    let guarded =
        Rule { filters: vec![Filter::AddressFilter(allow_list())], ..Rule::clone(&rule(0, 0, "/a")) };
    let rules = vec![Arc::new(guarded), rule(0, 1, "/b")];
    let listener = listener(vec![Arc::new(Route { rules, ..Route::clone(&route(0)) })]);
    let mut translator = NativeTranslator::new();
    for (peers, proxy, expected) in [
        (None, released(), [200, 200]),
        (Some(peers()), released(), [500, 200]),
        (Some(peers()), current(), [200, 200]),
        (None, released(), [200, 200]),
    ] {
        let served = served(&mut translator, &listener, peers.clone(), proxy);
        let statuses = served.routes.first().unwrap().rules.iter().map(|rule| match &rule.action {
            Action::Fail(failure) => failure.status,
            _ => 200,
        });
        assert_eq!(statuses.collect::<Vec<_>>(), expected, "{peers:?} {proxy:?}");
        assert_eq!(served.client.proxy_protocol_peers, peers);
    }
}

#[test]
fn an_l4_route_with_authorization_loses_its_backends() {
    let route = L4Route {
        origin: origin("TLSRoute", 0),
        age: Age::UNKNOWN,
        hostnames: vec![HostPattern::Any],
        backends: rule(0, 0, "/").backends().to_vec(),
        effective_policy: None,
        security_policy: None,
        authorization: Some(allow_list()),
    };
    let protocol = ListenerProtocol::TlsPassthrough(vec![Arc::new(route)]);
    let listener = Listener { protocol, ..Listener::clone(&listener(Vec::new())) };
    let mut translator = NativeTranslator::new();
    for (peers, proxy, expected) in
        [(None, released(), 1), (Some(peers()), released(), 0), (Some(peers()), current(), 1)]
    {
        let served = served(&mut translator, &listener, peers.clone(), proxy);
        assert_eq!(served.protocol.l4_routes()[0].backends.len(), expected, "{peers:?} {proxy:?}");
    }
}
