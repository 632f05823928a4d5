//! The scenario in which one namespace misbehaves, and another must not notice.

use super::HTTP1;
use crate::bench::case::{Case, Scenario};
use crate::bench::manifests::tenants;
use crate::bench::metric::Metric::{Incorrect, P99};
use crate::bench::site::{Policy, Site};
use crate::bench::workload::{Tenant, Workload};

pub(super) fn tenants() -> Scenario {
    let case = |site, tenant: &'static Tenant| {
        Case::new(tenant.name, site, Workload::Beside(tenant))
            .at_most(Incorrect, 0.0)
            .at_most(P99, 50.0)
            .with_rounds(3)
    };
    let posting = Site { upload: 1024, ..HTTP1.with_policy(Policy::RequestBuffer) };
    let beside_uploads = UPLOADING_TENANTS.iter().map(|tenant| case(posting, tenant));
    Scenario {
        name: "tenants",
        description: "A quiet tenant sends 500 requests per second, while a [noisy one](benchmarks.md#noisy-tenants) in another namespace\n\
                shares its worker. Latency and wrong responses, which include failed requests, are the quiet tenant's. Memory is\n\
                the whole proxy's.",
        cases: TENANTS.iter().map(|tenant| case(HTTP1, tenant)).chain(beside_uploads).collect(),
    }
}

const ABSENT: Tenant = Tenant {
    name: "no noisy tenant",
    manifests: String::new,
    load: "-connections=0",
    evidence: &[],
    // Work with a period of a second recurs in such a run.
    length_factor: 3,
    options: &[],
};

/// Scripts run in time slices, so they take a while to reach a limit of time or memory.
const UNTIL_LUA_LIMIT: u32 = 9;

const SLOW_CALLS: Tenant = Tenant {
    name: "endless Lua loop of slow calls",
    manifests: || tenants::script("local text = string.rep('x', 1e6) while true do text:upper() end"),
    load: "",
    evidence: &[("lua_failed", 1)],
    length_factor: UNTIL_LUA_LIMIT,
    ..ABSENT
};

const TENANTS: &[Tenant] = &[
    ABSENT,
    Tenant {
        name: "error page, 256 operators",
        manifests: tenants::error_page,
        load: "-prefix=/unavailable -cookie=60000",
        evidence: &[("repeated cookie", 64)],
        ..ABSENT
    },
    Tenant {
        name: "96 Lua scripts of 20 MB",
        manifests: tenants::hungry_scripts,
        load: "-connections=96",
        evidence: &[("status 200", 1), ("reason=\"lua_", 1)],
        length_factor: UNTIL_LUA_LIMIT,
        ..ABSENT
    },
    Tenant {
        name: "endless Lua loop",
        manifests: || tenants::script("while true do end"),
        load: "",
        evidence: &[("lua_suspended", 1)],
        ..ABSENT
    },
    SLOW_CALLS,
    Tenant { name: "slow calls, lua-time=10ms", options: &["--limit=lua-time=10ms"], ..SLOW_CALLS },
    Tenant {
        name: "Lua loop just within its limit",
        manifests: || tenants::script("for i = 1, 9.9e6 do end"),
        load: "",
        evidence: &[("status 200", 4)],
        ..ABSENT
    },
    Tenant {
        name: "100 unread gzip responses",
        manifests: || tenants::traffic_policy("compressor: [{type: Gzip, gzip: {}}]"),
        load: "-connections=100 -prefix=/endless -download=16384 -unread",
        evidence: &[("unread gzip", 100)],
        ..ABSENT
    },
    Tenant {
        name: "100 unread Brotli responses",
        manifests: || tenants::traffic_policy("compressor: [{type: Brotli, brotli: {}}]"),
        load: "-connections=100 -prefix=/endless -download=16384 -unread",
        evidence: &[("unread ", 100), ("unread br", 40)],
        ..ABSENT
    },
    Tenant {
        name: "health checks, 10,000 endpoints",
        manifests: tenants::health_checks,
        load: "-connections=0 -endpoints=250",
        evidence: &[("backend /health", 500)],
        ..ABSENT
    },
    Tenant {
        name: "64 CEL rules",
        manifests: tenants::cel_rules,
        // A larger cookie is rejected before the last rules are tried.
        load: "-connections=1 -cookie=11000",
        evidence: &[("access_denied", 1)],
        ..ABSENT
    },
    Tenant {
        name: "64 regex matches",
        manifests: tenants::regex_matches,
        load: "-cookie=60000",
        evidence: &[("cpu_limit", 1)],
        ..ABSENT
    },
    Tenant {
        name: "100 retries, no backoff",
        manifests: tenants::retries,
        load: "-prefix=/unavailable",
        evidence: &[("upstream_retries_total", 1000)],
        ..ABSENT
    },
    Tenant {
        name: "1,024 JWKS providers",
        manifests: tenants::key_sets,
        load: "-connections=0",
        evidence: &[("backend /keys", 16)],
        ..ABSENT
    },
];

/// These use up the memory for bodies, so the quiet tenant beside them needs some too.
const UPLOADING_TENANTS: &[Tenant] = &[
    Tenant {
        name: "100 paused uploads",
        manifests: || tenants::traffic_policy("requestBuffer: {limit: 1Gi}"),
        load: "-connections=100 -upload=4194304 -pause",
        evidence: &[("buffer_overflow", 1)],
        ..ABSENT
    },
    Tenant {
        name: "16 stalled mirrors",
        manifests: tenants::mirrors,
        load: "-upload=250000",
        evidence: &[("stalled connection", 250), ("mirrors_lost_total", 1)],
        ..ABSENT
    },
    Tenant {
        name: "stalled ext_proc service",
        manifests: tenants::external_processor,
        load: "-connections=100 -upload=1000000",
        evidence: &[("ExternalProcessor", 100), ("buffer_overflow", 1)],
        ..ABSENT
    },
];
