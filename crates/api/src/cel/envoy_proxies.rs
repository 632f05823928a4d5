//! CRD validation rules for EnvoyProxies, except for telemetry.
//!
//! Each `CelRule` implements one CEL rule of the CRDs; `expression_hash` identifies the original (see `cel.rs`).

use std::net::Ipv4Addr;

use super::{
    CelRule,
    backends::{CIPHERS_NEED_TLS_1_2, VERSIONS_ORDERED},
    filters::{FIELD_OF_OTHER_TYPE, FIELD_OF_TYPE_MISSING, MUTUALLY_EXCLUSIVE},
    node::Node,
};
use crate::{
    admission::rules::{OUT_OF_RANGE, PATTERN, REQUIRED_TOGETHER},
    cel::cluster_settings::field_iff_type,
    patterns::{IMAGE, IMAGE_REPOSITORY, IPV4},
};

/// Defines the rule that two fields are mutually exclusive. Arguments: the rule's name with its `expression_hash`,
/// and the two fields.
macro_rules! not_both {
    ($name:ident $hash:literal, $one:literal, $other:literal) => {
        pub(crate) static $name: CelRule = CelRule {
            rule: &$crate::cel::filters::MUTUALLY_EXCLUSIVE,
            message: concat!($one, " and ", $other, " are mutually exclusive"),
            expression_hash: $hash,
            holds: |this| !(this.has($one) && this.has($other)),
        };
    };
}
pub(super) use not_both;

not_both!(ONE_LUA_VALIDATION "fb9142f9", "luaValidation", "lua");

static MERGED_GATEWAYS_OR_BACKENDS: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "mergeGateways and mergeBackends are mutually exclusive",
    expression_hash: "709d68d9",
    holds: |spec| !(spec.is_set("mergeGateways") && spec.has("mergeBackends")),
};

/// The rules of a whole EnvoyProxy.
pub(crate) static ENVOY_PROXY: &[&CelRule] = &[&ONE_LUA_VALIDATION, &MERGED_GATEWAYS_OR_BACKENDS];

/// The rules of upstream TLS.
pub(crate) static BACKEND_TLS: &[&CelRule] = &[&CIPHERS_NEED_TLS_1_2, &VERSIONS_ORDERED];

static BOOTSTRAP_OF_TYPE: CelRule = CelRule {
    rule: &FIELD_OF_TYPE_MISSING,
    message: "type JSONPatch needs jsonPatches, the others need value",
    expression_hash: "2d378885",
    holds: |bootstrap| match bootstrap.text_of("type") {
        "JSONPatch" => bootstrap.size_of("jsonPatches") > 0,
        _ => bootstrap.has("value"),
    },
};

/// The rules of a bootstrap.
pub(crate) static BOOTSTRAP: &[&CelRule] = &[&BOOTSTRAP_OF_TYPE];

// `remote` is set if and only if the type is Remote.
field_iff_type!("remote", "Remote", REMOTE_MODULE "b1bf1672");

/// A dynamic module whose source has type `Local` needs the `local` field.
pub(crate) static LOCAL_MODULE: CelRule = CelRule {
    rule: &FIELD_OF_TYPE_MISSING,
    message: "type Local needs local",
    expression_hash: "bdb13a38",
    holds: |source| source.text_of("type") != "Local" || source.has("local"),
};

static NO_LOCAL_MODULE: CelRule = CelRule {
    rule: &FIELD_OF_OTHER_TYPE,
    message: "local needs type Local",
    expression_hash: "b81863f0",
    holds: |source| source.text_of("type") != "Remote" || !source.has("local"),
};

/// The rules of a dynamic module's source.
pub(crate) static MODULE_SOURCE: &[&CelRule] = &[&REMOTE_MODULE, &LOCAL_MODULE, &NO_LOCAL_MODULE];

static SOME_POSITION: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "one of before and after must be given",
    expression_hash: "f4206669",
    holds: |position| position.has("before") || position.has("after"),
};

static ONE_POSITION: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "exactly one of before and after can be given",
    expression_hash: "c4ac2704",
    holds: |position| position.has("before") != position.has("after"),
};

/// The rules of a filter's position.
pub(crate) static FILTER_POSITION: &[&CelRule] = &[&SOME_POSITION, &ONE_POSITION];

static MAX_MIND: CelRule = CelRule {
    rule: &FIELD_OF_TYPE_MISSING,
    message: "type MaxMind needs maxMind",
    expression_hash: "4fa9c9b4",
    holds: |provider| provider.text_of("type") != "MaxMind" || provider.has("maxMind"),
};

/// The rules of a GeoIP provider.
pub(crate) static GEO_IP_PROVIDER: &[&CelRule] = &[&MAX_MIND];

static SOME_DATABASE: CelRule = CelRule {
    rule: &REQUIRED_TOGETHER,
    message: "at least one database must be given",
    expression_hash: "3a9042e5",
    holds: |databases| {
        ["cityDbSource", "countryDbSource", "asnDbSource", "ispDbSource", "anonymousIpDbSource"]
            .iter()
            .any(|database| databases.has(database))
    },
};

/// The rules of MaxMind's databases.
pub(crate) static MAX_MIND_DATABASES: &[&CelRule] = &[&SOME_DATABASE];

/// `strictValidation` needs `validationType` to be `Strict` or absent, which `text_of` returns as the empty string.
static SANDBOX_NEEDS_STRICT: CelRule = CelRule {
    rule: &FIELD_OF_OTHER_TYPE,
    message: "strictValidation needs validationType Strict",
    expression_hash: "fd8ddbd0",
    holds: |lua| !lua.has("strictValidation") || matches!(lua.text_of("validationType"), "" | "Strict"),
};

