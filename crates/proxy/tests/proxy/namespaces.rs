//! What one namespace configures does not take the memory that another needs.

use std::sync::Arc;

use portcullis_model::{
    Action, CustomResponse, ExternalProcessor, Filter, FormatString, HeaderMutations, HeaderName, LuaScript,
    MirrorShare, RequestBuffer, ResponseBody, Retry, ScriptAccess,
};
use portcullis_proxy::Bytes;

use crate::auth::echo_backend;
use crate::compression::compression;
use crate::mirror::mirror;
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::{cluster_key, origin, protocol_of};
use crate::support::{Backend, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

/// A rule for each path, whose first segment is its route's namespace. They forward to `web`.
fn gateway<const N: usize>(rules: [(&str, Filter); N], web: &Backend) -> Gateway {
    let add = |all: Rules, (path, filter): (&str, Filter)| {
        let namespace = path.split('/').nth(1).unwrap();
        all.to(path, "web").filters(vec![filter]).with_last(|rule| rule.id.route.namespace = namespace.into())
    };
    Gateway::new().http("", rules.into_iter().fold(Rules::new(), add)).backend("web", &[web.address])
}

fn get(path: &str, headers: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: a.test\r\n{headers}\r\n")
}

fn post(path: &str, length: usize) -> String {
    format!("POST {path} HTTP/1.1\r\nHost: a.test\r\nContent-Length: {length}\r\n\r\n{}", "x".repeat(length))
}

fn assert_reason(running: &TestProxy, reason: &str, count: u32) {
    running.assert_metric(&format!("reason=\"{reason}\"}} {count}\n"));
}

/// A response whose body and two headers repeat the cookie.
fn repeating_cookie(times: usize) -> Gateway {
    let format = |text: &str| FormatString::new(text).unwrap();
    let header = |name, text| (HeaderName::new(name).unwrap(), format(text));
    let set = vec![header("x-cookie", "%REQ(cookie)%"), header("x-method", "%REQ(:method)%")];
    let response = CustomResponse {
        status: None,
        content_type: None,
        headers: HeaderMutations { set, ..HeaderMutations::default() },
        body: Some(ResponseBody::Text(format(&"%REQ(cookie)%".repeat(times)))),
    };
    Gateway::new().http("", Rules::new().rule("/", Action::Respond(Box::new(response))))
}

#[test]
fn the_operators_of_a_response_share_one_limit_which_spares_short_values() {
    let running = TestProxy::start(&repeating_cookie(256));
    let response = running.send(&get("/", &format!("Cookie: {}\r\n", "c".repeat(60_000))));
    assert_eq!((response.status, response.body.len()), (200, (128 << 10) + 253 * 256));
    assert_eq!((response.header("x-cookie").unwrap().len(), response.header("x-method")), (256, Some("GET")));
}

#[test]
fn a_large_generated_body_counts_as_buffered() {
    let running =
        TestProxy::with_limits(&repeating_cookie(100), |limits| limits.copied_bytes = Bytes(50_000));
    let status = |length| running.send(&get("/", &format!("Cookie: {}\r\n", "c".repeat(length)))).status;
    assert_eq!([500, 501, 500].map(status), [200, 503, 200]);
    assert_reason(&running, "buffer_overflow", 1);
}

#[test]
fn a_namespace_that_fills_the_body_budget_gets_503_and_leaves_half_as_much_to_another() {
    let (web, silent) = (echo_backend(), Backend::silent());
    let buffer = || Filter::RequestBuffer(RequestBuffer { limit: 1000 });
    let slow = Rules::new().to("/", "silent").filters(vec![buffer()]).retry(Retry {
        codes: vec![503],
        attempts: 1,
        backoff: Retry::DEFAULT_BACKOFF,
        options: Default::default(),
    });
    let gateway = gateway([("/noisy", buffer()), ("/quiet", buffer())], &web)
        .http("slow.test", slow.with_last(|rule| rule.id.route.namespace = "noisy".into()))
        .backend("silent", &[silent.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.copied_bytes = Bytes(100));
    let mut waiting = running.client();
    waiting.send(post("/", 100).replace("a.test", "slow.test"));
    silent.head();

    let statuses = [("/noisy", 1), ("/quiet", 50), ("/quiet", 51), ("/quiet", 1001)]
        .map(|(path, length)| running.send(&post(path, length)).status);
    assert_eq!(statuses, [503, 200, 503, 413]);
    assert_reason(&running, "buffer_overflow", 2);
}

#[test]
fn a_slow_mirror_leaves_room_for_the_mirrors_of_another_namespace() {
    let (web, silent) = (Backend::named("web"), Backend::silent());
    let mirror = || mirror("silent", MirrorShare::ALL);
    let gateway =
        gateway([("/noisy", mirror()), ("/quiet", mirror())], &web).backend("silent", &[silent.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.mirror_requests = 2);
    for path in ["/noisy", "/noisy", "/noisy", "/noisy", "/quiet"] {
        assert_eq!(running.send(&get(path, "")).status, 200);
    }
    let mut mirrored = [(); 3].map(|()| silent.head().split(' ').nth(1).unwrap().to_owned());
    mirrored.sort();
    assert_eq!(mirrored, ["/noisy", "/noisy", "/quiet"]);
    running.assert_metric("mirrors_lost_total 2\n");
}

#[test]
fn responses_are_sent_uncompressed_while_the_encoders_of_their_namespace_are_in_use() {
    let unfinished = Backend::scripted(|connection| {
        connection.request();
        connection.write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n");
        connection.wait_for_end();
    });
    let gateway = gateway([("/noisy", compression()), ("/quiet", compression())], &unfinished);
    let running = TestProxy::with_limits(&gateway, |limits| limits.compression_bytes = Bytes(1 << 20));
    let open = ["/noisy", "/noisy", "/noisy", "/quiet"].map(|path| {
        let mut client = running.client();
        client.send(get(path, "Accept-Encoding: gzip\r\n"));
        (client.head(), client)
    });
    let codings = open.each_ref().map(|(head, _)| head.header("content-encoding"));
    assert_eq!(codings, [Some("gzip"), Some("gzip"), None, Some("gzip")]);
    assert_eq!(open[2].0.header("vary"), Some("Accept-Encoding"));
}

fn script(name: &str, source: &str) -> Filter {
    let access = ScriptAccess::default();
    Filter::Lua(Arc::new(LuaScript { name: name.into(), source: source.into(), context: None, access }))
}

#[test]
fn the_scripts_of_a_namespace_share_its_memory() {
    let web = Backend::named("web");
    let keeping = |name, kib| {
        let keep = format!("for i = 1, {kib} do kept[#kept + 1] = string.rep('x', 1000) .. #kept end");
        script(name, &format!("local kept = {{}} function envoy_on_request() {keep} end"))
    };
    let rules = [
        ("/noisy/large", keeping("noisy/large/0", 20_000)),
        ("/noisy/second", keeping("noisy/second/0", 20_000)),
        ("/quiet", keeping("quiet/small/0", 5_000)),
    ];
    let running = TestProxy::with_limits(&gateway(rules, &web), |limits| {
        limits.lua_bytes = Bytes(30 << 20);
        limits.lua_time = TEST_TIMEOUT; // so that only memory can fail a script
    });
    let statuses =
        ["/noisy/large", "/noisy/second", "/quiet"].map(|path| running.send(&get(path, "")).status);
    assert_eq!(statuses, [200, 500, 200]);
    assert_reason(&running, "lua_failed", 1);
}

#[test]
fn a_script_without_room_to_load_gives_503_until_another_is_removed() {
    let web = Backend::named("web");
    let rule = |path, name| (path, script(name, "function envoy_on_request() end"));
    let both = gateway([rule("/a/first", "a/first/0"), rule("/a/second", "a/second/0")], &web);
    let mut running = TestProxy::with_limits(&both, |limits| limits.lua_bytes = Bytes(1 << 20));
    assert_eq!(["/a/first", "/a/second"].map(|path| running.send(&get(path, "")).status), [200, 503]);
    assert_reason(&running, "lua_overflow", 1);
    running.apply(&gateway([rule("/a/second", "a/second/0")], &web).model());
    eventually(|| (running.send(&get("/a/second", "")).status == 200).then_some(()));
}

#[test]
fn the_time_of_a_call_is_limited_by_an_option() {
    let web = Backend::named("web");
    let source = "function envoy_on_request() for i = 1, 3e6 do end end";
    let gateway = gateway([("/noisy", script("noisy/slow/0", source))], &web);
    let status = |millis| {
        let time = std::time::Duration::from_millis(millis);
        TestProxy::with_limits(&gateway, |limits| limits.lua_time = time).send(&get("/noisy", "")).status
    };
    assert_eq!([1, 60_000].map(status), [500, 200]);
}

#[test]
fn a_script_that_exceeds_a_limit_three_times_in_a_row_is_suspended_until_it_changes() {
    let web = Backend::named("web");
    let looping = |comment| {
        let source =
            format!("function envoy_on_request(h) while h:headers():get('loop') do end end -- {comment}");
        gateway(
            [("/noisy", script("noisy/loop/0", &source)), ("/quiet", script("quiet/loop/0", &source))],
            &web,
        )
    };
    let mut running = TestProxy::start(&looping("first"));
    let (good, bad) = (get("/noisy", ""), get("/noisy", "Loop: 1\r\n"));
    let statuses = [&bad, &bad, &good, &bad, &bad, &bad, &good].map(|request| running.send(request).status);
    assert_eq!(statuses, [500, 500, 200, 500, 500, 500, 503]);
    assert_reason(&running, "lua_suspended", 1);
    assert_eq!(running.send(&get("/quiet", "")).status, 200);
    running.apply(&looping("second").model());
    assert_eq!(running.send(&good).status, 200);
}

#[test]
fn a_long_request_does_not_keep_the_series_of_a_deleted_route() {
    let (web, silent) = (Backend::named("web"), Backend::silent());
    let with_route = |name: &str| {
        Gateway::new()
            .http("a.test", Rules::new().to("/", "web"))
            .with_last(|listener| {
                let mut route = (**listener.routes.iter().next().unwrap()).clone();
                route.origin.name = name.into();
                listener.routes = vec![Arc::new(route)].into();
            })
            .http("slow.test", Rules::new().to("/", "silent"))
            .backend("web", &[web.address])
            .backend("silent", &[silent.address])
    };
    let mut running = TestProxy::with_limits(&with_route("old"), |limits| limits.metric_series = 1);
    assert_eq!(running.send(&get("/", "")).status, 200);
    running.assert_metric("/old\"");
    let mut waiting = running.client();
    waiting.send(get("/", "").replace("a.test", "slow.test"));
    silent.head();

    running.apply(&with_route("new").model());
    running.assert_metric("portcullis_http_series 0\n");
    assert_eq!(running.send(&get("/", "")).status, 200);
    running.assert_metric("/new\"");
}

/// A processor whose reply to request headers changes nothing, and has this many bytes.
fn padding_processor(bytes: usize) -> (Filter, Http2Backend) {
    let service =
        Http2Backend::handling(&h2::server::Builder::new(), move |mut call: IncomingRequest| async move {
            let message = portcullis_filters::grpc::frame(&[0x0a, 0].repeat(bytes / 2)); // field 1, empty
            let mut response = call.respond.send_response(http::Response::new(()), false).unwrap();
            response.send_data(message, false).unwrap();
            std::future::pending::<()>().await;
        });
    let processor = ExternalProcessor {
        origin: origin("Service", "processor-h2c"),
        cluster: cluster_key("processor-h2c", protocol_of("processor-h2c")),
        authority: "processor".into(),
        request: Some(Default::default()),
        response: None,
        allow_mode_override: false,
        message_timeout: TEST_TIMEOUT,
        fail_open: false,
        status_on_error: 500,
        shadow_mode: false,
        accessible_namespaces: Vec::new(),
        writable_namespaces: Vec::new(),
    };
    (Filter::ExtProc(processor.into()), service)
}

#[test]
fn the_fields_of_a_processors_message_are_limited_and_count_with_their_decoded_size() {
    let web = Backend::named("web");
    let status = |bytes| {
        let (filter, service) = padding_processor(bytes);
        let gateway = gateway([("/a", filter)], &web).backend("processor-h2c", &[service.address]);
        let running = TestProxy::with_limits(&gateway, |limits| limits.copied_bytes = Bytes(650_005));
        running.send(&get("/a", "")).status
    };
    assert_eq!([10_000, 10_002, 384 << 10, (384 << 10) + 2].map(status), [200, 503, 503, 500]);
}
