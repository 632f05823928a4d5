//! The dashboard of 5,000 routes, driven in Chromium.

use portcullis_e2e::{Browser, DashboardSession, Engine, Engines, echo, http, manifests};

#[test]
fn five_thousand_routes_are_paged_and_found_by_keyboard() {
    if Browser::ran_isolated() {
        return;
    }
    let routes: String = (0..4_999).map(|index| manifests::route(&format!("r{index:04}"), "")).collect();
    let rest = routes + &echo::service("app") + &manifests::route("z", "").replace("name: app", "name: gone");
    let engines = Engines::start_each(
        &[Engine::Native],
        |_| Vec::new(),
        |_, port| manifests::http_gateway(port) + &rest,
    )
    .unwrap();
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    session.open("/ui/");
    session.expect(".problems .tag", &["PC0501"]);
    session.open("/ui/map");
    session.expect(".is-note", &["4,995 more all healthy"]);
    session.browser.press("Tab");
    session.expect(":focus", &["Skip to content"]);
    session.follow("4,995 more");
    session.expect(".pager span, tbody tr:first-child th a", &["default/z", "1–50 of 5,000"]);
    session.follow("Next");
    session.expect(".pager span, tbody tr:first-child th a", &["default/r0049", "51–100 of 5,000"]);
    session.browser.press("/");
    session.submit("/R4321", "/ui/routes?q=");
    session.expect("tbody th a", &["default/r4321"]);
    for path in [
        "/ui/",
        "/ui/map",
        "/ui/routes",
        "/ui/backends",
        &format!("/ui/explain?url=a.test:{}/r4321", engines.port),
    ] {
        let response = http::get(engines.process(Engine::Native).admin, "localhost", path).unwrap();
        assert_eq!((response.status, response.body.len() < 50_000), (200, true), "{path}");
    }
}
