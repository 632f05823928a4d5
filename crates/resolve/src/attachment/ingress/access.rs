//! Address lists, rate limits, body limits and basic authentication.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_api::{Kind, Object};
use portcullis_model::AuthorizationAction::{self, Allow, Deny};
use portcullis_model::{
    AuthorizationRule, AuthorizationRules, BodyLimit, ClientConcurrencyLimit, ClientNetworks,
    ClientRateLimit, Filter, RateLimitUnit,
};

use super::gateway_defaults::{CLIENT_ADDRESS_KEYS, DefaultsOf};
use super::reader::{AnnotationReader, Setting};
use super::request_limits::RequestLimit;
use super::snippets::Snippet;
use crate::attachment::policy_hierarchy::listener_policies;
use crate::attachment::route_attachment::ingress_attachment;
use crate::base::engine::Capability;
use crate::base::origin::origin;
use crate::references::filter_builders::basic_auth;
use crate::references::object_data;

const DEFAULT_BODY_BYTES: u64 = 1 << 20;
const MAX_REALM_BYTES: usize = 200;
/// The highest rate or number of requests in a limit.
pub(super) const MAX_LIMIT_REQUESTS: u32 = 1_000_000;

/// The rules of the annotations and the ConfigMap, in nginx's order.
pub(super) fn address_rules(reader: &mut AnnotationReader<'_>) -> Vec<AuthorizationRule> {
    let mut rules = Vec::new();
    if let Some(denied) = reader.inherited(Annotation::DenylistSourceRange) {
        rules.extend(address_rule(reader, &denied, Deny));
    }
    if let Some(allowed) = reader
        .get(Annotation::AllowlistSourceRange)
        .or_else(|| reader.inherited(Annotation::WhitelistSourceRange))
    {
        rules.extend(address_rule(reader, &allowed, Allow));
        rules.extend(address_rule(reader, &Setting { text: "all", ..allowed }, Deny));
    }
    if let Some(satisfy) = reader.get(Annotation::Satisfy).filter(|value| value.text != "all") {
        reader.ignored::<()>(&satisfy, "a client must pass every check");
    }
    rules
}

/// The rule for `all`, or for a list of addresses and CIDRs.
pub(super) fn address_rule(
    reader: &mut AnnotationReader<'_>,
    value: &Setting<'_>,
    action: AuthorizationAction,
) -> Option<AuthorizationRule> {
    let client_networks = if value.text == "all" { None } else { Some(networks(reader, value)?) };
    let name = if action == Allow { "allow" } else { "deny" }.into();
    Some(AuthorizationRule { name, action, client_networks, ..AuthorizationRule::default() })
}

/// The rules of the `block-` keys, which apply to every location.
pub(super) fn blocked(reader: &mut AnnotationReader<'_>) -> Vec<AuthorizationRule> {
    let addresses = reader.config(ConfigKey::BlockCidrs).and_then(|value| address_rule(reader, &value, Deny));
    reader.class.blocked_headers.iter().cloned().chain(addresses).collect()
}

/// As in nginx, a block inherits `allow` and `deny` only if it has none.
pub(super) fn address_filter(
    blocked: &[AuthorizationRule],
    location: &Snippet,
    server: &Snippet,
) -> Option<Filter> {
    let outer = if location.addresses.is_empty() { &server.addresses } else { &location.addresses };
    let mut rules = blocked.to_vec();
    match location.limit_except.as_ref().filter(|(_, inner)| !inner.is_empty()) {
        None => rules.extend_from_slice(outer),
        Some((methods, inner)) => {
            let rest =
                AuthorizationRule { name: "allow".into(), action: Allow, ..AuthorizationRule::default() };
            let listed = outer.iter().cloned().chain([rest]);
            rules.extend(listed.map(|rule| AuthorizationRule { methods: methods.clone(), ..rule }));
            rules.extend_from_slice(inner);
        }
    }
    let has_rules = !rules.is_empty();
    has_rules.then(|| {
        Filter::AddressFilter(Arc::new(AuthorizationRules {
            rules,
            default_action: Allow,
            ..AuthorizationRules::default()
        }))
    })
}

