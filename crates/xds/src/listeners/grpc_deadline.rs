//! Recognizes that a backend has reset a gRPC call because the call's deadline has passed, as grpc-go does. The client
//! should then get `DEADLINE_EXCEEDED`, and not the status for a failed backend.
//!
//! Envoy can compare a call's duration with a constant, but not with the call's `grpc-timeout` header. So deadlines are
//! grouped by their power of ten. A reset counts if the call has lasted as long as the shortest deadline of its group.
//!
//! Envoy could instead enforce the deadline itself (`grpc_timeout_header_max`). But once a response has begun, Envoy
//! enforces it by resetting the stream. That reset often arrives before the client's own timer fires, and the client
//! then reports `INTERNAL` in place of `DEADLINE_EXCEEDED`.

use envoy_types::pb::envoy::config::accesslog::v3::DurationFilter;
use envoy_types::pb::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use envoy_types::pb::envoy::config::accesslog::v3::comparison_filter::Op;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use super::local_replies::{both, comparison, either, request};
use crate::access_log::expression;
use crate::routes::matching::header;
use crate::values::{matcher, regex};

/// A CEL condition: the backend reset the stream, other than by refusing it.
const RESET_BY_BACKEND: &str = "response.code_details.endsWith('{remote_reset}')";

/// The groups of deadlines. Each has a pattern for `grpc-timeout`, and the milliseconds that such a call must have lasted.
///
/// Source: "gRPC over HTTP2": the value is up to eight digits and a unit. The units are `n`, `u` and `m` for nano-, micro-
/// and milliseconds, and `S`, `M` and `H` for seconds, minutes and hours.
const DEADLINE_GROUPS: [(&str, u32); 5] = [
    // Deadlines below 10 ms, 100 ms, 1 s and 10 s, and then all others. A pattern may also match shorter deadlines, which is
    // harmless: those already pass an earlier group, which requires less time.
    (r"\d{1,7}n|\d{1,4}u|\dm", 0),
    (r"\d+n|\d{1,5}u|\d{1,2}m", 10),
    (r"\d{1,6}u|\d{1,3}m", 100),
    (r"\d{1,7}u|\d{1,4}m|\dS", 1000),
    (r"\d+[umSMH]", 10_000),
];

/// The condition for a local reply that is due to a backend resetting a gRPC call at its deadline.
pub(super) fn reset_at_deadline() -> FilterSpecifier {
    let groups = DEADLINE_GROUPS.map(|(pattern, milliseconds)| {
        let has_deadline = request(header("grpc-timeout", matcher(MatchPattern::SafeRegex(regex(pattern)))));
        let has_lasted = DurationFilter { comparison: Some(comparison(Op::Ge, milliseconds)) };
        both([has_deadline, FilterSpecifier::DurationFilter(has_lasted)])
    });
    both([either(groups), expression(RESET_BY_BACKEND)])
}
