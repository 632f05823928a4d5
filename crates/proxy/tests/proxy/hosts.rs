//! The Host that backends and mirrors receive: the client's, unless a filter changes it.
//!
//! A backend whose name ends in `-h2c` is reached over HTTP/2.

use std::sync::mpsc::Receiver;

use h2::server::Builder;
use http::Request;
use portcullis_model::{
    Filter, HeaderModifier, HeaderName, HeaderValue, Hostname, Mirror, MirrorShare, RewriteUrl,
};

use crate::support::backend::header_values;
use crate::support::http2::{Http2, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::{cluster_key, origin, protocol_of};
use crate::support::{Backend, Gateway, Rules, TEST_TIMEOUT, TestProxy};

/// An HTTP/2 backend, and the `:authority` values that it receives.
fn http2_backend() -> (Http2Backend, Receiver<String>) {
    let (sender, authorities) = std::sync::mpsc::channel();
    let backend = Http2Backend::handling(&Builder::new(), move |incoming: IncomingRequest| {
        let sender = sender.clone();
        async move {
            assert_eq!(incoming.request.headers().get("host"), None);
            sender.send(incoming.request.uri().authority().unwrap().to_string()).unwrap();
            incoming.respond("");
        }
    });
    (backend, authorities)
}

/// The Host that each backend and mirror receives when a client of either HTTP version requests `host`. Repeats are
/// removed, so the result has one element if all agree.
fn received_hosts(host: &str, filters: &[Filter]) -> Vec<String> {
    let (web, copy) = (Backend::named("web"), Backend::named("copy"));
    let (web2, web2_hosts) = http2_backend();
    let (copy2, copy2_hosts) = http2_backend();
    let mirror = |name: &str| {
        let (origin, cluster) = (origin("Service", name), cluster_key(name, protocol_of(name)));
        Filter::Mirror(Mirror { host: None, origin, port: Some(80), cluster, share: MirrorShare::ALL })
    };
    let filters = [filters, &[mirror("copy"), mirror("copy-h2c")]].concat();
    let rules = Rules::new().to("/1", "web").filters(filters.clone()).to("/2", "web-h2c").filters(filters);
    let gateway = Gateway::new()
        .http("", rules)
        .backend("web", &[web.address])
        .backend("web-h2c", &[web2.address])
        .backend("copy", &[copy.address])
        .backend("copy-h2c", &[copy2.address]);
    let running = TestProxy::start(&gateway);
    for path in ["/1", "/2"] {
        assert_eq!(running.client().get(host, path).status, 200);
        run(async {
            let request = Request::get(format!("http://{host}{path}")).body(()).unwrap();
            let mut client = Http2::connect(running.address()).await;
            assert_eq!(client.send(request).await.unwrap().status(), 200);
        });
    }
    let http1_hosts = |backend: &Backend, count| -> Vec<String> {
        (0..count).map(|_| header_values(&backend.head(), "host").join(" and ")).collect()
    };
    let http2_hosts = |authorities: &Receiver<String>, count| -> Vec<String> {
        (0..count).map(|_| authorities.recv_timeout(TEST_TIMEOUT).unwrap()).collect()
    };
    let mut all = [
        http1_hosts(&web, 2),
        http2_hosts(&web2_hosts, 2),
        http1_hosts(&copy, 4),
        http2_hosts(&copy2_hosts, 4),
    ]
    .concat();
    all.dedup();
    all
}

fn rewrite(hostname: &str) -> Filter {
    Filter::Rewrite(RewriteUrl { hostname: Hostname::new(hostname), path: None })
}

fn set(value: &str) -> Filter {
    let field = (HeaderName::new("host").unwrap(), HeaderValue::new(value.as_bytes()).unwrap());
    Filter::RequestHeaders(HeaderModifier { set: vec![field], ..HeaderModifier::default() })
}

/// The port is ignored for matching, and forwarded. A mirrored request's Host gets no suffix.
#[test]
fn host_is_forwarded_and_mirrored_as_it_came() {
    for host in ["a.test", "a.test:8082", "A.Test", "127.0.0.1:80", "[::1]:80"] {
        assert_eq!(received_hosts(host, &[]), [host]);
    }
}

/// HTTPURLRewriteFilter.hostname. A RequestHeaderModifier that sets Host is equivalent.
#[test]
fn a_rewritten_host_reaches_backends_and_mirrors_of_every_version() {
    assert_eq!(received_hosts("a.test:8082", &[rewrite("inside.test")]), ["inside.test"]);
    assert_eq!(received_hosts("a.test:8082", &[set("inside.test:81")]), ["inside.test:81"]);
}
