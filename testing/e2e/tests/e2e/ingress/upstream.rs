//! How requests reach a backend: buffered bodies, retries, timeouts, and responses that are not passed on.

use std::io::Read;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{http_gateway, ingress, ingress_class, service};
use portcullis_e2e::{Case, Engine, Engines, echo};

use super::{SNIPPETS, backends, get, start};

/// Sends a POST in two chunks. Returns what the backend received.
fn post_chunks(
    engines: &Engines,
    engine: Engine,
    target: &str,
    content_type: &str,
    half: &str,
) -> Option<echo::Request> {
    let mut connection = Connection::open(engines.address(engine)).unwrap();
    let head = format!(
        "POST {target} HTTP/1.1\r\nhost: a.test\r\ncontent-type: {content_type}\r\ntransfer-encoding: chunked\r\n\r\n"
    );
    let chunk = format!("{:x}\r\n{half}\r\n", half.len());
    connection.send(format!("{head}{chunk}{chunk}0\r\n\r\n").as_bytes()).unwrap();
    echo::received(&connection.receive("POST").unwrap())
}

#[test]
fn a_body_without_a_length_gets_one_if_it_fits_the_buffer() {
    let objects = [
        ingress("a", &[], &["Prefix a.test/ app"]),
        ingress("b", &[("proxy-request-buffering", "off")], &["Prefix a.test/off app"]),
        ingress("c", &[("proxy-body-size", "0")], &["Prefix a.test/any app"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    let large = "x".repeat(5 << 20);
    // The lengths that the backend gets from the native proxy and from Envoy.
    let cases = [
        ("/", "text/plain", "abc", [Some("6"), Some("6")]),
        ("/", "application/grpc", "abc", [None, None]),
        ("/off", "text/plain", "abc", [None, None]),
        ("/any", "text/plain", "abc", [Some("6"), None]),
        ("/any", "text/plain", large.as_str(), [Some("10485760"), None]),
    ];
    for (target, content_type, half, lengths) in cases {
        for (engine, length) in [Engine::Native, Engine::Envoy].into_iter().zip(lengths) {
            let case = format!("{engine:?}: {} bytes of {content_type} to {target}", 2 * half.len());
            let received = post_chunks(&engines, engine, target, content_type, half).expect(&case);
            assert_eq!(received.header("content-length").as_deref(), length, "{case}");
            assert!(received.body == half.repeat(2), "{case}");
        }
    }
}

#[test]
fn an_upload_that_cannot_be_spooled_arrives_whole_in_chunks_and_is_reported() {
    let disk = tempfile::tempdir().unwrap();
    let directory = format!("--spool-dir={}", disk.path().display());
    let missing = format!("{directory}/missing");
    let yaml = backends()
        + &ingress_class(&[])
        + &ingress("a", &[("proxy-body-size", "0")], &["Prefix a.test/ app"]);
    // No part of it repeats, so the order of the parts counts.
    let half: String = (100_000..1_000_000).map(|number: u32| number.to_string()).collect();
    for (options, cause) in [
        (vec![&*directory], None),
        (vec![&*directory, "--limit=copied-bytes=64Ki"], None),
        (
            vec![&*directory, "--spool-bytes=9Mi"],
            Some("it does not fit into the namespace's share of --spool-bytes"),
        ),
        (vec![&*missing], Some("No such file or directory")),
    ] {
        let manifests = |_, port| http_gateway(port) + &yaml;
        let engines = Engines::start_each(&[Engine::Native], |_| options.clone(), manifests).unwrap();
        let received = post_chunks(&engines, Engine::Native, "/", "text/plain", &half).unwrap();
        assert!(received.body == half.repeat(2), "{options:?}");
        assert_eq!(
            received.header("content-length").as_deref(),
            cause.is_none().then_some("10800000"),
            "{options:?}"
        );
        assert_eq!(disk.path().read_dir().unwrap().count(), 0);

        let metrics = || engines.process(Engine::Native).admin_get("/metrics").unwrap().text();
        portcullis_testkit::wait_for("the disk is released", || {
            metrics().contains("portcullis_spool_bytes 0\n")
        });
        assert!(
            metrics().contains(&format!("portcullis_spool_failures_total {}\n", u8::from(cause.is_some())))
        );
        if let Some(cause) = cause {
            engines.wait_for_log(Engine::Native, cause);
            assert!(metrics().contains("portcullis_io_failures{operation=\"spool_upload\"} 1"));
        }
    }
}

#[test]
fn every_path_has_its_own_body_limit_whatever_the_server_snippet_says() {
    let objects = [ingress("a", &[("server-snippet", "client_max_body_size 1k;")], &["Prefix a.test/ app"])];
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&[Case::new("within 1 MiB", "POST", "/").body(&"x".repeat(2000)).backend("app")]);
}

/// How an endpoint fails a request.
#[derive(Clone, Copy)]
enum Fault {
    Close,
    Hang,
    Status(u16),
}

/// A Service that fails every second connection, starting with the first. A connection has one request.
fn flaky(name: &str, fault: Fault) -> String {
    let connections = AtomicU32::new(0);
    let address = portcullis_testkit::backend::spawn(move |mut socket| {
        let fails = connections.fetch_add(1, Ordering::SeqCst).is_multiple_of(2);
        let respond = |status| echo::response(status, "connection: close\r\n", "");
        match fault {
            _ if !fails => echo::serve(socket, |_| respond(200)),
            Fault::Close => drop(socket.read(&mut [0; 4096])),
            Fault::Hang => echo::serve(socket, |_| String::new()),
            Fault::Status(status) => echo::serve(socket, |_| respond(status)),
        }
    });
    service(name, address.port())
}

#[test]
fn a_request_that_was_sent_is_retried_only_if_it_is_idempotent() {
    let cases = [
        ("GET", Fault::Close, None, 200),
        ("GET", Fault::Hang, None, 200),
        ("GET", Fault::Status(503), None, 503),
        ("POST", Fault::Close, None, 502),
        ("POST", Fault::Hang, None, 504),
        ("GET", Fault::Close, Some("off"), 502),
        ("GET", Fault::Hang, Some("error"), 504),
        ("GET", Fault::Status(503), Some("error http_503"), 200),
        ("POST", Fault::Status(503), Some("error http_503"), 503),
        ("POST", Fault::Close, Some("error timeout non_idempotent"), 200),
    ];
    let mut objects = Vec::new();
    let mut requests = Vec::new();
    for (index, (method, fault, conditions, status)) in cases.into_iter().enumerate() {
        let mut annotations = vec![("proxy-read-timeout", "1")];
        annotations.extend(conditions.map(|conditions| ("proxy-next-upstream", conditions)));
        for engine in Engine::ALL {
            let name = format!("{engine:?}-{index}").to_lowercase();
            objects.push(flaky(&name, fault));
            objects.push(ingress(&name, &annotations, &[&format!("Prefix a.test/{name} {name}")]));
            requests.push(Case::new(&name, method, &format!("/{name}")).only(engine).status(status));
        }
    }
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&requests);
}

#[test]
fn a_timeout_applies_only_to_its_own_wait() {
    let pause = Duration::from_millis(1500);
    let slow = echo::spawn(move |_| {
        std::thread::sleep(pause);
        echo::response(200, "", "")
    });
    let both = [("proxy-read-timeout", "1"), ("proxy-send-timeout", "1")];
    let objects = [
        ingress("a", &[both[1]], &["Prefix a.test/slow slow"]) + &service("slow", slow),
        ingress("b", &both, &["Prefix a.test/ app"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[Case::new("a slow response", "POST", "/slow").status(200)]);
    for engine in Engine::ALL {
        let mut connection = Connection::open(engines.address(engine)).unwrap();
        connection.send(b"POST / HTTP/1.1\r\nhost: a.test\r\ncontent-length: 2\r\n\r\na").unwrap();
        std::thread::sleep(pause);
        connection.send(b"b").unwrap();
        assert_eq!(connection.receive("POST").unwrap().status, 200, "{engine:?}: a slow client");
    }
}

#[test]
fn an_accel_redirect_is_a_bad_gateway() {
    let files = echo::spawn(|_| echo::response(200, "x-accel-redirect: /private/a\r\n", ""));
    let objects = [ingress("a", &[], &["Prefix a.test/ files"]), service("files", files)];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[get("not followed", "a.test/").status(502).no_response_header("x-accel-redirect")]);
}

#[test]
fn a_default_backend_learns_of_an_outage_and_pages_without_one_are_empty() {
    let objects = [
        ingress("a", &[("default-backend", "app")], &["Prefix a.test/a absent"]),
        ingress("b", &[("custom-http-errors", "500")], &["Prefix a.test/b failing"]),
        service("failing", echo::spawn(|_| echo::response(500, "x-trace: a\r\n", "a stack trace"))),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("an outage", "a.test/a")
            .header("x-code", "200")
            .header("accept", "text/html")
            .backend_header("x-code", "503")
            .backend_header("x-format", "text/html")
            .backend_header("x-service-name", "absent")
            .backend_header("x-service-port", "80"),
        get("no Service", "a.test/b").status(500).response_body("").no_response_header("x-trace"),
    ]);
}

#[test]
fn a_mirror_can_be_denied_the_body() {
    let (sender, mirrored) = mpsc::channel();
    let mirror = echo::spawn(move |request| {
        sender.send((request.target.clone(), request.body.clone())).unwrap();
        echo::response(200, "", "")
    });
    let target = format!("http://127.0.0.1:{mirror}$request_uri");
    let annotations = [("mirror-target", target.as_str()), ("mirror-request-body", "off")];
    let Some(engines) = start(&[], &[ingress("a", &annotations, &["Prefix a.test/ app"])]) else { return };
    for (engine, path) in [(Engine::Envoy, "/envoy"), (Engine::Native, "/native")] {
        let response = engines.send(engine, &Case::new("a body", "POST", path).body("secret"));
        assert_eq!(echo::received(&response).unwrap().body, "secret", "{engine:?}");
    }
    let first = mirrored.recv_timeout(Duration::from_secs(30)).unwrap();
    assert_eq!(first, ("/native".to_owned(), String::new()));
}
