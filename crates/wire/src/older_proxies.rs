//! What is sent to a proxy that lacks a feature of this release.
//!
//! During an upgrade, the controller is newer than its proxies. Each proxy announces the filter kinds and features that
//! it knows, and the functions here *downgrade* a resource to a version that this proxy can decode and safely serve.
//!
//! Proxies of the first release announce nothing, and know no traffic policies. They ignore unknown fields. But they
//! cannot decode unknown enum values, unknown command operators in log formats, or cluster variants. A *variant* is a
//! copy of a cluster with its own traffic policy, and the original cluster is called *plain*.
//!
//! The aim is that such a proxy behaves as it did before the controller was upgraded:
//! - It keeps serving what it served: rules and listeners without their traffic policies, and so without rate limits.
//! - It keeps refusing what it refused. A rule that needs an HTTPRouteFilter responds 500. So does a backend whose
//!   certificate must be verified against the host of each request.
//! - It never skips the validation of client certificates. If it cannot validate them as configured, handshakes fail.

mod client_headers;
mod conditional_parts;
pub(crate) mod proxy_protocol;
mod telemetry;

use std::sync::Arc;

use portcullis_ads::ProxyFeature::{
    ClaimPaths, EmptyAuthHeaderList, Ingresses, OriginLabels, OriginRegexes, SecurityPolicies,
    TrafficPolicies,
};
use portcullis_ads::ProxySupport;
use portcullis_model::{
    Action, AuthProtocol, ClientIpSource, ClientMode, ClusterKey, ExternalAuth, Filter, FilterKind,
    FilterKinds, ListenerFilters, Origins, Rule, Target, UpstreamName, WeightedBackend,
};

use crate::body::{ClusterBody, ListenerBody, ProtocolBody, RouteBody, RouteTraffic, TrustBody};
use crate::unsupported::{failing_rule, failure};

/// Whether a proxy can decode cluster variants.
pub(crate) fn decodes_variants(proxy: ProxySupport) -> bool {
    proxy.has(TrafficPolicies)
}

/// Whether a proxy would misread one of the rule's filters, because it knows the filter's kind but not all its settings.
/// For example, a SecurityPolicy's `extAuth` and `cors` use kinds that the first release has, with settings that it lacks.
fn lacks_settings(rule: &Rule, proxy: ProxySupport) -> bool {
    rule.filters.iter().any(|filter| match filter {
        Filter::Cors(cors) if !cors.origins.regexes().is_empty() => !proxy.has(OriginRegexes),
        // `policy_field` is `Some` if the filter comes from a policy, and not from the route itself.
        Filter::Auth(_) | Filter::Cors(_) => filter.policy_field().is_some() && !proxy.has(SecurityPolicies),
        Filter::Jwt(jwt) => {
            let mut claims = jwt.providers.iter().flat_map(|provider| &provider.claim_headers);
            !proxy.has(ClaimPaths) && claims.any(|claim| !claim.path.is_empty())
        }
        _ => false,
    })
}

/// Whether the filter wants no headers copied from the authorization service's response, and the proxy would copy them
/// all. Sending that proxy a list of headers that matches nothing is no remedy: it would then forward the identity
/// headers that a client has forged.
fn would_copy_all_headers(auth: &ExternalAuth, proxy: ProxySupport) -> bool {
    !proxy.has(EmptyAuthHeaderList) && auth.removes_returned_headers()
}

/// Whether a proxy would drop the trailing slash of the path prefix of an ExternalAuth filter that a route itself has.
///
/// That is unsafe with the authorization service Authelia, which appends what follows its prefix to the host. Without
/// the slash, it would judge a request for `/@public.test/x` by the access rules of the host `public.test`.
fn would_shorten_path_prefix(auth: &ExternalAuth, proxy: ProxySupport) -> bool {
    let AuthProtocol::Http { path_prefix, .. } = &auth.protocol else { return false };
    let is_from_policy = auth.options.is_some();
    path_prefix.ends_with('/') && !is_from_policy && !proxy.keeps_auth_path_prefix()
}

/// Whether a proxy would enforce something other than this ExternalAuth filter says.
fn would_misread_auth(auth: &ExternalAuth, proxy: ProxySupport) -> bool {
    would_copy_all_headers(auth, proxy) || would_shorten_path_prefix(auth, proxy)
}

/// Whether a proxy that ignores the rule's *extras*, which are additional settings among its options, could apply rate
/// limits or address lists wrongly. Extras that cannot be parsed count as such a risk.
fn extras_may_change_protections(rule: &Rule) -> bool {
    match rule.parse_extras() {
        Ok(extras) => extras.changes_protections(),
        Err(_) => true,
    }
}

/// Whether some proxy may need another version of the rule.
pub(crate) fn may_downgrade_rule(rule: &Rule) -> bool {
    !rule.filter_kinds().is_empty()
        // Only the rules of an Ingress have a path rank, which is their precedence.
        || rule.path_rank().is_some()
        || uses_route_filter_features(rule)
        || has_variants(rule.backends())
        || conditional_parts::has_fallback_levels(rule)
}

