//! One rule of an Ingress as a rule of an HTTPRoute.

use std::fmt::Display;

use portcullis_api::gateway::REQUIRE_ANNOTATION;
use portcullis_api::http_route::{KEEP_ACCEPT_ENCODING_ANNOTATION, MAX_BODY_SIZE_ANNOTATION};
use portcullis_api::ingress::Annotation;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::{
    Action, CustomResponse, FailureReason, ForwardedHost, HeaderModifier, HeaderName, ListenerGuards, Match,
    Origin, PathRewrite, ProtectionCategory, Redirect, Requirement, Requirements, ResponseBody, Rule,
    ValueMatch,
};
use serde_json::{Map, Value, json};

use super::filters::header_modifier;
use super::hosts::HostConverter;
use super::output::reference;
use super::paths::OrderedRule;
use super::source::Scheme;

/// Why a host has to stay with its Ingresses.
#[derive(Debug, thiserror::Error)]
#[error("{ingress}: {reason}")]
pub(super) struct Inexpressible {
    ingress: Origin,
    reason: String,
}

impl Inexpressible {
    pub(super) fn new(ingress: &Origin, reason: impl Display) -> Inexpressible {
        Inexpressible { ingress: ingress.clone(), reason: reason.to_string() }
    }
}

/// What a rule shares with the others of its route: the fields of a SecurityPolicy and a BackendTrafficPolicy, and
/// annotations.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Policies {
    pub(super) security: Map<String, Value>,
    pub(super) traffic: Map<String, Value>,
    pub(super) max_body_size: Option<String>,
    required: Requirements,
}

impl Policies {
    /// Those of the route, if it has any.
    pub(super) fn annotations(&self) -> Option<Value> {
        let mut annotations = Map::new();
        if let Some(size) = &self.max_body_size {
            annotations.insert(MAX_BODY_SIZE_ANNOTATION.into(), json!(size));
        }
        if self.traffic.contains_key("compressor") {
            annotations.insert(KEEP_ACCEPT_ENCODING_ANNOTATION.into(), "true".into());
        }
        if !self.required.is_empty() {
            annotations.insert(REQUIRE_ANNOTATION.into(), self.required.to_string().into());
        }
        (!annotations.is_empty()).then(|| annotations.into())
    }
}

pub(super) struct ConvertedRule {
    pub(super) rule: Value,
    pub(super) policies: Policies,
}

pub(super) struct RuleConverter<'r, 'c> {
    pub(super) host: &'r mut HostConverter<'c>,
    pub(super) ingress: &'r Origin,
    pub(super) scheme: Scheme,
    pub(super) parts: RuleParts,
}

#[derive(Default)]
pub(super) struct RuleParts {
    pub(super) filters: Vec<Value>,
    /// The fields of its HTTPRouteFilter.
    pub(super) extension: Map<String, Value>,
    pub(super) request_headers: HeaderModifier,
    pub(super) response_headers: HeaderModifier,
    pub(super) rate_limits: Vec<Value>,
    pub(super) session: Option<Value>,
    pub(super) policies: Policies,
}

impl<'r, 'c> RuleConverter<'r, 'c> {
    pub(super) fn convert(
        host: &'r mut HostConverter<'c>,
        ordered: &OrderedRule<'r>,
        scheme: Scheme,
    ) -> Result<ConvertedRule, Inexpressible> {
        let rule = ordered.rule;
        let mut converter =
            RuleConverter { host, ingress: &rule.id.route, scheme, parts: RuleParts::default() };
        if rule.parse_extras().is_ok_and(|extras| extras.client_header.is_some()) {
            return converter.inexpressible("a route cannot have a real_ip_header of its own");
        }
        for filter in &rule.filters {
            converter.filter(filter, rule)?;
        }
        converter.require_protections(rule);
        converter.report_options(rule);
        converter.match_cookies(&rule.matches);
        let backends = converter.action(rule)?;
        let filters = converter.finish_filters();
        let RuleParts { session, policies, .. } = converter.parts;
        let matches: Vec<Value> = rule.matches.iter().map(|one| route_match(one, ordered)).collect();
        let rule = json!({"matches": matches, "filters": filters, "backendRefs": backends, "sessionPersistence": session});
        Ok(ConvertedRule { rule, policies })
    }

    /// An Ingress's protections cannot go missing, but a policy can. The body limit is an annotation itself.
    fn require_protections(&mut self, rule: &Rule) {
        let key = ObjectKey::new(Kind::Ingress, &self.ingress.namespace, &*self.ingress.name);
        let annotations = self
            .host
            .source
            .input
            .store
            .get(&key)
            .and_then(|ingress| ingress.metadata().annotations.as_ref());
        let mut required: Requirements =
            annotations.and_then(|all| all.get(REQUIRE_ANNOTATION)?.parse().ok()).unwrap_or_default();

        let mut categories = rule.guaranteed_categories(&ListenerGuards::default());
        categories.retain(|category| {
            !matches!(category, ProtectionCategory::BodyLimit | ProtectionCategory::DenialByDefault)
        });
        for requirement in categories.into_iter().filter_map(Requirement::of) {
            required.insert(None, requirement);
        }
        self.parts.policies.required = required;
    }

    fn report_options(&mut self, rule: &Rule) {
        if rule.options.as_ref().is_some_and(|options| options.skips_access_log) {
            self.differs("its requests are logged");
        }
        if rule.options.as_ref().is_some_and(|options| options.nginx_metrics.is_some()) {
            self.differs("its requests are not counted in the nginx_ingress_controller_* metrics");
        }
        if matches!(rule.action, Action::Forward(_)) {
            self.differs(
                "requests are handled as for any route: repeated slashes, TRACE, header names with _, chunked bodies and \
                 X-Accel-Redirect pass, X-Request-ID is replaced, and there are no X-Original-Forwarded- headers",
            );
        }
        if rule.forwarding().is_some_and(|it| it.sets_port() || it.host != ForwardedHost::Ignored) {
            self.differs("the load balancer's X-Forwarded-Host, X-Forwarded-Port and PROXY port are handled as for any route");
        }
    }

