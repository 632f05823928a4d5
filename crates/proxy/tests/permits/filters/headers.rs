//! The filters that change heads or delay requests.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{
    Cors, Credential, CredentialInjection, CustomResponse, DynamicRewrite, FaultDelay, FaultInjection,
    Filter, FormatString, HeaderModifier, HeaderMutations, HeaderValue, Hostname, ListOrWildcard, Origins,
    OverrideAction, OverrideRule, PathRewrite, ProxyHeaders, ReplacementPath, ResponseBody, ResponseOverride,
    ResponseSource, RewriteUrl, SamplingFraction, SessionCarrier, SessionPersistence, Substitution, Template,
    TemplatePart,
};

use super::{both_heads, filtered, header_name};
use crate::case::{Case, FEW_REQUESTS, HOST, HeldAt};
use crate::support::model::origin;

fn modifier() -> HeaderModifier {
    let header = (header_name("x-added"), HeaderValue::new(b"value").unwrap());
    HeaderModifier { add: vec![header], ..HeaderModifier::default() }
}

pub(super) fn request_headers() -> Case {
    filtered(Filter::RequestHeaders(modifier()))
}

pub(super) fn response_headers() -> Case {
    filtered(Filter::ResponseHeaders(modifier()))
}

pub(super) fn rewrite() -> Case {
    let path = PathRewrite::Prefix(ReplacementPath::new("/rewritten").unwrap());
    filtered(Filter::Rewrite(RewriteUrl { hostname: Hostname::new("b.test"), path: Some(path) }))
}

pub(super) fn dynamic_rewrite() -> Vec<Case> {
    let path = Substitution::new("^/(.*)$", r"/\1/\1").unwrap();
    let rewrite = DynamicRewrite { path: Some(path), host: None, append_forwarded_host: true };
    let case = filtered(Filter::DynamicRewrite(Box::new(rewrite)));
    let long_path = Case { requests: FEW_REQUESTS, target: format!("/{}", "p".repeat(8000)), ..case.clone() };
    vec![case, long_path.named("doubled path of 8 KB")]
}

pub(super) fn cors() -> Case {
    let cors = Cors {
        origins: Origins::Any,
        credentials: true,
        methods: ListOrWildcard::All,
        request_headers: ListOrWildcard::All,
        exposed_headers: ListOrWildcard::All,
        max_age: None,
    };
    filtered(Filter::Cors(cors)).header("origin", &format!("http://{HOST}"))
}

pub(super) fn session() -> Case {
    let carrier = SessionCarrier::Cookie { name: "session".into(), path: "/".into(), permanent: false };
    filtered(Filter::Session(SessionPersistence { carrier, absolute_timeout: None }))
}

pub(super) fn credential() -> Case {
    filtered(Filter::Credential(CredentialInjection {
        secret: origin("Secret", "credential"),
        header: header_name("authorization"),
        credential: Credential::new(HeaderValue::new(b"Bearer token").unwrap()),
        overwrite: true,
    }))
}

pub(super) fn proxy_headers() -> Case {
    let header = (header_name("x-target"), Template(vec![TemplatePart::Target]));
    filtered(Filter::ProxyHeaders(Arc::new(ProxyHeaders(vec![header]))))
}

pub(super) fn fault() -> Vec<Case> {
    let delay = FaultDelay { duration: Duration::from_secs(600), share: SamplingFraction::ALL };
    let case = filtered(Filter::Fault(FaultInjection { delay: Some(delay), abort: None }));
    both_heads(Case { held_at: HeldAt::Proxy, ..case }.named("delayed"))
}

#[expect(clippy::single_range_in_vec_init, reason = "`statuses` is a list of ranges")]
pub(super) fn response_override() -> Case {
    let body = ResponseBody::Text(FormatString::new("%REQ(x-pad-1000)% failed").unwrap());
    let response = CustomResponse {
        status: None,
        content_type: None,
        headers: HeaderMutations::default(),
        body: Some(body),
    };
    let rule = OverrideRule {
        statuses: vec![500..=599],
        headers: Vec::new(),
        request_headers: Vec::new(),
        source: ResponseSource::All,
        action: OverrideAction::Respond(response),
    };
    filtered(Filter::ResponseOverride(ResponseOverride { rules: vec![rule] }))
}

pub(super) fn health_check() -> Vec<Case> {
    let mut case = Case::new("health check path");
    case.edit_gateway =
        |gateway| gateway.client_options(|options| options.health_check_path = Some("/healthz".into()));
    vec![case]
}

pub(super) fn late_headers() -> Vec<Case> {
    let mut case = Case::new("late response headers");
    case.edit_gateway = |gateway| {
        let header = (header_name("x-late"), FormatString::new("%REQ(x-pad-1000)%").unwrap());
        gateway.client_options(|options| options.headers.late_response.set.push(header))
    };
    both_heads(case)
}
