//! Envoy Gateway's HTTPRouteFilter: rewrites, direct responses, credential injection, cookie matches, the host of
//! mirrors, backend priorities and gRPC-JSON transcoding.
//!
//! A filter is resolved once, for all rules that refer to it.
//! [`gateway_api_filters`](crate::references::gateway_api_filters) adds its parts to a rule.

mod transcoder;

use std::sync::Arc;

use portcullis_api::http_route::ValueMatchType;
use portcullis_api::http_route_filter::{
    self as api, CREDENTIAL_KEY, DynamicUrlRewrite, HostRewriteType, MirrorHostnameType, PathRewriteType,
};
use portcullis_api::references::SecretObjectRef;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    CookieMatch, Credential, CredentialInjection, CustomResponse, DynamicRewrite, GrpcJsonTranscoder,
    HostSource, Hostname, Substitution, ValueMatch,
};

use crate::base::causes::{CREDENTIAL_NOT_REDACTED, ROUTE_FILTER_FIELD_IGNORED, ROUTE_FILTER_INVALID};
use crate::base::finding::{Finding, messages};
use crate::base::memo::Query;
use crate::base::origin::{namespace_or, origin};
use crate::base::outcome::Outcome;
use crate::base::validator::{ValidationCauses, Validator};
use crate::base::view::View;
use crate::references::custom_response::custom_response;
use crate::references::grants::{Referrer, permits};

static CAUSES: ValidationCauses = ValidationCauses {
    invalid: &ROUTE_FILTER_INVALID,
    not_permitted: &ROUTE_FILTER_INVALID,
    ignored: &ROUTE_FILTER_FIELD_IGNORED,
    deprecated: &ROUTE_FILTER_FIELD_IGNORED,
};

/// The settings of a valid HTTPRouteFilter.
#[derive(Debug, PartialEq)]
pub(crate) struct RouteFilter {
    pub(crate) rewrite: Option<DynamicRewrite>,
    pub(crate) response: Option<CustomResponse>,
    pub(crate) credential: Option<CredentialInjection>,
    /// Alternative sets of cookie matches. If there are any, a request must match all cookies of at least one set.
    pub(crate) matches: Vec<Vec<CookieMatch>>,
    pub(crate) mirror_host: Option<MirrorHost>,
    /// The failover priority of a backendRef. 0 is the highest.
    pub(crate) priority: Option<u32>,
    pub(crate) transcoder: Option<Arc<GrpcJsonTranscoder>>,
}

/// The Host of the copies that a rule's mirrors send.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MirrorHost {
    Literal(Hostname),
    /// The DNS name of each mirror's backend.
    OfBackend,
}

/// Query: an HTTPRouteFilter. `None` if it does not exist, or admission rejected it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RouteFilterOf {
    pub(crate) key: ObjectKey,
}

/// The result of validating an HTTPRouteFilter.
#[derive(Debug, PartialEq)]
pub(crate) struct ResolvedRouteFilter {
    /// The filter's settings, or why it is invalid.
    pub(crate) filter: Result<Arc<RouteFilter>, String>,
    findings: Vec<Finding>,
}

impl Query for RouteFilterOf {
    type Value = Option<ResolvedRouteFilter>;

    fn compute(&self, view: &View<'_>) -> Option<ResolvedRouteFilter> {
        let source = view.http_route_filter(&self.key)?;
        let mut validator =
            Validator::for_objects(view, std::slice::from_ref(&self.key)).with_causes(&CAUSES);
        let filter = read(&mut validator, &self.key, &source.spec);

        let is_valid = !validator.has_errors();
        let findings = validator.finish();
        let errors = findings.iter().filter(|finding| finding.cause == &ROUTE_FILTER_INVALID);
        let filter = if is_valid { Ok(Arc::new(filter)) } else { Err(messages(errors)) };
        Some(ResolvedRouteFilter { filter, findings })
    }
}