    /// The rule's filters, with those that several settings add to.
    fn finish_filters(&mut self) -> Vec<Value> {
        let mut filters = std::mem::take(&mut self.parts.filters);
        if let Some(modifier) = header_modifier(&self.parts.request_headers) {
            filters.push(json!({"type": "RequestHeaderModifier", "requestHeaderModifier": modifier}));
        }
        if let Some(modifier) = header_modifier(&self.parts.response_headers) {
            filters.push(json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": modifier}));
        }
        let extension = std::mem::take(&mut self.parts.extension);
        if !extension.is_empty() {
            let key = self.add(Kind::HttpRouteFilter, extension.into());
            filters.push(json!({"type": "ExtensionRef", "extensionRef": reference(&key)}));
        }
        filters
    }

    /// Adds an object that is named after the Ingress.
    pub(super) fn add(&mut self, kind: Kind, spec: Value) -> ObjectKey {
        self.host.add(&ObjectKey::new(kind, &self.ingress.namespace, &*self.ingress.name), spec)
    }

    /// Whether the Ingress has this annotation.
    pub(super) fn has(&self, annotation: Annotation) -> bool {
        let key = ObjectKey::new(Kind::Ingress, &self.ingress.namespace, &*self.ingress.name);
        matches!(self.host.source.input.store.get(&key), Some(Object::Ingress(ingress)) if ingress.has(annotation))
    }

    pub(super) fn differs(&mut self, difference: impl Display) {
        self.host.plan.differences.insert((self.ingress.clone(), difference.to_string()));
    }

    pub(super) fn inexpressible<T>(&self, reason: impl Display) -> Result<T, Inexpressible> {
        Err(Inexpressible::new(self.ingress, reason))
    }

    /// Only an HTTPRouteFilter can match cookies.
    fn match_cookies(&mut self, matches: &[Match]) {
        for Match { cookies, .. } in matches.iter().filter(|one| !one.cookies.is_empty()) {
            let cookies: Vec<_> =
                cookies.iter().map(|cookie| condition(&cookie.name, &cookie.value)).collect();
            self.parts.extension.insert("matches".into(), json!([{"cookies": cookies}]));
        }
    }

    /// Returns the `backendRefs`.
    fn action(&mut self, rule: &Rule) -> Result<Vec<Value>, Inexpressible> {
        match &rule.action {
            Action::Forward(forward) => {
                self.traffic_policy(rule);
                return forward
                    .backends
                    .iter()
                    .map(|backend| self.backend(backend, forward.backends.len() > 1))
                    .collect();
            }
            Action::Redirect(redirect) => {
                if redirect.path == Some(PathRewrite::WithoutFinalSlash) {
                    self.differs("the redirect to HTTPS keeps a final slash");
                }
                self.parts.filters.push(redirect_filter(redirect));
            }
            Action::Respond(response) => {
                self.parts.extension.insert("directResponse".into(), direct_response(response));
            }
            Action::Fail(failure) if failure.reason == FailureReason::NoRule => {
                self.parts.extension.insert("directResponse".into(), json!({"statusCode": failure.status}));
            }
            Action::Fail(failure) => return self.inexpressible(&failure.message),
        }
        Ok(Vec::new())
    }
}

fn route_match(matched: &Match, ordered: &OrderedRule<'_>) -> Value {
    let own = matched.headers.iter().map(|one| condition(one.name.as_str(), &one.value));
    let headers: Vec<Value> = own.chain(ordered.padding.iter().cloned()).collect();
    json!({"path": ordered.path, "headers": headers})
}

fn condition(name: &str, value: &ValueMatch) -> Value {
    let kind = matches!(value, ValueMatch::Regex(_)).then_some("RegularExpression");
    json!({"name": name, "value": value.as_str(), "type": kind})
}

fn redirect_filter(Redirect { scheme, hostname, port, path, status }: &Redirect) -> Value {
    let path = path.as_ref().and_then(|path| match path {
        PathRewrite::Full(path) => Some(json!({"type": "ReplaceFullPath", "replaceFullPath": path.as_str()})),
        PathRewrite::Prefix(path) => {
            Some(json!({"type": "ReplacePrefixMatch", "replacePrefixMatch": path.as_str()}))
        }
        PathRewrite::WithoutFinalSlash => None,
    });
    let redirect =
        json!({"scheme": scheme, "hostname": hostname, "port": port, "path": path, "statusCode": status});
    json!({"type": "RequestRedirect", "requestRedirect": redirect})
}

fn direct_response(CustomResponse { status, headers, body, .. }: &CustomResponse) -> Value {
    let text = body.as_ref().map(|body| match body {
        ResponseBody::Text(format) => format.as_str().to_owned(),
        ResponseBody::Binary(bytes) => String::from_utf8_lossy(bytes).replace('%', "%%"),
    });
    let set: Vec<_> = headers.set.iter().map(|(name, value)| header(name, value.as_str())).collect();
    json!({
        "statusCode": status,
        "header": (!set.is_empty()).then(|| json!({"set": set})),
        "body": text.map(|text| json!({"type": "Inline", "inline": text})),
    })
}

pub(super) fn header(name: &HeaderName, value: &str) -> Value {
    json!({"name": name.as_str(), "value": value})
}
