//! The hosts on the first page.

use portcullis_e2e::{Browser, DashboardSession, Engine, Engines, echo, http, manifests};

/// An HTTPRoute that sends all requests for its hostnames to a Service.
fn site(name: &str, hostnames: &str, service: &str) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: {name}}}\n\
         spec: {{parentRefs: [{{name: web}}], hostnames: [{hostnames}], \
         rules: [{{backendRefs: [{{name: {service}, port: 80}}]}}]}}\n"
    )
}

fn start(objects: &str) -> Engines {
    let manifests = |_, port| manifests::http_gateway(port) + &echo::service("app") + objects;
    Engines::start_each(&[Engine::Native], |_| Vec::new(), manifests).unwrap()
}

#[test]
fn hosts_have_their_own_traffic_and_the_headline_keeps_earlier_errors() {
    if Browser::ran_isolated() {
        return;
    }
    let objects = [
        site("blog", "blog.test", "app"),
        site("wiki", "docs.test, wiki.test", "app"),
        site("shop", "shop.test", "gone"),
        manifests::policy("SecurityPolicy", "HTTPRoute", "blog", "authorization: {defaultAction: Deny}"),
    ];
    let engines = start(&objects.concat());
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    session.open("/ui/");
    session.expect(".hosts th a", &["shop.test", "blog.test", "docs.test", "wiki.test"]);
    session.expect(".hosts [data-label=Protection]", &["none", "authorization", "none", "none"]);

    for (host, status) in [("shop.test", 500), ("blog.test", 403), ("wiki.test", 200), ("wiki.test", 200)] {
        assert_eq!(http::get(engines.address(Engine::Native), host, "/").unwrap().status, status);
    }
    let traffic = [
        "1 request 100% errors",
        "1 request 100% 4xx",
        "2 requests shared with wiki.test",
        "2 requests shared with docs.test",
    ];
    session.expect(".hosts [data-label=Traffic]", &traffic);
    session.expect("[data-series=errors] :is(.value, .now)", &["25%", "now –"]);

    session.follow("the backend does not exist");
    session.expect(".problems p a", &["HTTPRoute default/shop"]);
    session.open("/ui/");
    session.follow("docs.test");
    session.expect("tbody th a", &["default/wiki"]);
}

#[test]
fn of_a_thousand_hosts_the_failing_one_is_first_and_any_can_be_found() {
    if Browser::ran_isolated() {
        return;
    }
    let healthy = (0..999).map(|index| site(&format!("h{index:03}"), &format!("h{index:03}.test"), "app"));
    let engines = start(&(healthy.collect::<String>() + &site("z", "z.test", "gone")));
    let Some(mut session) = DashboardSession::start(&engines, Engine::Native) else { return };
    session.open("/ui/");
    session.expect(".hosts tr:first-child th a, .pager span", &["z.test", "1–15 of 1,000"]);
    session.follow("Next");
    session.expect(".hosts tr:first-child th a, .pager span", &["h014.test", "16–30 of 1,000"]);

    session.evaluate("document.querySelector('.host-search input').focus()");
    session.submit("H876", "/ui/?q=");
    session.expect(".hosts th a", &["h876.test"]);
    let page = http::get(engines.process(Engine::Native).admin, "localhost", "/ui/").unwrap();
    assert!(page.body.len() < 50_000, "{}", page.body.len());
}
