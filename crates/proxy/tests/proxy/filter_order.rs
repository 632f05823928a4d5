//! `EnvoyProxy.filterOrder` on the native engine.

use std::sync::Arc;

use portcullis_model::{
    Cors, Filter, FilterMove, FilterPlace, ListOrWildcard, ListenerOptions, Model, Origins, Port,
};

use crate::auth::{auth, echo_backend, responding};
use crate::compression::compression;
use crate::support::{Gateway, Rules, TestProxy};

/// The same model with one filter moved before another. Its routes stay the same allocations.
pub(crate) fn with_filter_moved(model: &Model, filter: &str, before: &str) -> Arc<Model> {
    let name = |short: &str| Arc::from(format!("envoy.filters.http.{short}"));
    let filter_order = vec![FilterMove { filter: name(filter), place: FilterPlace::Before(name(before)) }];
    let options = Arc::new(ListenerOptions { filter_order, ..ListenerOptions::default() });
    let mut model = model.clone();
    for port in model.ports.values_mut() {
        let listeners = port.listeners.iter().cloned().map(|mut listener| {
            Arc::make_mut(&mut listener).tuning = Arc::clone(&options);
            listener
        });
        *port = Arc::new(Port { listeners: listeners.collect() });
    }
    Arc::new(model)
}

#[test]
fn moving_a_filter_changes_which_requests_and_replies_it_sees() {
    let service = responding("HTTP/1.1 401 No\r\nContent-Length: 30\r\n\r\nthirty bytes of text, exactly.");
    let web = echo_backend();
    let cors = Filter::Cors(Cors {
        origins: Origins::Any,
        credentials: false,
        methods: ListOrWildcard::All,
        request_headers: ListOrWildcard::All,
        exposed_headers: ListOrWildcard::All,
        max_age: Some(5),
    });
    let rules = Rules::new().to("/", "web").filters(vec![compression(), Filter::Auth(auth()), cors]);
    let gateway =
        Gateway::new().http("", rules).backend("web", &[web.address]).backend("auth", &[service.address]);
    let model = gateway.model();
    let mut running = TestProxy::start(&gateway);
    let head = |running: &TestProxy, start: &str| {
        let mut client = running.client();
        client.send(format!("{start}Host: a\r\nOrigin: https://b\r\nAccept-Encoding: gzip\r\n\r\n"));
        let head = client.head();
        (head.status, head.header("content-encoding").is_some())
    };
    let (get, preflight) =
        ("GET / HTTP/1.1\r\n", "OPTIONS / HTTP/1.1\r\nAccess-Control-Request-Method: GET\r\n");
    assert_eq!([head(&running, get), head(&running, preflight)], [(401, false), (200, false)]);

    running.apply(&with_filter_moved(&model, "compressor", "ext_authz"));
    assert_eq!([head(&running, get), head(&running, preflight)], [(401, true), (200, false)]);

    running.apply(&with_filter_moved(&model, "ext_authz", "cors"));
    assert_eq!([head(&running, get), head(&running, preflight)], [(401, false), (401, false)]);
    assert!(web.no_more_heads());
}
