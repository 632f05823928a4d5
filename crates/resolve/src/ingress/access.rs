//! Address lists, rate limits, body limits and basic authentication.

use std::net::IpAddr;
use std::sync::Arc;

use ipnet::IpNet;
use portcullis_api::{Kind, Object};
use portcullis_model::AuthorizationAction::{self, Allow, Deny};
use portcullis_model::{
    AuthorizationRule, AuthorizationRules, BodyLimit, ClientNetworks, ClientRateLimit, Filter, RateLimitUnit,
};

use super::reader::{AnnotationReader, Setting};
use crate::attachment::ingress_attachment;
use crate::filter_builders::basic_auth;
use crate::object_data;
use crate::origin::origin;
use crate::policies::listener_policies;

const DEFAULT_BODY_BYTES: u64 = 1 << 20;

/// The rules of the annotations and the ConfigMap, in nginx's order.
pub(super) fn address_rules(reader: &mut AnnotationReader<'_>) -> Vec<AuthorizationRule> {
    let mut rules = Vec::new();
    for denied in
        [reader.config("block-cidrs"), reader.inherited("denylist-source-range")].into_iter().flatten()
    {
        rules.extend(address_rule(reader, &denied, Deny));
    }
    if let Some(allowed) =
        reader.get("allowlist-source-range").or_else(|| reader.inherited("whitelist-source-range"))
    {
        rules.extend(address_rule(reader, &allowed, Allow));
        rules.extend(address_rule(reader, &Setting { text: "all", ..allowed }, Deny));
    }
    if let Some(satisfy) = reader.get("satisfy").filter(|value| value.text != "all") {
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

pub(super) fn address_filter(rules: Vec<AuthorizationRule>) -> Option<Filter> {
    let has_rules = !rules.is_empty();
    has_rules.then(|| {
        Filter::AddressFilter(Arc::new(AuthorizationRules {
            rules,
            default_action: Allow,
            ..AuthorizationRules::default()
        }))
    })
}

fn networks(reader: &mut AnnotationReader<'_>, value: &Setting<'_>) -> Option<ClientNetworks> {
    let parse = |text: &str| {
        let network = text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
        network.or_else(|| reader.invalid(value, format_args!("{text:?} is neither an address nor a CIDR")))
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
    let keys = ["use-proxy-protocol", "use-forwarded-headers", "enable-real-ip"];
    let key = keys.into_iter().find(|key| reader.is_configured(key, false))?;
    let view = reader.validator.view;
    let is_configured = |listener: &Arc<str>| {
        let policies = listener_policies(view, Kind::ClientTrafficPolicy, &reader.class.gateway, listener);
        let Some(Object::ClientTrafficPolicy(policy)) =
            policies.first().and_then(|first| view.object(&first.policy))
        else {
            return false;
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

pub(super) fn rate_limit(
    reader: &mut AnnotationReader<'_>,
    name: &'static str,
    unit: RateLimitUnit,
) -> Option<Filter> {
    let value = reader.get(name).filter(|value| value.text != "0")?;
    let requests: u32 =
        reader.validator.integer(&value.path, value.text.parse().unwrap_or(0i64), 1..=1_000_000)?;
    let exempt = reader.get("limit-allowlist").or_else(|| reader.get("limit-whitelist"));
    let status = reader.config("limit-req-status-code").and_then(|value| reader.in_range(&value, 400..=599));
    let filter = Filter::ClientRateLimit(Arc::new(ClientRateLimit {
        owner: origin(reader.key),
        requests,
        unit,
        burst: requests * reader.number("limit-burst-multiplier", 1..=1000).unwrap_or(5),
        exempt: exempt.map_or_else(|| Some(Vec::new().into()), |value| networks(reader, &value))?,
        status: status.unwrap_or(503),
    }));
    reader.validator.require_filters(&value.path, std::slice::from_ref(&filter));
    Some(filter)
}

pub(super) fn body_limit(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let written = reader.inherited("proxy-body-size");
    let limit = written
        .and_then(|value| size(value.text).or_else(|| reader.ignored(&value, "it is not a size such as 8m")));
    Some(limit.unwrap_or(DEFAULT_BODY_BYTES))
        .filter(|limit| *limit > 0)
        .map(|limit| Filter::BodyLimit(BodyLimit { limit }))
}

/// A size in nginx's notation, in bytes.
fn size(text: &str) -> Option<u64> {
    let units = [(['k', 'K'], 10), (['m', 'M'], 20), (['g', 'G'], 30)];
    let with_unit = units.into_iter().find_map(|(unit, shift)| Some((text.strip_suffix(unit)?, shift)));
    let (number, shift) = with_unit.unwrap_or((text, 0));
    number.parse::<u64>().ok()?.checked_mul(1 << shift)
}

pub(super) fn basic_auth(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let is_map = reader.get("auth-secret-type").is_some_and(|value| value.text == "auth-map");
    let value = match (reader.get("auth-type"), reader.get("auth-secret")) {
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
