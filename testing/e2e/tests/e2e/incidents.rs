//! Three incidents (a dead backend, a shadowed rule, an expired certificate), found as docs/tasks/troubleshooting.md says.

use std::net::{SocketAddr, TcpListener};
use std::thread;

use portcullis_e2e::http::{self, Connection, Response};
use portcullis_e2e::{Engine, Engines, echo, manifests, ports, program};
use portcullis_testkit::{CertificateBuilder, wait_for};

/// A gateway with all three incidents.
struct Incidents {
    engines: Engines,
    /// Where the backend of `/shop` should listen.
    dead_port: u16,
    https_port: u16,
}

impl Incidents {
    fn stage(engines: &[Engine]) -> Option<Incidents> {
        let (dead_port, https_port) = (ports::free(), ports::free());
        let expired = CertificateBuilder::new(&["a.test"]).not_before(2020, 1, 1).not_after(2021, 1, 1);
        let https = "name: https, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}";
        let rest = [
            manifests::prefix("shop", "/shop", dead_port),
            echo::service("app"),
            manifests::route("cart", ""),
            manifests::route_with_rules(
                "cart-v2",
                "{matches: [{path: {value: /cart}}], backendRefs: [{name: app, port: 80}]}",
            ),
            format!("---\n{}", expired.self_signed().secret("cert")),
        ];
        let manifests = |_, port| {
            let listeners =
                format!("{{name: http, protocol: HTTP, port: {port}}}, {{{https}, port: {https_port}}}");
            manifests::gateway(&listeners) + &rest.concat()
        };
        Some(Incidents {
            engines: Engines::start_each(engines, |_| Vec::new(), manifests)?,
            dead_port,
            https_port,
        })
    }

    fn admin(&self, engine: Engine) -> SocketAddr {
        self.engines.process(engine).admin
    }

    fn request_shop(&self, engine: Engine) -> u16 {
        http::get(self.engines.address(engine), "a.test", "/shop").unwrap().status
    }

    /// Waits until the dashboard's first page has the `present` texts and none of the `absent` ones.
    #[track_caller]
    fn wait_for_dashboard(&self, engine: Engine, present: &[&str], absent: &[&str]) {
        wait_for(&format!("{present:?} without {absent:?} on the dashboard of {engine:?}"), || {
            let page = http::get(self.admin(engine), "localhost", "/ui/").unwrap().text();
            present.iter().all(|text| page.contains(text)) && !absent.iter().any(|text| page.contains(text))
        });
    }

    /// The exit code, standard output and standard error of a command line, in which `FILE` and `ADMIN` stand for the engine's.
    fn command(&self, engine: Engine, line: &str) -> (Option<i32>, String, String) {
        let (file, admin) = (self.engines.file(engine), self.admin(engine).to_string());
        let words = line.split(' ').map(|word| match word {
            "FILE" => file.to_str().unwrap(),
            "ADMIN" => &admin,
            word => word,
        });
        let output = program::output(words.chain((engine == Engine::Envoy).then_some("--envoy")));
        let [stdout, stderr] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        (output.status.code(), stdout, stderr)
    }
}

#[test]
fn the_command_line_shows_each_incident() {
    command_line_shows_each_incident(Engine::Native);
}

#[test]
fn the_command_line_shows_each_incident_on_envoy() {
    command_line_shows_each_incident(Engine::Envoy);
}

fn command_line_shows_each_incident(engine: Engine) {
    let Some(incidents) = Incidents::stage(&[engine]) else { return };
    assert_eq!(incidents.request_shop(engine), 503);
    let (port, https_port, dead) = (incidents.engines.port, incidents.https_port, incidents.dead_port);
    let down = format!(
        "Service/default/shop:80 has no healthy endpoint: 127.0.0.1:{dead} is failing; HTTPRoute/default/shop uses it"
    );
    let failing = format!("127.0.0.1:{dead} ready, but the last attempt failed");
    let (shadowed, expired) =
        ("rule 0 of HTTPRoute/default/cart shadows this match", "expired at 2021-01-01T00:00:00Z");
    for (line, code, expected) in [
        ("check FILE --admin ADMIN", 1, &["error[PC0730]", &down, "PC0701", shadowed, "PC0710", expired][..]),
        ("check FILE --admin ADMIN", 1, &["error[PC0713]", "listener https has no valid certificate"]),
        ("status -o table FILE --admin ADMIN", 0, &["\nFailing   HTTPRoute/default/shop "]),
        ("check FILE", 0, &[shadowed, expired]),
        ("status -o table FILE", 0, &[shadowed, expired]),
        (&format!("explain http://a.test:{port}/shop --from FILE --admin ADMIN"), 0, &[&failing]),
        (
            &format!("explain http://a.test:{port}/cart --from FILE"),
            0,
            &["shadowed by HTTPRoute default/cart rule 0"],
        ),
        (
            &format!("explain https://a.test:{https_port}/cart --from FILE"),
            0,
            &["it has expired, so clients reject it"],
        ),
    ] {
        let (exit, text, _) = incidents.command(engine, line);
        assert_eq!(exit, Some(code), "{line}: {text}");
        for part in expected {
            assert!(text.contains(part), "{line} lacks {part:?}: {text}");
        }
    }
    assert_eq!(
        incidents.command(engine, "status FILE --admin ADMIN").2,
        "note: conditions do not show every problem; -o table explains PC0701, PC0710, PC0730\n"
    );
    let (exit, text, _) = incidents.command(engine, &format!("check FILE --admin 127.0.0.1:{dead}"));
    assert_eq!((exit, &*text), (Some(1), ""));
}

