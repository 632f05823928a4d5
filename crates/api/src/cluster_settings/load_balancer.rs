//! Load balancing policies.
//!
//! In `object!`, `as "name"` gives a field's name in YAML, `[...]` its validation, and `= ...` its default.
//! `= RequiredField` is not a default: it makes a list required. `rules` are the CRD's CEL rules.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::{Value, json};

pub use crate::deprecated::load_balancer::*;
use crate::{
    cel::cluster_settings as rules,
    duration::Duration,
    patterns::{AUTHORITY, MODULE_NAME},
    port::PortNumber,
    schema::{object, open_enum},
    text::text,
};

object! {
    /// A load balancing policy.
    pub struct LoadBalancer {
        /// The algorithm.
        pub balancer_type as "type": LoadBalancerType,
        /// Settings of `BackendUtilization`.
        pub backend_utilization as "backendUtilization": Option<BackendUtilization>,
        /// Settings of `ConsistentHash`.
        pub consistent_hash as "consistentHash": Option<ConsistentHash>,
        /// Settings of `DynamicModule`.
        pub dynamic_module as "dynamicModule": Option<BalancingModule>,
        /// Lets a request select its endpoint.
        pub endpoint_override as "endpointOverride": Option<EndpointOverride>,
        /// Ramps up traffic to new endpoints gradually.
        pub slow_start as "slowStart": Option<SlowStart>,
        /// Zone-aware routing.
        pub zone_aware as "zoneAware": Option<ZoneAware>,
    }
    rules rules::LOAD_BALANCER
}

open_enum! {
    /// Load balancing algorithms.
    pub enum LoadBalancerType {
        /// By a hash of the request.
        ConsistentHash = "ConsistentHash",
        /// The less busy of two randomly picked endpoints.
        LeastRequest = "LeastRequest",
        /// A random endpoint.
        Random = "Random",
        /// Each endpoint in turn.
        RoundRobin = "RoundRobin",
        /// Weighted by the load that endpoints report.
        BackendUtilization = "BackendUtilization",
        /// Implemented by a dynamic module.
        DynamicModule = "DynamicModule",
    }
}

object! {
    /// Load balancing by the load that endpoints report.
    #[derive(Eq)]
    pub struct BackendUtilization {
        /// How long an endpoint must report before its weight is used.
        pub blackout_period as "blackoutPeriod": Option<Duration>,
        /// How long a weight stays valid without a new report.
        pub weight_expiration_period as "weightExpirationPeriod": Option<Duration>,
        /// How often weights are computed.
        pub weight_update_period as "weightUpdatePeriod": Option<Duration>,
        /// The penalty for errors, in percent.
        pub error_utilization_penalty_percent as "errorUtilizationPenaltyPercent": Option<u32> [.min(0)],
        /// The names of the metrics that utilization is computed from.
        pub metric_names_for_computing_utilization as "metricNamesForComputingUtilization": Vec<Arc<str>>,
        /// Whether reports in response headers reach the client.
        pub keep_response_headers as "keepResponseHeaders": Option<bool> = json!(false),
        /// Out-of-band load reports.
        pub out_of_band as "outOfBand": Option<OutOfBandReports>,
    }
}

text! {
    /// A host with an optional port, as in `:authority`.
    pub struct Authority { min_length: 1, max_length: 259, pattern: &AUTHORITY }
}

object! {
    /// Load reports that endpoints send separately from responses.
    #[derive(Eq)]
    pub struct OutOfBandReports {
        /// The `:authority` of the report request.
        pub authority: Option<Authority>,
        /// The port of the report request.
        pub port: Option<PortNumber>,
        /// The interval between reports.
        pub reporting_period as "reportingPeriod": Option<Duration> [.rules(&[&rules::PERIOD_ABOVE_ZERO])],
    }
}

object! {
    /// Consistent hashing.
    #[derive(Eq)]
    pub struct ConsistentHash {
        /// The part of the request that is hashed.
        pub hash_type as "type": HashType,
        /// A header.
        pub header: Option<HashedField>,
        /// Headers.
        pub headers: Vec<HashedField>,
        /// A cookie.
        pub cookie: Option<HashCookie>,
        /// Query parameters.
        pub query_params as "queryParams": Vec<HashedField>,
        /// The size of the Maglev table, which must be prime.
        pub table_size as "tableSize": Option<u32> [.range(2, 5_000_011).without_format()] = json!(65_537),
    }
    rules rules::CONSISTENT_HASH
}