/// Whether the rule has a direct response or matches cookies, which only an HTTPRouteFilter can configure.
fn uses_route_filter_features(rule: &Rule) -> bool {
    matches!(rule.action, Action::Respond(_))
        || rule.matches.iter().any(|condition| !condition.cookies.is_empty())
}

/// Whether any of the backends is a cluster variant.
pub(crate) fn has_variants(backends: &[WeightedBackend]) -> bool {
    backends.iter().filter_map(WeightedBackend::cluster).any(|key| key.variant.is_some())
}

/// The rule to send to a proxy. `None` if the rule needs no change.
pub(crate) fn downgrade_rule(rule: &Rule, proxy: ProxySupport) -> Option<Rule> {
    let reduced = conditional_parts::removed_from(rule, proxy);
    let downgraded = downgrade_filters(reduced.as_ref().unwrap_or(rule), proxy);

    // `downgraded` includes the removals. If the filters needed no change, the removals are the only change.
    downgraded.or(reduced)
}

/// Whether the rule needs a feature that the proxy lacks and that cannot be left out, so that the rule must fail.
fn lacks_required_feature(rule: &Rule, proxy: ProxySupport) -> bool {
    lacks_settings(rule, proxy)
        || rule.auths().any(|auth| would_misread_auth(auth, proxy))
        || (!proxy.enforces_rule_extras() && extras_may_change_protections(rule))
        // Only the rules of an Ingress have a path rank, which is their precedence.
        || (!proxy.has(Ingresses) && rule.path_rank().is_some())
        || (!proxy.has(TrafficPolicies) && uses_route_filter_features(rule))
}

/// Returns the rule with only the filters and clusters that a proxy knows. If the proxy lacks something that the rule
/// cannot do without, returns a rule that responds 500. Returns `None` if the rule needs no change.
fn downgrade_filters(rule: &Rule, proxy: ProxySupport) -> Option<Rule> {
    let missing: FilterKinds =
        rule.filter_kinds().iter().filter(|kind| !proxy.filters.contains(*kind)).collect();
    let lacks_feature = lacks_required_feature(rule, proxy);
    let lacks_label_globs = !proxy.has(OriginLabels) && rule.filters.iter().any(has_label_globs);
    if missing.is_empty() && !lacks_label_globs && proxy.has(TrafficPolicies) && !lacks_feature {
        return None;
    }

    let route = &rule.id.route;
    let index = rule.id.index;
    if !missing.iter().all(FilterKind::is_optional) || lacks_feature {
        tracing::warn!(%route, index, ?missing, "a proxy lacks a feature of this rule and responds 500; upgrade it");
        return Some(failing_rule(rule.id.clone(), rule.matches.clone()));
    }

    // Everything that the proxy lacks is optional, so the rule is served without it.
    let mut downgraded = rule.clone();
    let is_supported = |filter: &Filter| proxy.filters.contains(filter.kind());
    downgraded.filters.retain(is_supported);
    if lacks_label_globs {
        use_plain_globs(&mut downgraded.filters);
    }
    if let Action::Forward(forward) = &mut downgraded.action {
        for backend in &mut forward.backends {
            backend.filters.retain(is_supported);
        }
    }
    if !proxy.has(TrafficPolicies) {
        use_plain_clusters_in_rule(&mut downgraded);
    }

    if downgraded == *rule {
        return None;
    }
    tracing::debug!(%route, index, ?missing, "a proxy serves this rule without its traffic policy; upgrade it");
    Some(downgraded)
}

/// Whether this is a CORS filter whose origins are *label globs*: the globs of an Ingress, in which the wildcard stands
/// for exactly one DNS label. The *plain globs* of a SecurityPolicy have no such limit.
fn has_label_globs(filter: &Filter) -> bool {
    matches!(filter, Filter::Cors(cors) if matches!(cors.origins, Origins::LabelGlobs(_)))
}

/// Turns the CORS origins that are label globs into plain globs. The proxy then allows the origins that it allowed before
/// the controller was upgraded.
fn use_plain_globs(filters: &mut [Filter]) {
    for filter in filters {
        if let Filter::Cors(cors) = filter
            && let Origins::LabelGlobs(globs) = &cors.origins
        {
            cors.origins = Origins::Globs(globs.clone());
        }
    }
}

/// Replaces every cluster variant that the rule's filters and backends use with its plain cluster.
fn use_plain_clusters_in_rule(rule: &mut Rule) {
    for filter in &mut rule.filters {
        if let Filter::Auth(auth) = filter {
            auth.cluster.variant = None;
        } else if let Filter::Mirror(mirror) = filter {
            mirror.cluster.variant = None;
        }
    }
    if let Action::Forward(forward) = &mut rule.action {
        use_plain_clusters(&mut forward.backends);
    }
}

