//! Reads those settings of an Ingress that are the same for all of its hosts and paths, and converts them to the model.
//!
//! As in nginx, a *server* is a host and a *location* matches some of its paths. A `Snippet` holds the settings of one
//! such block, whether they come from annotations or from nginx directives.

use portcullis_api::FieldPath;
use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{
    Action, AuthorizationRule, Directive, Directives, ErrorPages, Filter, RuleExtras, RuleTracing,
};

use super::affinity::Affinity;
use super::compression::CompressionSettings;
use super::exempt_paths::ExemptPaths;
use super::forwarding::{self, ForwardingSettings};
use super::headers::{self, HeaderSettings};
use super::host_claims::{self, HostProtections, MAX_PATHS};
use super::paths::Location;
use super::proxying::{self, ProxySettings};
use super::reader::{AnnotationReader, Setting};
use super::request_limits::{self, RequestLimit};
use super::responses::{self, is_url, redirect_to};
use super::snippets::{self, Snippet};
use super::{access, error_pages, gateway_owner, response_rewrites, tracing};
use crate::base::causes::INGRESS_SETTING_UNKNOWN;
use crate::base::finding::Finding;

/// Every rule gets its own copy of the Ingress's settings. This bounds the memory for those copies, which is estimated as
/// the bytes of the annotations and response headers, times the number of paths.
const MAX_COPIED_BYTES: usize = 4 << 20;
/// The default of `http-redirect-code`.
const DEFAULT_REDIRECT_STATUS: u16 = 308;

pub(super) struct IngressSettings<'a> {
    /// The filters of every path that forwards.
    pub(super) filters: Vec<Filter>,
    pub(super) compression: CompressionSettings,
    pub(super) basic_auth: Option<Filter>,
    pub(super) extras: RuleExtras,
    /// The paths that are exempt from authentication.
    pub(super) without_auth: ExemptPaths<'a>,
    pub(super) without_https_redirect: ExemptPaths<'a>,
    /// The directives of every path. If they have an action, it replaces forwarding.
    pub(super) location: Snippet,
    /// The server snippet. The redirect of `app-root` is added to its locations.
    pub(super) server: Snippet,
    pub(super) protections: HostProtections,
    /// The rules of the ConfigMap's `block-` keys.
    pub(super) blocked: Vec<AuthorizationRule>,
    /// The `limit_req` of the `http-snippet`.
    pub(super) class_limits: Vec<RequestLimit>,
    pub(super) error_pages: ErrorPages,
    pub(super) hsts: Option<Filter>,
    pub(super) forwarding: ForwardingSettings,
    pub(super) affinity: Option<Affinity>,
    pub(super) proxy: ProxySettings,
    pub(super) tracing: Option<RuleTracing>,
    pub(super) is_regex: bool,
    pub(super) rewrite_target: Option<Setting<'a>>,
    pub(super) https_redirect: HttpsRedirect,
}

/// When plaintext requests are redirected.
pub(super) struct HttpsRedirect {
    /// Whether requests are redirected if their host has `spec.tls`.
    pub(super) with_tls: bool,
    /// Whether requests are redirected even without `spec.tls`.
    pub(super) always: bool,
    /// Whether a load balancer may have terminated TLS. The listener then sets `X-Forwarded-Proto` to the client's scheme.
    pub(super) trusts_forwarded: bool,
    /// Whether the redirect keeps a final `/` of the path (`preserve-trailing-slash`).
    pub(super) keeps_slash: bool,
    pub(super) status: u16,
}

impl<'a> IngressSettings<'a> {
    /// Whether the Ingress's paths may restrict access. They may if they check addresses, passwords or certificates, or if
    /// a redirect or a snippet may respond in place of the backend.
    pub(super) fn has_access_control(&self) -> bool {
        let directives = Directives { location: self.location.directives.clone(), ..Directives::default() };
        if self.location.action.is_some() || directives.may_protect() {
            return true;
        }

        // The empty list leaves out the ConfigMap's `block-` keys, which `has_host_denial` covers.
        let address_filter = access::address_filter(&[], &self.location, &self.server);
        let certificate = self.protections.client_auth.as_ref().map(|auth| &auth.filter);
        let checks = [address_filter.as_ref(), self.basic_auth.as_ref(), certificate];
        checks.into_iter().flatten().any(Filter::is_access_control)
    }

