//! Headers that only the authorization service may set. The client's values of these headers are mere *claims*, and are
//! removed, whether or not the service returns any.
//!
//! After the check, the client's values could not be distinguished from the service's, so they are removed before the
//! check. But the service may need to see the client's value, such as an `Authorization` header that it exchanges for
//! another. Such a value is saved in a temporary header, and added to the check request under its original name.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::header_mutation::Action;
use envoy_types::pb::envoy::config::core::v3::HeaderValue;
use portcullis_model::{ExternalAuth, HeaderName, X_FORWARDED_METHOD, X_FORWARDED_URI};

use super::check::IMMUTABLE_HEADERS;
use crate::filters::authentication::{remove_trusted_header, request_mutations};
use crate::filters::chain::SwitchedConfig;
use crate::routes::header_with_operators;

/// The headers that describe the original request to an HTTP service, each with the pseudo-header that supplies its value.
/// A check request has one of them only if the ExternalAuth lists it.
const ORIGINAL_REQUEST_HEADERS: [(&str, &str); 3] =
    [("x-forwarded-host", ":authority"), (X_FORWARDED_METHOD, ":method"), (X_FORWARDED_URI, ":path")];

/// The filter that removes the client's values from the request, after saving those that the service must see. `None`
/// if there is nothing to remove.
pub(super) fn before_check(auth: &ExternalAuth) -> Option<SwitchedConfig> {
    let mut actions = Vec::new();
    for name in shown_to_service(auth) {
        // The client may have sent a header with the temporary name.
        actions.push(Action::Remove(saved_name(name)));
        actions
            .push(Action::Append(header_with_operators(&saved_name(name), &request_header_operator(name))));
    }
    actions.extend(service_headers(auth).map(remove_trusted_header));
    mutation_filter(actions)
}

/// The saved values that the service must see, and the request's description, as headers of the check request.
pub(super) fn check_request_headers(auth: &ExternalAuth) -> Vec<HeaderValue> {
    let mut headers: Vec<_> =
        shown_to_service(auth).map(|name| (name, request_header_operator(&saved_name(name)))).collect();

    // These are added after the saved values, so that they replace a client's header of the same name.
    let descriptions =
        ORIGINAL_REQUEST_HEADERS.into_iter().filter(|(name, _)| is_listed_for_check(auth, name));
    headers.extend(descriptions.map(|(name, source)| (name, request_header_operator(source))));

    // A service that gets `X-Forwarded-Uri` is taken to be written for Traefik. Such services trust the first entry of
    // `X-Forwarded-For`, which the client can choose, so they get only the client's real address. Other services get the
    // whole header, because they may count entries from its end.
    if is_listed_for_check(auth, "x-forwarded-for") && auth.gets_forwarded_uri() {
        headers.push(("x-forwarded-for", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%".to_owned()));
    }

    headers.iter().filter_map(|(name, value)| header_with_operators(name, value).header).collect()
}

/// Whether the ExternalAuth lists this request header for its check requests.
fn is_listed_for_check(auth: &ExternalAuth, name: &str) -> bool {
    auth.request_headers.iter().any(|allowed| allowed.as_str() == name)
}

/// The filter that removes the saved values after the check. `None` if none were saved.
pub(super) fn after_check(auth: &ExternalAuth) -> Option<SwitchedConfig> {
    mutation_filter(shown_to_service(auth).map(|name| Action::Remove(saved_name(name))))
}

/// The headers that only the service may set.
pub(super) fn service_headers(auth: &ExternalAuth) -> impl Iterator<Item = &str> {
    let listed = auth.listed_response_headers();
    listed.iter().map(HeaderName::as_str).filter(|name| !IMMUTABLE_HEADERS.contains(name))
}

/// The [`service_headers`] whose client value is sent in the check request: those that the ExternalAuth lists, and
/// `Authorization`, which Envoy always sends to an HTTP service.
fn shown_to_service(auth: &ExternalAuth) -> impl Iterator<Item = &str> {
    service_headers(auth).filter(move |name| *name == "authorization" || is_listed_for_check(auth, name))
}

/// The temporary header in which the client's value of a header is saved.
fn saved_name(name: &str) -> String {
    format!("x-portcullis-claimed-{name}")
}

/// The command operator that expands to the value of a request header.
fn request_header_operator(name: &str) -> String {
    format!("%REQ({name})%")
}

/// A filter that applies `actions` to the request. `None` if there are none.
fn mutation_filter(actions: impl IntoIterator<Item = Action>) -> Option<SwitchedConfig> {
    let mutations = request_mutations(actions);
    if mutations.request_mutations.is_empty() {
        return None;
    }
    Some(super::header_mutation(mutations))
}
