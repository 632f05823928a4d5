//! Converts a SecurityPolicy's `extAuth`.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_api::backend_cluster::BackendCluster;
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::references::LocalObjectKeyRef;
use portcullis_api::security_policy::FORWARD_AUTH_ANNOTATION;
use portcullis_api::security_policy::ext_auth::{self as api, ContextExtensionValueType};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    AuthProtocol, ContextValue, ExtAuthOptions, ExternalAuth, Filter, Retry, RouteMetadata, Rule, RuleId,
    SecretText,
};

use crate::base::route_kinds::RouteProtocol;
use crate::base::view::View;
use crate::policy_kinds::conversion::PolicyContext;
use crate::references::cluster_settings::service_retry;
use crate::references::filter_builders::external_auth::{self, CheckRequest, request_target};

/// The prefix of the annotations that route metadata includes.
const ANNOTATION_PREFIX: &str = "gateway.envoyproxy.io/";

/// Source: `BodyToExtAuth.maxRequestBytes` field documentation.
const DEFAULT_BODY_LIMIT: u32 = 32_768;

pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::ExtAuth) -> Option<Filter> {
    // With `failOpen`, an invalid `extAuth` is normally just left out. That is unsafe if the service sets headers for
    // the backend. Without the filter, nothing would remove those headers, and a client could forge them.
    let sets_headers = source.http.as_ref().is_some_and(|http| !http.headers_to_backend.is_empty());
    let may_be_left_out = source.fail_open == Some(true) && !sets_headers;

    cx.fail_open(may_be_left_out, |cx| convert(cx, path, source))
}

fn convert(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::ExtAuth) -> Option<Filter> {
    let api::ExtAuth {
        grpc,
        http,
        headers_to_ext_auth,
        body_to_ext_auth,
        timeout,
        fail_open,
        recompute_route,
        include_route_metadata,
        context_extensions,
        status_on_error,
    } = source;

    let (service_path, backend, route_protocol) = match (http, grpc) {
        (Some(http), None) => (path.field("http"), &http.backend, RouteProtocol::Http),
        (None, Some(api::GrpcExtAuthService { backend })) => {
            (path.field("grpc"), backend, RouteProtocol::Grpc)
        }
        _ => return cx.invalid(path, "exactly one of http and grpc must be set"),
    };
    let service = cx.service(&service_path, backend, route_protocol)?;

    let defaults = external_auth::default_options(&service);
    let mut options = ExtAuthOptions {
        timeout: external_auth::timeout(cx, &path.field("timeout"), timeout.map(ApiDuration::get)),
        fail_open: *fail_open == Some(true),
        status_on_error: status_on_error.unwrap_or(defaults.status_on_error),
        recompute_route: *recompute_route == Some(true),
        retry: retry(cx, &service_path.field("backendSettings"), backend),
        ..defaults
    };

    let protocol = if let Some(http) = http {
        report_grpc_fields(cx, path, source);
        http_protocol(cx, &service_path, http, &mut options)
    } else {
        let extensions = cx.each(&path.field("contextExtensions"), context_extensions, context_extension);
        options.context_extensions.extend(extensions);
        // The metadata is empty here. `fill_route_metadata` fills it in for each rule.
        options.route_metadata = (*include_route_metadata == Some(true)).then(RouteMetadata::default);
        options.pack_as_bytes = packs_as_bytes(source);
        AuthProtocol::Grpc
    };

    // Without `bodyToExtAuth` the limit is 0, which means that no body is sent to the service.
    let request = CheckRequest {
        protocol,
        headers: cx.header_names(&path.field("headersToExtAuth"), headers_to_ext_auth),
        body_limit: body_to_ext_auth.as_ref().map_or(0, body_limit),
    };
    Some(external_auth::filter(service, request, options))
}

/// Whether the policy has [`FORWARD_AUTH_ANNOTATION`], which makes us call the HTTP service as Traefik and Caddy do. If
/// the settings are merged from two policies, the annotation counts only on the policy that names the service.
pub(crate) fn checks_as_forward_auth(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ExtAuth,
) -> bool {
    let Some(http) = &source.http else { return false };

    let service_field = if http.backend.backend_refs.is_empty() { "backendRef" } else { "backendRefs" };
    let author = cx.author(&path.field("http").field(service_field));
    let annotations = cx.view.object(&author).and_then(|policy| policy.metadata().annotations.as_ref());
    let value = annotations.and_then(|annotations| annotations.get(FORWARD_AUTH_ANNOTATION));

    match value.map(|value| value.trim()) {
        Some("true") => true,
        None | Some("false") => false,
        Some(_) => {
            let path = FieldPath::of("metadata").field("annotations").key(FORWARD_AUTH_ANNOTATION);
            cx.ignored(&path, "it must be true or false");
            false
        }
    }
}

fn body_limit(source: &api::BodyToExtAuth) -> u32 {
    let api::BodyToExtAuth { max_request_bytes, pack_as_bytes: _ } = source;
    max_request_bytes.unwrap_or(DEFAULT_BODY_LIMIT)
}

fn packs_as_bytes(source: &api::ExtAuth) -> bool {
    source.body_to_ext_auth.as_ref().is_some_and(|body| body.pack_as_bytes == Some(true))
}

