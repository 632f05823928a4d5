//! The annotations of an Ingress in the model's terms, independently of its hosts and paths.

use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_model::{Action, Filter, RateLimitUnit, Retry};

use super::backends::{self, Affinity};
use super::headers::{self, HeaderSettings};
use super::hosts::{self, MAX_PATHS};
use super::paths::Location;
use super::reader::{AnnotationReader, Setting};
use super::responses::{self, is_url, respond};
use super::{access, snippets};
use crate::finding::Finding;

const DEFAULT_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes of annotations and response headers, times the number of paths. Every rule has a copy.
const MAX_COPIED_BYTES: usize = 4 << 20;

pub(super) struct IngressSettings<'a> {
    /// The filters of every path that forwards.
    pub(super) filters: Vec<Filter>,
    pub(super) basic_auth: Option<Filter>,
    /// The request headers, on listeners without and with TLS.
    pub(super) proxy_headers: [Filter; 2],
    pub(super) hsts: Option<Filter>,
    pub(super) affinity: Option<Affinity>,
    pub(super) retry: Retry,
    pub(super) idle_timeout: Duration,
    pub(super) is_regex: bool,
    pub(super) rewrite_target: Option<Setting<'a>>,
    /// What the paths respond with, in place of forwarding.
    pub(super) response: Option<Action>,
    /// The responses for the whole host.
    pub(super) host_locations: Vec<(Location, Action)>,
    pub(super) https_redirect: HttpsRedirect,
}

/// When plaintext requests are redirected.
pub(super) struct HttpsRedirect {
    /// If their host has `spec.tls`.
    pub(super) with_tls: bool,
    pub(super) always: bool,
    /// Whether a load balancer may have terminated TLS, and says so in `X-Forwarded-Proto`.
    pub(super) trusts_forwarded: bool,
    pub(super) status: u16,
}

impl<'a> IngressSettings<'a> {
    pub(super) fn read(reader: &mut AnnotationReader<'a>) -> IngressSettings<'a> {
        let (mut headers, mut addresses) = (HeaderSettings::read(reader), access::address_rules(reader));
        let basic_auth = access::basic_auth(reader);
        if basic_auth.is_some() {
            headers.request.0.extend(headers::fixed(&[("authorization", "")]).0);
        }
        let returned = snippets::configuration(reader, &mut headers, &mut addresses);
        let mut rewrite_target = reader.get("rewrite-target");
        let rewritten = rewrite_target
            .take_if(|target| is_url(target.text))
            .and_then(|url| respond(reader, &url, 302, Some(url.text)));
        let filters = [
            headers::cors(reader),
            access::body_limit(reader),
            access::rate_limit(reader, "limit-rps", RateLimitUnit::Second),
            access::rate_limit(reader, "limit-rpm", RateLimitUnit::Minute),
            access::address_filter(addresses),
            backends::mirror(reader),
        ];
        let timeouts =
            ["proxy-read-timeout", "proxy-send-timeout"].map(|name| backends::seconds(reader, name));
        check_whole(reader, &headers);
        IngressSettings {
            proxy_headers: [false, true].map(|is_tls| headers.request_filter(reader, is_tls)),
            filters: filters.into_iter().flatten().chain(headers.into_filters()).collect(),
            basic_auth,
            hsts: headers::hsts(reader),
            affinity: Affinity::read(reader),
            retry: backends::retry(reader),
            idle_timeout: timeouts.into_iter().flatten().max().unwrap_or(DEFAULT_IDLE_TIMEOUT),
            is_regex: hosts::is_regex(reader),
            rewrite_target,
            response: returned.or(responses::redirect(reader)).or(rewritten),
            host_locations: host_locations(reader),
            https_redirect: HttpsRedirect {
                with_tls: reader.is_on("ssl-redirect", true),
                always: reader.is_on("force-ssl-redirect", false),
                trusts_forwarded: reader.is_configured("use-forwarded-headers", false),
                status: reader
                    .config("http-redirect-code")
                    .and_then(|code| responses::redirect_status(reader, &code))
                    .unwrap_or(308),
            },
        }
    }
}

fn host_locations(reader: &mut AnnotationReader<'_>) -> Vec<(Location, Action)> {
    hosts::aliases(reader);
    let app_root = reader.get("app-root").and_then(|value| match value.text.starts_with('/') {
        true => respond(reader, &value, 302, Some(&format!("$scheme://$http_host{}", value.text))),
        false => reader.ignored(&value, "it must start with /"),
    });
    let app_root = app_root.map(|redirect| (Location::app_root(), redirect));
    app_root.into_iter().chain(snippets::server(reader).into_iter().flatten()).collect()
}

/// Reports what is wrong with the class, or with the list of rules.
fn check_whole(reader: &mut AnnotationReader<'_>, headers: &HeaderSettings) {
    let (ingress, class) = (reader.ingress, reader.class);
    let field = |name| FieldPath::of("spec").field(name);
    if class.findings.iter().any(Finding::is_error) {
        reader
            .validator
            .invalid::<()>(&field("ingressClassName"), format_args!("{} has an error", class.key));
    }
    if let Some(problem) = access::client_address_problem(reader) {
        reader.validator.partly_ignored(&field("ingressClassName"), problem);
    }
    for (index, (rule, next)) in ingress.rules.iter().zip(ingress.rules.iter().skip(1)).enumerate() {
        if rule.paths.is_empty() && !rule.host.is_empty() && next.host.is_empty() {
            let problem =
                format_args!("its paths are not for {}: is the dash before http a mistake?", rule.host);
            reader.validator.partly_ignored(&field("rules").index(index + 1), problem);
        }
    }
    let of_headers =
        headers.response.iter().flat_map(|modifier| &modifier.set).map(|(_, value)| value.as_bytes().len());
    let bytes: usize = ingress.nginx_annotations().map(|(_, value)| value.len()).chain(of_headers).sum();
    let paths: usize = ingress.rules.iter().map(|rule| rule.paths.len().max(1)).sum();
    if hosts::is_too_large(ingress) || bytes.saturating_mul(paths) > MAX_COPIED_BYTES {
        let problem = format_args!(
            "it has more than {MAX_PATHS} paths, or too many for the size of its annotations: split it"
        );
        reader.validator.invalid::<()>(&field("rules"), problem);
    }
}
