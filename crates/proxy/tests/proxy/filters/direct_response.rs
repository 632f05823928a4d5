//! Direct responses, and the command operators in them.

use portcullis_model::{
    Action, CookieMatch, CustomResponse, Filter, HeaderMutations, Match, ResponseBody, ValueMatch,
};

use super::{custom, formats, request, setting, value};
use crate::support::model::{origin, prefix};
use crate::support::{Gateway, Rules, TestProxy};

fn responding(response: CustomResponse, filters: Vec<Filter>) -> TestProxy {
    let rules = Rules::new().rule("/", Action::Respond(Box::new(response))).filters(filters);
    TestProxy::start(&Gateway::new().http("", rules))
}

#[test]
fn the_defaults_are_200_and_plain_text_if_there_is_a_body() {
    let binary = CustomResponse {
        content_type: Some(value("image/x-test")),
        body: Some(ResponseBody::Binary(b"%PROTOCOL%".into())),
        ..custom(None, "")
    };
    for (configured, expected) in [
        (custom(None, "100%% fine"), (200, Some("text/plain"), "100% fine")),
        (custom(Some(401), ""), (401, None, "")),
        (binary, (200, Some("image/x-test"), "%PROTOCOL%")),
        (custom(Some(101), "no final status"), (500, None, "")),
    ] {
        let response = request(&responding(configured, Vec::new()), "GET /", "");
        assert_eq!((response.status, response.header("content-type"), &*response.body), expected);
    }
}

#[test]
fn operators_are_expanded_in_the_body_and_in_header_values() {
    let headers = HeaderMutations {
        add: formats(&[
            ("x-client", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
            ("x-empty", "%REQ(absent)%"),
        ]),
        set: formats(&[("x-user", "%REQ(absent?x-user):3%"), ("content-length", "1")]),
        ..HeaderMutations::default()
    };
    let body =
        "%RESPONSE_CODE% %RESPONSE_CODE_DETAILS% %REQ(:METHOD)% %REQ(:PATH)% %ROUTE_NAME% %UPSTREAM_HOST%";
    let running = responding(CustomResponse { headers, ..custom(Some(418), body) }, Vec::new());
    let response = request(&running, "PUT /a?b", "X-User: someone\r\n");
    let route = origin("HTTPRoute", "route");
    assert_eq!(response.body, format!("418 direct_response PUT /a?b {route}/0 -"));
    let headers = ["x-client", "x-empty", "x-user"].map(|name| response.header(name));
    assert_eq!(headers, [Some("127.0.0.1"), None, Some("som")]);
}

#[test]
fn a_cookie_selects_the_rule_that_responds() {
    let respond = |body| Action::Respond(Box::new(custom(None, body)));
    let cookies = vec![CookieMatch { name: "choco".into(), value: ValueMatch::Exact("chip".into()) }];
    let rules = Rules::new()
        .rule("/", respond("other"))
        .rule("/", respond("cookie"))
        .matching(vec![Match { cookies, ..prefix("/") }]);
    let running = TestProxy::start(&Gateway::new().http("", rules));
    let bodies = ["Cookie: a=b\r\nCookie: c=d; choco=chip\r\n", "Cookie: choco=bar\r\n", ""]
        .map(|headers| request(&running, "GET /", headers).body);
    assert_eq!(bodies, ["cookie", "other", "other"]);
}

#[test]
fn header_modifiers_apply_and_head_gets_no_body() {
    let running = responding(custom(None, "body"), vec![Filter::ResponseHeaders(setting("x-rule", "set"))]);
    let mut client = running.client();
    client.send("HEAD / HTTP/1.1\r\nHost: a.test\r\n\r\n");
    assert_eq!(client.head().header("x-rule"), Some("set"));
    assert_eq!(client.get("a.test", "/").body, "body");
}
