//! The admin address of `run`: who may see its private pages, its connections, and what it tells of the port offset.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use portcullis_e2e::http::{self, Connection};
use portcullis_e2e::{Backend, Engine, Engines, Portcullis, echo, files, manifests, ports, program};
use portcullis_testkit::{Stopwatch, wait_for};
use serde_json::{Value, json};

#[test]
fn a_forwarded_request_gets_the_metrics_but_no_private_page() {
    let Some(engines) = Engines::start("") else { return };
    let check = |address, header: &str| {
        let get = |path: &str| {
            let mut connection = Connection::open(address)?;
            connection.send(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n").as_bytes())?;
            connection.receive("GET")
        };
        wait_for("the metrics", || get("/metrics").is_ok_and(|response| response.status == 200));
        for path in ["/ui/", "/tap"] {
            let (response, refusal) = (get(path).unwrap(), "forwarded requests need --admin-allow-from\n");
            assert_eq!((response.status, &*response.text()), (403, refusal), "{address}{path}");
        }
    };
    for engine in Engine::ALL {
        let admin = engines.process(engine).admin;
        check(admin, "X-Forwarded-For: 192.0.2.1\r\n");
        assert_eq!(http::get(admin, "localhost", "/ui/").unwrap().status, 200, "{engine:?}");
    }
}

#[test]
fn no_route_reaches_the_admin_address() {
    let app = Backend::named("app");
    let by_address = manifests::prefix("metrics", "/metrics", app.address.port());
    let by_name = manifests::prefix("livez", "/livez", app.address.port())
        .replace("IPv4", "FQDN")
        .replace("127.0.0.1", "localhost");
    let Some(engines) = Engines::start(&(by_address + &by_name)) else { return };
    for engine in Engine::ALL {
        let await_status = |expected| {
            wait_for("the status", || {
                let found = ["/metrics", "/livez"]
                    .map(|path| http::get(engines.address(engine), "localhost", path).unwrap().status);
                if found == [expected; 2] { Ok(()) } else { Err(format!("{engine:?}: {found:?}")) }
            });
        };
        await_status(200);
        let [old, new] =
            [app.address, engines.process(engine).admin].map(|address| format!("port: {}", address.port()));
        files::replace(
            &engines.file(engine),
            &fs::read_to_string(engines.file(engine)).unwrap().replace(&old, &new),
        );
        await_status(503);
    }
}

#[test]
fn envoy_keeps_admin_connections_alive_and_drains_without_them() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    fs::write(&file, manifests::http_gateway(ports::free())).unwrap();
    let options = [
        "--envoy",
        envoy.to_str().unwrap(),
        "--workers",
        "1",
        "--drain-delay",
        "0s",
        "--drain-timeout",
        "60s",
    ];
    let mut running = Portcullis::run(&file, options);
    // A browser also opens connections that it never uses.
    let [_unused, mut used] = [(); 2].map(|()| Connection::open(running.admin).unwrap());
    for path in ["/metrics", "/readyz", "/ui/", "/livez", "/metrics"] {
        let response = used.get("localhost", path).unwrap();
        assert_eq!((response.status, response.header("connection")), (200, None), "{path}");
    }
    let stopwatch = Stopwatch::start();
    running.terminate();
    assert_eq!(running.wait(), Some(0));
    stopwatch.assert_sooner_than(Duration::from_secs(60));
}

#[test]
fn a_url_that_clients_use_is_explained_by_the_command_and_the_dashboard() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("all.yaml");
    fs::write(&file, manifests::http_gateway(80) + &echo::service("app") + &manifests::route("cart", ""))
        .unwrap();
    let offset = ports::free_offset(&[80]);
    let (running, port) = (Portcullis::run(&file, ["--port-offset", &offset.to_string()]), 80 + offset);
    assert_eq!(
        http::get(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), "a.test", "/cart").unwrap().status,
        200
    );
    let page = |path: &str| http::get(running.admin, "localhost", path).unwrap().text();
    let explain = |url: &str, options: &[&str]| {
        let admin = running.admin.to_string();
        let arguments = ["explain", url, "--from", file.to_str().unwrap(), "--admin", &admin, "-o", "json"];
        serde_json::from_slice::<Value>(&program::output(arguments.iter().chain(options)).stdout).unwrap()
    };

    for (port_in_url, is_routed) in [(port, true), (80, true), (port + 1, false)] {
        let url = format!("http://a.test:{port_in_url}/cart");
        assert_eq!(explain(&url, &[])["route"]["name"], json!(is_routed.then_some("cart")), "{url}");
        let form = page(&format!("/ui/explain?url={url}"));
        let shown = [r#"id="winner""#, &format!("served on port {port}<")].map(|text| form.contains(text));
        assert_eq!(shown, [is_routed; 2], "{url}");
    }
    assert_eq!(
        explain("a.test:81/cart", &["--port-offset", "1"])["route"]["name"],
        "cart",
        "the option wins"
    );
    for (path, text) in [
        ("/ui/".to_owned(), format!("<small>HTTP :{port}</small>")),
        ("/ui/map".to_owned(), format!("HTTP :{port} · any host")),
        (
            format!("/ui/gateway?id=Gateway/default/web&q={port}"),
            format!("HTTP :{port} <small>80 + {offset}<"),
        ),
    ] {
        assert!(page(&path).contains(&text), "{path} lacks {text}");
    }
}
