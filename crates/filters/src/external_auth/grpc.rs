//! Authorization over gRPC: `envoy.service.auth.v3.Authorization/Check`.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;
use std::time::SystemTime;

use bytes::Bytes;
use envoy_types::pb::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use envoy_types::pb::envoy::config::core::v3::socket_address::PortSpecifier;
use envoy_types::pb::envoy::config::core::v3::{self as core, HeaderValueOption, address};
use envoy_types::pb::envoy::service::auth::v3::attribute_context::{HttpRequest, Peer, Request};
use envoy_types::pb::envoy::service::auth::v3::check_response::HttpResponse;
use envoy_types::pb::envoy::service::auth::v3::{
    AttributeContext, CheckRequest, CheckResponse, DeniedHttpResponse, OkHttpResponse,
};
use envoy_types::pb::google::protobuf::Timestamp;
use portcullis_http1::{Fields, Framing, HeadError, Known, KnownSet, RequestHead};
use portcullis_model::{
    ExtAuthOptions, HeaderName, HeaderValue, RouteMetadata, X_FORWARDED_METHOD, X_FORWARDED_URI,
};
use prost::Message;
use serde_json::{Map, Value, json};

use super::query::QueryChanges;
use super::{Decision, HeaderChange, Mutations, ServiceError};
use crate::grpc;
use crate::header_edits::HeaderAction;
use crate::host::{ConnectionIdentities, Host, Subresponse};
use crate::metadata::proto::to_struct;

/// The head and body of the Check call.
pub(super) fn check_request(
    host: &mut impl Host,
    allowed_headers: &[HeaderName],
    body: &Bytes,
    options: Option<&ExtAuthOptions>,
) -> Result<(RequestHead, Bytes), HeadError> {
    let mut http = http_request(host.request(), allowed_headers, body);
    if !options.is_some_and(|options| options.pack_as_bytes) {
        // Envoy fills either `body` or `raw_body`, depending on its configuration. `http_request` always fills
        // `raw_body`. Unless `packAsBytes` is set, fill `body` too, so that a service written for either configuration
        // works. It stays empty if the body is not UTF-8.
        std::str::from_utf8(body).unwrap_or_default().clone_into(&mut http.body);
    }

    let ConnectionIdentities { client_principal, server_principal, destination } = host.identities();
    let mut attributes = AttributeContext {
        source: Some(peer(host.client_address(), client_principal)),
        destination: destination.map(|address| peer(address, server_principal)),
        ..AttributeContext::default()
    };

    if let Some(options) = options {
        if allowed_headers.is_empty() {
            add_pseudo_headers(&mut http);
        }
        let extensions = options.context_extensions.iter();
        attributes.context_extensions =
            extensions.map(|(name, value)| (name.to_string(), value.expose().to_owned())).collect();
        attributes.route_metadata_context = options.route_metadata.as_ref().map(route_metadata);
    }

    attributes.request = Some(Request { http: Some(http), time: now() });
    let authority = options.map_or("authorization", |options| &options.authority);
    let head = grpc::call(authority, "/envoy.service.auth.v3.Authorization/Check", [])?;
    Ok((head, grpc::framed(&CheckRequest { attributes: Some(attributes) })))
}

/// Repeats the method, path, host and scheme as pseudo-headers. Services that were written for Envoy may read these in
/// place of the message's fields.
fn add_pseudo_headers(http: &mut HttpRequest) {
    let values = [
        (":authority", &http.host),
        (":method", &http.method),
        (":path", &http.path),
        (":scheme", &http.scheme),
    ];
    http.headers.extend(values.map(|(name, value)| (name.to_owned(), value.clone())));
}

/// The route's metadata in the layout that Envoy Gateway gives it.
fn route_metadata(source: &RouteMetadata) -> core::Metadata {
    let mut resource: Map<String, Value> =
        source.fields.iter().map(|(key, value)| (key.to_string(), Value::from(&**value))).collect();
    if !source.annotations.is_empty() {
        resource.insert("annotations".to_owned(), json!(source.annotations));
    }
    let fields = Map::from_iter([("resources".to_owned(), json!([resource]))]);
    let filter_metadata = [(RouteMetadata::NAMESPACE.to_owned(), to_struct(&fields))].into();
    core::Metadata { filter_metadata, ..core::Metadata::default() }
}

