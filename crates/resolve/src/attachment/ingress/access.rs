//! The access controls of an Ingress: address lists, rate limits, body limits and basic authentication.
//!
//! The *ConfigMap* is that of the IngressClass, which holds ingress-nginx's global settings.
//!
//! *Server* and *location* are nginx's blocks for a whole host and for one path. A `Snippet` holds the settings of one
//! such block.
//!
//! `reader.get` reads an annotation, `reader.config` a key of the ConfigMap, and `reader.inherited` an annotation with
//! the ConfigMap as its fallback. `reader.invalid` and `reader.ignored` report an error and a warning, and both return
//! `None`.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_api::{Kind, Object, ObjectKey};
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
use crate::base::view::View;
use crate::references::filter_builders::basic_auth;
use crate::references::object_data;

/// The default of `proxy-body-size` in ingress-nginx.
const DEFAULT_BODY_BYTES: u64 = 1 << 20;
/// The default of `limit-burst-multiplier` in ingress-nginx.
const DEFAULT_BURST_MULTIPLIER: u32 = 5;
const MAX_REALM_BYTES: usize = 200;
/// The highest rate or number of requests in a limit.
pub(super) const MAX_LIMIT_REQUESTS: u32 = 1_000_000;

/// The rules that allow or deny client addresses, from the annotations and the ConfigMap. As in nginx, the deny list
/// comes first, and an allow list denies everyone else.
pub(super) fn address_rules(reader: &mut AnnotationReader<'_>) -> Vec<AuthorizationRule> {
    let mut rules = Vec::new();
    if let Some(denied) = reader.inherited(Annotation::DenylistSourceRange) {
        rules.extend(address_rule(reader, &denied, Deny));
    }

    let allowed = reader
        .get(Annotation::AllowlistSourceRange)
        .or_else(|| reader.inherited(Annotation::WhitelistSourceRange));
    if let Some(allowed) = allowed {
        rules.extend(address_rule(reader, &allowed, Allow));
        rules.extend(address_rule(reader, &Setting { text: "all", ..allowed }, Deny));
    }

    // `satisfy: any` would admit a client that passes either the address check or authentication. We require both.
    if let Some(satisfy) = reader.get(Annotation::Satisfy)
        && satisfy.text != "all"
    {
        reader.ignored::<()>(&satisfy, "a client must pass every check");
    }
    rules
}

/// The rule that applies `action` to `all`, or to a list of addresses and CIDRs. `None` if the list is invalid.
pub(super) fn address_rule(
    reader: &mut AnnotationReader<'_>,
    setting: &Setting<'_>,
    action: AuthorizationAction,
) -> Option<AuthorizationRule> {
    let client_networks = if setting.text == "all" { None } else { Some(networks(reader, setting)?) };
    let name = if action == Allow { "allow" } else { "deny" }.into();
    Some(AuthorizationRule { name, action, client_networks, ..AuthorizationRule::default() })
}

/// The rules from the ConfigMap's `block-` keys, such as `block-cidrs`. They apply to every location.
pub(super) fn block_rules(reader: &mut AnnotationReader<'_>) -> Vec<AuthorizationRule> {
    let addresses = reader.config(ConfigKey::BlockCidrs).and_then(|value| address_rule(reader, &value, Deny));
    reader.class.blocked_headers.iter().cloned().chain(addresses).collect()
}

/// The address filter of a location, if it has any rules. `blocked` are the rules of the `block-` keys, which come first.
///
/// As in nginx, a location inherits the server's `allow` and `deny` only if it has none.
pub(super) fn address_filter(
    blocked: &[AuthorizationRule],
    location: &Snippet,
    server: &Snippet,
) -> Option<Filter> {
    let address_rules = if location.addresses.is_empty() { &server.addresses } else { &location.addresses };
    let mut rules = blocked.to_vec();
    if let Some((methods, rules_for_other_methods)) = &location.limit_except
        && !rules_for_other_methods.is_empty()
    {
        // `limit_except` lists some methods, and holds rules for all other methods. The first rule that matches decides. So
        // `address_rules` come first, restricted to the listed methods. They end with an `allow`, which keeps a request
        // with a listed method from falling through to the rules for the other methods.
        let allow_rest =
            AuthorizationRule { name: "allow".into(), action: Allow, ..AuthorizationRule::default() };
        let rules_for_listed_methods = address_rules.iter().cloned().chain([allow_rest]);
        rules.extend(
            rules_for_listed_methods.map(|rule| AuthorizationRule { methods: methods.clone(), ..rule }),
        );
        rules.extend_from_slice(rules_for_other_methods);
    } else {
        rules.extend_from_slice(address_rules);
    }

    if rules.is_empty() {
        return None;
    }
    let rules = AuthorizationRules { rules, default_action: Allow, ..AuthorizationRules::default() };
    Some(Filter::AddressFilter(Arc::new(rules)))
}

