//! Translates nginx's rate limits in snippets. A `limit_req_zone` in the ConfigMap's `http-snippet` defines a *zone*: a
//! rate, and a key by which requests are counted. A `limit_req` applies a zone to a server or location.
//!
//! A parameter named `snippet` is the annotation or ConfigMap key at which problems are reported. A function that takes
//! it returns `None` after reporting an error.
//!
//! Source: the documentation of `ngx_http_limit_req_module`.

use std::mem;
use std::ops::RangeInclusive;
use std::sync::Arc;

use portcullis_api::ingress::ConfigKey;
use portcullis_model::{ClientRateLimit, Filter, LimitKey, Origin, RateLimitUnit, Template, TemplatePart};

use super::access::{MAX_LIMIT_REQUESTS, limit_status};
use super::reader::{AnnotationReader, Setting};
use super::snippets::{Snippet, words};
use super::{maps, variables};
use crate::base::engine::Capability;

/// The most `limit_req` in one block.
const MAX_LIMITS: usize = 8;
/// The allowed values of `burst` and `delay`.
const BURST_RANGE: RangeInclusive<u32> = 0..=MAX_LIMIT_REQUESTS;

/// One rate limit, from a `limit_req` directive or from an annotation such as `limit-rps`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RequestLimit {
    limit: Arc<ClientRateLimit>,
    /// What requests are counted by. `None` stands for the client's address.
    key: Option<LimitKey>,
}

impl RequestLimit {
    pub(super) fn per_client(limit: ClientRateLimit) -> RequestLimit {
        RequestLimit { limit: Arc::new(limit), key: None }
    }
}

/// The limits of a rule.
#[derive(Default)]
pub(super) struct RuleLimits {
    pub(super) filters: Vec<Filter>,
    pub(super) keys: Vec<LimitKey>,
}

/// The limits of a location. As in nginx, they come from the innermost level that has any: the location, else its server,
/// else the class's `http-snippet`.
pub(super) fn in_effect(location: &Snippet, server: &Snippet, class_limits: &[RequestLimit]) -> RuleLimits {
    let levels = [&*location.request_limits, &*server.request_limits, class_limits];
    let innermost = levels.into_iter().find(|limits| !limits.is_empty()).unwrap_or_default();

    let mut limits = RuleLimits::default();
    for RequestLimit { limit, key } in innermost {
        let mut limit = Arc::clone(limit);
        if let Some(status) = location.limit_status.or(server.limit_status) {
            Arc::make_mut(&mut limit).status = status;
        }
        limits.filters.push(Filter::ClientRateLimit(limit));
        limits.keys.extend(key.clone());
    }
    limits
}

/// The limits in the `http-snippet` itself, which every host of the class inherits.
pub(super) fn class_limits(reader: &mut AnnotationReader<'_>) -> Vec<RequestLimit> {
    let mut limits = Vec::new();
    let Some(snippet) = reader.config(ConfigKey::HttpSnippet) else { return limits };
    let class = reader.class;
    for directive in &class.http_snippet.request_limits {
        if let [_, parameters @ ..] = &*words(directive) {
            add(reader, &snippet, parameters, &mut limits);
        }
    }
    limits
}

/// Parses a `limit_req` with these `parameters`, and adds it to the `limits` of its block.
pub(super) fn add(
    reader: &mut AnnotationReader<'_>,
    snippet: &Setting<'_>,
    parameters: &[&str],
    limits: &mut Vec<RequestLimit>,
) -> Option<()> {
    let usage = reader.valid(snippet, ZoneUse::parse(parameters))?;
    let name = usage.zone;
    let class = reader.class;
    let Some(definition) = class.http_snippet.zone(name) else {
        return reader
            .invalid(snippet, format_args!("the http-snippet has no limit_req_zone named {name:?}"));
    };
    let definition = words(definition);
    let Some(zone) = Zone::parse(&definition) else {
        let problem = format_args!(
            "limit_req_zone {name} needs a key, a zone, and a rate from 1r/m to {MAX_LIMIT_REQUESTS}r/s"
        );
        return reader.invalid(snippet, problem);
    };

    let owner =
        Origin { kind: "limit_req_zone".into(), namespace: Arc::clone(&class.key.name), name: name.into() };
    if limits.len() >= MAX_LIMITS || limits.iter().any(|other| other.limit.owner == owner) {
        let problem = format_args!("a block may have {MAX_LIMITS} limit_req, each with another zone");
        return reader.invalid(snippet, problem);
    }
    let key = read_key(reader, snippet, zone.key, &owner)?;
    report_differences(reader, snippet, &usage, &key);

    let limit = ClientRateLimit {
        owner,
        requests: zone.requests,
        unit: zone.unit,
        burst: usage.burst,
        exempt: Vec::new().into(),
        status: limit_status(reader, ConfigKey::LimitReqStatusCode),
    };
    // Counting by client address is the default, so that key is left out. The limit then also works on proxies of older
    // versions, which do not know keys.
    let is_per_client = key.value.0 == [TemplatePart::ClientIp];
    let key = if is_per_client { None } else { Some(key) };
    limits.push(RequestLimit { limit: Arc::new(limit), key });
    Some(())
}

