//! Load balancing algorithms, slow start, zone awareness and endpoint overrides.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::cluster_settings::load_balancer::{self as api, HashType, LoadBalancerType};
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::port::PortNumber;
use portcullis_model::{
    BackendUtilization, ConsistentHash, HashCookie, HashKey, HeaderName, LoadBalancer, LoadBalancerModule,
    OutOfBandReports, TrafficPolicy, ZoneAwareness,
};

use super::percent;
use crate::base::validator::Validator;

/// Envoy's default for `min_cluster_size` of zone-aware routing.
const DEFAULT_MIN_ENDPOINTS: u64 = 6;
/// `BackendUtilization` never recalculates the weights of endpoints more often than this.
const MIN_UPDATE_PERIOD: Duration = Duration::from_millis(100);

/// Converts `loadBalancer` into the fields of `policy` that it sets.
pub(super) fn apply(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::LoadBalancer,
    policy: &mut TrafficPolicy,
) {
    policy.load_balancer = algorithm(validator, path, source).unwrap_or_default();
    policy.slow_start = source
        .slow_start
        .as_ref()
        .map(|slow_start| slow_start.window.get())
        .filter(|window| !window.is_zero());
    policy.zones = source
        .zone_aware
        .as_ref()
        .and_then(|zones| zone_awareness(validator, &path.field("zoneAware"), zones));

    // Schema validation rejects slow start and zone awareness with the algorithms that lack them. But merging two valid
    // policies can still produce such a combination.
    let is_module = matches!(policy.load_balancer, LoadBalancer::DynamicModule(_));
    let supports_slow_start =
        !is_module && !matches!(policy.load_balancer, LoadBalancer::Random | LoadBalancer::ConsistentHash(_));
    if policy.slow_start.is_some() && !supports_slow_start {
        policy.slow_start = None;
        validator.ignored(&path.field("slowStart"), format_args!("type is {}", source.balancer_type));
    }
    if policy.zones.is_some() && is_module {
        policy.zones = None;
        validator.ignored(&path.field("zoneAware"), format_args!("type is {}", source.balancer_type));
    }
    if let Some(endpoint_override) = &source.endpoint_override {
        let path = path.fields("endpointOverride.extractFrom");
        policy.endpoint_override =
            validator.each(&path, &endpoint_override.extract_from, |validator, path, source| {
                validator.header_name(&path.field("header"), source.header.as_ref()?)
            });
    }
}

/// Converts the type of the load balancer and its settings. Returns `None` after reporting an error.
fn algorithm(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::LoadBalancer,
) -> Option<LoadBalancer> {
    Some(match &source.balancer_type {
        LoadBalancerType::RoundRobin => LoadBalancer::RoundRobin,
        LoadBalancerType::LeastRequest => LoadBalancer::LeastRequest,
        LoadBalancerType::Random => LoadBalancer::Random,
        LoadBalancerType::ConsistentHash => {
            let path = path.field("consistentHash");
            let source = validator.required(&path, source.consistent_hash.as_ref())?;
            LoadBalancer::ConsistentHash(consistent_hash(validator, &path, source)?)
        }
        LoadBalancerType::BackendUtilization => {
            let source =
                validator.required(&path.field("backendUtilization"), source.backend_utilization.as_ref())?;
            LoadBalancer::BackendUtilization(Box::new(backend_utilization(source)))
        }
        LoadBalancerType::DynamicModule => {
            let module = validator.required(&path.field("dynamicModule"), source.dynamic_module.as_ref())?;
            LoadBalancer::DynamicModule(Box::new(LoadBalancerModule {
                name: module.name.as_str().into(),
                // The module's file is filled in later, from the EnvoyProxy of each Gateway.
                path: None,
                policy_name: Arc::clone(&module.policy_name),
                config: module.config.as_ref().map(|config| config.to_string().into()),
            }))
        }
        LoadBalancerType::Other(other) => return validator.unknown(&path.field("type"), other),
    })
}

fn consistent_hash(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ConsistentHash,
) -> Option<ConsistentHash> {
    let keys = match &source.hash_type {
        HashType::SourceIp => vec![HashKey::SourceAddress],
        HashType::Header => {
            let path = path.field("header");
            let source = validator.required(&path, source.header.as_ref())?;
            vec![header_key(validator, &path, source)?]
        }
        HashType::Headers => validator.each(&path.field("headers"), &source.headers, header_key),
        HashType::QueryParams => {
            validator.each(&path.field("queryParams"), &source.query_params, query_parameter_key)
        }
        HashType::Cookie => {
            let path = path.field("cookie");
            let source = validator.required(&path, source.cookie.as_ref())?;
            vec![HashKey::Cookie(cookie(validator, &path, source)?)]
        }
        HashType::Other(other) => return validator.unknown(&path.field("type"), other),
    };

    // Maglev hashing needs a table whose size is a prime.
    let table_size = source.table_size.unwrap_or(ConsistentHash::DEFAULT_TABLE_SIZE);
    let has_divisor = (2..=table_size.isqrt()).any(|divisor| table_size.is_multiple_of(divisor));
    if has_divisor {
        return validator.invalid(&path.field("tableSize"), format_args!("{table_size} is not a prime"));
    }
    Some(ConsistentHash { keys, table_size })
}

