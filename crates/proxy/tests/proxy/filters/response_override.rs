//! Response overrides.

use std::ops::RangeInclusive;

use portcullis_model::{
    AbortStatus, Action, CustomResponse, Filter, HeaderMutations, Hostname, OverrideAction, OverrideRule,
    PathRewrite, Redirect, ReplacementPath, ResponseOverride, ResponseSource, SamplingFraction, StringMatch,
};

use super::credential::credential;
use super::fault::abort;
use super::{custom, filtered, formats, gateway, name, request, setting, value};
use crate::filter_order::with_filter_moved;
use crate::support::backend::closed_port;
use crate::support::http2::{Http2, run};
use crate::support::http2_backend::Http2Backend;
use crate::support::model::forward;
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};

/// Responds to `/STATUS` with that status.
fn status_backend() -> Backend {
    Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let status = &head.split_once(" /").unwrap().1[..3];
            connection
                .write(format!("HTTP/1.1 {status} X\r\nX-Kind: real\r\nContent-Length: 8\r\n\r\noriginal"));
        }
    })
}

pub(super) fn on(statuses: RangeInclusive<u16>, response: CustomResponse) -> OverrideRule {
    let action = OverrideAction::Respond(response);
    OverrideRule {
        statuses: vec![statuses],
        headers: Vec::new(),
        request_headers: Vec::new(),
        source: ResponseSource::All,
        action,
    }
}

pub(super) fn overriding(rules: Vec<OverrideRule>) -> Filter {
    Filter::ResponseOverride(ResponseOverride { rules })
}

/// Redirects every 4xx and 5xx, with status 302.
fn redirecting(hostname: Option<&str>, path: &str) -> Filter {
    let action = OverrideAction::Redirect(Redirect {
        scheme: None,
        hostname: hostname.and_then(Hostname::new),
        port: hostname.map(|_| 8443),
        path: Some(PathRewrite::Full(ReplacementPath::new(path).unwrap())),
        status: 302,
    });
    overriding(vec![OverrideRule { action, ..on(400..=599, custom(None, "")) }])
}

#[test]
fn the_first_matching_rule_replaces_the_response() {
    let web = status_backend();
    let kind = |text: &str| vec![(name("x-kind"), StringMatch::Prefix(text.into()))];
    let filter = overriding(vec![
        on(404..=404, custom(None, "%RESPONSE_CODE% from %RESP(x-kind)%")),
        on(403..=403, custom(Some(404), "")),
        OverrideRule { headers: kind("other"), ..on(400..=599, custom(None, "wrong header")) },
        OverrideRule { headers: kind("re"), ..on(500..=511, custom(Some(503), "server error")) },
    ]);
    let running = TestProxy::start(&filtered(vec![filter], &web));
    let mut client = running.client();
    for (path, expected) in [
        ("/404", (404, Some("real"), "404 from real")),
        ("/403", (404, Some("real"), "")),
        ("/511", (503, Some("real"), "server error")),
        ("/410", (410, Some("real"), "original")),
    ] {
        let response = client.get("a.test", path);
        assert_eq!((response.status, response.header("x-kind"), &*response.body), expected);
    }
}

#[test]
fn the_replacement_has_its_own_headers_and_those_of_the_rule() {
    let web = status_backend();
    let headers =
        HeaderMutations { set: formats(&[("x-from", "%UPSTREAM_HOST%")]), ..HeaderMutations::default() };
    let response =
        CustomResponse { content_type: Some(value("application/json")), headers, ..custom(None, "{}") };
    let filters =
        vec![overriding(vec![on(500..=500, response)]), Filter::ResponseHeaders(setting("x-rule", "set"))];
    let response = request(&TestProxy::start(&filtered(filters, &web)), "GET /500", "");
    assert_eq!(
        ["content-type", "x-from", "x-rule"].map(|name| response.header(name).unwrap()),
        ["application/json", &web.address.to_string(), "set"]
    );
}

#[test]
fn the_source_tells_local_replies_from_backend_responses() {
    let web = status_backend();
    for (source, expected) in [
        (ResponseSource::All, ["page", "page", "page"]),
        (ResponseSource::Backend, ["page", "", "fault filter abort"]),
        (ResponseSource::Local, ["original", "page", "page"]),
    ] {
        let filter = || overriding(vec![OverrideRule { source, ..on(503..=503, custom(None, "page")) }]);
        let fault = abort(AbortStatus::Http(503), SamplingFraction::ALL);
        let rules =
            Rules::new().to("/", "web").filters(vec![filter()]).to("/down", "down").filters(vec![filter()]);
        let rules = rules.to("/fault", "web").filters(vec![fault, filter()]);
        let running = TestProxy::start(&gateway(rules, &web).backend("down", &[closed_port()]));
        let bodies = ["GET /503", "GET /down", "GET /fault"].map(|start| request(&running, start, "").body);
        assert_eq!(bodies, expected, "{source:?}");
    }
}