    /// Whether `block-cidrs` or the server snippet denies requests. Such a denial applies to the whole host, and so does not
    /// protect one path more than another. That is why this is separate from `has_access_control`.
    pub(super) fn has_host_denial(&self) -> bool {
        let blocked = access::address_filter(&self.blocked, &Snippet::default(), &Snippet::default());
        blocked.is_some_and(|filter| filter.is_guard())
            || self.server.locations.iter().any(|(_, snippet)| denies_requests(snippet))
            || denies_requests(&self.server)
    }

    /// Reads the settings of the reader's Ingress. Their findings are reported in the order in which they are read here.
    pub(super) fn read(reader: &mut AnnotationReader<'a>) -> IngressSettings<'a> {
        let (protections, mut server) = HostProtections::read(reader);
        let basic_auth = access::basic_auth(reader);
        let mut extras = RuleExtras::default();
        extras.realm = access::realm(reader);
        let affinity = Affinity::read(reader);

        let mut location = path_snippet(reader, basic_auth.is_some());
        let edits = response_rewrites::read(reader, affinity.as_ref().map(|affinity| &affinity.name));
        location.directives.extend(edits.into_iter().map(Directive::Response));
        let Redirection { redirect, rewrite_target } = Redirection::read(reader);
        location.action = location.action.or(redirect);
        if let Some(snippet) = responses::app_root(reader) {
            server.locations.insert(0, (Location::app_root(), snippet));
        }

        let filters = [headers::cors(reader), access::concurrency_limit(reader), proxying::mirror(reader)];
        let proxy = ProxySettings::read(reader, &location);
        check_whole_ingress(reader, &location.headers);

        IngressSettings {
            forwarding: ForwardingSettings::read(reader, &location.headers),
            filters: filters.into_iter().flatten().collect(),
            compression: CompressionSettings::read(reader),
            location,
            server,
            protections,
            blocked: access::block_rules(reader),
            class_limits: request_limits::class_limits(reader),
            error_pages: error_pages::read(reader),
            basic_auth,
            extras,
            without_auth: ExemptPaths::read(reader, ConfigKey::NoAuthLocations),
            without_https_redirect: ExemptPaths::read(reader, ConfigKey::NoTlsRedirectLocations),
            hsts: headers::hsts(reader),
            affinity,
            proxy,
            tracing: tracing::for_rules(reader),
            is_regex: host_claims::is_regex(reader),
            rewrite_target,
            https_redirect: HttpsRedirect::read(reader),
        }
    }
}

impl HttpsRedirect {
    fn read(reader: &mut AnnotationReader<'_>) -> HttpsRedirect {
        HttpsRedirect {
            with_tls: reader.is_on(Annotation::SslRedirect, true),
            always: reader.is_on(Annotation::ForceSslRedirect, false),
            trusts_forwarded: forwarding::may_offload_tls(reader),
            keeps_slash: reader.is_on(Annotation::PreserveTrailingSlash, false),
            status: match reader.config(ConfigKey::HttpRedirectCode) {
                Some(code) => responses::redirect_status(reader, &code).unwrap_or(DEFAULT_REDIRECT_STATUS),
                None => DEFAULT_REDIRECT_STATUS,
            },
        }
    }
}

/// What the redirect annotations and `rewrite-target` do to every path.
#[derive(Default)]
struct Redirection<'a> {
    redirect: Option<Action>,
    /// The `rewrite-target`, unless it is a fixed URL, and so a redirect.
    rewrite_target: Option<Setting<'a>>,
}

