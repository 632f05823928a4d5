//! Configuration changes, ports, draining, and the admin and log output.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use portcullis_proxy::{BindFailure, Drain};
use portcullis_testkit::model::with_malformed_extras;

use crate::support::{Backend, Client, Gateway, Rules, TEST_TIMEOUT, TestProxy, admin, eventually};

#[test]
fn a_route_change_applies_to_open_connections() {
    let (one, two) = (Backend::named("one"), Backend::named("two"));
    let gateway = |target| {
        Gateway::new()
            .http("", Rules::new().to("/", target))
            .backend("one", &[one.address])
            .backend("two", &[two.address])
            .model()
    };
    let mut running = TestProxy::start(&Gateway::to(one.address));
    let mut client = running.client();
    for _ in 0..20 {
        for name in ["one", "two"] {
            running.apply(&gateway(name));
            assert_eq!(client.get("a", "/").body, name);
        }
    }
}

/// Extras may hold a part of a protection, so the defaults are no substitute.
#[test]
fn a_rule_whose_extras_cannot_be_parsed_responds_500() {
    let backend = Backend::named("web");
    let rules = Rules::new().to("/valid", "web").to("/malformed", "web").options(with_malformed_extras());
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));

    assert_eq!(running.client().get("a", "/valid").status, 200);
    assert_eq!(running.client().get("a", "/malformed").status, 500);
}

#[test]
fn an_endpoint_change_applies_without_a_rule_change() {
    let (one, two) = (Backend::named("one"), Backend::named("two"));
    let gateway = Gateway::to(one.address);
    let mut running = TestProxy::start(&gateway);
    let mut client = running.client();
    assert_eq!(client.get("a", "/").body, "one");
    running.apply(&gateway.clone().backend("web", &[two.address]).model());
    assert_eq!(client.get("a", "/").body, "two");
    running.apply(&gateway.backend("web", &[]).model());
    assert_eq!(client.get("a", "/").status, 503);
}

#[test]
fn a_tunnel_survives_a_configuration_change() {
    let server = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n");
        let received = connection.read_exactly(2);
        connection.write(received);
    });
    let mut running = TestProxy::start(&Gateway::to(server.address));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n");
    assert_eq!(client.head().status, 101);
    running.apply(&Gateway::new().http("", Rules::new()).model());
    client.send("ok");
    assert_eq!(client.read_exactly(2), "ok");
}

/// A listening socket closes only when its port is removed, and connections in its accept queue are still served.
#[test]
fn a_removed_port_is_closed_and_can_be_added_again() {
    let backend = Backend::named("web");
    let gateway = Gateway::to(backend.address);
    let mut running = TestProxy::start(&gateway);
    let address = running.address();
    let mut open = running.client();
    assert_eq!(open.get("a", "/").status, 200);
    running.apply(&gateway.clone().at([127, 0, 0, 2]).model());
    eventually(|| TcpStream::connect(address).err());
    let response = open.get("a", "/");
    assert_eq!((response.status, response.header("connection")), (404, Some("close")));
    assert_eq!(Client::connect(running.bound[1].1).get("a", "/").body, "web");
}

#[test]
fn a_port_in_use_is_reported_and_bound_when_it_is_free() {
    let taken = std::net::TcpListener::bind(("127.0.0.3", 0)).unwrap();
    let address = taken.local_addr().unwrap();
    let backend = Backend::named("web");
    let mut model = portcullis_model::Model::clone(&Gateway::to(backend.address).model());
    let port = model.ports.pop_first().unwrap().1;
    model.ports.insert(portcullis_model::BindAddress::tcp(address.ip(), address.port()), port);
    let running = TestProxy::unconfigured(TestProxy::options());
    running.proxy.apply(&model.into());
    let report = running.reports.recv_timeout(TEST_TIMEOUT).unwrap();
    assert_eq!(report.result, Err(BindFailure::InUse));
    drop(taken);
    let report = running.reports.recv_timeout(TEST_TIMEOUT).unwrap();
    assert_eq!(report.result, Ok(address));
    assert_eq!(Client::connect(address).get("a", "/").body, "web");
}

