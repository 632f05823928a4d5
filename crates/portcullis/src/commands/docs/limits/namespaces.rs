//! The limits that keep one namespace from taking what others need.

use portcullis_model::{FormatString, Retry};
use portcullis_proxy::{FILTER_TIME_SLICE, LimitValue};
use portcullis_resolve::MIN_INTERVAL;

use super::value;

pub(super) fn section() -> String {
    budgets() + &fixed_limits()
}

fn budgets() -> String {
    format!(
        "\n## Namespaces\n\n\
         On the native proxy, namespaces share `copied-bytes`, `compression-bytes`, `lua-bytes` and `mirror-requests`. Each may\n\
         use the limit less half of what the others use. So a namespace that takes all 64 MiB leaves 32 MiB to the next, and\n\
         both leave 16 MiB to a third. All together stay below twice the limit. A request counts against its route's namespace,\n\
         and a script's memory against its policy's. Bodies that are kept without a route asking for it, as for HTTP/2\n\
         endpoints, count as one more namespace.\n\n\
         Compression, Lua and CEL get {} per namespace in each iteration of a worker's event loop. The namespace's further\n\
         requests wait while the worker serves others. A call of a script is not interrupted, but has\n\
         [limits of its own](extension-policy.md#sandbox), and a script that keeps exceeding them is suspended.\n\n\
         Envoy has no such budgets. It limits buffers per request, and neither encoders nor scripts. Give namespaces that you\n\
         do not trust with its availability a Gateway of their own.\n",
        value(LimitValue::Time(FILTER_TIME_SLICE)),
    )
}

fn fixed_limits() -> String {
    let bytes = |bytes| value(LimitValue::Bytes(bytes));
    format!(
        "\nThese limits are fixed, and apply to both engines.\n\n| what | limit | when exceeded |\n|---|---|---|\n\
         | Command operators in one format: a body, a header value, a log format or a span tag | {} | The object is invalid. |\n\
         | What operators add to one response, set of header changes, log line or trace | {} | Values are cut, but not below {}. |\n\
         | Retries of one request | {} | The limit applies, with a warning (PC0560, or PC0454 for a policy). |\n\
         | Shortest `interval` of health checks and outlier detection, and `dnsRefreshRate` | {} | The limit applies, with a warning (PC0454). |\n\n\
         Envoy cannot limit an expansion as a whole. In a body or a header value, each `%REQ()%` and `%RESP()%` is cut to an\n\
         equal part of the limit. Its other operators, and its logs and spans, are limited only by the number of operators.\n",
        FormatString::MAX_OPERATORS,
        bytes(FormatString::MAX_EXPANSION_BYTES),
        bytes(FormatString::MIN_VALUE_BYTES),
        Retry::MAX_ATTEMPTS,
        value(LimitValue::Time(MIN_INTERVAL)),
    )
}
