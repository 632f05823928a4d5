//! Faults that only traffic shows, and the changes before them.

use std::io::{Read, Write};
use std::net::TcpStream;

use portcullis_e2e::{Browser, DashboardSession, Engine, Engines, TestCa, echo, http, manifests, program};
use portcullis_testkit::wait_for;
use rustls::ClientConnection;

/// More than a problem needs.
const REQUESTS: usize = 12;

/// The head of a response whose body never comes.
const STREAM: &str = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";

/// A path of the hanging route that responds. Without earlier responses, its requests could be long polls.
const BEFORE_HANGING: &str = "/hanging/before";

fn respond_or_hang(request: &echo::Request) -> String {
    if request.target == BEFORE_HANGING { echo::response(200, "", "") } else { String::new() }
}

/// A gateway whose route `hanging` hangs, `failing` gets 500, and `limited` may have one request an hour. Nothing
/// is wrong with `stream` and `cart`.
fn faults(engine: Engine) -> Option<Engines> {
    let limit = "rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour}}]}}";
    let rest = [
        manifests::prefix("hanging", "/hanging", echo::spawn(respond_or_hang)),
        manifests::prefix("failing", "/failing", echo::spawn(|_| echo::response(500, "", ""))),
        manifests::prefix("stream", "/stream", echo::spawn(|_| STREAM.to_owned())),
        echo::service("app"),
        manifests::route("cart", ""),
        manifests::route("limited", ""),
        manifests::policy("BackendTrafficPolicy", "HTTPRoute", "limited", limit),
    ];
    Engines::start_each(&[engine], |_| Vec::new(), |_, port| manifests::http_gateway(port) + &rest.concat())
}

fn send(engines: &Engines, engine: Engine, path: &str) {
    for _ in 0..REQUESTS {
        http::get(engines.address(engine), "a.test", path).unwrap();
    }
}

/// Requests that wait, and as many streams, for as long as the result is kept.
fn hang(engines: &Engines, engine: Engine) -> Vec<TcpStream> {
    let request = |path| {
        let mut client = TcpStream::connect(engines.address(engine)).unwrap();
        write!(client, "GET {path} HTTP/1.1\r\nHost: a.test\r\n\r\n").unwrap();
        client
    };
    let mut clients = Vec::from_iter(["/stream"; REQUESTS].map(request));
    clients.iter_mut().for_each(|stream| stream.read_exact(&mut [0]).unwrap());
    clients.extend(["/hanging"; REQUESTS].map(request));
    clients
}