#[test]
fn ready_after_the_first_configuration_and_not_while_draining() {
    let mut options = TestProxy::options();
    options.limits.drain_idle_timeout = Duration::from_millis(50);
    let mut running = TestProxy::unconfigured(options);
    let address = running.proxy.admin().unwrap();
    assert_eq!(admin(address, "/livez").0, 200);
    assert_eq!(admin(address, "/readyz").0, 503);
    let backend = Backend::named("web");
    running.apply(&Gateway::to(backend.address).model());
    assert_eq!(admin(address, "/readyz").0, 200);
    let mut client = running.client();
    assert_eq!(client.get("a", "/").status, 200);
    assert_eq!(client.get("a", "/").header("connection"), None);
    let counted = "portcullis_requests_total{reason=\"ok\"} 2\n";
    eventually(|| admin(address, "/metrics").1.contains(counted).then_some(()));
    assert!(running.proxy.drain(Drain { delay: Duration::ZERO, timeout: TEST_TIMEOUT }));
    assert_eq!(admin(address, "/readyz").0, 503);
    assert_eq!(client.read_rest(), "", "an idle connection ends");
    assert!(TcpStream::connect(running.address()).is_err(), "nothing is accepted any more");
}

/// Clients are served as before until load balancers have noticed the drain.
#[test]
fn connections_are_accepted_during_the_drain_delay() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let admin_address = running.proxy.admin().unwrap();
    let delay = Duration::from_secs(1);
    std::thread::scope(|scope| {
        let began = Instant::now();
        let drain = scope.spawn(|| running.proxy.drain(Drain { delay, timeout: TEST_TIMEOUT }));
        eventually(|| (admin(admin_address, "/readyz").0 == 503).then_some(()));
        let response = running.client().get("a", "/");
        if began.elapsed() < delay {
            assert_eq!((response.body.as_str(), response.header("connection")), ("web", None));
        }
        eventually(|| TcpStream::connect(running.address()).err());
        assert!(began.elapsed() >= delay);
        assert!(drain.join().unwrap());
    });
}

#[test]
fn an_in_flight_request_completes_and_then_its_connection_closes() {
    let (server, release) = Backend::late();
    let running = TestProxy::start(&Gateway::to(server.address));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    server.head();
    std::thread::scope(|scope| {
        let proxy = &running.proxy;
        let drain = scope.spawn(move || proxy.drain(Drain { delay: Duration::ZERO, timeout: TEST_TIMEOUT }));
        eventually(|| TcpStream::connect(running.address()).err());
        release.send(()).unwrap();
        let response = client.read_response();
        assert_eq!((response.body.as_str(), response.header("connection")), ("late", Some("close")));
        assert!(drain.join().unwrap());
    });
}

#[test]
fn requests_are_aborted_after_the_drain_timeout() {
    let server = Backend::silent();
    let running = TestProxy::start(&Gateway::to(server.address));
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    server.head();
    assert!(!running.proxy.drain(Drain { delay: Duration::ZERO, timeout: Duration::from_millis(100) }));
    drop(running);
    assert_eq!(client.read_rest(), "");
}

#[test]
fn the_access_log_says_why_a_request_failed() {
    use portcullis_proxy::{AccessLogFormat, AccessLogOptions};
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("access.log");
    let mut options = TestProxy::options();
    options.access_log = Some(AccessLogOptions { format: AccessLogFormat::Json, path: Some(path.clone()) });
    let running = TestProxy::with_options(
        &Gateway::new().http("", Rules::new().to("/", "web")).backend("web", &[]),
        options,
    );
    assert_eq!(running.client().get("a.test", "/x?y=1").status, 503);
    let line = eventually(|| std::fs::read_to_string(&path).ok().filter(|text| text.ends_with('\n')));
    let line: serde_json::Value = serde_json::from_str(line.trim()).unwrap();
    assert_eq!(line["reason"], "no_endpoint");
    assert_eq!(line["status"], 503);
    assert_eq!(line["path"], "/x?y=1");
    assert_eq!(line["listener"], "Gateway/default/gateway/listener-0");
    assert_eq!(line["route"], "HTTPRoute/default/route");
    assert_eq!(line["rule"], 0);
    assert_eq!(line["request_id"].as_str().unwrap().len(), 36);
}

