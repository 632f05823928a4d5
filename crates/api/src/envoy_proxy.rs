//! Envoy Gateway's [`EnvoyProxy`]: the settings for the proxies of a GatewayClass or Gateway.
//!
//! This module defines only the schema. The `resolve` crate decides what each field does on each engine, which is either
//! our own proxy or Envoy.

pub mod bootstrap;
pub mod dynamic_modules;
pub mod filter_order;
pub mod geo_ip;
pub mod logging;
pub mod lua;
mod merge;
pub mod provider;
pub mod shutdown;
pub mod telemetry;
pub mod upstream_tls;
pub mod wasm_modules;

use std::sync::Arc;

use serde_json::json;

use crate::{
    cel::envoy_proxies as rules,
    label_selector::LabelSelector,
    references::ParentRef,
    resource::resource,
    schema::{object, open_enum},
    status::Condition,
    text::TextLimits,
};

resource! {
    /// The settings for the proxies of a GatewayClass or Gateway.
    pub struct EnvoyProxy: EnvoyProxy {
        spec: EnvoyProxySpec,
        status: EnvoyProxyStatus,
    }
}

object! {
    /// The settings for proxies. Every field is optional.
    pub struct EnvoyProxySpec {
        /// Upstream TLS settings, for backends that use TLS.
        pub backend_tls as "backendTLS": Option<upstream_tls::UpstreamTls> [.security_block()],
        /// Overrides Envoy's bootstrap.
        pub bootstrap: Option<bootstrap::Bootstrap>,
        /// The number of worker threads; one per CPU if absent.
        pub concurrency: Option<i32>,
        /// Dynamic modules that policies may use.
        pub dynamic_modules as "dynamicModules":
            Vec<dynamic_modules::DynamicModule> [.max_items(16).unique_by(&["name"])],
        /// Additional command-line arguments for Envoy.
        pub extra_args as "extraArgs": Vec<Arc<str>>,
        /// Changes to the filter order, applied in sequence.
        pub filter_order as "filterOrder": Vec<filter_order::FilterPosition>,
        /// The GeoIP provider.
        pub geo_ip as "geoIP": Option<geo_ip::GeoIp>,
        /// The IP families of listeners and Services; IPv4 if absent.
        pub ip_family as "ipFamily": Option<IpFamily>,
        /// The proxies' log levels.
        pub logging: Option<logging::Logging> = json!({"level": {"default": "warn"}}),
        /// How Lua scripts are validated.
        pub lua: Option<lua::Lua>,
        /// The older field for how Lua scripts are validated.
        pub lua_validation as "luaValidation": Option<lua::LuaValidation>,
        /// Whether routes to the same backends share their clusters.
        pub merge_backends as "mergeBackends": Option<MergeBackends>,
        /// Whether all Gateways of the class share one set of proxies.
        pub merge_gateways as "mergeGateways": Option<bool>,
        /// How this object is merged with a less specific one.
        pub merge_type as "mergeType": Option<MergeType>,
        /// Whether rules are matched in the order written, rather than by specificity.
        pub preserve_route_order as "preserveRouteOrder": Option<bool>,
        /// Where the proxies run.
        pub provider: Option<provider::Provider>,
        /// Whether requests go to a Service's endpoints or to its cluster IP.
        pub routing_type as "routingType": Option<RoutingType>,
        /// Graceful shutdown settings.
        pub shutdown: Option<shutdown::Shutdown>,
        /// Access logs, metrics and traces.
        pub telemetry: Option<telemetry::Telemetry>,
        /// Wasm modules that policies may name.
        pub wasm_modules as "wasmModules": Vec<wasm_modules::WasmModule> [.max_items(16).unique_by(&["name"])],
    }
    rules rules::ENVOY_PROXY
}

open_enum! {
    /// IP families.
    pub enum IpFamily {
        /// IPv4 only.
        Ipv4 = "IPv4",
        /// IPv6 only.
        Ipv6 = "IPv6",
        /// Both.
        DualStack = "DualStack",
        /// Both, or the only one that the cluster has.
        PreferDualStack = "PreferDualStack",
    }
}

open_enum! {
    /// How two objects are merged.
    pub enum MergeType {
        /// The more specific object replaces the other.
        Replace = "Replace",
        /// By Kubernetes' strategic merge: lists that have keys are merged by them.
        StrategicMerge = "StrategicMerge",
        /// By JSON merge patch (RFC 7396): lists are replaced.
        JsonMerge = "JSONMerge",
    }
}

open_enum! {
    /// Where requests to a Service go. The CRD accepts any string.
    pub enum RoutingType limits TextLimits::NONE; {
        /// To the Service's cluster IP.
        Service = "Service",
        /// To the Service's endpoints.
        Endpoint = "Endpoint",
    }
}

object! {
    /// Selects the backends for which routes share one Envoy cluster, rather than each having its own.
    #[derive(Eq)]
    pub struct MergeBackends {
        /// The labels of those backends. All backends are selected if this is absent.
        pub selector: Option<LabelSelector>,
    }
}

object! {
    /// The status of an EnvoyProxy.
    #[derive(Eq, Default)]
    pub struct EnvoyProxyStatus {
        /// One entry for each GatewayClass and Gateway that uses the EnvoyProxy.
        pub ancestors: Vec<EnvoyProxyAncestor>,
    }
}

object! {
    /// The status for one GatewayClass or Gateway.
    #[derive(Eq)]
    pub struct EnvoyProxyAncestor {
        /// The GatewayClass or Gateway.
        pub ancestor_ref as "ancestorRef": ParentRef,
        /// The EnvoyProxy's conditions for this ancestor.
        pub conditions: Vec<Condition> [.unique_by(&["type"])],
    }
}
