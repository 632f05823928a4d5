//! A listener's early request headers and late response headers.

use std::sync::Arc;

use portcullis_model::{
    ClientHeaderOptions, Filter, HeaderMatch, HeaderMutations, Pattern, StringMatch, ValueMatch,
};

use super::{formats, gateway, name, request, setting};
use crate::auth::responding;
use crate::support::model::prefix;
use crate::support::{Backend, Rules, TestProxy, header_values};

/// Headers that are named after what `mutations` does to them.
const SENT: &str = "Added: old\r\nSet: old\r\nPresent: old\r\nRemoved: old\r\nX-Internal-A: old\r\n";

fn mutations() -> HeaderMutations {
    HeaderMutations {
        ordered: Vec::new(),
        add: formats(&[("added", "new")]),
        set: formats(&[("set", "%REQ(:METHOD)%")]),
        add_if_absent: formats(&[("present", "new"), ("absent", "new")]),
        remove: vec![name("removed")],
        remove_matching: vec![StringMatch::Regex(Pattern::new("x-internal-.*|host").unwrap())],
    }
}

fn assert_mutated(values: impl Fn(&str) -> Vec<String>) {
    let names = ["added", "set", "present", "absent", "removed", "x-internal-a"];
    assert_eq!(names.map(|name| values(name).join(",")), ["old,new", "GET", "old", "new", "", ""]);
}

fn start(rules: Rules, web: &Backend, headers: ClientHeaderOptions) -> TestProxy {
    TestProxy::start(
        &gateway(rules, web).with_last(|listener| Arc::make_mut(&mut listener.client).headers = headers),
    )
}

#[test]
fn early_changes_precede_route_matching_and_the_client_cannot_undo_them() {
    let (web, mut matched) = (Backend::named("web"), prefix("/"));
    matched.headers = vec![HeaderMatch { name: name("set"), value: ValueMatch::Exact("GET".into()) }];
    let options = ClientHeaderOptions { early_request: mutations(), ..ClientHeaderOptions::default() };
    let running = start(Rules::new().to("/", "web").matching(vec![matched]), &web, options);
    assert_eq!(request(&running, "GET /", &format!("{SENT}Connection: absent\r\n")).status, 200);
    let head = web.head();
    assert_mutated(|name| header_values(&head, name));
    assert_eq!(header_values(&head, "host"), ["a.test"]);
}

#[test]
fn a_forwarding_header_that_is_set_early_is_kept_unless_it_comes_from_the_client() {
    let web = Backend::named("web");
    let set = formats(&[("x-forwarded-port", "443"), ("x-forwarded-host", "%REQ(x-claimed)%")]);
    let early_request = HeaderMutations { set, ..HeaderMutations::default() };
    let running = start(
        Rules::new().to("/", "web"),
        &web,
        ClientHeaderOptions { early_request, ..ClientHeaderOptions::default() },
    );
    request(&running, "GET /", "X-Claimed: other.test\r\n");
    let head = web.head();
    assert_eq!(
        ["x-forwarded-port", "x-forwarded-host"].map(|name| header_values(&head, name)),
        [["443"], ["a.test"]]
    );
}

#[test]
fn late_changes_follow_the_rules_modifiers_and_apply_to_local_replies() {
    let web = responding(format!("HTTP/1.1 200 OK\r\n{SENT}Content-Length: 0\r\n\r\n").leak());
    let mut late_response = mutations();
    late_response.set.extend(formats(&[("x-outcome", "%RESPONSE_CODE% %UPSTREAM_CLUSTER%")]));
    let rules =
        Rules::new().to("/web", "web").filters(vec![Filter::ResponseHeaders(setting("set", "by the rule"))]);
    let running = start(rules, &web, ClientHeaderOptions { late_response, ..ClientHeaderOptions::default() });

    let response = request(&running, "GET /web", "");
    assert_mutated(|name| response.headers.iter().filter(|it| it.0 == name).map(|it| it.1.clone()).collect());
    let cluster = crate::support::model::cluster_key("web", portcullis_model::UpstreamProtocol::Http1);
    assert_eq!(response.header("x-outcome").unwrap(), format!("200 {cluster}"));
    assert_eq!(request(&running, "GET /other", "").header("x-outcome"), Some("404"));
}