pub(super) fn parse_network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

fn networks(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<ClientNetworks> {
    let parse = |text: &str| {
        parse_network(text)
            .or_else(|| reader.invalid(value, format_args!("{text:?} is neither an address nor a CIDR")))
    };
    let networks: Vec<IpNet> = value.items().map(parse).collect::<Option<_>>()?;
    if networks.is_empty() {
        return reader.invalid(value, "it lists no address");
    }
    // cert-manager's solver allows all addresses.
    if networks.iter().any(|network| network.prefix_len() > 0)
        && let Some(problem) = client_address_problem(reader)
    {
        return reader.invalid(value, problem);
    }
    Some(networks.into())
}

/// Says so if ingress-nginx took the client's address from a load balancer, and a listener does not. An allow list of
/// private networks would then admit everyone.
pub(super) fn client_address_problem(reader: &mut AnnotationReader<'_>) -> Option<String> {
    let key = CLIENT_ADDRESS_KEYS.into_iter().find(|key| reader.is_configured(*key, false))?;
    let view = reader.validator.view;
    let by_default = view.get(&DefaultsOf(reader.class.gateway.clone())).iter().any(|it| it.finds_clients());
    let is_configured = |listener: &Arc<str>| {
        let policies = listener_policies(view, Kind::ClientTrafficPolicy, &reader.class.gateway, listener);
        let Some(Object::ClientTrafficPolicy(policy)) =
            policies.first().and_then(|first| view.object(&first.policy))
        else {
            return by_default;
        };
        let spec = &policy.spec;
        spec.client_ip_detection.is_some()
            || spec.proxy_protocol.is_some()
            || spec.enable_proxy_protocol == Some(true)
    };
    let listener = ingress_attachment(view, reader.key)?
        .listeners
        .ok()?
        .into_iter()
        .find(|name| !is_configured(name))?;
    Some(format!(
        "the ConfigMap has {key}, but listener {listener} has no ClientTrafficPolicy with clientIPDetection or proxyProtocol"
    ))
}

/// The limits of `limit-rps` and `limit-rpm`.
pub(super) fn rate_limits(reader: &mut AnnotationReader<'_>) -> Vec<RequestLimit> {
    let per_second = rate_limit(reader, Annotation::LimitRps, RateLimitUnit::Second);
    let per_minute = rate_limit(reader, Annotation::LimitRpm, RateLimitUnit::Minute);
    per_second.into_iter().chain(per_minute).collect()
}

fn rate_limit(
    reader: &mut AnnotationReader<'_>,
    name: Annotation,
    unit: RateLimitUnit,
) -> Option<RequestLimit> {
    let ClientLimit { requests, exempt, status } = limit(reader, name, ConfigKey::LimitReqStatusCode)?;
    let burst = requests * reader.number(Annotation::LimitBurstMultiplier, 1..=1000).unwrap_or(5);
    let limit = ClientRateLimit { owner: origin(reader.key), requests, unit, burst, exempt, status };
    Some(RequestLimit::per_client(limit))
}

pub(super) fn concurrency_limit(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let value = reader.get(Annotation::LimitConnections).filter(|value| value.text != "0")?;
    reader.require_native(&value);
    let ClientLimit { requests, exempt, status } =
        limit(reader, Annotation::LimitConnections, ConfigKey::LimitConnStatusCode)?;
    let limit = ClientConcurrencyLimit { owner: origin(reader.key), requests, exempt, status };
    Some(Filter::ClientConcurrencyLimit(Arc::new(limit)))
}

/// What the limits on rates and on concurrent requests have in common.
struct ClientLimit {
    requests: u32,
    exempt: ClientNetworks,
    status: u16,
}

fn limit(reader: &mut AnnotationReader<'_>, name: Annotation, status_key: ConfigKey) -> Option<ClientLimit> {
    let value = reader.get(name).filter(|value| value.text != "0")?;
    let requests =
        reader.validator.integer(&value.path, value.text.parse().unwrap_or(0i64), 1..=MAX_LIMIT_REQUESTS)?;
    let exempt = reader.get(Annotation::LimitAllowlist).or_else(|| reader.get(Annotation::LimitWhitelist));
    let exempt = exempt.map_or_else(|| Some(Vec::new().into()), |value| networks(reader, &value))?;
    Some(ClientLimit { requests, exempt, status: limit_status(reader, status_key) })
}

/// The status of a request that exceeds a limit.
pub(super) fn limit_status(reader: &mut AnnotationReader<'_>, key: ConfigKey) -> u16 {
    let status = reader.config(key).and_then(|value| read_limit_status(reader, &value));
    status.unwrap_or(503)
}

/// Envoy rejects a whole route table for a status that its `HttpStatus` does not list, such as nginx's 444.
pub(super) fn read_limit_status(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<u16> {
    let status = reader.in_range(value, 400..=599)?;
    let is_known_to_envoy =
        matches!(status, 400..=417 | 421..=424 | 426 | 428 | 429 | 431 | 500..=508 | 510 | 511);
    if is_known_to_envoy || reader.validator.view.engine().has(Capability::AllNginxSettings) {
        return Some(status);
    }
    let problem = format_args!("Envoy's rate limits cannot respond with {status}, so they respond with 429");
    reader.validator.partly_ignored(&value.path, problem);
    Some(429)
}

/// The limit of a path, in bytes. Every path has its own, so that of a server snippet covers only the snippet's locations.
pub(super) fn body_size(reader: &mut AnnotationReader<'_>) -> u64 {
    let Some(value) = reader.inherited(Annotation::ProxyBodySize) else { return DEFAULT_BODY_BYTES };
    let limit = size(value.text).or_else(|| reader.ignored(&value, "it is not a size such as 8m"));
    limit.unwrap_or(DEFAULT_BODY_BYTES)
}

pub(super) fn body_limit(location: &Snippet, server: &Snippet) -> Option<Filter> {
    let limit = location.body_limit.or(server.body_limit).unwrap_or(DEFAULT_BODY_BYTES);
    (limit > 0).then_some(Filter::BodyLimit(BodyLimit { limit }))
}

/// A size in nginx's notation, in bytes.
pub(super) fn size(text: &str) -> Option<u64> {
    let units = [(['k', 'K'], 10), (['m', 'M'], 20), (['g', 'G'], 30)];
    let with_unit = units.into_iter().find_map(|(unit, shift)| Some((text.strip_suffix(unit)?, shift)));
    let (number, shift) = with_unit.unwrap_or((text, 0));
    number.parse::<u64>().ok()?.checked_mul(1 << shift)
}

pub(super) fn basic_auth(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let is_map = reader.get(Annotation::AuthSecretType).is_some_and(|value| value.text == "auth-map");
    let value = match (reader.get(Annotation::AuthType), reader.get(Annotation::AuthSecret)) {
        (None, None) => return None,
        (Some(kind), Some(secret)) if kind.text == "basic" => secret,
        (Some(value), _) | (_, Some(value)) => {
            return reader.invalid(&value, "it needs both auth-type: basic and auth-secret");
        }
    };
    let secret = reader.object(&value, Kind::Secret)?;
    let validator = &mut reader.validator;
    if !is_map {
        return basic_auth::filter(validator, &value.path, &secret, "auth", None);
    }
    let users = object_data::read(validator, &value.path, &secret)?;
    let lines =
        users.iter().flat_map(|(user, hash)| [user.as_bytes(), b":", hash.trim_ascii(), b"\n"].concat());
    basic_auth::from_file(validator, &value.path, (&secret, "the data"), &lines.collect::<Vec<u8>>(), None)
}

pub(super) fn realm(reader: &mut AnnotationReader<'_>) -> Option<Arc<str>> {
    if !reader.ingress.has(Annotation::AuthType) {
        return None;
    }
    let value = reader.get(Annotation::AuthRealm)?;
    if value.text.len() > MAX_REALM_BYTES || value.text.contains(char::is_control) {
        return reader.ignored(&value, format_args!("it is not one line of up to {MAX_REALM_BYTES} bytes"));
    }
    Some(value.text.into())
}