fn now() -> Option<Timestamp> {
    let time = SystemTime::UNIX_EPOCH.elapsed().ok()?;
    Some(Timestamp { seconds: time.as_secs().try_into().ok()?, nanos: time.subsec_nanos().try_into().ok()? })
}

fn peer(address: SocketAddr, principal: String) -> Peer {
    let socket = core::SocketAddress {
        address: address.ip().to_canonical().to_string(),
        port_specifier: Some(PortSpecifier::PortValue(address.port().into())),
        ..core::SocketAddress::default()
    };
    let address = core::Address { address: Some(address::Address::SocketAddress(socket)) };
    Peer { address: Some(address), principal, ..Peer::default() }
}

/// Describes a request for the Check call. A size of -1 means that the length of the body is unknown.
fn http_request(request: &RequestHead, allowed_headers: &[HeaderName], body: &Bytes) -> HttpRequest {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let known = |known| text(request.fields.known_value(known).unwrap_or_default());
    HttpRequest {
        id: known(Known::XRequestId),
        method: text(request.method_name()),
        headers: headers(&request.fields, allowed_headers),
        path: text(&request.path_and_query()),
        host: text(request.authority().unwrap_or_default()),
        scheme: known(Known::XForwardedProto),
        size: match request.framing() {
            Framing::None => 0,
            Framing::Length(length) => i64::try_from(length).unwrap_or(i64::MAX),
            _ => -1,
        },
        protocol: request.version().as_str().to_owned(),
        raw_body: body.to_vec(),
        ..HttpRequest::default()
    }
}

/// Headers by lower-case name, with repeated ones joined by commas.
///
/// Source: GRPCAuthConfig.allowedHeaders: an empty list means all headers.
fn headers(fields: &Fields, allowed: &[HeaderName]) -> HashMap<String, String> {
    let mut headers = HashMap::new();
    for (name, value, _) in fields.iter() {
        let name = String::from_utf8_lossy(name).to_ascii_lowercase();
        // Leave these out. The message has its own fields for the method and path, and a service might trust a client's forged
        // header instead.
        if matches!(name.as_str(), X_FORWARDED_METHOD | X_FORWARDED_URI) {
            continue;
        }
        if !allowed.is_empty() && !allowed.iter().any(|allowed| allowed.as_str() == name) {
            continue;
        }

        let value = String::from_utf8_lossy(value);
        match headers.entry(name) {
            Entry::Occupied(mut earlier) => *earlier.get_mut() = format!("{},{value}", earlier.get()),
            Entry::Vacant(entry) => {
                entry.insert(value.into_owned());
            }
        }
    }
    headers
}

/// The service's decision. `None` if the call failed or its response is invalid.
pub(super) fn decision(response: &Subresponse) -> Option<Decision> {
    let message = grpc::reply(&response.head, &response.trailers, &response.body)?;
    let CheckResponse { status, http_response, dynamic_metadata: metadata } =
        CheckResponse::decode(message).ok()?;

    // The `status` field of the message decides, and a missing one counts as OK. `http_response` only has the details.
    let is_allowed = status.is_none_or(|status| status.code == 0);
    if is_allowed {
        let mutations = match http_response {
            Some(HttpResponse::OkResponse(ok)) => mutations(&ok)?,
            _ => Mutations::default(),
        };
        return Some(Decision::Allow(Mutations { metadata, ..mutations }));
    }

    Some(match http_response {
        Some(HttpResponse::DeniedResponse(denied)) => denial(denied),
        Some(HttpResponse::ErrorResponse(error)) => {
            let status = status_code(&error).filter(|status| *status >= 300);
            Decision::Error(ServiceError { status, headers: reply_headers(&error), body: error.body.into() })
        }
        _ => denial(DeniedHttpResponse::default()),
    })
}

