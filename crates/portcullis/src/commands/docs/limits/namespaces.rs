//! The section of the limits reference on the limits that keep one namespace from using up the resources that others
//! need.

use portcullis_api::diagnostic::with_separators;
use portcullis_model::{CpuLimit, EncoderOptions, FormatString, GrpcJsonTranscoder, Retry};
use portcullis_proxy::{
    FILTER_TIME_SLICE, LimitValue, MAX_CLAIM_HEADER_BYTES, MAX_PROCESSOR_FIELD_BYTES, NAMESPACE_BUCKETS,
    TaskLimit,
};
use portcullis_resolve::MIN_INTERVAL;

use super::value;

pub(super) fn section() -> String {
    budgets() + &fixed_limits() + &native_limits() + &cpu_limit()
}

/// The introduction, on the budgets that namespaces share.
fn budgets() -> String {
    format!(
        "\n## Namespaces\n\n\
         On the native proxy, namespaces share `copied-bytes`, `compression-bytes`, `lua-bytes`, `mirror-requests` and `metric-series`.\n\
         Each may use the limit less half of what the others use. So a namespace that takes all 64 MiB leaves 32 MiB to the next, and\n\
         both leave 16 MiB to a third. All together stay below twice the limit. A request counts against its route's namespace,\n\
         and a script's memory against its policy's. Bodies that are kept without a route asking for it, as for HTTP/2\n\
         endpoints, count as one more namespace.\n\n\
         These are upper limits. Whether the process has room is decided by the route's [permits](../tasks/overload.md#the-rule).\n\n\
         Compression, Lua, CEL, JWT verification, the regular expressions of filters, buffering bodies, mirrors, fetching key sets,\n\
         and decoding an external processor's large messages get {} per namespace in each iteration of a worker's event loop.\n\
         The namespace's further requests wait while the worker serves others. A script is interrupted for that. It also has\n\
         [limits of its own](extension-policy.md#sandbox), and is suspended if it keeps exceeding them.\n\n\
         What grows only with the number of objects has no budget: routes, key sets, `routeStatName` series and ORCA streams.\n\
         Limit a namespace's objects with a ResourceQuota.\n\n\
         Envoy has no such budgets. It limits buffers per request, and neither encoders nor scripts. Give namespaces that you\n\
         do not trust with its availability a Gateway of their own. `check --envoy` warns (PC0802) about their Lua, Wasm,\n\
         compression and `requestBuffer`.\n",
        value(LimitValue::Time(FILTER_TIME_SLICE)),
    )
}

/// The table of the fixed limits that both engines have.
fn fixed_limits() -> String {
    let bytes = |bytes| value(LimitValue::Bytes(bytes));
    format!(
        "\nThese limits are fixed, and apply to both engines.\n\n| what | limit | when exceeded |\n|---|---|---|\n\
         | Command operators in one format: a body, a header value, a log format or a span tag | {} | The object is invalid. |\n\
         | What operators add to one response, set of header changes, log line or trace | {} | Values are cut, but not below {}. |\n\
         | [Brotli and Zstandard](../tasks/compression.md#levels-and-memory) | Level {}; Brotli's window {} | The limit applies, with a warning (PC0454). |\n\
         | The descriptor set of a [gRPC-JSON transcoder](../tasks/grpc.md#grpc-json-transcoding) | {} | The HTTPRouteFilter is invalid. |\n\
         | Retries of one request | {} | The limit applies, with a warning (PC0560, or PC0454 for a policy). |\n\
         | Shortest `interval` of health checks and outlier detection, and `dnsRefreshRate` | {} | The limit applies, with a warning (PC0454). |\n\n\
         Envoy cannot limit an expansion as a whole. In a body or a header value, each `%REQ()%` and `%RESP()%` is cut to an\n\
         equal part of the limit. Its other operators, and its logs and spans, are limited only by the number of operators.\n",
        FormatString::MAX_OPERATORS,
        bytes(FormatString::MAX_EXPANSION_BYTES),
        bytes(FormatString::MIN_VALUE_BYTES),
        EncoderOptions::MAX_LEVEL,
        bytes(1 << EncoderOptions::MAX_WINDOW_BITS),
        bytes(GrpcJsonTranscoder::MAX_DESCRIPTOR_BYTES),
        Retry::MAX_ATTEMPTS,
        value(LimitValue::Time(MIN_INTERVAL)),
    )
}

/// The table of the fixed limits that only the native proxy has.
fn native_limits() -> String {
    let bytes = |bytes| value(LimitValue::Bytes(bytes));
    let tasks = |TaskLimit { count, period }| {
        format!("{count} at once, and {count} in {}", value(LimitValue::Time(period)))
    };
    format!(
        "\nThese are fixed too, and apply to the native proxy.\n\n| what | limit | when exceeded |\n|---|---|---|\n\
         | Active health checks of a namespace's backends. Hosts that policies name by URL count as one more namespace. | {} | Its further checks wait. That does not count towards their timeout. |\n\
         | JWKS fetches of a namespace's policies | {} | Its further fetches wait. |\n\
         | `Distinct` buckets of a namespace's local rate limits | {NAMESPACE_BUCKETS} | A rule with more than an equal part of the limit drops its fullest bucket for each new one. |\n\
         | Claims of one token that are copied to headers | {} | The token is invalid. |\n\
         | An external processor's message, without its body | {} | The call fails. |\n",
        tasks(TaskLimit::HEALTH_CHECKS),
        tasks(TaskLimit::FETCHES),
        bytes(MAX_CLAIM_HEADER_BYTES),
        bytes(MAX_PROCESSOR_FIELD_BYTES),
    )
}

/// The subsection on the CPU time that one request may take.
fn cpu_limit() -> String {
    format!(
        "\n### CPU time of one request\n\n\
         On the native proxy, route matching, rewrites, JWT verification and each filter with regular expressions may take\n\
         {steps} steps each, and then another {grace}. A step is one state of an expression at one byte, in the worst case.\n\
         After its first 64, each DFA transition that a match has to build costs 150 more.\n\
         Beyond that the request gets 400 (`cpu_limit`), or 500 in a response override. It never falls through to another rule.\n\n\
         A rewrite or CEL's `matches` cannot be interrupted, so its steps are counted first, and it is rejected if they exceed\n\
         {steps}. That takes an expression that is in many states at once, such as `[a-z]{{255}}!` on 4 KiB of letters.\n\n\
         Requests whose route matching takes more than {quick} steps take turns, as one more namespace.\n",
        steps = with_separators(CpuLimit::STEPS),
        grace = value(LimitValue::Time(CpuLimit::GRACE_TIME)),
        quick = with_separators(CpuLimit::QUICK_STEPS),
    )
}