fn use_plain_clusters(backends: &mut [WeightedBackend]) {
    for backend in backends {
        if let Target::Cluster(key) = &mut backend.target {
            key.variant = None;
        }
    }
}

/// The L4 route to send to a proxy. `None` if it needs no change.
pub(crate) fn downgrade_route(route: &RouteBody, proxy: ProxySupport) -> Option<RouteBody> {
    if proxy.has(TrafficPolicies) {
        return None;
    }
    let mut route = route.clone();
    if let RouteTraffic::Connections(backends) = &mut route.carries {
        use_plain_clusters(backends);
    }
    Some(route)
}

/// The listener to send to a proxy. `None` if the listener needs no change.
pub(crate) fn downgrade_listener(listener: &ListenerBody, proxy: ProxySupport) -> Option<ListenerBody> {
    let mut must_fail =
        lacks_auth_support(listener, proxy) || client_headers::skips_mutations(listener, proxy);
    let lacks_issuer = client_headers::lacks_issuer(listener, proxy);
    if !must_fail && !lacks_issuer && proxy.has(TrafficPolicies) && proxy.has(Ingresses) {
        return None;
    }

    let mut downgraded = listener.clone();
    if lacks_issuer {
        client_headers::remove_issuer(&mut downgraded);
    }

    if !proxy.has(Ingresses) {
        telemetry::flatten_logs(&mut downgraded);
        if let Some(client) = &mut downgraded.client
            && matches!(client.client_ip.source, ClientIpSource::TrustedHeader { .. })
        {
            // This proxy cannot take the client's address from the header. It would check lists of allowed clients
            // against the load balancer's address, so the listener must fail. The setting is still replaced, so that the
            // proxy can decode the listener.
            Arc::make_mut(client).client_ip.source = ClientIpSource::Peer;
            must_fail = true;
        }
    }

    if !proxy.has(TrafficPolicies) {
        must_fail |= disable_unsupported_tls(&mut downgraded.protocol);
        telemetry::downgrade(&mut downgraded);
    }

    if must_fail {
        tracing::warn!(listener = %listener.id(), "a proxy lacks a feature of this listener and refuses its traffic; upgrade it");
        downgraded.filters = ListenerFilters::Fail(failure());
    }
    (downgraded != *listener).then_some(downgraded)
}

/// Whether the listener has an ExternalAuth filter that the proxy lacks or would misread.
fn lacks_auth_support(listener: &ListenerBody, proxy: ProxySupport) -> bool {
    let ListenerFilters::Ask(auths) = &listener.filters else { return false };
    auths.iter().any(|auth| !proxy.filters.contains(FilterKind::Auth) || would_misread_auth(auth, proxy))
}

/// Makes handshakes fail if the first release cannot validate clients as configured. Returns whether it did.
fn disable_unsupported_tls(protocol: &mut ProtocolBody) -> bool {
    let (ProtocolBody::Https(server) | ProtocolBody::Http3(server) | ProtocolBody::TlsTerminate(server)) =
        protocol
    else {
        return false;
    };
    let Some(clients) = server.as_ref().and_then(|server| server.clients.as_ref()) else { return false };

    let is_unsupported = clients.checks.is_some()
        || matches!(clients.mode, ClientMode::VerifyIfGiven | ClientMode::RequireAny);
    if is_unsupported {
        *server = None;
    }
    is_unsupported
}

/// Whether the first release cannot decode this cluster, because its SNI is the host of each request.
pub(crate) fn may_downgrade_cluster(cluster: &ClusterBody) -> bool {
    cluster.tls.as_ref().is_some_and(|tls| tls.server_name == UpstreamName::OfRequest)
}

/// The cluster to send to a proxy. `None` if it needs no change.
///
/// The downgraded cluster trusts no CA, which makes the proxy fail the cluster's requests with 500. The cluster cannot
/// simply be withheld: the proxy would wait for it, and apply no further configuration.
pub(crate) fn downgrade_cluster(cluster: &ClusterBody, proxy: ProxySupport) -> Option<ClusterBody> {
    if proxy.has(TrafficPolicies) || !may_downgrade_cluster(cluster) {
        return None;
    }
    let mut cluster = cluster.clone();
    let tls = cluster.tls.as_mut()?;

    // The name only has to be one that the proxy can decode. With no trusted CA, its value makes no difference.
    tls.server_name = UpstreamName::OfEndpoints([].into());
    tls.trust = TrustBody::Given(Vec::new());
    Some(cluster)
}

/// The key that an older proxy uses in place of a variant's. `None` if the key is not that of a variant.
pub(crate) fn plain_key(key: &ClusterKey) -> Option<ClusterKey> {
    let is_variant = key.variant.is_some();
    is_variant.then(|| ClusterKey::new(key.endpoints.clone(), key.protocol))
}