#[test]
fn a_backend_that_has_served_and_then_died_is_down_at_the_first_look() {
    let Some(incidents) = Incidents::stage(&Engine::ALL) else { return };
    let backend = TcpListener::bind(("127.0.0.1", incidents.dead_port)).unwrap();
    let respond = |_: &_| echo::response(200, "connection: close\r\n", "");
    let serve = move |stream| drop(thread::spawn(move || echo::serve(stream, respond)));
    let accepting =
        thread::spawn(move || backend.incoming().flatten().take(Engine::ALL.len()).for_each(serve));
    assert_eq!(Engine::ALL.map(|engine| incidents.request_shop(engine)), [200, 200]);
    accepting.join().unwrap();
    for engine in Engine::ALL {
        assert_eq!(incidents.request_shop(engine), 503, "{engine:?}");
        let (_, text, _) = incidents.command(engine, "check FILE --admin ADMIN");
        assert!(text.contains("error[PC0730]"), "{engine:?}: {text}");
    }
}

#[test]
fn the_dashboard_shows_each_incident_until_it_is_over() {
    let Some(incidents) = Incidents::stage(&Engine::ALL) else { return };
    for engine in Engine::ALL {
        assert_eq!(incidents.request_shop(engine), 503);
        incidents.wait_for_dashboard(engine, &["PC0730", "is failing", "PC0701", "PC0710"], &[]);
    }

    let backend = TcpListener::bind(("127.0.0.1", incidents.dead_port)).unwrap();
    let serve = |stream| drop(thread::spawn(move || echo::serve(stream, |_| echo::response(200, "", ""))));
    thread::spawn(move || backend.incoming().flatten().for_each(serve));
    incidents.engines.replace_in_manifests("/cart}}], backendRefs: [{name: app, port: 80}]}", "/v2}}]}");
    for engine in Engine::ALL {
        wait_for("the backend to serve", || incidents.request_shop(engine) == 200);
        incidents.wait_for_dashboard(engine, &["PC0710"], &["PC0730", "PC0701"]);
    }

    // Only the running process knows that an edit was rejected, and that it serves the previous version.
    incidents.engines.replace_in_manifests("{value: /v2}", "{value: /v2");
    for engine in Engine::ALL {
        incidents.wait_for_dashboard(engine, &["PC01", &format!("{engine:?}.yaml:"), "cart-v2"], &[]);
    }
}

#[test]
fn the_dashboard_shows_a_port_that_cannot_be_bound_and_guards_itself_on_both_engines() {
    let taken = Engine::ALL.map(|engine| TcpListener::bind((engine.ip(), ports::free())).unwrap());
    let manifests = |engine, port| {
        let taken = taken[usize::from(engine == Engine::Envoy)].local_addr().unwrap().port();
        manifests::gateway(&format!(
            "{{name: a, protocol: HTTP, port: {port}}}, {{name: b, protocol: HTTP, port: {taken}}}"
        ))
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    let get = |engine, path: &str, headers: &str| -> Response {
        let mut connection = Connection::open(engines.process(engine).admin).unwrap();
        connection.send(format!("GET {path} HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).unwrap();
        connection.receive("GET").unwrap()
    };
    for engine in Engine::ALL {
        wait_for("the bind error", || get(engine, "/ui/", "host: localhost").text().contains("in use"));
        assert_eq!(get(engine, "/ui/", "host: rebound.test").status, 403, "{engine:?}");
        // A peer cannot choose the address that it is judged by.
        assert_eq!(
            get(engine, "/ui/", "host: localhost\r\nx-portcullis-peer: 192.0.2.1:1").status,
            200,
            "{engine:?}"
        );
    }
    assert_eq!(get(Engine::Envoy, "/tap", "host: localhost").status, 501);
    assert_eq!(get(Engine::Envoy, "/ui/../config_dump", "host: localhost").status, 404);
}
