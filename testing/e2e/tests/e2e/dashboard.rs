//! The dashboard, driven in Chromium. Every page that a test opens must be free of CSP violations and script errors.

mod hosts;
mod on_call;
mod outcomes;

use portcullis_e2e::{Browser, DashboardSession, Engine, Engines, echo, http, manifests, ports};
use portcullis_testkit::{CertificateBuilder, wait_for};
use serde_json::json;

/// Breaks out of text, of an attribute in either quotes, and of a `textarea`.
const HOSTILE: &str = r#""'></textarea><img src=x id=injected onerror=alert(1)>"#;

/// A gateway with a dead backend (`shop`), a shadowed rule (`cart-v2`), an expired certificate, and more.
fn incidents(engines: &[Engine], more: &str) -> Option<Engines> {
    let expired = CertificateBuilder::new(&["a.test"]).not_before(2020, 1, 1).not_after(2021, 1, 1);
    let https = format!(
        "name: https, protocol: HTTPS, port: {}, tls: {{certificateRefs: [{{name: old}}]}}",
        ports::free()
    );
    let rest = [
        manifests::prefix("shop", "/shop", ports::free()),
        echo::service("app"),
        manifests::route("cart", ""),
        manifests::route("cart", "").replace("{name: cart}", "{name: cart-v2}"),
        manifests::policy(
            "BackendTrafficPolicy",
            "HTTPRoute",
            "cart",
            "timeout: {http: {requestTimeout: 7s}}",
        ),
        format!("---\n{}{more}", expired.self_signed().secret("old")),
    ];
    let listeners = |port| format!("{{name: http, protocol: HTTP, port: {port}}}, {{{https}}}");
    Engines::start_each(
        engines,
        |_| Vec::new(),
        |_, port| manifests::gateway(&listeners(port)) + &rest.concat(),
    )
}

fn send(engines: &Engines, path: &str) -> u16 {
    http::get(engines.address(Engine::Native), "a.test", path).unwrap().status
}

#[test]
fn three_incidents_are_on_the_first_page_and_lead_to_their_details() {
    if Browser::ran_isolated() {
        return;
    }
    let engines = incidents(&[Engine::Native], "").unwrap();
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    assert_eq!(send(&engines, "/shop"), 503);
    session.open("/ui/");
    session.expect("h1", &["3 problems"]);
    session.expect(".problems .tag", &["PC0710", "PC0730", "PC0701"]);
    session.expect(
        ".problems p a",
        &["Secret default/old", "Service default/shop", "HTTPRoute default/cart-v2"],
    );
    assert_eq!(session.texts(".hint")[0], "Hint renew it: it is still served, and clients will reject it");
    assert_eq!(
        session.evaluate("document.querySelector('.problems').getBoundingClientRect().bottom < innerHeight"),
        true
    );
    session.follow("Map");
    // Health is not told by colour alone.
    let of_http = ".map > ul > li > ul > li:last-child .node";
    let labels =
        format!("[...document.querySelectorAll('{of_http} .badge')].map((badge) => badge.ariaLabel)");
    let names = [
        "http",
        "default/shop",
        "default/shop:80",
        "default/cart-v2",
        "default/app:80",
        "default/cart",
        "default/app:80",
    ];
    session.expect(&format!("{of_http} a"), &names);
    assert_eq!(
        session.evaluate(&labels),
        json!(["healthy", "failing", "failing", "degraded", "healthy", "healthy", "healthy"])
    );

    session.open("/ui/");
    session.follow("Secret default/old");
    session.expect("tbody :is(.badge, time)", &["failing", "2021-01-01T00:00:00Z"]);
    session.open("/ui/");
    session.follow("Service default/shop");
    session.expect("tbody td small", &["0 of 1 ready", "failing"]);
    session.follow("default/shop");
    session.expect(".problems .tag", &["PC0730"]);
    wait_for("the chart of errors", || {
        assert_eq!(send(&engines, "/shop"), 503);
        assert_eq!(send(&engines, "/cart"), 200, "another route's requests are not in the chart");
        session.texts("[data-series=errors] .value") == ["100%"]
    });
    session.open("/ui/route?id=HTTPRoute/default/cart");
    session.expect(
        ".policy tbody tr > *",
        &["timeout.http.requestTimeout", "\"7s\"", "BackendTrafficPolicy/default/cart"],
    );

    explain_by_keyboard(&mut session, engines.port);
    check_that_an_open_page_follows_the_configuration(&mut session, &engines);
}