/// Parses a CIDR, or a single address as a network of its own.
pub(super) fn parse_network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

/// Parses a list of addresses and CIDRs. `None` after reporting that it is invalid, or cannot be enforced.
fn networks(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<ClientNetworks> {
    let mut networks = Vec::new();
    for text in value.items() {
        let Some(network) = parse_network(text) else {
            return reader.invalid(value, format_args!("{text:?} is neither an address nor a CIDR"));
        };
        networks.push(network);
    }
    if networks.is_empty() {
        return reader.invalid(value, "it lists no address");
    }

    // A list that covers all addresses (`0.0.0.0/0`) works even if we see the wrong client address. cert-manager puts
    // such a list on the Ingresses that respond to its challenges.
    let depends_on_address = networks.iter().any(|network| network.prefix_len() > 0);
    if depends_on_address && let Some(problem) = client_address_problem(reader) {
        return reader.invalid(value, problem);
    }
    Some(networks.into())
}

/// An error message if one of the Ingress's listeners would see a load balancer's address instead of the client's.
///
/// That is the case if the ConfigMap tells ingress-nginx to take the client's address from a header or from the PROXY
/// protocol, and the listener is not set up to do the same. Every request would then seem to come from the load
/// balancer, so an allow list of private networks would admit everyone.
pub(super) fn client_address_problem(reader: &mut AnnotationReader<'_>) -> Option<String> {
    let key = CLIENT_ADDRESS_KEYS.into_iter().find(|key| reader.is_on_in_config(*key, false))?;

    let view = reader.validator.view;
    let gateway = &reader.class.gateway;
    let detects_by_default =
        view.get(&DefaultsOf(gateway.clone())).iter().any(|defaults| defaults.detects_client_address());
    let listeners = ingress_attachment(view, reader.key)?.listeners.ok()?;
    for listener in listeners {
        let detects_clients = policy_detects_clients(view, gateway, &listener).unwrap_or(detects_by_default);
        if !detects_clients {
            return Some(format!(
                "the ConfigMap has {key}, but listener {listener} has no ClientTrafficPolicy with clientIPDetection or proxyProtocol"
            ));
        }
    }
    None
}

/// Whether a listener's ClientTrafficPolicy takes the client's address from a header or from the PROXY protocol. `None`
/// if the listener has no such policy.
fn policy_detects_clients(view: &View<'_>, gateway: &ObjectKey, listener: &Arc<str>) -> Option<bool> {
    let policies = listener_policies(view, Kind::ClientTrafficPolicy, gateway, listener);
    let Object::ClientTrafficPolicy(policy) = view.object(&policies.first()?.policy)? else { return None };
    let spec = &policy.spec;
    Some(
        spec.client_ip_detection.is_some()
            || spec.proxy_protocol.is_some()
            || spec.enable_proxy_protocol == Some(true),
    )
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
    let ClientLimit { requests, exempt, status } = client_limit(reader, name, ConfigKey::LimitReqStatusCode)?;
    let multiplier =
        reader.number(Annotation::LimitBurstMultiplier, 1..=1000).unwrap_or(DEFAULT_BURST_MULTIPLIER);
    let burst = requests * multiplier;
    let limit = ClientRateLimit { owner: origin(reader.key), requests, unit, burst, exempt, status };
    Some(RequestLimit::per_client(limit))
}

/// The filter for `limit-connections`. A value of 0 is no limit.
pub(super) fn concurrency_limit(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let value = reader.get(Annotation::LimitConnections).filter(|value| value.text != "0")?;
    reader.require_native(&value);
    let ClientLimit { requests, exempt, status } =
        client_limit(reader, Annotation::LimitConnections, ConfigKey::LimitConnStatusCode)?;
    let limit = ClientConcurrencyLimit { owner: origin(reader.key), requests, exempt, status };
    Some(Filter::ClientConcurrencyLimit(Arc::new(limit)))
}

/// What the limits on rates and on concurrent requests have in common.
struct ClientLimit {
    requests: u32,
    /// The clients to which the limit does not apply.
    exempt: ClientNetworks,
    /// The status of the response to a request that exceeds the limit.
    status: u16,
}

/// Reads the limit in the annotation `name`. `None` if it is absent, 0 or invalid.
fn client_limit(
    reader: &mut AnnotationReader<'_>,
    name: Annotation,
    status_key: ConfigKey,
) -> Option<ClientLimit> {
    let value = reader.get(name).filter(|value| value.text != "0")?;
    // Text that is not a number is treated as 0, so that the next line reports it as out of range.
    let number: i64 = value.text.parse().unwrap_or(0);
    let requests = reader.validator.integer(&value.path, number, 1..=MAX_LIMIT_REQUESTS)?;

    let allowlist = reader.get(Annotation::LimitAllowlist).or_else(|| reader.get(Annotation::LimitWhitelist));
    let exempt = match allowlist {
        Some(allowlist) => networks(reader, &allowlist)?,
        None => Vec::new().into(),
    };
    Some(ClientLimit { requests, exempt, status: limit_status(reader, status_key) })
}

/// The status of the response to a request that exceeds a limit, from the ConfigMap's `key`. nginx's default is 503.
pub(super) fn limit_status(reader: &mut AnnotationReader<'_>, key: ConfigKey) -> u16 {
    let status = reader.config(key).and_then(|value| read_limit_status(reader, &value));
    status.unwrap_or(503)
}

/// Parses the status for requests that exceed a limit. `None` if it is not an error status.
///
/// Envoy rejects a whole route table for a status that its `HttpStatus` does not list, such as nginx's 444. With Envoy,
/// such a status is replaced by 429.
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

/// The body limit of the Ingress's paths from `proxy-body-size`, in bytes.
///
/// There is a default, so every path has a limit of its own, and never inherits the limit of a server snippet. Only
/// the locations that the server snippet itself defines inherit that.
pub(super) fn body_size(reader: &mut AnnotationReader<'_>) -> u64 {
    let Some(value) = reader.inherited(Annotation::ProxyBodySize) else { return DEFAULT_BODY_BYTES };
    let limit = size(value.text).or_else(|| reader.ignored(&value, "it is not a size such as 8m"));
    limit.unwrap_or(DEFAULT_BODY_BYTES)
}

/// The filter that limits a location's request bodies. `None` if the limit is 0, which nginx reads as no limit.
pub(super) fn body_limit(location: &Snippet, server: &Snippet) -> Option<Filter> {
    let limit = location.body_limit.or(server.body_limit).unwrap_or(DEFAULT_BODY_BYTES);
    if limit == 0 { None } else { Some(Filter::BodyLimit(BodyLimit { limit })) }
}

/// Parses a size in nginx's notation, such as `8m`, into bytes.
pub(super) fn size(text: &str) -> Option<u64> {
    let (number, unit_bytes) = if let Some(number) = text.strip_suffix(['k', 'K']) {
        (number, 1 << 10)
    } else if let Some(number) = text.strip_suffix(['m', 'M']) {
        (number, 1 << 20)
    } else if let Some(number) = text.strip_suffix(['g', 'G']) {
        (number, 1 << 30)
    } else {
        (text, 1)
    };
    number.parse::<u64>().ok()?.checked_mul(unit_bytes)
}

/// The filter for `auth-type: basic`. `None` if the Ingress does not ask for it, or after reporting an error.
pub(super) fn basic_auth(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let is_auth_map = reader.get(Annotation::AuthSecretType).is_some_and(|value| value.text == "auth-map");
    let value = match (reader.get(Annotation::AuthType), reader.get(Annotation::AuthSecret)) {
        (None, None) => return None,
        (Some(kind), Some(secret)) if kind.text == "basic" => secret,
        (Some(value), _) | (_, Some(value)) => {
            return reader.invalid(&value, "it needs both auth-type: basic and auth-secret");
        }
    };

    let secret = reader.object(&value, Kind::Secret)?;
    let validator = &mut reader.validator;

    // By default the Secret holds an htpasswd file under the key `auth`.
    if !is_auth_map {
        return basic_auth::filter(validator, &value.path, &secret, "auth", None);
    }

    // In an `auth-map`, each key is a user and its value the hash. They are joined into an htpasswd file.
    let users = object_data::read(validator, &value.path, &secret)?;
    let lines =
        users.iter().flat_map(|(user, hash)| [user.as_bytes(), b":", hash.trim_ascii(), b"\n"].concat());
    let htpasswd: Vec<u8> = lines.collect();
    basic_auth::from_file(validator, &value.path, (&secret, "the data"), &htpasswd, None)
}

/// The value of `auth-realm`, if the Ingress has basic authentication and the value fits in a header.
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