/// Log rotation renames the file and requests a reopen. No line is lost in between.
#[test]
fn the_access_log_is_reopened_on_request_and_kept_when_that_fails() {
    use portcullis_proxy::{AccessLogFormat, AccessLogOptions};
    let folder = tempfile::tempdir().unwrap();
    let (path, moved) = (folder.path().join("access.log"), folder.path().join("access.log.1"));
    let mut options = TestProxy::options();
    options.access_log = Some(AccessLogOptions { format: AccessLogFormat::Text, path: Some(path.clone()) });
    let running = TestProxy::with_options(
        &Gateway::new().http("", Rules::new().to("/", "web")).backend("web", &[]),
        options,
    );
    let lines = |path: &std::path::Path| std::fs::read_to_string(path).unwrap().lines().count();
    let request_and_expect_lines = |path: &std::path::Path, count: usize| {
        assert_eq!(running.client().get("a.test", "/").status, 503);
        eventually(|| (lines(path) == count).then_some(()));
    };
    request_and_expect_lines(&path, 1);
    std::fs::rename(&path, &moved).unwrap();
    std::fs::create_dir(&path).unwrap();
    assert!(running.proxy.reopen_access_log().is_err());
    request_and_expect_lines(&moved, 2);
    std::fs::remove_dir(&path).unwrap();
    assert!(running.proxy.reopen_access_log().unwrap());
    request_and_expect_lines(&path, 1);
    assert_eq!(lines(&moved), 2);
}

#[test]
fn a_trusted_client_may_ask_how_its_request_was_handled() {
    use portcullis_model::HeaderName;
    let backend = Backend::named("web");
    let gateway = Gateway::to(backend.address);
    let request = "GET / HTTP/1.1\r\nHost: a\r\nX-Debug: 1\r\n\r\n";
    let mut options = TestProxy::options();
    options.debug_header = HeaderName::new("x-debug");
    assert_eq!(TestProxy::with_options(&gateway, options.clone()).send(request).header("x-debug"), None);
    options.trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
    let response = TestProxy::with_options(&gateway, options).send(request);
    let expected = format!("endpoint={}; attempts=1; reason=ok", backend.address);
    let debug_value = response.header("x-debug").unwrap();
    assert!(
        debug_value.contains(&expected) && debug_value.contains("route=HTTPRoute/default/route; rule=0"),
        "{debug_value}"
    );
    assert!(!backend.head().to_lowercase().contains("x-debug"));
}

#[test]
fn a_proxy_protocol_header_sets_the_client_address() {
    use crate::support::backend::header_values;
    let backend = Backend::named("web");
    let mut options = TestProxy::options();
    options.proxy_protocol_ports = vec![0];
    let running = TestProxy::with_options(&Gateway::to(backend.address), options);
    let request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
    let response = running.send(&format!("PROXY TCP4 192.0.2.7 127.0.0.1 4000 80\r\n{request}"));
    assert_eq!(response.status, 200);
    assert_eq!(header_values(&backend.head(), "x-forwarded-for"), ["192.0.2.7"]);
    let mut without = running.client();
    without.send(request);
    assert_eq!(without.read_rest(), "");
}

/// A PROXY header can claim any client address, so if trusted proxies are configured, only they may send one.
#[test]
fn a_proxy_protocol_header_from_an_untrusted_address_is_refused() {
    let backend = Backend::named("web");
    let mut options = TestProxy::options();
    options.proxy_protocol_ports = vec![0];
    options.trusted_proxies = vec!["127.0.0.1/32".parse().unwrap()];
    let request = "PROXY TCP4 192.0.2.7 127.0.0.1 4000 80\r\nGET / HTTP/1.1\r\nHost: a\r\n\r\n";
    assert_eq!(
        TestProxy::with_options(&Gateway::to(backend.address), options.clone()).send(request).status,
        200
    );
    backend.head();
    options.trusted_proxies = vec!["192.0.2.0/24".parse().unwrap()]; // the client address in the header
    let running = TestProxy::with_options(&Gateway::to(backend.address), options);
    let mut elsewhere = running.client();
    elsewhere.send(request);
    assert_eq!(elsewhere.read_rest(), "");
    assert!(backend.no_more_heads());
    let counted = "portcullis_refused_total{reason=\"untrusted_proxy\"} 1\n";
    eventually(|| running.metrics().contains(counted).then_some(()));
}