/// The diagnostics of an HTTPRouteFilter, which has no status.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let resolved = view.get(&RouteFilterOf { key: key.clone() });
    let Some(resolved) = resolved.as_ref() else { return Outcome::new(key, None, &[]) };
    Outcome::new(key, None, &resolved.findings)
}

/// Converts every part of the filter. The result is valid only if `validator` has no errors afterwards.
fn read(validator: &mut Validator<'_>, key: &ObjectKey, spec: &api::HttpRouteFilterSpec) -> RouteFilter {
    let api::HttpRouteFilterSpec {
        url_rewrite,
        direct_response,
        credential_injection,
        request_mirror,
        grpc_json_transcoder,
        backend_priority,
        matches,
    } = spec;
    let path = |field| FieldPath::of("spec").field(field);

    let rewrite = url_rewrite.as_ref().and_then(|source| rewrite(validator, &path("urlRewrite"), source));
    let response = direct_response
        .as_ref()
        .map(|source| custom_response(validator, &path("directResponse"), &key.namespace, source));
    let credential = credential_injection
        .as_ref()
        .and_then(|source| self::credential_injection(validator, &path("credentialInjection"), key, source));
    let matches = validator.each(&path("matches"), matches, |validator, path, source| {
        Some(validator.each(&path.field("cookies"), &source.cookies, cookie_match))
    });

    let mirror_hostname = request_mirror.as_ref().and_then(|mirror| mirror.hostname.as_ref());
    let mirror_host = mirror_hostname
        .and_then(|source| mirror_host(validator, &path("requestMirror").field("hostname"), source));
    let transcoder = grpc_json_transcoder
        .as_ref()
        .and_then(|source| transcoder::read(validator, &path("grpcJSONTranscoder"), key, source))
        .map(Arc::new);

    RouteFilter {
        rewrite,
        response,
        credential,
        matches,
        mirror_host,
        priority: *backend_priority,
        transcoder,
    }
}

fn mirror_host(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::MirrorHostname,
) -> Option<MirrorHost> {
    match &source.hostname_type {
        MirrorHostnameType::Backend => Some(MirrorHost::OfBackend),
        MirrorHostnameType::Literal => {
            let hostname = source.literal.as_ref().and_then(|name| Hostname::new(name.as_str()));
            validator.required(&path.field("literal"), hostname).map(MirrorHost::Literal)
        }
        MirrorHostnameType::Other(other) => validator.unknown(&path.field("type"), other),
    }
}

/// Converts `urlRewrite`. Returns `None` if it has no valid rewrite of the host or the path.
fn rewrite(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &DynamicUrlRewrite,
) -> Option<DynamicRewrite> {
    if source.hostname.is_none() && source.append_x_forwarded_host.is_some() {
        validator.ignored(&path.field("appendXForwardedHost"), "this filter does not rewrite the host");
    }

    let host =
        source.hostname.as_ref().and_then(|host| host_source(validator, &path.field("hostname"), host));
    let new_path =
        source.path.as_ref().and_then(|rewrite| path_substitution(validator, &path.field("path"), rewrite));
    if host.is_none() && new_path.is_none() {
        return None;
    }

    let append_forwarded_host = source.append_x_forwarded_host.unwrap_or(true);
    Some(DynamicRewrite { path: new_path, host, append_forwarded_host })
}

/// Converts the rewrite of the host, which says where the new host comes from.
fn host_source(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::HostRewrite,
) -> Option<HostSource> {
    match &source.rewrite_type {
        HostRewriteType::Backend => Some(HostSource::Endpoint),
        HostRewriteType::Header => {
            let path = path.field("header");
            let name = validator.required(&path, source.header.as_ref())?;
            validator.header_name(&path, name).map(HostSource::Header)
        }
        HostRewriteType::PathRegex => {
            let path = path.field("pathRegex");
            let regex = validator.required(&path, source.path_regex.as_ref())?;
            substitution(validator, &path, &regex.pattern, regex.substitution.as_str()).map(HostSource::Path)
        }
        HostRewriteType::Other(other) => validator.unknown(&path.field("type"), other),
    }
}