#[test]
fn the_replacement_does_not_wait_for_the_original_body() {
    let web = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 500 X\r\nContent-Length: 100\r\n\r\n");
        connection.read_rest();
    });
    let running =
        TestProxy::start(&filtered(vec![overriding(vec![on(500..=500, custom(None, "page"))])], &web));
    assert_eq!([(); 2].map(|()| request(&running, "GET /", "").body), ["page", "page"]);
    assert_eq!(web.connections(), 2, "a connection with an unread body is not reused");
}

#[test]
fn over_http2_only_the_overridden_stream_is_cancelled() {
    let web = Http2Backend::named("original");
    let rules = Rules::new()
        .to("/", "web-h2c")
        .to("/page", "web-h2c")
        .filters(vec![overriding(vec![on(200..=200, custom(None, "page"))])]);
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web-h2c", &[web.address]));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        for (path, expected) in [("/page", "page"), ("/", "original"), ("/page", "page")] {
            assert_eq!(client.get("a.test", path).await.body, expected);
        }
    });
    assert_eq!(web.connections(), 1);
}

#[test]
fn a_redirect_is_followed_by_the_proxy_as_a_get_without_injected_credentials() {
    let (web, pages) = (status_backend(), Backend::named("error page"));
    let filters = vec![redirecting(Some("pages.test"), "/error"), credential("for web", false)];
    let gateway = filtered(filters, &web).http("pages.test", Rules::new().to("/", "pages"));
    let gateway = gateway.backend("pages", &[pages.address]);
    let mut running = TestProxy::start(&gateway);
    running.apply(&with_filter_moved(&gateway.model(), "credential_injector", "custom_response"));

    let response =
        running.send("POST /401?q HTTP/1.1\r\nHost: a.test\r\nX-Own: kept\r\nContent-Length: 1\r\n\r\nx");
    assert_eq!((response.status, response.header("location"), &*response.body), (401, None, "error page"));
    let head = pages.head();
    assert_eq!(head.lines().next(), Some("GET /error?q HTTP/1.1"));
    assert_eq!(
        ["host", "x-own", "x-forwarded-for", "authorization", "content-length"]
            .map(|name| header_values(&head, name).concat()),
        ["pages.test:8443", "kept", "127.0.0.1", "", ""]
    );
}

#[test]
fn a_redirect_is_followed_once_and_one_that_fails_keeps_the_original_status() {
    let web = status_backend();
    let rules = Rules::new().to("/500", "web").filters(vec![redirecting(None, "/500")]);
    let rules = rules.to("/501", "web").filters(vec![redirecting(None, "/no-route")]);
    let rules = rules.to("/down", "down").filters(vec![redirecting(None, "/500")]);
    let running = TestProxy::start(&gateway(rules, &web).backend("down", &[closed_port()]));
    let mut client = running.client();
    for (path, expected) in [("/500", (500, "original")), ("/501", (501, "")), ("/down", (503, "original"))] {
        let response = client.get("a.test", path);
        assert_eq!((response.status, &*response.body), expected, "{path}");
    }
}

/// Logs and spans copy the headers before a credential is injected.
#[test]
fn operators_do_not_reveal_an_injected_credential() {
    let (web, log) = (status_backend(), tempfile::NamedTempFile::new().unwrap());
    let page = || overriding(vec![on(404..=404, custom(None, "%REQ(authorization)%"))]);
    let Action::Forward(mut to_web) = forward(&[("web", 1)]) else { unreachable!() };
    to_web.backends[0].filters = vec![credential("hunter2", true)];
    let rules = Rules::new().to("/404/rule", "web").filters(vec![page(), credential("hunter2", true)]);
    let rules = rules.rule("/404/backend", Action::Forward(to_web)).filters(vec![page()]);
    let rules = rules.to("/404/plain", "web").filters(vec![page()]);
    let gateway =
        gateway(rules, &web).access_log(log.path(), "%REQ(authorization)%").client_options(|options| {
            options.headers.late_response.set = formats(&[("x-late", "%REQ(x-absent?authorization)%")]);
        });
    let running = TestProxy::start(&gateway);
    for (path, expected) in [("rule", "redacted"), ("backend", "redacted"), ("plain", "own")] {
        let response = request(&running, &format!("GET /404/{path}"), "Authorization: own\r\n");
        assert_eq!((response.header("x-late"), &*response.body), (Some(expected), expected), "{path}");
    }
    let logged =
        eventually(|| std::fs::read_to_string(log.path()).ok().filter(|text| text.lines().count() == 3));
    assert_eq!(logged, "own\nown\nown\n");
}
