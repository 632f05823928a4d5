//! What happens to the requests of a path: headers, redirects, limits and retries.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{config_map, http_gateway, ingress, ingress_class, service};
use portcullis_e2e::{Case, Engine, Engines, echo};

use super::{SNIPPETS, get, start};

#[test]
fn headers_are_those_of_ingress_nginx() {
    let snippet = r#"proxy_set_header X-Url "$scheme://$host$request_uri 5%"; proxy_set_header X-Drop "";
        more_set_headers "X-Frame-Options: DENY"; add_header X-Added a always;"#;
    let cors = [
        ("enable-cors", "true"),
        ("cors-allow-origin", "https://*.b.test"),
        ("cors-allow-methods", "PUT"),
        ("cors-allow-headers", "x-a"),
        ("cors-expose-headers", "x-b"),
        ("cors-max-age", "60"),
    ];
    let objects = [
        ingress("a", &[cors[0]], &["Prefix a.test/ app"]),
        ingress(
            "b",
            &[("configuration-snippet", snippet), ("custom-headers", "extra")],
            &["Prefix b.test/ app"],
        ),
        config_map("extra", &[("X-Custom", "c")]),
        ingress("c", &cors, &["Prefix a.test/cors app"]),
    ];
    let Some(engines) = start(&[SNIPPETS, ("global-allowed-response-headers", "x-custom")], &objects) else {
        return;
    };
    let from_origin = |case: Case| case.header("origin", "https://x.b.test");
    engines.check(&[
        get("the client's are replaced", "a.test/")
            .header("x-real-ip", "10.0.0.1")
            .header("x-forwarded-for", "10.0.0.1")
            .header("proxy", "p")
            .backend_header("x-real-ip", "127.0.0.1")
            .backend_header("x-forwarded-for", "127.0.0.1")
            .no_backend_header("proxy"),
        get("the URL", "a.test/")
            .backend_header("x-forwarded-host", "a.test")
            .backend_header("x-forwarded-port", "80")
            .backend_header("x-scheme", "http")
            .no_response_header("strict-transport-security"),
        get("a snippet", "b.test/x?y")
            .header("x-drop", "1")
            .backend_header("x-url", "http://b.test/x?y 5%")
            .no_backend_header("x-drop"),
        get("its response", "b.test/")
            .response_header("x-frame-options", "DENY")
            .response_header("x-added", "a")
            .response_header("x-custom", "c"),
        from_origin(get("any origin has no credentials", "a.test/"))
            .response_header("access-control-allow-origin", "*")
            .no_response_header("access-control-allow-credentials"),
        from_origin(get("a listed one has", "a.test/cors"))
            .response_header("access-control-allow-credentials", "true")
            .response_header("access-control-expose-headers", "x-b"),
        from_origin(Case::new("a preflight", "OPTIONS", "/cors"))
            .header("access-control-request-method", "PUT")
            .response_header("access-control-allow-methods", "PUT")
            .response_header("access-control-allow-headers", "x-a")
            .response_header("access-control-max-age", "60"),
    ]);
}

#[test]
fn redirects_go_to_the_url_as_it_is_written() {
    let cases: [(&[(&str, &str)], _, _); 7] = [
        (&[("permanent-redirect", "https://new.test/a%20b")], 301, "https://new.test/a%20b"),
        (
            &[("permanent-redirect", "https://new.test$request_uri"), ("permanent-redirect-code", "308")],
            308,
            "https://new.test/?q=1",
        ),
        (
            &[("temporal-redirect", "https://new.test"), ("temporal-redirect-code", "307")],
            307,
            "https://new.test",
        ),
        (&[("app-root", "/app")], 302, "http://h3.test/app"),
        (&[("force-ssl-redirect", "true")], 308, "https://h4.test/?q=1"),
        (&[("rewrite-target", "https://new.test/")], 302, "https://new.test/"),
        (&[("configuration-snippet", "return 301 https://www.$host;")], 301, "https://www.h6.test"),
    ];
    let (mut objects, mut requests) = (Vec::new(), Vec::new());
    for (index, (annotations, status, location)) in cases.into_iter().enumerate() {
        objects.push(ingress(&format!("h{index}"), annotations, &[&format!("Prefix h{index}.test/ app")]));
        requests.push(
            get(annotations[0].0, &format!("h{index}.test/?q=1"))
                .status(status)
                .response_header("location", location),
        );
    }
    let Some(engines) = start(&[SNIPPETS], &objects) else { return };
    engines.check(&requests);
}

#[test]
fn a_body_is_limited_with_and_without_a_length() {
    let objects = [
        ingress("a", &[], &["Prefix a.test/ app"]),
        ingress("b", &[("proxy-body-size", "0")], &["Prefix a.test/any app"]),
    ];
    let Some(engines) = start(&[("proxy-body-size", "1k")], &objects) else { return };
    for (path, length, status) in [("/", 1024, 200), ("/", 1025, 413), ("/any", 2 << 20, 200)] {
        let body = "x".repeat(length);
        engines.check(&[Case::new("with a length", "POST", path).body(&body).status(status)]);
        for engine in Engine::ALL {
            let mut connection = Connection::open(engines.address(engine)).unwrap();
            let head = format!("POST {path} HTTP/1.1\r\nhost: a.test\r\ntransfer-encoding: chunked\r\n\r\n");
            connection.send(format!("{head}{length:x}\r\n{body}\r\n0\r\n\r\n").as_bytes()).unwrap();
            assert_eq!(
                connection.receive("POST").unwrap().status,
                status,
                "{engine:?}: {length} chunked bytes"
            );
        }
    }
}