fn header_key(validator: &mut Validator<'_>, path: &FieldPath, header: &api::HashedField) -> Option<HashKey> {
    validator.header_name(&path.field("name"), &header.name).map(HashKey::Header)
}

fn query_parameter_key(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    parameter: &api::HashedField,
) -> Option<HashKey> {
    let name = if parameter.name.is_empty() { None } else { Some(Arc::clone(&parameter.name)) };
    validator.required(&path.field("name"), name).map(HashKey::QueryParameter)
}

/// Converts the cookie to hash. Its name and attributes end up in a Set-Cookie header, so they must be valid there
/// (RFC 6265 §4.1.1).
fn cookie(validator: &mut Validator<'_>, path: &FieldPath, source: &api::HashCookie) -> Option<HashCookie> {
    if !is_token(&source.name) {
        return validator
            .invalid(&path.field("name"), format_args!("{:?} is not a valid cookie name", source.name));
    }

    let invalid_attribute =
        source.attributes.iter().find(|(name, value)| !is_token(name) || !is_attribute_value(value));
    if let Some((name, _)) = invalid_attribute {
        return validator
            .invalid(&path.field("attributes"), format_args!("{name:?} is not a valid cookie attribute"));
    }
    Some(HashCookie {
        name: Arc::clone(&source.name),
        ttl: source.ttl.map(ApiDuration::get),
        attributes: source.attributes.clone(),
    })
}

/// Whether `name` is an HTTP token, which has the same syntax as a header name.
fn is_token(name: &str) -> bool {
    HeaderName::new(name).is_some()
}

fn is_attribute_value(value: &str) -> bool {
    !value.contains(|c: char| c == ';' || c.is_control())
}

/// Converts `backendUtilization`. The defaults are those that the API documents for each field.
fn backend_utilization(source: &api::BackendUtilization) -> BackendUtilization {
    let or_default_seconds = |duration: Option<ApiDuration>, seconds| {
        duration.map_or(Duration::from_secs(seconds), ApiDuration::get)
    };
    BackendUtilization {
        blackout_period: or_default_seconds(source.blackout_period, 10),
        expiration_period: or_default_seconds(source.weight_expiration_period, 180),
        update_period: or_default_seconds(source.weight_update_period, 1).max(MIN_UPDATE_PERIOD),
        error_penalty_percent: source.error_utilization_penalty_percent.unwrap_or(100),
        metric_names: source.metric_names_for_computing_utilization.clone(),
        keep_response_headers: source.keep_response_headers == Some(true),
        out_of_band: source.out_of_band.as_ref().map(|reports| OutOfBandReports {
            period: or_default_seconds(reports.reporting_period, 10),
            port: reports.port.map(PortNumber::get),
            authority: reports.authority.as_ref().map(|authority| authority.as_str().into()),
        }),
    }
}

/// Converts `zoneAware`, in which `preferLocal` wins over `weightedZones`. Returns `None` if it has neither.
fn zone_awareness(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ZoneAware,
) -> Option<ZoneAwareness> {
    if let Some(local) = &source.prefer_local {
        let path = path.field("preferLocal");
        let min_endpoints = local.min_endpoints_threshold.and_then(|threshold| {
            validator.integer(&path.field("minEndpointsThreshold"), threshold, 0..=u64::MAX)
        });

        // If the proxy's zone has at least this many healthy endpoints, it gets all requests.
        let force_from = local.force.as_ref().map(|force| {
            let path = path.fields("force.minEndpointsInZoneThreshold");
            validator.count(&path, force.min_endpoints_in_zone_threshold).unwrap_or(1)
        });
        return Some(ZoneAwareness::PreferLocal {
            min_endpoints: min_endpoints.unwrap_or(DEFAULT_MIN_ENDPOINTS),
            percent: local.percentage_enabled.map_or(100, percent),
            force_from,
        });
    }

    let weights =
        validator.each(&path.field("weightedZones"), &source.weighted_zones, |validator, path, zone| {
            let weight = validator.count(&path.field("weight"), Some(zone.weight))?;
            Some((Arc::clone(&zone.zone), weight))
        });
    if weights.is_empty() {
        return None;
    }
    Some(ZoneAwareness::Weighted(weights.into_iter().collect()))
}