/// The changes that the service asks for when it allows a request.
///
/// `None` if one of the request headers that it sets is invalid. Just skipping that header would be unsafe: the client's own
/// header of that name would stay, and the backend would take it for the service's.
///
/// Source: `OkHttpResponse`. By default, request headers replace existing ones and response headers are appended.
fn mutations(ok: &OkHttpResponse) -> Option<Mutations> {
    let headers = ok.headers.iter().flat_map(|option| &option.header);
    if headers
        .filter(|header| mutable_name(&header.key).is_some())
        .any(|header| parse_header(header).is_none())
    {
        return None;
    }

    let header_changes = |options: &[HeaderValueOption], default| {
        options.iter().filter_map(|option| header_change(option, default)).collect()
    };
    let removed = ok.headers_to_remove.iter().filter_map(|name| mutable_name(name));
    Some(Mutations {
        removed_headers: removed.chain(ok.headers.iter().filter_map(cleared_name)).collect(),
        request_headers: header_changes(&ok.headers, HeaderAction::Set),
        query: QueryChanges {
            set: ok.query_parameters_to_set.iter().map(|set| (set.key.clone(), set.value.clone())).collect(),
            removed: ok.query_parameters_to_remove.clone(),
        },
        response_headers: header_changes(&ok.response_headers_to_add, HeaderAction::Append),
        metadata: None,
    })
}

/// The change that an option asks for. `None` if it is invalid, is for a header that `mutable_name` protects, or has an
/// empty value without `keep_empty_value`.
fn header_change(option: &HeaderValueOption, default: HeaderAction) -> Option<HeaderChange> {
    let (name, value) = parse_header(option.header.as_ref()?)?;
    if value.as_bytes().is_empty() && !option.keep_empty_value {
        return None;
    }
    mutable_name(name.as_str()).map(|name| HeaderChange { name, value, action: action(option, default) })
}

/// How an option's value combines with existing ones. `default` applies if the option does not say.
#[expect(deprecated, reason = "services still send `append`, which takes precedence over `append_action`")]
fn action(option: &HeaderValueOption, default: HeaderAction) -> HeaderAction {
    match (option.append.as_ref().map(|append| append.value), option.append_action()) {
        (Some(true), _) => HeaderAction::Append,
        (Some(false), _) | (None, HeaderAppendAction::OverwriteIfExistsOrAdd) => HeaderAction::Set,
        // This is the enum's zero value, so it cannot be told from an unset field.
        (None, HeaderAppendAction::AppendIfExistsOrAdd) => default,
        (None, HeaderAppendAction::AddIfAbsent) => HeaderAction::AddIfAbsent,
        (None, HeaderAppendAction::OverwriteIfExists) => HeaderAction::SetIfPresent,
    }
}

/// If the option overwrites a request header with an empty value, that header's name.
///
/// Empty values are not sent on, so `header_change` ignores such an option. But the client's value must still be
/// removed, or the backend would take it for the service's.
fn cleared_name(option: &HeaderValueOption) -> Option<HeaderName> {
    let (name, value) = parse_header(option.header.as_ref()?)?;
    let is_cleared = value.as_bytes().is_empty()
        && !option.keep_empty_value
        && matches!(action(option, HeaderAction::Set), HeaderAction::Set | HeaderAction::SetIfPresent);
    if is_cleared { mutable_name(name.as_str()) } else { None }
}

fn denial(denied: DeniedHttpResponse) -> Decision {
    Decision::deny(status_code(&denied).unwrap_or(403), reply_headers(&denied), denied.body.into())
}

fn status_code(reply: &DeniedHttpResponse) -> Option<u16> {
    u16::try_from(reply.status?.code).ok().filter(|status| *status <= 599)
}

fn reply_headers(reply: &DeniedHttpResponse) -> Fields {
    let mut headers = Fields::new();
    for change in reply.headers.iter().filter_map(|option| header_change(option, HeaderAction::Append)) {
        change.apply(&mut headers);
    }
    headers
}

fn parse_header(header: &core::HeaderValue) -> Option<(HeaderName, HeaderValue)> {
    let value = if header.raw_value.is_empty() { header.value.as_bytes() } else { &header.raw_value };
    Some((HeaderName::new(&header.key)?, HeaderValue::new(value)?))
}

/// The name, if the service may change that header. It may not change the request's destination or framing.
fn mutable_name(name: &str) -> Option<HeaderName> {
    let is_protected = Known::from_name(name.as_bytes()).is_some_and(|known| {
        KnownSet::NOT_FORWARDED.contains(known) || matches!(known, Known::Host | Known::ContentLength)
    });
    if is_protected { None } else { HeaderName::new(name) }
}