#[test]
fn requests_time_out_are_retried_and_are_mirrored() {
    let (tries, (sender, mirrored)) = (AtomicU32::new(1), mpsc::channel());
    let every_fourth = move |_: &echo::Request| {
        echo::response(if tries.fetch_add(1, Ordering::Relaxed) % 4 == 0 { 200 } else { 502 }, "", "")
    };
    let mirror = echo::spawn(move |request| {
        sender.send(request.target.clone()).unwrap();
        echo::response(200, "", "")
    });
    let retries =
        [("proxy-next-upstream", "error http_502 non_idempotent"), ("proxy-next-upstream-tries", "4")];
    let objects = [
        ingress("a", &[("proxy-read-timeout", "1")], &["Prefix a.test/silent silent"])
            + &service("silent", echo::spawn(|_| String::new())),
        ingress("b", &retries, &["Prefix a.test/flaky flaky"]) + &service("flaky", echo::spawn(every_fourth)),
        ingress(
            "c",
            &[("mirror-target", &format!("http://127.0.0.1:{mirror}$request_uri"))],
            &["Prefix a.test/copy app"],
        ),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    engines.check(&[
        get("a timeout", "a.test/silent").status(504),
        get("four tries", "a.test/flaky"),
        get("a mirror", "a.test/copy?q").backend("app"),
    ]);
    assert_eq!(Engine::ALL.map(|_| mirrored.recv_timeout(Duration::from_secs(30)).unwrap()), ["/copy?q"; 2]);
}

#[test]
fn a_cookie_or_a_hash_keeps_a_client_on_one_endpoint() {
    let cookie = [
        ("affinity", "cookie"),
        ("session-cookie-name", "route"),
        ("session-cookie-path", "/"),
        ("session-cookie-max-age", "600"),
    ];
    let objects = [
        echo::service("second").replace("service-name: second", "service-name: app"),
        ingress("a", &cookie, &["Prefix a.test/cookie app"]),
        ingress("b", &[("upstream-hash-by", "$http_x_user")], &["Prefix a.test/hash app"]),
    ];
    let Some(engines) = start(&[], &objects) else { return };
    for engine in Engine::ALL {
        let first = engines.send(engine, &get("no cookie", "a.test/cookie"));
        let attributes: Vec<&str> = first.header("set-cookie").unwrap().split("; ").collect();
        assert!(
            attributes[0].starts_with("route=")
                && attributes.contains(&"Path=/")
                && attributes.contains(&"Max-Age=600"),
            "{attributes:?}"
        );
        for case in [
            get("a cookie", "a.test/cookie").header("cookie", attributes[0]),
            get("a hash", "a.test/hash").header("x-user", "ann"),
        ] {
            let backend = |()| engines.send(engine, &case).header(echo::BACKEND_HEADER).unwrap().to_owned();
            assert_eq!([(); 10].map(backend).to_vec(), vec![backend(()); 10], "{engine:?}");
        }
    }
}

#[test]
fn a_session_moves_when_its_endpoint_fails() {
    for engine in Engine::ALL {
        // The endpoint that gets the first connection accepts no other.
        let is_first = Arc::new(AtomicBool::new(true));
        let ports = ["one", "two"].map(|name| {
            let (listener, is_first) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::clone(&is_first));
            let port = listener.local_addr().unwrap().port();
            std::thread::spawn(move || {
                let mut listener = Some(listener);
                while let Some((socket, _)) = listener.as_ref().map(|listener| listener.accept().unwrap()) {
                    listener.take_if(|_| is_first.swap(false, Ordering::SeqCst));
                    echo::serve(socket, |_| echo::response(200, "connection: close\r\n", name));
                }
            });
            port
        });
        let second = service("pair", ports[1]).replace("pair-1", "pair-2");
        let annotations = [("affinity", "cookie"), ("session-cookie-change-on-failure", "true")];
        let yaml = service("pair", ports[0])
            + &second[second.rfind("---").unwrap()..]
            + &ingress_class(&[])
            + &ingress("a", &annotations, &["Prefix a.test/ pair"]);
        let Some(engines) =
            Engines::start_each(&[engine], |_| Vec::new(), |_, port| http_gateway(port) + &yaml)
        else {
            return;
        };
        let send = |cookie: &str| {
            let response = engines.send(engine, &get("a session", "a.test/").header("cookie", cookie));
            assert_eq!(response.status, 200, "{engine:?}");
            (
                response.text(),
                response.header("set-cookie").map(|value| value.split(';').next().unwrap().to_owned()),
            )
        };
        let (first, cookie) = send("a=b");
        let (moved, cookie) = send(&cookie.unwrap());
        assert_ne!(first, moved, "{engine:?}");
        assert_eq!(send(&cookie.unwrap()), (moved, None), "{engine:?}");
    }
}
