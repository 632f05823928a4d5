//! Changes Envoy's *local replies*, the responses that Envoy generates itself, to match those of Portcullis's native proxy.
//!
//! `config` lists the replies that get another status. Browsers also get an HTML error page, if the route has such
//! *pages* in its metadata.

use envoy_types::pb::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use envoy_types::pb::envoy::config::accesslog::v3::comparison_filter::Op;
use envoy_types::pb::envoy::config::accesslog::v3::{
    AccessLogFilter, AndFilter, ComparisonFilter, HeaderFilter, OrFilter, ResponseFlagFilter,
    StatusCodeFilter,
};
use envoy_types::pb::envoy::config::core::v3::RuntimeUInt32;
use envoy_types::pb::envoy::config::route::v3::HeaderMatcher;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::{
    LocalReplyConfig, ResponseMapper,
};
use envoy_types::pb::envoy::r#type::matcher::v3::StringMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::BrowserPage;

use super::grpc_deadline;
use crate::access_log::expression;
use crate::browser_pages;
use crate::routes::matching::header;
use crate::routes::{header_with_operators, is_grpc_call};
use crate::values::{exact, matcher, number, regex, text};

/// A CEL condition: the backend connects to the host that the request names, and all addresses of that host are blocked.
const ADDRESS_DENIED: &str = "response.code_details.endsWith('{address_denied}')";

/// A CEL condition: an RBAC filter of ours found the host or the rewritten path invalid.
const INVALID_REQUEST: &str = "response.code_details.contains('_policy[invalid-')";

/// A CEL condition: the reply is Envoy's own error, and so may be replaced by a page.
///
/// What an authorization service, a script or a response override has written must stay as it is. A response override's
/// reply is recognized by its empty details. A direct response counts as an error, because on routes with pages, only
/// rules that fail have direct responses.
const OWN_ERROR: &str = "!(response.code_details in ['', 'ext_authz_denied']) && (response.flags != 0 \
                         || response.code_details.matches('^direct_response|^ext_proc_error|rate_limited$'))";

/// The local reply mappers. Only the first that matches a reply applies.
pub(super) fn config() -> LocalReplyConfig {
    let has_pages = browser_pages::route_has_pages();
    let page_statuses = either(BrowserPage::ALL.map(|page| status(Op::Eq, page.status.into())));
    let mappers = vec![
        // gRPC calls must fail with UNAVAILABLE, which Envoy derives from 503 but not from 421 or 500.
        mapper([either([status(Op::Eq, 421), status(Op::Eq, 500)]), request(is_grpc_call())], 503),
        deadline_exceeded(),
        // A backend's reset is a 502, where Envoy has 503. The first mapper is for browsers, and adds the page.
        ResponseMapper { status_code: Some(number(502)), ..browser_page(both(backend_reset()), &has_pages) },
        mapper(backend_reset(), 502),
        // An authorization service may deny a request (the flag UAEX) with a 2xx status, which must not look like success.
        mapper([status(Op::Le, 299), any_flag(&["UAEX"])], 403),
        // CONNECT matches no route, and is reported as not implemented.
        mapper([status(Op::Eq, 404), request(header(":method", exact("CONNECT")))], 501),
        ResponseMapper { body: Some(text("bad request".to_owned())), ..cel_mapper(INVALID_REQUEST, 400) },
        // Only a dynamic resolver's routes need this mapper. Every listener has it, so that adding such a backend changes no
        // listener.
        cel_mapper(ADDRESS_DENIED, 403),
        browser_page(page_statuses, &format!("{has_pages} && {OWN_ERROR}")),
    ];
    LocalReplyConfig { mappers, body_format: None }
}

/// The conditions for a backend that closed the connection (the flag UC), or reset the stream (UR), without a response.
fn backend_reset() -> [FilterSpecifier; 2] {
    [status(Op::Eq, 503), any_flag(&["UC", "UR"])]
}

/// A mapper that gives a browser the route's page, for replies that meet both `condition` and `cel_condition`.
fn browser_page(condition: FilterSpecifier, cel_condition: &str) -> ResponseMapper {
    let html = matcher(MatchPattern::Contains(BrowserPage::MEDIA_TYPE.to_owned()));
    let accepts_html = header("accept", StringMatcher { ignore_case: true, ..html });
    // Envoy sends the body of a local reply to a gRPC call in the `grpc-message` header, where a page does not belong.
    let is_not_grpc =
        HeaderMatcher { invert_match: true, treat_missing_header_as_empty: true, ..is_grpc_call() };
    let is_browser = both([request(accepts_html), request(is_not_grpc)]);

    ResponseMapper {
        filter: Some(filter(both([both([condition, is_browser]), expression(cel_condition)]))),
        body_format_override: Some(browser_pages::body()),
        ..ResponseMapper::default()
    }
}

/// The reply to a gRPC call that its backend has reset at the deadline.
fn deadline_exceeded() -> ResponseMapper {
    const DEADLINE_EXCEEDED: &str = "4";
    ResponseMapper {
        // From the status 504 Envoy would derive UNAVAILABLE.
        headers_to_add: vec![header_with_operators("grpc-status", DEADLINE_EXCEEDED)],
        ..mapper([any_flag(&["UR"]), grpc_deadline::reset_at_deadline()], 504)
    }
}

/// Replaces the status of replies that meet a CEL condition.
fn cel_mapper(condition: &str, status: u32) -> ResponseMapper {
    ResponseMapper {
        filter: Some(filter(expression(condition))),
        status_code: Some(number(status)),
        ..ResponseMapper::default()
    }
}

/// Replaces the status of replies that meet both conditions.
fn mapper(conditions: [FilterSpecifier; 2], status: u32) -> ResponseMapper {
    ResponseMapper {
        filter: Some(filter(both(conditions))),
        status_code: Some(number(status)),
        ..ResponseMapper::default()
    }
}

/// An access log filter for the requests that have an IP address as their host, and get 404.
pub(super) fn not_found_for_address() -> AccessLogFilter {
    let is_address = header(":authority", matcher(MatchPattern::SafeRegex(regex(r"[0-9.:]*|\[.*"))));
    filter(both([status(Op::Eq, 404), request(is_address)]))
}

pub(super) fn both(conditions: [FilterSpecifier; 2]) -> FilterSpecifier {
    FilterSpecifier::AndFilter(AndFilter { filters: conditions.map(filter).into() })
}

pub(super) fn either<const N: usize>(conditions: [FilterSpecifier; N]) -> FilterSpecifier {
    FilterSpecifier::OrFilter(OrFilter { filters: conditions.map(filter).into() })
}

fn filter(condition: FilterSpecifier) -> AccessLogFilter {
    AccessLogFilter { filter_specifier: Some(condition) }
}

fn status(op: Op, status: u32) -> FilterSpecifier {
    FilterSpecifier::StatusCodeFilter(StatusCodeFilter { comparison: Some(comparison(op, status)) })
}

pub(super) fn comparison(op: Op, constant: u32) -> ComparisonFilter {
    let value = RuntimeUInt32 { default_value: constant, ..RuntimeUInt32::default() };
    ComparisonFilter { op: op.into(), value: Some(value) }
}

/// The condition that the request has a matching header.
pub(super) fn request(header: HeaderMatcher) -> FilterSpecifier {
    FilterSpecifier::HeaderFilter(HeaderFilter { header: Some(header) })
}

fn any_flag(flags: &[&str]) -> FilterSpecifier {
    let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    FilterSpecifier::ResponseFlagFilter(ResponseFlagFilter { flags })
}
