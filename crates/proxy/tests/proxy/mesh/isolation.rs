//! What a pod causes leaves from that pod, and changes nothing for another.

use std::sync::mpsc::channel;
use std::time::Duration;

use bytes::Bytes;
use portcullis_model::{
    CircuitBreaker, ClientSelector, Filter, LocalRateLimit, MirrorShare, RateLimitRule, RateLimitUnit, Retry,
    RetryLimit, RetryOptions, TrafficPolicy,
};

use super::*;
use crate::mirror::mirror;
use crate::support::model::origin;
use crate::traffic_policy::model_with;

/// The statuses of requests, each on a connection of its own.
fn statuses<const N: usize>(pods: [&Pod; N]) -> [u16; N] {
    pods.map(|pod| pod.connect(FRONTEND).get("a", "/").status)
}

/// An HTTP/2 backend that responds with the address that it sees and the number of the connection.
async fn http2_echo() -> SocketAddr {
    let listener = tokio::net::TcpListener::bind(ENDPOINT).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for number in 0..=u32::MAX {
            let (stream, peer) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut connection = h2::server::handshake(stream).await.unwrap();
                while let Some(Ok((_, mut respond))) = connection.accept().await {
                    let mut body = respond.send_response(http::Response::new(()), false).unwrap();
                    body.send_data(Bytes::from(format!("{} {number}", peer.ip())), true).unwrap();
                }
            });
        }
    });
    address
}

#[test]
#[ignore = "needs root and nftables"]
fn each_pod_has_its_own_http1_pool() {
    in_namespace(|| {
        let web = echo("web");
        let (_running, [shop, bank]) = start(&Gateway::to(web.address));
        for _ in 0..3 {
            assert_eq!([&shop, &bank].map(get), ["web 10.1.0.1", "web 10.1.0.2"]);
        }
        assert_eq!(web.connections(), 2);
    });
}

#[test]
#[ignore = "needs root and nftables"]
fn each_pod_has_its_own_http2_pool() {
    in_namespace(|| {
        run(async {
            let web = http2_echo().await;
            let service = Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[web]);
            let (_running, [shop, bank]) = start(&service);
            for (pod, expected) in [(&shop, "10.1.0.1 0"), (&bank, "10.1.0.2 1")].repeat(2) {
                assert_eq!(pod.connect_http2(FRONTEND).await.get("a", "/").await.body, expected);
            }
        });
    });
}

#[test]
#[ignore = "needs root and nftables"]
fn a_denied_pod_stays_denied_after_another_has_used_the_backend() {
    in_namespace(|| {
        let web = echo("web");
        let (_running, [shop, bank]) = start(&Gateway::to(web.address));
        bank.deny(web.address);
        assert_eq!(statuses([&shop, &bank, &shop, &bank]), [200, 503, 200, 503]);
    });
}

#[test]
#[ignore = "needs root and nftables"]
fn mirrors_and_retries_leave_from_the_pod_of_their_request() {
    in_namespace(|| {
        let (seen, peers) = channel();
        let failing = |name: &'static str| {
            let seen = seen.clone();
            Backend::scripted_at(ENDPOINT, move |connection| {
                while connection.request().is_some() {
                    seen.send(format!("{name} {}", connection.peer().ip())).unwrap();
                    connection.write("HTTP/1.1 500 Error\r\nContent-Length: 0\r\n\r\n");
                }
            })
        };
        let (web, copy) = (failing("web"), failing("copy"));
        let retry = Retry {
            codes: vec![500],
            attempts: 1,
            backoff: Duration::ZERO,
            options: RetryOptions::default(),
        };
        let rules = Rules::new().to("/", "web").filters(vec![mirror("copy", MirrorShare::ALL)]).retry(retry);
        let service =
            Gateway::new().http("", rules).backend("web", &[web.address]).backend("copy", &[copy.address]);
        let (_running, [shop, bank]) = start(&service);
        for (pod, ip) in [(&shop, "10.1.0.1"), (&bank, "10.1.0.2")].repeat(2) {
            assert_eq!(statuses([pod]), [500]);
            let mut requests = [(); 3].map(|()| peers.recv_timeout(TEST_TIMEOUT).unwrap());
            requests.sort();
            assert_eq!(requests, ["copy", "web", "web"].map(|name| format!("{name} {ip}")));
        }
    });
}

