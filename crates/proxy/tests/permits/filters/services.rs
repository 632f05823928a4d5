//! The filters that call a service.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    Action, AuthProtocol, BodySendMode, ClusterKey, Credential, EndpointPicker, ErrorPage, ErrorPages,
    ExternalAuth, ExternalProcessor, Filter, FormatString, ForwardAuth, GlobalRateLimit, GlobalRateLimitRule,
    HeaderValue, Mirror, MirrorShare, OidcAuthentication, OidcCookieNames, OidcCookies, OidcProvider,
    ProcessingOptions, ProxyHeaders, RateLimitCost,
};

use super::access::rate_limit_rule;
use super::bodies::BUFFERED_BYTES;
use super::{both_heads, filtered, text};
use crate::case::{Behavior, Body, Case, GRPC_SERVICE, HOST, HTTP_SERVICE, HeldAt, Message, Protocol};
use crate::support::Client;
use crate::support::model::{cluster_key, origin, protocol_of};

/// Longer than any case.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(600);

/// A `ProcessingResponse` that accepts the request's headers: field 1, empty.
const ACCEPT_REQUEST_HEADERS: &[u8] = &[0x0a, 0];
/// A `ProcessingResponse` that accepts the response's headers: field 2, empty.
const ACCEPT_RESPONSE_HEADERS: &[u8] = &[0x12, 0];

fn cluster(service: &str) -> ClusterKey {
    cluster_key(service, protocol_of(service))
}

/// The requests wait for a service that hangs.
fn hanging(filter: Filter, protocol: Protocol) -> Case {
    filtered(filter).named("hanging service").waiting_for(protocol, Behavior::Hang)
}

pub(super) fn mirror() -> Vec<Case> {
    let mirrored = |service, protocol| {
        let mirror = Mirror {
            origin: origin("Service", service),
            port: Some(80),
            cluster: cluster(service),
            share: MirrorShare::ALL,
            host: None,
        };
        let mut case = hanging(Filter::Mirror(mirror), protocol);
        case.backend.behavior = Behavior::ReadAndHang;
        case
    };

    // The mirror takes its window of 64 KiB. It would be dropped if it fell behind by more than `mirror-bytes`.
    let upload =
        mirrored(GRPC_SERVICE, Protocol::Http2).named("unread upload").upload(Body::Start(250 << 10));
    let mut cases = both_heads(mirrored(HTTP_SERVICE, Protocol::Http1));
    cases.push(upload);
    cases
}

pub(super) fn external_auth() -> Vec<Case> {
    let http = AuthProtocol::Http { path_prefix: "".into(), response_headers: Vec::new() };
    let mut cases = Vec::new();
    for (name, protocol, service, transport) in [
        ("HTTP", http, HTTP_SERVICE, Protocol::Http1),
        ("gRPC", AuthProtocol::Grpc, GRPC_SERVICE, Protocol::Http2),
    ] {
        let auth = ExternalAuth {
            origin: origin("Service", service),
            port: Some(80),
            cluster: cluster(service),
            protocol,
            request_headers: Vec::new(),
            body_limit: 0,
            options: None,
        };
        let with_body =
            hanging(Filter::Auth(ExternalAuth { body_limit: 1 << 20, ..auth.clone() }), transport);
        cases.push(with_body.named(name).named("buffered upload").upload(Body::Whole(BUFFERED_BYTES)));
        cases.extend(both_heads(hanging(Filter::Auth(auth), transport).named(name)));
    }
    cases
}

pub(super) fn forward_auth() -> Vec<Case> {
    let auth = ForwardAuth {
        cluster: cluster(HTTP_SERVICE),
        authority: HOST.into(),
        method: "GET".into(),
        target: text("/check"),
        headers: ProxyHeaders(Vec::new()),
        response_headers: Vec::new(),
        variables: Vec::new(),
        sign_in: None,
    };
    both_heads(hanging(Filter::ForwardAuth(Arc::new(auth)), Protocol::Http1))
}

/// Callbacks that wait for the token endpoint.
pub(super) fn oidc() -> Vec<Case> {
    let secret = || Credential::new(HeaderValue::new(b"a secret of thirty-two bytes ...").unwrap());
    let provider = OidcProvider {
        issuer: None,
        authorization_endpoint: "http://provider.test/authorize".into(),
        token_endpoint: "http://provider.test/token".into(),
        end_session_endpoint: None,
        cluster: cluster(HTTP_SERVICE),
        timeout: SERVICE_TIMEOUT,
        retry: None,
    };
    let names = OidcCookieNames::with_suffix("test");
    let oidc = OidcAuthentication {
        policy: origin("SecurityPolicy", "oidc"),
        provider,
        client_id: "client".into(),
        client_secret: secret(),
        scopes: vec!["openid".into()],
        resources: Vec::new(),
        redirect_url: FormatString::new(&format!("http://{HOST}/callback")).unwrap(),
        callback_path: "/callback".into(),
        logout_path: "/logout".into(),
        post_logout_redirect: None,
        cookies: OidcCookies { key: secret(), names, domain: None, same_site: None, encrypt_tokens: true },
        default_token_ttl: None,
        refresh_token_ttl: None,
        login_ttl: SERVICE_TIMEOUT,
        code_verifier_ttl: None,
        forward_access_token: true,
        id_token_header: None,
        deny_redirect: Vec::new(),
        pass_through: Vec::new(),
    };
    both_heads(Case { prepare: start_login, ..hanging(Filter::Oidc(Arc::new(oidc)), Protocol::Http1) })
}