fn path_substitution(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::PathRewrite,
) -> Option<Substitution> {
    match &source.rewrite_type {
        PathRewriteType::ReplaceRegexMatch => {
            let path = path.field("replaceRegexMatch");
            let regex = validator.required(&path, source.replace_regex_match.as_ref())?;
            substitution(validator, &path, &regex.pattern, &regex.substitution)
        }
        PathRewriteType::Other(other) => validator.unknown(&path.field("type"), other),
    }
}

/// Compiles a regular expression and its replacement, whose result becomes a host or a path.
fn substitution(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    pattern: &str,
    replacement: &str,
) -> Option<Substitution> {
    if replacement.bytes().any(|byte| byte <= b' ' || byte == 0x7f) {
        return validator.invalid(&path.field("substitution"), "must not have spaces or control characters");
    }
    validator.within_budget(&path.field("pattern"), pattern)?;
    match Substitution::new(pattern, replacement) {
        Ok(substitution) => Some(substitution),
        Err(error) => validator.invalid(path, error),
    }
}

/// Converts `credentialInjection`: checks the header, and reads the credential from its Secret.
fn credential_injection(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    filter: &ObjectKey,
    source: &api::CredentialInjection,
) -> Option<CredentialInjection> {
    let header =
        validator.header_name(&path.field("header"), source.header.as_deref().unwrap_or("authorization"))?;
    if header.is_hop_by_hop_or_framing() || header.as_str() == "host" {
        return validator
            .invalid(&path.field("header"), format_args!("{} cannot carry a credential", header.as_str()));
    }
    if header.as_str() != "authorization" && !validator.view.engine().capabilities.redacts_any_credential {
        let problem = format_args!("%REQ({})% reveals the credential on Envoy", header.as_str());
        validator.report(&CREDENTIAL_NOT_REDACTED, &path.field("header"), problem);
    }

    let path = path.fields("credential.valueRef");
    let key = secret_key(validator, &path, filter, &source.credential.value_ref)?;
    let Some(secret) = validator.view.secret(&key) else {
        return validator.invalid(&path, format_args!("{key} does not exist"));
    };
    // Trim the value: a Secret that was made from a file usually ends with a line break.
    let text = secret.get(CREDENTIAL_KEY).and_then(|bytes| str::from_utf8(bytes.trim_ascii()).ok());
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return validator.invalid(&path, format_args!("{key} has no text under the key {CREDENTIAL_KEY}"));
    };

    let credential = Credential::new(validator.header_value(&path, text)?);
    Some(CredentialInjection {
        secret: origin(&key),
        header,
        credential,
        overwrite: source.overwrite == Some(true),
    })
}

/// Returns the key of the Secret that a reference names, if the filter may read it.
fn secret_key(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    filter: &ObjectKey,
    reference: &SecretObjectRef,
) -> Option<ObjectKey> {
    let group = reference.group.as_str();
    let kind = reference.kind.as_str();
    let name = reference.name.as_str();
    if Kind::of(group, kind) != Some(Kind::Secret) {
        return validator.invalid(path, "must refer to a Secret");
    }

    let namespace = namespace_or(reference.namespace.as_ref(), &filter.namespace);
    if !permits(validator.view, &Referrer::from_key(filter), group, kind, &namespace, name) {
        return validator.not_permitted(path, format_args!("Secret {namespace}/{name}"), &namespace);
    }
    Some(ObjectKey::new(Kind::Secret, namespace, name))
}

fn cookie_match(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::CookieMatch,
) -> Option<CookieMatch> {
    let value = match &source.match_type {
        ValueMatchType::Exact => ValueMatch::Exact(Arc::clone(&source.value)),
        ValueMatchType::RegularExpression => {
            ValueMatch::Regex(validator.pattern(&path.field("value"), &source.value)?)
        }
        ValueMatchType::Other(other) => return validator.unknown(&path.field("type"), other),
    };
    Some(CookieMatch { name: Arc::clone(&source.name), value })
}
