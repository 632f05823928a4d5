//! One rule of an Ingress as a rule of an HTTPRoute.

use std::fmt::Display;

use portcullis_api::Kind;
use portcullis_model::{
    Action, CustomResponse, FailureReason, HeaderModifier, HeaderName, Match, Origin, PathRewrite, Redirect,
    ResponseBody, Rule, ValueMatch,
};
use serde_json::{Map, Value, json};

use super::filters::header_modifier;
use super::hosts::HostConverter;
use super::output::reference;

/// Why a host has to stay with its Ingresses.
#[derive(Debug, thiserror::Error)]
#[error("{ingress}: {reason}")]
pub(super) struct Inexpressible {
    ingress: Origin,
    reason: String,
}

impl Inexpressible {
    pub(super) fn of(ingress: &Origin, reason: impl Display) -> Inexpressible {
        Inexpressible { ingress: ingress.clone(), reason: reason.to_string() }
    }
}

/// The fields of a rule's SecurityPolicy and BackendTrafficPolicy.
#[derive(Default, PartialEq)]
pub(super) struct Policies {
    pub(super) security: Map<String, Value>,
    pub(super) traffic: Map<String, Value>,
}

pub(super) struct RuleConverter<'r, 'c> {
    pub(super) host: &'r mut HostConverter<'c>,
    pub(super) ingress: &'r Origin,
    pub(super) is_tls: bool,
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
        rule: &'r Rule,
        path: &Value,
        is_tls: bool,
    ) -> Result<(Value, Policies), Inexpressible> {
        let mut converter =
            RuleConverter { host, ingress: &rule.id.route, is_tls, parts: RuleParts::default() };
        let matches: Vec<Value> =
            rule.matches.iter().map(|matched| converter.conditions(matched, path)).collect();
        rule.filters.iter().try_for_each(|filter| converter.filter(filter))?;
        if rule.options.as_ref().is_some_and(|options| options.skips_access_log) {
            converter.differs("its requests are logged");
        }
        let backends = converter.action(rule)?;
        let RuleParts {
            mut filters, extension, request_headers, response_headers, session, policies, ..
        } = converter.parts;
        filters.extend(
            header_modifier(&request_headers)
                .map(|it| json!({"type": "RequestHeaderModifier", "requestHeaderModifier": it})),
        );
        filters.extend(
            header_modifier(&response_headers)
                .map(|it| json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": it})),
        );
        if !extension.is_empty() {
            let key = converter.host.add(Kind::HttpRouteFilter, (converter.ingress, ""), &extension.into());
            filters.push(json!({"type": "ExtensionRef", "extensionRef": reference(&key)}));
        }
        Ok((
            json!({"matches": matches, "filters": filters, "backendRefs": backends, "sessionPersistence": session}),
            policies,
        ))
    }

    pub(super) fn differs(&mut self, difference: impl Display) {
        self.host.differences.insert((self.ingress.clone(), difference.to_string()));
    }

    pub(super) fn inexpressible<T>(&self, reason: impl Display) -> Result<T, Inexpressible> {
        Err(Inexpressible::of(self.ingress, reason))
    }

    fn conditions(&mut self, Match { headers, cookies, .. }: &Match, path: &Value) -> Value {
        let condition = |name: &str, value: &ValueMatch| json!({"name": name, "value": value.as_str(), "type": matches!(value, ValueMatch::Regex(_)).then_some("RegularExpression")});
        if !cookies.is_empty() {
            let cookies: Vec<_> =
                cookies.iter().map(|cookie| condition(&cookie.name, &cookie.value)).collect();
            self.parts.extension.insert("matches".into(), json!([{"cookies": cookies}]));
        }
        json!({"path": path, "headers": headers.iter().map(|one| condition(one.name.as_str(), &one.value)).collect::<Vec<_>>()})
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
                _ = self.parts.extension.insert("directResponse".into(), direct_response(response));
            }
            Action::Fail(failure) if failure.reason == FailureReason::NoRule => {
                self.parts.extension.insert("directResponse".into(), json!({"statusCode": failure.status}));
            }
            Action::Fail(failure) => return self.inexpressible(&failure.message),
        }
        Ok(Vec::new())
    }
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
