//! CSRF protection.

use portcullis_e2e::manifests::{route, secured_route};
use portcullis_e2e::{Case, Engines};

fn post(name: &str, path: &str, origin: &str) -> Case {
    Case::new(name, "POST", path).header("origin", origin).body("x")
}

#[test]
fn a_mutating_request_needs_its_own_host_or_an_additional_origin() {
    let manifests = [
        secured_route("strict", "csrf: {}"),
        secured_route("more", "csrf: {additionalOrigins: ['https://b.test', 'https://*.c.test:8443']}"),
        secured_route("any", "csrf: {additionalOrigins: ['*']}"),
        secured_route("shadow", "csrf: {shadowFraction: {numerator: 100}}"),
        route("open", ""),
    ];
    let Some(engines) = Engines::start(&manifests.concat()) else { return };
    let bare = |name, method, path| Case::new(name, method, path).body("x");
    engines.check(&[
        post("the same host, by any scheme", "/strict", "https://a.test").backend("app"),
        post("the same port", "/strict", "http://a.test:81").header("host", "a.test:81"),
        post("another port", "/strict", "http://a.test:81").status(403),
        post("another host", "/strict", "http://b.test").status(403).response_body("Invalid origin"),
        post("the host as a user name", "/strict", "http://a.test@b.test").status(403),
        post("two origins", "/strict", "http://a.test").header("origin", "http://b.test").status(403),
        post("Origin decides", "/strict", "null").header("referer", "http://a.test/").status(403),
        bare("else Referer does", "POST", "/strict").header("referer", "http://a.test/page?q=1"),
        bare("a foreign Referer", "POST", "/strict").header("referer", "http://b.test/a.test").status(403),
        bare("PUT without either", "PUT", "/strict").status(403),
        bare("PATCH without either", "PATCH", "/strict").status(403),
        bare("DELETE without either", "DELETE", "/strict").status(403),
        Case::get("GET is not checked", "/strict").header("origin", "http://b.test"),
        post("an additional origin, by any scheme", "/more", "http://b.test"),
        post("a wildcard", "/more", "https://x.c.test:8443"),
        post("a wildcard keeps its port", "/more", "https://x.c.test").status(403),
        post("a star allows any origin", "/any", "http://e.test"),
        bare("but not none", "POST", "/any").status(403),
        post("shadow mode rejects nothing", "/shadow", "http://b.test"),
        post("other routes are not checked", "/open", "http://b.test"),
    ]);
}