/// The standard output and standard error of `status --admin`.
pub(super) fn status(engines: &Engines, engine: Engine, arguments: &[&str]) -> (String, String) {
    let admin = engines.process(engine).admin.to_string();
    let output = program::output([&["status", "--admin", &admin], arguments].concat());
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// The state, object and code of each row of the table that has a traffic problem.
fn traffic_rows(table: &str) -> Vec<String> {
    let rows = table.lines().map(|line| line.split_whitespace().take(3).collect::<Vec<_>>());
    rows.filter(|row| row.get(2).is_some_and(|code| code.starts_with("PC075")))
        .map(|row| row.join(" "))
        .collect()
}

#[test]
fn faults_of_traffic_are_on_the_first_page_and_lead_to_their_requests() {
    if Browser::ran_isolated() {
        return;
    }
    let engines = faults(Engine::Native).unwrap();
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    session.open("/ui/");
    session.expect("h1", &["No problems"]);
    send(&engines, Engine::Native, BEFORE_HANGING);
    let waiting = hang(&engines, Engine::Native);
    wait_for("the problems", || {
        for path in ["/failing", "/limited"] {
            send(&engines, Engine::Native, path);
        }
        session.texts(".problems .tag") == ["PC0750", "PC0751", "PC0752"]
    });
    let routes = ["failing", "limited", "hanging"].map(|name| format!("HTTPRoute default/{name}"));
    assert_eq!(session.texts(".problems p a"), routes);

    let expected = [
        "Failing HTTPRoute/default/failing PC0750",
        "Failing HTTPRoute/default/hanging PC0752",
        "Failing HTTPRoute/default/limited PC0751",
    ];
    let file = engines.file(Engine::Native);
    for files in [&[][..], &[file.to_str().unwrap()]] {
        let (table, _) = status(&engines, Engine::Native, &[files, &["-o", "table"]].concat());
        assert_eq!(traffic_rows(&table), expected, "{table}");
        let (_, notes) = status(&engines, Engine::Native, &[files, &["-o", "json"]].concat());
        assert_eq!(notes.matches("warning[PC075").count(), 3, "{notes}");
    }

    let admin = engines.process(Engine::Native).admin.to_string();
    let checked = program::output(["check", file.to_str().unwrap(), "--admin", &admin]);
    assert_eq!(String::from_utf8(checked.stdout).unwrap().matches("warning[PC075").count(), 3);

    session.follow("HTTPRoute default/hanging");
    session.expect(
        "#backends :is([data-label=Health] .badge, [data-label=Rate] div:nth-child(2))",
        &["failing", "12 in flight"],
    );
    session.follow("Show these requests");
    session.expect("#waiting [data-label='Waits for']", &["response"; 10]);

    drop(waiting);
    session.open("/ui/route?id=HTTPRoute/default/hanging");
    wait_for("the end of the wait", || {
        session.texts(".problems .message").iter().all(|message| !message.contains("are waiting"))
    });
}

#[test]
fn an_edit_that_leaves_requests_unmatched_is_marked_and_explained() {
    if Browser::ran_isolated() {
        return;
    }
    let engines = faults(Engine::Native).unwrap();
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    session.open("/ui/changes");
    session.expect(".empty", &["The configuration has not changed since this process started."]);
    session.open("/ui/");
    engines.replace_in_manifests("/cart", "/basket");
    wait_for("the problem and the chart", || {
        send(&engines, Engine::Native, "/cart");
        let has_mark = session.evaluate("Boolean(document.querySelector('path.changes').getAttribute('d'))");
        has_mark == true
            && session.texts(".problems .tag, [data-series=rejections] .now") == ["PC0753", "now 100%"]
    });
    session.follow("What changed just before");
    session.expect(".change li", &["changed HTTPRoute default/cart"]);
    let [text] = &session.texts(".change pre")[..] else { panic!() };
    assert!(text.starts_with("No longer served"), "{text}");
    assert!(text.ends_with("Matches: 1 no longer served, 1 newly served."), "{text}");

    // A later change leaves the comparison of the earlier one as it is, and the problem clears.
    engines.replace_in_manifests("/basket", "/cart");
    session.open("/ui/changes");
    wait_for("both changes", || session.texts(".change pre").get(1) == Some(text));
    session.open("/ui/");
    wait_for("the end of the problem", || {
        send(&engines, Engine::Native, "/cart");
        session.texts("h1") == ["No problems"]
    });
}

/// Requests `paths` until Envoy has been read `count` times. Each reading changes the figures of the failing route's problem.
fn await_readings(engines: &Engines, count: usize, paths: &[&str]) {
    let notes = || status(engines, Engine::Envoy, &["-o", "json"]).1;
    for _ in 0..count {
        let before = notes();
        wait_for("a reading", || {
            for path in paths.iter().chain(&["/failing"]) {
                send(engines, Engine::Envoy, path);
            }
            notes() != before
        });
    }
}

#[test]
fn envoys_statistics_show_errors_refusals_waits_and_unmatched_requests() {
    let Some(engines) = faults(Engine::Envoy) else { return };
    // Envoy's durations come a reading after its counts.
    await_readings(&engines, 4, &[BEFORE_HANGING]);
    // In a reading with responses, new requests in flight could be their streams.
    await_readings(&engines, 2, &[]);
    let _waiting = hang(&engines, Engine::Envoy);
    engines.replace_in_manifests("/cart", "/basket");
    wait_for("the problems", || {
        for path in ["/failing", "/limited", "/cart"] {
            send(&engines, Engine::Envoy, path);
        }
        let (_, notes) = status(&engines, Engine::Envoy, &["-o", "json"]);
        let mut codes: Vec<&str> =
            notes.lines().filter_map(|line| line.strip_prefix("warning[")?.get(..6)).collect();
        codes.sort_unstable();
        if codes == ["PC0750", "PC0751", "PC0752", "PC0753"] && !notes.contains("stream") {
            Ok(())
        } else {
            Err(notes)
        }
    });
}

/// The first lines of the traffic problems, once there are any.
fn wait_for_problems(engines: &Engines, engine: Engine, cause: impl Fn()) -> Vec<String> {
    wait_for("a problem", || {
        cause();
        let (_, notes) = status(engines, engine, &["-o", "json"]);
        let lines =
            Vec::from_iter(notes.lines().filter(|line| line.starts_with("warning[PC075")).map(str::to_owned));
        if lines.is_empty() { Err(notes) } else { Ok(lines) }
    })
}

#[test]
fn a_failing_authorization_service_is_a_problem_although_clients_get_403() {
    let policy = "extAuth: {http: {backendRefs: [{name: auth, port: 80}]}}";
    let rest = echo::service("app")
        + &manifests::service("auth", echo::spawn(|_| echo::response(500, "", "")))
        + &manifests::secured_route("cart", policy);
    let both = [Engine::Native, Engine::Envoy];
    let Some(engines) =
        Engines::start_each(&both, |_| Vec::new(), |_, port| manifests::http_gateway(port) + &rest)
    else {
        return;
    };
    for engine in both {
        let request =
            || assert_eq!(http::get(engines.address(engine), "a.test", "/cart").unwrap().status, 403);
        let problems = wait_for_problems(&engines, engine, request);
        let [problem] = &problems[..] else { panic!("{engine:?}: {problems:?}") };
        assert!(
            problem.starts_with("warning[PC0750]") && problem.contains("mostly with the reason auth_failed"),
            "{engine:?}: {problem}"
        );
    }
}

#[test]
fn handshakes_for_a_name_that_has_lost_its_listener_are_unmatched_requests() {
    let ca = TestCa::default();
    let secret = ca.issue(&["a.test"]).secret("cert");
    let yaml = |_, port| {
        let listener =
            "name: https, protocol: HTTPS, hostname: gone.test, tls: {certificateRefs: [{name: cert}]}";
        manifests::gateway(&format!("{{{listener}, port: {port}}}")) + "---\n" + &secret
    };
    let Some(engines) = Engines::start_each(&[Engine::Native, Engine::Envoy], |_| Vec::new(), yaml) else {
        return;
    };
    engines.replace_in_manifests("gone.test", "a.test");
    for (engine, requests) in [(Engine::Native, "requests for gone.test"), (Engine::Envoy, "requests (")] {
        let handshake = || {
            let mut client = ClientConnection::new(ca.client(&[]), "gone.test".try_into().unwrap()).unwrap();
            assert!(client.complete_io(&mut TcpStream::connect(engines.address(engine)).unwrap()).is_err());
        };
        let problems = wait_for_problems(&engines, engine, handshake);
        let [problem] = &problems[..] else { panic!("{engine:?}: {problems:?}") };
        assert!(
            problem.starts_with("warning[PC0753]") && problem.contains(requests),
            "{engine:?}: {problem}"
        );
    }
}