/// Starts a login, and makes the case's request its callback.
fn start_login(case: &mut Case, proxy: SocketAddr) {
    let redirect = Client::connect(proxy).get(HOST, "/");
    let location = redirect.header("location").unwrap();
    let state = location.split(['?', '&']).find(|parameter| parameter.starts_with("state=")).unwrap();
    case.target = format!("/callback?code=code&{state}");

    let set_cookies = redirect.headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("set-cookie"));
    let cookies: Vec<&str> = set_cookies.map(|(_, value)| value.split(';').next().unwrap()).collect();
    case.request.headers.push(("cookie".to_owned(), cookies.join("; ")));
}

pub(super) fn global_rate_limit() -> Vec<Case> {
    let rule = GlobalRateLimitRule {
        limit: rate_limit_rule(),
        shared: false,
        request_cost: RateLimitCost::Number(1),
        response_cost: None,
        limit_metadata: None,
    };
    let limit = GlobalRateLimit {
        cluster: cluster(GRPC_SERVICE),
        timeout: SERVICE_TIMEOUT,
        fail_closed: true,
        rules: vec![rule],
    };
    both_heads(hanging(Filter::GlobalRateLimit(Box::new(limit)), Protocol::Http2).header("x-user", "user"))
}

/// A processor that gets neither requests nor responses.
fn processor() -> ExternalProcessor {
    ExternalProcessor {
        origin: origin("EnvoyExtensionPolicy", "processor"),
        cluster: cluster(GRPC_SERVICE),
        authority: HOST.into(),
        request: None,
        response: None,
        allow_mode_override: false,
        message_timeout: SERVICE_TIMEOUT,
        fail_open: false,
        status_on_error: 500,
        shadow_mode: false,
        accessible_namespaces: Vec::new(),
        writable_namespaces: Vec::new(),
    }
}

pub(super) fn external_processor() -> Vec<Case> {
    let options = |body| Some(ProcessingOptions { body, attributes: Vec::new() });
    let filter =
        |request, response| Filter::ExtProc(Arc::new(ExternalProcessor { request, response, ..processor() }));
    let mut cases = both_heads(hanging(filter(options(None), options(None)), Protocol::Http2));

    for (mode, body) in [
        (BodySendMode::Buffered, Body::Whole(BUFFERED_BYTES)),
        (BodySendMode::BufferedPartial, Body::Endless),
        (BodySendMode::Streamed, Body::Endless),
        (BodySendMode::FullDuplexStreamed, Body::Endless),
    ] {
        let upload = filtered(filter(options(Some(mode)), None)).named(&format!("{mode:?} upload"));
        cases.push(
            upload.upload(body).waiting_for(Protocol::Http2, Behavior::GrpcReply(ACCEPT_REQUEST_HEADERS)),
        );

        let mut download = filtered(filter(None, options(Some(mode)))).named(&format!("{mode:?} response"));
        download = download.unread_response(Message::new(body));
        download = download.waiting_for(Protocol::Http2, Behavior::GrpcReply(ACCEPT_RESPONSE_HEADERS));
        // In these modes the head does not wait for the body.
        if matches!(mode, BodySendMode::Streamed | BodySendMode::FullDuplexStreamed) {
            download.held_at = HeldAt::UnreadResponse;
        }
        cases.push(download);
    }
    cases
}

/// With `fail_open`, the proxy keeps a copy of what it has sent to the picker.
pub(super) fn endpoint_picker() -> Vec<Case> {
    let picker = EndpointPicker {
        origin: origin("InferencePool", "pool"),
        cluster: cluster(GRPC_SERVICE),
        authority: HOST.into(),
        fail_open: true,
    };
    let mut case = hanging(Filter::EndpointPicker(picker), Protocol::Http2);
    // A picker is a filter of a backend.
    case.edit_rule = |rule| {
        let Action::Forward(forward) = &mut rule.action else { unreachable!() };
        forward.backends[0].filters = std::mem::take(&mut rule.filters);
    };

    let upload = case.clone().named("upload").upload(Body::Whole(BUFFERED_BYTES));
    let mut cases = both_heads(case);
    cases.push(upload.waiting_for(Protocol::Http2, Behavior::ReadAndHang));
    cases
}

pub(super) fn error_pages() -> Vec<Case> {
    let page = ErrorPage::Service(cluster(HTTP_SERVICE), ProxyHeaders(Vec::new()));
    let pages = ErrorPages { pages: vec![(vec![200], page)], intercepts: true };
    let case = filtered(Filter::ErrorPages(Arc::new(pages)));

    // The status that is replaced is 200, because clients take any other for a failure of the case.
    let mut unread = case.clone().named("unread page").unread_response(Message::new(Body::Whole(1)));
    let largest_page =
        Message::new(Body::Whole(ErrorPages::MAX_PAGE_BYTES)).header("content-type", "text/page");
    unread.service.behavior = Behavior::Respond(200, largest_page);
    // The kernel takes a part of the page.
    unread.is_granted_in_advance = true;
    unread.expected_header = Some("content-type: text/page".to_owned());

    let mut cases = both_heads(case);
    cases.push(unread);
    cases
}