impl<'a> Redirection<'a> {
    fn read(reader: &mut AnnotationReader<'a>) -> Redirection<'a> {
        if reader.ingress.rules.is_empty() {
            report_redirects_without_rules(reader);
            return Redirection::default();
        }

        let mut rewrite_target = reader.get(Annotation::RewriteTarget);
        let mut fixed_url_redirect = None;
        if let Some(target) = &rewrite_target
            && is_url(target.text)
            && !has_groups(target.text)
        {
            fixed_url_redirect = redirect_to(reader, target, 302, target.text);
            rewrite_target = None;
        }
        Redirection { redirect: responses::redirect(reader).or(fixed_url_redirect), rewrite_target }
    }
}

/// Whether a `rewrite-target` refers to a group of the path, such as `$1`.
fn has_groups(target: &str) -> bool {
    target.split('$').skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// Warns of the redirect and rewrite annotations of an Ingress without rules. ingress-nginx sends the requests for unknown
/// hosts to the default backend, whatever these annotations say.
fn report_redirects_without_rules(reader: &mut AnnotationReader<'_>) {
    for annotation in [Annotation::PermanentRedirect, Annotation::TemporalRedirect, Annotation::RewriteTarget]
    {
        if let Some(value) = reader.get(annotation) {
            let problem = "it has no effect on an Ingress without rules";
            reader.validator.report(&INGRESS_SETTING_UNKNOWN, &value.path, problem);
        }
    }
}

/// Whether a server or location block has `deny`, or a `return` with an error status.
fn denies_requests(snippet: &Snippet) -> bool {
    let addresses = access::address_filter(&[], snippet, &Snippet::default());
    let directives = Directives { location: snippet.directives.clone(), ..Directives::default() };
    addresses.is_some_and(|filter| filter.is_guard())
        || directives.has_denial()
        || snippet.action.as_ref().is_some_and(Action::denies_every_request)
}

/// The settings that every path of the Ingress has: first those from annotations, then those from the snippets for paths.
fn path_snippet(reader: &mut AnnotationReader<'_>, has_basic_auth: bool) -> Snippet {
    let mut headers = HeaderSettings::read(reader);
    let addresses = access::address_rules(reader);
    if has_basic_auth {
        // As in ingress-nginx, the backend does not get the password. An empty value removes the header.
        headers.request.0.extend(headers::fixed(&[("authorization", "")]).0);
    }
    let request_limits = access::rate_limits(reader);
    let body_limit = Some(access::body_size(reader));

    let mut skips_access_log = false;
    if let Some(value) = reader.get(Annotation::EnableAccessLog)
        && reader.flag(&value) == Some(false)
    {
        skips_access_log = gateway_owner::may_skip_access_log(reader, &value);
    }

    let from_annotations =
        Snippet { headers, addresses, request_limits, body_limit, skips_access_log, ..Snippet::default() };
    snippets::configuration(reader, from_annotations)
}

/// Reports what is wrong with the Ingress's class, with its list of rules, or with its size.
fn check_whole_ingress(reader: &mut AnnotationReader<'_>, headers: &HeaderSettings) {
    let ingress = reader.ingress;
    let class = reader.class;

    // These two annotations take effect through the settings that a host's Ingresses share. They are read here only to
    // report invalid values, and so that they are not reported as unused.
    host_claims::aliases(reader);
    reader.is_on(Annotation::FromToWwwRedirect, false);

    let spec_field = |name| FieldPath::of("spec").field(name);
    if class.findings.iter().any(Finding::is_error) {
        reader
            .validator
            .invalid::<()>(&spec_field("ingressClassName"), format_args!("{} has an error", class.key));
    }
    if let Some(problem) = access::client_address_problem(reader) {
        reader.validator.partly_ignored(&spec_field("ingressClassName"), problem);
    }

    // Detect a common YAML mistake. A dash before `http:` splits one rule into two: a host without paths, followed by paths
    // without a host.
    for (index, pair) in ingress.rules.windows(2).enumerate() {
        if let [rule, next] = pair
            && rule.paths.is_empty()
            && !rule.host.is_empty()
            && next.host.is_empty()
        {
            let problem =
                format_args!("its paths are not for {}: is the dash before http a mistake?", rule.host);
            reader.validator.partly_ignored(&spec_field("rules").index(index + 1), problem);
        }
    }

    let set_headers = headers.response.iter().flat_map(|modifier| &modifier.set);
    let header_bytes: usize = set_headers.map(|(_, value)| value.as_bytes().len()).sum();
    let annotation_bytes: usize = ingress.nginx_annotations().map(|(_, value)| value.len()).sum();
    let path_count: usize = ingress.rules.iter().map(|rule| rule.paths.len().max(1)).sum();
    let copied_bytes = (annotation_bytes + header_bytes).saturating_mul(path_count);
    if host_claims::is_too_large(ingress) || copied_bytes > MAX_COPIED_BYTES {
        let problem = format_args!(
            "it has more than {MAX_PATHS} paths, or too many for the size of its annotations: split it"
        );
        reader.validator.invalid::<()>(&spec_field("rules"), problem);
    }
}