#[test]
#[ignore = "needs root and nftables"]
fn one_pods_failures_eject_nothing_for_another() {
    in_namespace(|| {
        let [a, b] = ["a", "b"].map(echo);
        let (running, [shop, bank]) = start(&Gateway::to(a.address).backend("web", &[a.address, b.address]));
        bank.deny(b.address);
        for _ in 0..12 {
            assert_eq!(get(&bank), "a 10.1.0.2");
        }
        let report = running.proxy.endpoints().read().unwrap();
        let ejected = report.backends[0].endpoints.iter().filter(|one| one.ejected_for_seconds.is_some());
        assert_eq!(ejected.map(|one| one.address.clone()).collect::<Vec<_>>(), [b.address.to_string()]);
        let mut bodies = [&shop, &shop].map(get);
        bodies.sort();
        assert_eq!(bodies, ["a 10.1.0.1", "b 10.1.0.1"]);
    });
}

#[test]
#[ignore = "needs root and nftables"]
fn each_pod_has_its_own_rate_limit_which_survives_a_reload() {
    in_namespace(|| {
        let rule = RateLimitRule {
            policy: origin("BackendTrafficPolicy", "policy"),
            index: 0,
            selector: ClientSelector::default(),
            requests: 2,
            unit: RateLimitUnit::Day,
            shadow_mode: false,
            response_headers: None,
        };
        let (web, limit) = (echo("web"), Filter::LocalRateLimit(LocalRateLimit { rules: vec![rule] }));
        let rules = Rules::new().to("/", "web").filters(vec![limit]);
        let service = || Gateway::new().http("", rules.clone()).backend("web", &[web.address]);
        let (running, [shop, bank]) = start(&service());
        assert_eq!(statuses([&shop, &shop, &shop, &bank]), [200, 200, 429, 200]);
        running.proxy.apply(&at_frontends(&service().model()));
        assert_eq!(statuses([&shop, &bank, &bank]), [429, 200, 429]);
    });
}

/// Leaves a request to `/hold` unanswered.
fn holding() -> Backend {
    Backend::scripted_at(ENDPOINT, |connection| {
        while let Some(head) = connection.request() {
            if !head.starts_with("GET /hold") {
                connection.respond("web");
            }
        }
    })
}

/// Checks that a pod with a request in progress gets 503 for another, and that the other pod does not.
fn assert_one_request_per_pod(web: &Backend, [shop, bank]: &[Pod; 2]) {
    let mut held = shop.connect(FRONTEND);
    held.send("GET /hold HTTP/1.1\r\nHost: a\r\n\r\n");
    web.head();
    assert_eq!(statuses([shop, bank]), [503, 200]);
    // A reset, because a client that has only closed its side may still wait for the response.
    socket2::SockRef::from(&held.stream).set_linger(Some(Duration::ZERO)).unwrap();
    drop(held);
    eventually(|| (statuses([shop]) == [200]).then_some(()));
}

#[test]
#[ignore = "needs root and nftables"]
fn each_pod_has_its_own_circuit_breaker() {
    in_namespace(|| {
        let breaker = CircuitBreaker {
            max_connections: 1,
            max_connections_per_endpoint: Some(1),
            max_pending_requests: 0,
            max_requests: 1,
            retries: RetryLimit::Fixed(1),
        };
        let policy = Arc::new(TrafficPolicy { circuit_breaker: Some(breaker), ..TrafficPolicy::default() });
        let web = holding();
        let model = model_with(&Gateway::to(web.address), |cluster| cluster.policy = Arc::clone(&policy));
        let (_running, pods) = start_with(&model, options());
        assert_one_request_per_pod(&web, &pods);
    });
}

#[test]
#[ignore = "needs root and nftables"]
fn upstream_connections_are_limited_for_each_pod() {
    in_namespace(|| {
        let (web, mut options) = (holding(), options());
        options.limits.pod_upstream_connections = 1;
        let (_running, pods) = start_with(&Gateway::to(web.address).model(), options);
        assert_one_request_per_pod(&web, &pods);
    });
}

#[test]
#[ignore = "needs root and nftables"]
fn client_connections_are_limited_for_each_pod() {
    in_namespace(|| {
        let (web, mut options) = (echo("web"), options());
        options.limits.pod_connections = 1;
        let (running, [shop, bank]) = start_with(&Gateway::to(web.address).model(), options);
        let mut first = shop.connect(FRONTEND);
        assert_eq!(first.get("a", "/").status, 200);
        assert_eq!(shop.connect(FRONTEND_V6).read_rest(), "");
        assert_eq!(statuses([&bank]), [200]);
        drop(first);
        eventually(|| (running.proxy.open_connections() == 0).then_some(()));
        assert_eq!(statuses([&shop]), [200]);
    });
}