open_enum! {
    /// The part of a request that is hashed.
    pub enum HashType {
        /// The client's address.
        SourceIp = "SourceIP",
        /// A header.
        Header = "Header",
        /// Headers.
        Headers = "Headers",
        /// A cookie.
        Cookie = "Cookie",
        /// Query parameters.
        QueryParams = "QueryParams",
    }
}

object! {
    /// A header or query parameter to hash.
    #[derive(Eq)]
    pub struct HashedField {
        /// The name of the header or parameter.
        pub name: Arc<str>,
    }
}

object! {
    /// A cookie to hash. If the request lacks it and `ttl` is set, it is generated.
    #[derive(Eq)]
    pub struct HashCookie {
        /// The name of the cookie.
        pub name: Arc<str>,
        /// The attributes of a generated cookie.
        pub attributes: BTreeMap<Arc<str>, Arc<str>>,
        /// The lifetime of a generated cookie.
        pub ttl: Option<Duration>,
    }
}

text! {
    /// The name under which a dynamic module is registered.
    pub struct ModuleName { min_length: 1, max_length: 253, pattern: &MODULE_NAME }
}

object! {
    /// A dynamic module that implements load balancing.
    pub struct BalancingModule {
        /// The module.
        pub name: ModuleName,
        /// The load balancing policy in the module.
        pub policy_name as "lbPolicyName": Arc<str> [.lengths(1, 253)],
        /// The module's configuration.
        pub config: Option<Value>,
    }
}

object! {
    /// Lets a request select its endpoint.
    #[derive(Eq)]
    pub struct EndpointOverride {
        /// Where the endpoint is read from.
        pub extract_from as "extractFrom": Vec<OverrideSource> [.items(1, 10)] = crate::schema::RequiredField,
    }
}

object! {
    /// Where a request's endpoint is read from.
    #[derive(Eq)]
    pub struct OverrideSource {
        /// A request header.
        pub header: Option<Arc<str>>,
    }
}

object! {
    /// Ramps up traffic to new endpoints gradually.
    #[derive(Eq)]
    pub struct SlowStart {
        /// The duration of the ramp.
        pub window: Duration,
    }
}

object! {
    /// Zone-aware routing.
    #[derive(Eq)]
    pub struct ZoneAware {
        /// Prefers the proxy's own zone.
        pub prefer_local as "preferLocal": Option<PreferLocal>,
        /// Distributes traffic by zone weights.
        pub weighted_zones as "weightedZones": Vec<WeightedZone> [.unique_by(&["zone"])],
    }
}

object! {
    /// When endpoints in the local zone are preferred.
    #[derive(Eq)]
    pub struct PreferLocal {
        /// Sends all requests to the local zone, even if it has less than its share of the endpoints.
        pub force: Option<ForceLocal>,
        /// Whether requests fail in panic mode (when too few endpoints are healthy), instead of going to all endpoints.
        pub fail_traffic_on_panic as "failTrafficOnPanic": Option<bool>,
        /// The local zone is preferred only if the backend has at least this many endpoints in all zones together.
        pub min_endpoints_threshold as "minEndpointsThreshold": Option<i64>,
        /// The percentage of requests that the preference applies to.
        pub percentage_enabled as "percentageEnabled": Option<u32> [.range(0, 100)],
    }
}

object! {
    /// Uses only endpoints in the local zone.
    #[derive(Eq)]
    pub struct ForceLocal {
        /// The local zone is forced only if it has at least this many endpoints.
        pub min_endpoints_in_zone_threshold as "minEndpointsInZoneThreshold": Option<i32>,
    }
}

object! {
    /// The weight of a zone.
    #[derive(Eq)]
    pub struct WeightedZone {
        /// The zone.
        pub zone: Arc<str>,
        /// The weight of the zone.
        pub weight: i32,
    }
}