fn check_that_an_open_page_follows_the_configuration(session: &mut DashboardSession, engines: &Engines) {
    session.open("/ui/");
    engines.replace_in_manifests(
        "{name: cart-v2}\nspec: {parentRefs: [{name: web}], ",
        "{name: cart-v2}\nspec: {",
    );
    wait_for("the new problem, and that of the errors", || {
        assert_eq!(send(engines, "/shop"), 503);
        session.texts(".problems .tag") == ["PC0710", "PC0730", "PC0750", "PC0417"]
    });
}

#[test]
fn protections_policies_and_current_figures_are_shown() {
    if Browser::ran_isolated() {
        return;
    }
    let deny = "authorization: {defaultAction: Deny}";
    let policies = manifests::policy("SecurityPolicy", "Gateway", "web", deny)
        + &manifests::policy(
            "SecurityPolicy",
            "HTTPRoute",
            "shop",
            "cors: {allowOrigins: ['https://a.test']}",
        );
    let engines = incidents(&[Engine::Native], &policies).unwrap();
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    session.open("/ui/routes?sort=name");
    let guarded = "authorization SecurityPolicy default/web";
    session.expect("[data-label=Protection]", &[guarded, guarded, "none"]);
    wait_for("the figures of the route", || {
        assert_eq!(send(&engines, "/cart"), 403);
        session.open("/ui/routes?sort=name");
        session.texts("[data-label=Success]") == ["100% 100% 4xx", "–", "–"]
    });
    session.follow("SecurityPolicy default/web");
    let cells = ["Gateway web", "HTTPRoute default/shop by SecurityPolicy default/shop"];
    session.expect("tbody :is([data-label=Targets], [data-label='Overridden on'])", &cells);
    // No request is sent while this chart is open.
    session.open("/ui/route?id=HTTPRoute/default/cart");
    session.expect("[data-series=rejections] .peak", &["peak 100%"]);
    wait_for("the percentiles", || {
        assert_eq!(send(&engines, "/cart"), 403);
        let texts = session.texts("[data-series=latency] :is(.value, .legend span)");
        texts.iter().filter(|text| text.ends_with(" ms")).count() == 3
    });
}

/// The form's URL field has the focus.
fn explain_by_keyboard(session: &mut DashboardSession, port: u16) {
    session.open("/ui/explain");
    session.expect(":focus[name=url]", &[""]);
    session.submit(&format!("a.test:{port}/cart"), "/ui/explain?");
    session.expect("#winner strong", &["HTTPRoute default/cart, rule 0"]);
    let why = "matches too, but its route sorts later by namespace and name \
               No request reaches it: HTTPRoute default/cart, rule 0 shadows it.";
    session.expect("#losers [data-label=Reason]", &[why, "path: want prefix /shop, got /cart"]);
    // A rule that leads to a dead backend is not shown as a success.
    session.open(&format!("/ui/explain?url=a.test:{port}/shop"));
    session.expect("#result h2 .failing + span, .steps div small", &["forwarded to a backend", "failing"]);
}

#[test]
fn hostile_text_stays_text_on_every_page_at_any_width() {
    if Browser::ran_isolated() {
        return;
    }
    let (text, long) = (json!(HOSTILE), "x".repeat(200));
    let pattern = json!(format!("/{}", HOSTILE.replace("(1)", "")));
    let rule = format!(
        "{{matches: [{{path: {{type: RegularExpression, value: {pattern}}}, headers: [{{name: a, value: {text}}}]}}], \
         backendRefs: [{{name: {text}, port: 80}}]}}"
    );
    let engines = incidents(&[Engine::Native], &manifests::route_with_rules(&long, &rule)).unwrap();
    // An invalid name would prevent the start. In an edit it is only a problem.
    engines.replace_in_manifests("{name: cart-v2}", &format!("{{name: {text}}}"));
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    session.open("/ui/problems?q=PC0215");
    session.expect(".problems .tag", &["PC0215"]);
    let encoded: String = form_urlencoded::byte_serialize(HOSTILE.as_bytes()).collect();
    let pages = [
        "/ui/".to_owned(),
        format!("/ui/?q={encoded}"),
        "/ui/map".to_owned(),
        format!("/ui/routes?host={encoded}"),
        format!("/ui/problems?q={encoded}"),
        format!("/ui/routes?q={encoded}"),
        format!("/ui/routes?listener={encoded}"),
        format!("/ui/route?id=HTTPRoute/default/{long}"),
        format!("/ui/gateway?id=Gateway/default/web&q={encoded}"),
        format!("/ui/backends?q={encoded}"),
        format!("/ui/policies?q={encoded}"),
        format!("/ui/certificates?q={encoded}"),
        format!("/ui/explain?url=a.test:{}/&headers=a:{encoded}", engines.port),
        format!("/ui/explain?url=a.test&method={encoded}"),
        format!("/ui/tap?path={encoded}"),
    ];
    let shown =
        "document.body.textContent + [...document.querySelectorAll('input')].map((input) => input.value)";
    for page in &pages {
        session.open(page);
        assert!(session.evaluate(shown).as_str().unwrap().contains(HOSTILE), "{page}");
        assert_eq!(session.texts("#injected"), [""; 0], "{page}");
        for (width, scheme, background) in
            [(360, "dark", "rgb(15, 18, 24)"), (1280, "light", "rgb(245, 246, 248)")]
        {
            session.browser.emulate(width, 800, scheme);
            let look = "[document.documentElement.scrollWidth <= innerWidth, getComputedStyle(document.body).backgroundColor]";
            assert_eq!(session.evaluate(look), json!([true, background]), "{page} at {width} px");
        }
    }

    session.open("/ui/routes");
    let lines = "Math.max(...[...document.querySelectorAll('[data-label=Backends] a')].map((link) => link.getClientRects().length))";
    assert_eq!(session.evaluate(lines), json!(1), "the long name squeezes the backends' column");

    check_that_a_tapped_path_stays_text(&mut session, &engines);
    check_that_errors_are_noticed(&mut session, &engines);
}

