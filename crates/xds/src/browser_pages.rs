//! The HTML pages that browsers get for Envoy's own errors.
//!
//! A route has its pages in its metadata. Every listener has local reply mappers, which look for the pages there. So
//! turning the pages on changes no listener, and a request that succeeds pays nothing. Envoy compiles the mappers' CEL
//! expressions again for each filter chain, so keep the expressions short.

use envoy_types::pb::envoy::config::core::v3::SubstitutionFormatString;
use envoy_types::pb::envoy::config::core::v3::substitution_format_string::Format;
use envoy_types::pb::google::protobuf::value::Kind;
use portcullis_model::{BrowserPage, Rule};

use crate::ambiguous_paths::Metadata;
use crate::values::text;

/// The namespace of the pages in a route's metadata. Each key is an HTTP status, and its value is the page.
const NAMESPACE: &str = "portcullis.pages";

/// Adds the pages to a route's metadata, if the route's rule has error pages.
pub(crate) fn with_pages(metadata: Option<Metadata>, rule: &Rule) -> Option<Metadata> {
    if !rule.has_error_pages() {
        return metadata;
    }
    let pages = BrowserPage::ALL.map(|page| (page.status.to_string(), Kind::StringValue(page.html(None))));
    Some(metadata.unwrap_or_default().with(NAMESPACE, pages))
}

/// A CEL condition: the route has pages.
pub(crate) fn route_has_pages() -> String {
    format!("'{NAMESPACE}' in xds.route_metadata.filter_metadata")
}

/// The body of a local reply: the route's page for the reply's status, followed by the request ID if that is safe to
/// show.
pub(crate) fn body() -> SubstitutionFormatString {
    // Envoy's CEL can neither convert a number to a string nor concatenate strings. So a map literal such as
    // `{502: '502'}` turns the status into the metadata key.
    let keys = BrowserPage::ALL.map(|page| format!("{0}: '{0}'", page.status)).join(", ");
    let page = format!("xds.route_metadata.filter_metadata['{NAMESPACE}'][{{{keys}}}[response.code]]");

    // A client may choose the request ID, so it is shown only if it is short and has only harmless characters. If the ID
    // is missing or has other characters, this expression has no value, and `omit_empty_values` leaves it out.
    let request_id = format!(
        r"size(request.id) <= {} ? re.extract(request.id, '^[0-9A-Za-z{}]+$', r'{}\0') : ''",
        BrowserPage::MAX_REQUEST_ID_BYTES,
        BrowserPage::REQUEST_ID_PUNCTUATION,
        BrowserPage::REQUEST_ID_LABEL
    );

    SubstitutionFormatString {
        format: Some(Format::TextFormatSource(text(format!("%CEL({page})%%CEL({request_id})%")))),
        content_type: BrowserPage::CONTENT_TYPE.to_owned(),
        omit_empty_values: true,
        ..SubstitutionFormatString::default()
    }
}
