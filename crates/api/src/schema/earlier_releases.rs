//! Schemas that also admit what the CRDs of Gateway API v1.4 to v1.6 and of Envoy Gateway v1.7 to v1.9 admit.
//!
//! A cluster may have older CRDs installed than those that our schemas follow, and objects that are valid there must
//! keep working. So there is one function per kind, which relaxes the current schema of that kind. A version without a
//! project's name below is the Gateway API's, unless the sentence has named Envoy Gateway.
//!
//! Only values that have a meaning are admitted. Where a later release merely began to reject a mistake, such as a
//! TLS listener without `tls`, the stricter rule applies to every release. `admission::earlier_releases` converts
//! what is admitted here to the current shape.

use std::sync::Arc;

use super::{Field, Schema, Shape, Unique};
use crate::{
    cel::{CelRule, client_traffic, envoy_proxies, sessions, telemetry},
    duration::Duration,
    kind::Kind,
    route::MAX_RULES,
    session_persistence::CookieLifetime,
};

/// The relaxed schema of a kind, or `None` if the current one covers every release.
pub(super) fn relaxed(kind: Kind, current: &Schema) -> Option<Schema> {
    let relax: fn(&mut Schema) = match kind {
        Kind::HttpRoute => relax_http_route,
        Kind::GrpcRoute => relax_route,
        Kind::BackendTlsPolicy => relax_backend_tls_policy,
        Kind::Backend => relax_backend,
        Kind::BackendTrafficPolicy => relax_backend_traffic_policy,
        Kind::ClientTrafficPolicy => relax_client_traffic_policy,
        Kind::EnvoyProxy => relax_envoy_proxy,
        Kind::SecurityPolicy => relax_security_policy,
        Kind::EnvoyExtensionPolicy => relax_extension_policy,
        Kind::XBackendTrafficPolicy => relax_xbackend_traffic_policy,
        _ => return None,
    };

    let mut schema = current.clone();
    relax(&mut schema);
    Some(schema)
}

fn relax_backend(schema: &mut Schema) {
    warn_only(schema, &crate::cel::backends::SOME_ENDPOINTS);
}

fn relax_client_traffic_policy(schema: &mut Schema) {
    warn_only(schema, &client_traffic::NAMES_NEED_CERTIFICATE);
}

fn relax_xbackend_traffic_policy(schema: &mut Schema) {
    change(schema, &["spec", "sessionPersistence"], relax_session_persistence);
}

/// Relaxes what HTTPRoute and GRPCRoute have in common.
fn relax_route(schema: &mut Schema) {
    relax_patterns(schema);
    change(schema, &["spec", "rules", "sessionPersistence"], relax_session_persistence);
}

fn relax_http_route(schema: &mut Schema) {
    relax_route(schema);

    // v1.4 admits `rules: []`, which matches no request.
    change(schema, &["spec", "rules"], |rules| rules.items(0, MAX_RULES));

    // Until v1.5 a status code may be repeated.
    change(schema, &["spec", "rules", "retry", "codes"], |codes| codes.unique(Unique::Nothing));

    // v1.4 admits `*` beside other headers.
    let on_rules = ["spec", "rules", "filters", "cors", "allowHeaders"];
    let on_backends = ["spec", "rules", "backendRefs", "filters", "cors", "allowHeaders"];
    for path in [on_rules.as_slice(), on_backends.as_slice()] {
        change(schema, path, |mut headers| {
            headers.schema.rules.clear();
            headers
        });
    }
}

/// Until Envoy Gateway v1.9 compressors may be repeated, and a statistics name has any length.
fn relax_backend_traffic_policy(schema: &mut Schema) {
    relax_compressors(schema);
    warn_only(schema, &crate::cel::backend_traffic::DISTINCT_COMPRESSORS);
    for field in ["compression", "compressor"] {
        change(schema, &["spec", field], |list| list.list(|list| list.max_items = None));
    }
    change(schema, &["spec", "telemetry", "metrics", "routeStatName"], |name| {
        name.text(|text| text.limits.max_length = None)
    });
}

/// Until Envoy Gateway v1.9 a compressor may have the empty settings of another type.
fn relax_compressors(schema: &mut Schema) {
    for rule in crate::cel::backend_traffic::COMPRESSOR {
        warn_only(schema, rule);
    }
}