fn check_that_a_tapped_path_stays_text(session: &mut DashboardSession, engines: &Engines) {
    session.open("/ui/tap?status=2xx");
    wait_for("the tap to start", || session.texts("#tap-state")[0].starts_with("Live"));
    let path = "/cart/\"'><svg/id=injected>";
    assert_eq!((send(engines, "/shop"), send(engines, path)), (503, 200));
    session.expect(
        "#requests tbody :is(th, [data-label=Client], [data-label=Status], td a)",
        &[&format!("GET a.test{path}"), "127.0.0.1", "200", "default/cart"],
    );
    assert_eq!(session.texts("#injected"), [""; 0]);
    session.evaluate("document.querySelector('#tap-toggle').click()");
    session.expect("#tap-state, #tap-toggle", &["Resume", "Paused."]);
}

/// The policy is enforced, and a violation is noticed. So is a resource that does not load, with the browser's reason.
fn check_that_errors_are_noticed(session: &mut DashboardSession, engines: &Engines) {
    session.evaluate("document.body.setAttribute('style', 'color: red')");
    wait_for("the violation", || session.browser.page_errors() == ["CSP: style-src-attr"]);

    session.open("/ui/");
    session.evaluate(
        "new Promise((failed) => Object.assign(document.images[0], {onerror: () => failed(), src: 'none'}))",
    );
    let url = format!("http://localhost:{}/ui/none", engines.process(Engine::Native).admin.port());
    let reason =
        format!("{url}: Failed to load resource: the server responded with a status of 404 (Not Found)");
    assert_eq!(
        session.browser.page_errors(),
        [r#"cannot load <img src="none" alt="" width="22" height="22">"#, &reason]
    );
}

#[test]
fn with_envoy_the_pages_say_what_they_lack() {
    // Envoy is downloaded while there is a network.
    if portcullis_envoy::for_test().is_none() || Browser::ran_isolated() {
        return;
    }
    let Some(engines) = incidents(&[Engine::Envoy], "") else { return };
    let Some(mut session) = DashboardSession::start(&engines, Engine::Envoy) else { return };
    session.open("/ui/route?id=HTTPRoute/default/cart");
    session.expect(".controls a", &["Explain a request"]);
    let missing = "Not available here: some reason codes; the age of waiting requests, which is estimated; the hosts of \
                   unmatched requests; failed TLS handshakes and their causes, except for invalid client certificates, \
                   or nearly all of a port since a change; failures of TCP and TLS routes; stalled response bodies; slow endpoints; Wasm modules that fail open; \
                   connections that send no valid HTTP, as with an unexpected PROXY header.";
    session.expect("#coverage p", &[missing]);
    assert_eq!(http::get(engines.process(Engine::Envoy).admin, "localhost", "/").unwrap().status, 302);
    session.follow("Tap");
    assert!(session.texts("main p")[0].starts_with("There is nothing to tap"));
    for (path, status) in
        [("/ui", 302), ("/ui/traffic.json", 200), ("/ui/route?id=x", 404), ("/ui/explain?url=ftp://a", 400)]
    {
        let response = http::get(engines.process(Engine::Envoy).admin, "localhost", path).unwrap();
        assert_eq!(response.status, status, "{path}");
        assert!(
            response.header("content-security-policy").unwrap().starts_with("default-src 'none';"),
            "{path}"
        );
    }
}