/// No name of an environment variable may be blank.
pub(crate) static NO_BLANK_ENVIRONMENT: CelRule = CelRule {
    rule: &PATTERN,
    message: "no entry may be blank",
    expression_hash: "fad87d84",
    holds: |names| names.items().all(|name| !name.text().trim().is_empty()),
};

static NO_BLANK_PATH: CelRule = CelRule {
    rule: &PATTERN,
    message: "no entry may be blank",
    expression_hash: "df72628c",
    holds: |paths| paths.items().all(|path| !path.text().trim().is_empty()),
};

/// Whether the path consists only of slashes.
fn is_root(path: &str) -> bool {
    !path.is_empty() && path.chars().all(|c| c == '/')
}

static NO_ROOT: CelRule = CelRule {
    rule: &PATTERN,
    message: "no entry may be the root of the file system",
    expression_hash: "41ef4c21",
    holds: |paths| !paths.items().any(|path| is_root(path.text())),
};

/// The rules of the paths that scripts may access.
pub(crate) static SANDBOX_PATHS: &[&CelRule] = &[&NO_BLANK_PATH, &NO_ROOT];

/// The rules of Lua.
pub(crate) static LUA: &[&CelRule] = &[&SANDBOX_NEEDS_STRICT];

not_both!(ONE_WORKLOAD "8744b359", "envoyDeployment", "envoyDaemonSet");
not_both!(DAEMON_SETS_DO_NOT_SCALE "e4710062", "envoyHpa", "envoyDaemonSet");

/// The rules of the Kubernetes provider.
pub(crate) static KUBERNETES: &[&CelRule] = &[&ONE_WORKLOAD, &DAEMON_SETS_DO_NOT_SCALE];

not_both!(ONE_IMAGE "92b034e9", "image", "imageRepository");

/// The rules of a container.
pub(crate) static CONTAINER: &[&CelRule] = &[&ONE_IMAGE];

/// An image name, with an optional tag and digest.
pub(crate) static IMAGE_NAME: CelRule = CelRule {
    rule: &PATTERN,
    message: "must be an image such as registry/name:tag",
    expression_hash: "211419e6",
    holds: |image| IMAGE.matches(image.text()),
};

/// An image without tag.
pub(crate) static REPOSITORY_NAME: CelRule = CelRule {
    rule: &PATTERN,
    message: "must be an image without tag such as registry/name",
    expression_hash: "e0b49e56",
    holds: |image| IMAGE_REPOSITORY.matches(image.text()),
};

static REPLICAS_ORDERED: CelRule = CelRule {
    rule: &OUT_OF_RANGE,
    message: "maxReplicas must not be below minReplicas",
    expression_hash: "ad4acf2e",
    holds: |scaling| {
        !scaling.has("minReplicas") || replicas(scaling, "maxReplicas") >= replicas(scaling, "minReplicas")
    },
};

/// The replica count in `field`, or 0 if it is absent.
fn replicas(scaling: Node<'_>, field: &str) -> i64 {
    scaling.integer_of(field).unwrap_or_default()
}

/// The rules of scaling.
pub(crate) static SCALING: &[&CelRule] = &[&REPLICAS_ORDERED];

/// Scaling to zero is not allowed.
pub(crate) static AT_LEAST_ONE_REPLICA: CelRule = CelRule {
    rule: &OUT_OF_RANGE,
    message: "must be greater than 0",
    expression_hash: "dfe2e626",
    holds: |count| count.integer().is_some_and(|count| count > 0),
};

static ONE_BUDGET: CelRule = CelRule {
    rule: &MUTUALLY_EXCLUSIVE,
    message: "exactly one of minAvailable and maxUnavailable must be given",
    expression_hash: "b699669e",
    holds: |budget| budget.has("minAvailable") != budget.has("maxUnavailable"),
};

/// The rules of a disruption budget.
pub(crate) static DISRUPTION_BUDGET: &[&CelRule] = &[&ONE_BUDGET];

/// Defines rules that a field needs `type: LoadBalancer`. Each entry is `NAME "expression hash", "field";`.
macro_rules! load_balancer_only {
    ($($name:ident $hash:literal, $field:literal;)+) => {
        $(static $name: CelRule = CelRule {
            rule: &FIELD_OF_OTHER_TYPE,
            message: concat!($field, " needs type LoadBalancer"),
            expression_hash: $hash,
            holds: |service| !service.has($field) || service.text_of("type") == "LoadBalancer",
        };)+
    };
}

load_balancer_only! {
    NODE_PORTS "917cd541", "allocateLoadBalancerNodePorts";
    SOURCE_RANGES "08de3ec8", "loadBalancerSourceRanges";
    STATIC_IP "727e2042", "loadBalancerIP";
}

/// The rules of a Service.
pub(crate) static SERVICE: &[&CelRule] = &[&NODE_PORTS, &SOURCE_RANGES, &STATIC_IP];

/// An IPv4 address.
pub(crate) static IPV4_ADDRESS: CelRule = CelRule {
    rule: &PATTERN,
    message: "must be an IPv4 address without leading zeros",
    expression_hash: "ded45caa",
    holds: |address| address.text().parse::<Ipv4Addr>().is_ok(),
};

/// An IPv4 address as Envoy Gateway checked it until v1.9, which allows leading zeros.
pub(crate) static IPV4_ADDRESS_OF_ANY_RELEASE: CelRule = CelRule {
    rule: &PATTERN,
    message: "must be an IPv4 address",
    expression_hash: "cf925ac3",
    holds: |address| IPV4.matches(address.text()),
};