/// Parses the key of a zone.
///
/// The proxy evaluates the key before it runs any snippet's directives. So if the key uses a `map` variable, the key must
/// carry its own copy of the directives that set that variable.
fn read_key(
    reader: &mut AnnotationReader<'_>,
    snippet: &Setting<'_>,
    text: &str,
    zone: &Origin,
) -> Option<LimitKey> {
    // The reader collects the maps and GeoIP variables that templates use. Set aside those of the surrounding block, so that
    // only the key's are collected, and put them back afterwards.
    let maps_of_block = mem::take(&mut reader.uses.maps);
    let geo_ip_of_block = mem::take(&mut reader.geo_ip_variables);
    reader.uses.is_in_limit_key = true;
    let value = variables::read(reader, snippet, text);
    reader.uses.is_in_limit_key = false;
    let directives = maps::take_directives(reader);
    reader.uses.maps = maps_of_block;
    let geo_ip_of_key = mem::replace(&mut reader.geo_ip_variables, geo_ip_of_block);

    let key = LimitKey { zone: zone.clone(), directives, value: value? };
    let name = &zone.name;
    if !geo_ip_of_key.is_empty() || has_unmapped_variable(reader, &key.value) {
        let problem = format_args!("the key of zone {name} cannot have variables of GeoIP or of a snippet");
        return reader.invalid(snippet, problem);
    }
    if key.value.0.is_empty() {
        return reader.invalid(snippet, format_args!("the key of zone {name} is always empty"));
    }
    if !key.is_basic() {
        let part = format!("a key with more than $host and the client's address, as zone {name} has");
        reader.require_native_for(snippet, &part)?;
    }
    Some(key)
}

/// Whether a template has a variable that no map of the `http-snippet` defines.
fn has_unmapped_variable(reader: &AnnotationReader<'_>, value: &Template) -> bool {
    let http_snippet = &reader.class.http_snippet;
    value
        .0
        .iter()
        .any(|part| matches!(part, TemplatePart::Variable(name) if http_snippet.map(name).is_none()))
}

/// Warns where a limit behaves differently than in nginx.
fn report_differences(
    reader: &mut AnnotationReader<'_>,
    snippet: &Setting<'_>,
    usage: &ZoneUse<'_>,
    key: &LimitKey,
) {
    let zone = usage.zone;
    if usage.burst > usage.undelayed {
        let problem = format_args!("limit_req for zone {zone} delays no request, as if it had nodelay");
        reader.validator.partly_ignored(&snippet.path, problem);
    }
    if !key.has_host() && !reader.validator.view.engine().has(Capability::AllNginxSettings) {
        let problem = format_args!("Envoy counts the requests of zone {zone} separately for each host");
        reader.validator.partly_ignored(&snippet.path, problem);
    }
}

/// The parameters of `limit_req`.
struct ZoneUse<'w> {
    zone: &'w str,
    burst: u32,
    /// How many requests of the burst nginx forwards without delaying them.
    undelayed: u32,
}

/// Why a `limit_req` cannot be read.
#[derive(Debug, thiserror::Error)]
enum ZoneUseError {
    #[error("limit_req needs a zone")]
    NoZone,
    #[error("limit_req cannot have {0:?}")]
    Parameter(String),
}

impl<'w> ZoneUse<'w> {
    fn parse(parameters: &[&'w str]) -> Result<ZoneUse<'w>, ZoneUseError> {
        let mut zone = None;
        let mut burst = 0;
        let mut undelayed = 0;
        for &parameter in parameters {
            let invalid = || ZoneUseError::Parameter(parameter.to_owned());
            let number = |text: &str| {
                text.parse().ok().filter(|number| BURST_RANGE.contains(number)).ok_or_else(invalid)
            };
            match parameter.split_once('=') {
                Some(("zone", name)) => zone = Some(name),
                Some(("burst", text)) => burst = number(text)?,
                Some(("delay", text)) => undelayed = number(text)?,
                None if parameter == "nodelay" => undelayed = u32::MAX,
                _ => return Err(invalid()),
            }
        }
        Ok(ZoneUse { zone: zone.ok_or(ZoneUseError::NoZone)?, burst, undelayed })
    }
}

/// A `limit_req_zone`. The size of its memory is ignored, because the proxy has its own bound on the number of counters.
struct Zone<'w> {
    key: &'w str,
    requests: u32,
    unit: RateLimitUnit,
}

impl<'w> Zone<'w> {
    /// Parses the words of the directive: its name, the key, and `zone=` and `rate=` in either order.
    fn parse(words: &[&'w str]) -> Option<Zone<'w>> {
        let [_, key, first, second] = *words else { return None };
        let rate = first.strip_prefix("rate=").or_else(|| second.strip_prefix("rate="))?;
        let (number, unit) = match rate.strip_suffix("r/m") {
            Some(number) => (number, RateLimitUnit::Minute),
            None => (rate.strip_suffix("r/s").unwrap_or(rate), RateLimitUnit::Second),
        };
        let requests = number.parse().ok().filter(|requests| (1..=MAX_LIMIT_REQUESTS).contains(requests))?;
        Some(Zone { key, requests, unit })
    }
}