/// The settings of an HTTP service. Its `pathOverride` is written to `options`.
fn http_protocol(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::HttpExtAuthService,
    options: &mut ExtAuthOptions,
) -> AuthProtocol {
    let api::HttpExtAuthService { path: prefix, path_override, headers_to_backend, backend: _ } = source;
    options.path_override = request_target(cx, &path.field("pathOverride"), path_override.as_ref());
    AuthProtocol::Http {
        path_prefix: request_target(cx, &path.field("path"), prefix.as_ref()).unwrap_or_default(),
        response_headers: cx.header_names(&path.field("headersToBackend"), headers_to_backend),
    }
}

/// The retries of a check, from the `backendSettings` at `path`. Also reports their request timeout, which is ignored.
fn retry(cx: &mut PolicyContext<'_>, path: &FieldPath, backend: &BackendCluster) -> Option<Retry> {
    let settings = backend.backend_settings.as_ref()?;
    let http_timeouts = settings.timeout.as_ref().and_then(|timeouts| timeouts.http.as_ref());
    if http_timeouts.is_some_and(|timeouts| timeouts.request_timeout.is_some()) {
        cx.ignored(&path.fields("timeout.http.requestTimeout"), "extAuth.timeout limits the check");
    }

    Some(service_retry(cx, &path.field("retry"), settings.retry.as_ref()?))
}

/// Reports the fields that an HTTP service ignores.
fn report_grpc_fields(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::ExtAuth) {
    for (field, is_set) in [
        ("contextExtensions", !source.context_extensions.is_empty()),
        ("includeRouteMetadata", source.include_route_metadata == Some(true)),
    ] {
        if is_set {
            cx.ignored(&path.field(field), "only a gRPC service gets it");
        }
    }
}

/// Converts an entry of `contextExtensions` to its name and value.
fn context_extension(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ContextExtension,
) -> Option<(Arc<str>, ContextValue)> {
    let api::ContextExtension { name, value_type, value, value_ref } = source;
    let value = match value_type {
        ContextExtensionValueType::Value => ContextValue::Text(value.clone().unwrap_or_default()),
        ContextExtensionValueType::ValueRef => {
            referenced_value(cx, &path.field("valueRef"), value_ref.as_ref())?
        }
        ContextExtensionValueType::Other(other) => return cx.unknown(&path.field("type"), other),
    };
    Some((Arc::clone(name), value))
}

/// The value of a context extension that is kept in a ConfigMap or a Secret.
fn referenced_value(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    reference: Option<&LocalObjectKeyRef>,
) -> Option<ContextValue> {
    let reference = cx.required(path, reference)?;
    let bytes = cx.key_value(path, reference)?;

    if reference.kind.as_str() != Kind::Secret.as_str() {
        let Ok(text) = String::from_utf8(bytes) else {
            return cx.invalid(path, "the value is not UTF-8");
        };
        return Some(ContextValue::Text(text.into()));
    }

    // Envoy Gateway decodes the value from base64 a second time, after Kubernetes has. Existing Secrets are written for
    // that, so we do the same.
    let decoded = BASE64_STANDARD.decode(bytes.trim_ascii()).ok();
    let Some(text) = decoded.and_then(|decoded| String::from_utf8(decoded).ok()) else {
        return cx.invalid(path, "a Secret's value must itself be UTF-8 text in base64, as in Envoy Gateway");
    };

    // The reference is local, and so names no namespace.
    let secret = cx.secret_origin(path, None, &reference.name);
    Some(ContextValue::Secret { secret, key: Arc::clone(&reference.key), value: SecretText::new(&text) })
}

/// Fills in the route metadata of a rule whose policy sets `includeRouteMetadata`.
pub(crate) fn fill_route_metadata(view: &View<'_>, route: &ObjectKey, rule: &mut Rule) {
    for filter in &mut rule.filters {
        let Filter::Auth(ExternalAuth { options: Some(options), .. }) = filter else { continue };
        if options.route_metadata.is_none() {
            continue;
        }

        Arc::make_mut(options).route_metadata = Some(route_metadata(view, route, &rule.id));
    }
}

/// What the service is told about a rule: its route's kind, namespace and name, its own name, and the route's
/// annotations that have the `ANNOTATION_PREFIX`, without that prefix.
fn route_metadata(view: &View<'_>, route: &ObjectKey, rule: &RuleId) -> RouteMetadata {
    let origin = &rule.route;
    let names = [("kind", &origin.kind), ("namespace", &origin.namespace), ("name", &origin.name)];
    let section_name = rule.name.as_ref().map(|name| ("sectionName", name));
    let fields =
        names.into_iter().chain(section_name).map(|(key, value)| (Arc::from(key), Arc::clone(value)));

    let route_annotations = view.object(route).and_then(|route| route.metadata().annotations.as_ref());
    let annotations = route_annotations.into_iter().flatten().filter_map(|(key, value)| {
        let key = key.strip_prefix(ANNOTATION_PREFIX)?;
        Some((Arc::from(key), Arc::from(value.as_str())))
    });

    RouteMetadata { fields: fields.collect(), annotations: annotations.collect() }
}