/// Until v1.6 an empty `caCertificateRefs` counts as absent.
fn relax_backend_tls_policy(schema: &mut Schema) {
    change(schema, &["spec", "validation", "caCertificateRefs"], |references| {
        references.list(|list| list.min_items = 0)
    });
    change(schema, &["spec", "validation"], |mut validation| {
        validation.schema.rules = vec![&crate::cel::policies::ONE_NON_EMPTY_CA_SOURCE];
        validation
    });
}

/// Envoy Gateway v1.7 admits an `http` issuer, and until v1.9 a cookie's name may have any length.
fn relax_security_policy(schema: &mut Schema) {
    change(schema, &["spec", "oidc", "provider", "issuer"], |mut issuer| {
        relax_patterns(&mut issuer.schema);
        issuer
    });
    for cookie in ["accessToken", "idToken"] {
        change(schema, &["spec", "oidc", "cookieNames", cookie], |name| name.max_length(usize::MAX));
    }
}

/// Until Envoy Gateway v1.9 a Wasm module's name may have any length.
fn relax_extension_policy(schema: &mut Schema) {
    change(schema, &["spec", "wasm", "name"], |name| name.max_length(usize::MAX));
}

/// Admits in an EnvoyProxy what Envoy Gateway v1.10 began to reject.
fn relax_envoy_proxy(schema: &mut Schema) {
    const SERVICE: &[&str] = &["spec", "provider", "kubernetes", "envoyService"];
    relax_compressors(schema);

    warn_only(schema, &envoy_proxies::IPV4_ADDRESS);
    change(schema, &[SERVICE, &["loadBalancerIP"]].concat(), |address| {
        address.rules(&[&envoy_proxies::IPV4_ADDRESS_OF_ANY_RELEASE])
    });

    // Earlier releases accept any number of any strings here, so the field is replaced by one without limits.
    change(schema, &[SERVICE, &["loadBalancerSourceRanges"]].concat(), |ranges| {
        Field::new::<Vec<Arc<str>>>(ranges.name)
    });

    change(schema, &["spec", "dynamicModules", "source", "local", "path"], |path| {
        path.text(|text| text.limits.pattern = None)
    });

    warn_only(schema, &telemetry::CLUSTER_STAT_OPERATORS);
    change(schema, &["spec", "telemetry", "metrics", "clusterStatName"], |name| {
        name.text(|text| text.limits.max_length = None)
    });
}

/// Adds the fields that were removed: `sessionName` and `cookieConfig` exist until v1.6, `idleTimeout` until v1.5.
fn relax_session_persistence(mut session: Field) -> Field {
    if let Shape::Object(fields) = &mut session.schema.shape {
        let cookie_config = Schema::object(vec![Field::new::<Option<CookieLifetime>>("lifetimeType")], &[]);
        fields.extend([
            Field::new::<Option<Arc<str>>>("sessionName").max_length(128),
            Field::new::<Option<Duration>>("idleTimeout"),
            Field::with_schema("cookieConfig", cookie_config),
        ]);
    }
    session.schema.rules = sessions::SESSION_PERSISTENCE_OF_ANY_RELEASE.to_vec();
    session
}

/// Replaces the limits of the strings in a schema with those that cover every release.
fn relax_patterns(schema: &mut Schema) {
    match &mut schema.shape {
        Shape::Object(fields) => fields.iter_mut().for_each(|field| relax_patterns(&mut field.schema)),
        Shape::List(list) => relax_patterns(&mut list.items),
        Shape::Text(text) => text.limits = text.limits.relaxed(),
        _ => {}
    }
}

/// Makes a violation of `rule` a warning, wherever the schema has that rule.
fn warn_only(schema: &mut Schema, rule: &CelRule) {
    let occurrences = schema.rules.extract_if(.., |candidate| std::ptr::eq(*candidate, rule));
    schema.warnings.extend(occurrences);
    match &mut schema.shape {
        Shape::Object(fields) => fields.iter_mut().for_each(|field| warn_only(&mut field.schema, rule)),
        Shape::List(list) => warn_only(&mut list.items, rule),
        _ => {}
    }
}

/// Replaces the field at `path` with a changed copy.
fn change(schema: &mut Schema, path: &[&str], change: impl FnOnce(Field) -> Field) {
    let field = schema.field_mut(path);
    debug_assert!(field.is_some(), "{path:?}");
    if let Some(field) = field {
        *field = change(field.clone());
    }
}
