//! An empty `allowedResponseHeaders` copies no header. Proxies up to 0.2.0 would copy all, so they must never serve it.

use ciborium::Value;
use portcullis_ads::ProxySupport;
use portcullis_model::{AuthProtocol, ExternalAuth, Filter, FilterKinds, HeaderName, ListenerFilters};

use super::first_release::{served_by, with_listener};
use super::*;
use crate::cbor;

fn auth(listed: &[&str]) -> ExternalAuth {
    let response_headers = listed.iter().map(|name| HeaderName::new(name).expect("a name")).collect();
    ExternalAuth {
        origin: origin("Service", 0),
        port: Some(80),
        cluster: cluster(0),
        protocol: AuthProtocol::Http { path_prefix: "/check".into(), response_headers },
        request_headers: Vec::new(),
        body_limit: 0,
        options: None,
    }
}

/// The proxies of the first release, of 0.2.0 and of this one.
pub(super) fn proxies() -> [ProxySupport; 3] {
    let filters = FilterKinds::ALL.iter().map(|kind| format!("portcullis.dev/filter/{kind}"));
    let features = ["trafficPolicies", "securityPolicies", "ingresses"]
        .map(|name| format!("portcullis.dev/feature/{name}"));
    let announced: Vec<String> = filters.chain(features).collect();
    [
        ProxySupport::from_announcement(&[]),
        ProxySupport::from_announcement(&announced),
        ProxySupport::with_filters(FilterKinds::ALL),
    ]
}

/// Asserts what each of [`proxies`] is sent for the filter, on a rule and on a listener. 200 stands for the filter itself.
#[track_caller]
fn assert_statuses(auth: &ExternalAuth, expected: [u16; 3]) {
    let filters = vec![Filter::Auth(auth.clone())];
    let rules = vec![Arc::new(Rule { filters, ..Rule::clone(&rule(0, 0, "/")) })];
    let on_rule = model(vec![Arc::new(Route { rules, ..Route::clone(&route(0)) })]);
    let status = |proxy| match &served_by(&on_rule, proxy).routes.first().expect("a route").rules[0].action {
        Action::Fail(failure) => failure.status,
        _ => 200,
    };
    assert_eq!(proxies().map(status), expected, "a rule with {:?}", auth.protocol);

    let on_listener = with_listener(|listener| listener.filters = ListenerFilters::Ask(vec![auth.clone()]));
    let status = |proxy| match &served_by(&on_listener, proxy).filters {
        ListenerFilters::Fail(failure) => failure.status,
        ListenerFilters::Ask(_) => 200,
    };
    assert_eq!(proxies().map(status), expected, "a listener with {:?}", auth.protocol);
}

#[test]
fn released_proxies_are_sent_500_for_an_empty_list() {
    assert_statuses(&auth(&[]), [500, 500, 200]);
    assert_statuses(&auth(&["x-user"]), [200; 3]);
}

#[test]
fn released_proxies_are_sent_500_for_a_path_prefix_whose_slash_they_would_drop() {
    let listing = auth(&["x-user"]);
    let response_headers = listing.listed_response_headers().to_vec();
    let protocol = AuthProtocol::Http { path_prefix: "/check/".into(), response_headers };
    assert_statuses(&ExternalAuth { protocol, ..listing }, [500, 500, 200]);
}

fn encoded(value: &impl serde::Serialize) -> Vec<u8> {
    let mut bytes = Vec::new();
    ciborium::into_writer(value, &mut bytes).expect("an encodable value");
    bytes
}

/// The name of the protocol in an encoded filter.
fn protocol_name(filter: &mut Value) -> &mut Value {
    let mut fields = filter.as_map_mut().expect("fields").iter_mut();
    let (_, protocol) = fields.find(|(name, _)| name.as_text() == Some("protocol")).expect("a protocol");
    &mut protocol.as_map_mut().expect("a variant")[0].0
}

/// A proxy that is rolled back reads its successor's saved resources, which no controller has adapted to it.
#[test]
fn an_empty_list_has_a_name_that_released_proxies_cannot_decode() {
    for (listed, name) in [(&[][..], "httpCopyingNone"), (&["x-user"][..], "http")] {
        let bytes = encoded(&auth(listed));
        let mut filter: Value = cbor::read(&bytes).expect("CBOR");
        assert_eq!(protocol_name(&mut filter).as_text(), Some(name));
        assert_eq!(cbor::read(&bytes), Ok(auth(listed)));
    }
}

#[test]
fn the_empty_list_of_a_released_controller_copies_nothing_either() {
    let mut filter: Value = cbor::read(&encoded(&auth(&[]))).expect("CBOR");
    *protocol_name(&mut filter) = "http".into();
    let decoded: ExternalAuth = cbor::read(&encoded(&filter)).expect("a filter");
    assert!(decoded.removes_returned_headers());
}
