//! Converts a ClientTrafficPolicy's settings for headers, paths and HTTP/1.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::client_traffic_policy::headers::{
    self as api, RequestIdAction, UnderscoresAction, XfccDetail,
};
use portcullis_api::client_traffic_policy::{
    EscapedSlashesAction, Http1Settings, ListenerHealthCheck, PathSettings,
};
use portcullis_model::{
    CertificateDetail, ClientHeaderOptions, EscapedSlashes, Http1Options, PathOptions, RequestIdMode,
    UnderscoreAction, XfccMode, XfccOptions,
};

use super::header_mutations::mutations;
use crate::base::validator::Validator;

/// Converts the block `headers`.
pub(super) fn headers(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::HeaderSettings,
) -> ClientHeaderOptions {
    let mut options = ClientHeaderOptions {
        envoy_headers: source.enable_envoy_headers == Some(true),
        omit_rate_limit_headers: source.disable_rate_limit_headers == Some(true),
        omit_retry_after: source.disable_retry_after_header == Some(true),
        strip_trailing_host_dot: source
            .host
            .as_ref()
            .is_some_and(|host| host.strip_trailing_host_dot == Some(true)),
        ..ClientHeaderOptions::default()
    };

    if let Some(filter) = &source.early_request_headers {
        options.early_request = mutations(validator, &path.field("earlyRequestHeaders"), filter);
    }
    if let Some(filter) = &source.late_response_headers {
        options.late_response = mutations(validator, &path.field("lateResponseHeaders"), filter);
    }

    options.underscores = match &source.with_underscores_action {
        None | Some(UnderscoresAction::Allow) => UnderscoreAction::Allow,
        Some(UnderscoresAction::RejectRequest) => UnderscoreAction::RejectRequest,
        Some(UnderscoresAction::DropHeader) => UnderscoreAction::DropHeader,
        Some(UnderscoresAction::Other(other)) => {
            validator.unknown(&path.field("withUnderscoresAction"), other).unwrap_or_default()
        }
    };
    options.request_id = request_id(validator, path, source);
    if let Some(client_cert) = &source.x_forwarded_client_cert {
        options.xfcc = xfcc(validator, &path.field("xForwardedClientCert"), client_cert);
    }
    options
}

/// Converts `requestID`, or else the deprecated `preserveXRequestID`. `None` keeps the engine's default.
fn request_id(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::HeaderSettings,
) -> Option<RequestIdMode> {
    if source.preserve_x_request_id.is_some() {
        validator.deprecated(&path.field("preserveXRequestID"), "requestID");
    }
    match &source.request_id {
        None => (source.preserve_x_request_id == Some(true)).then_some(RequestIdMode::PreserveOrGenerate),
        Some(RequestIdAction::PreserveOrGenerate) => Some(RequestIdMode::PreserveOrGenerate),
        Some(RequestIdAction::Preserve) => Some(RequestIdMode::Preserve),
        Some(RequestIdAction::Generate) => Some(RequestIdMode::Generate),
        Some(RequestIdAction::Disable) => Some(RequestIdMode::Disable),
        Some(RequestIdAction::Other(other)) => validator.unknown(&path.field("requestID"), other),
    }
}

/// Converts the handling of X-Forwarded-Client-Cert (XFCC).
fn xfcc(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ForwardedClientCert,
) -> Option<XfccOptions> {
    let mode = match &source.mode {
        None | Some(api::XfccMode::Sanitize) => XfccMode::Sanitize,
        Some(api::XfccMode::ForwardOnly) => XfccMode::ForwardOnly,
        Some(api::XfccMode::AppendForward) => XfccMode::AppendForward,
        Some(api::XfccMode::SanitizeSet) => XfccMode::SanitizeSet,
        Some(api::XfccMode::AlwaysForwardOnly) => XfccMode::AlwaysForwardOnly,
        Some(api::XfccMode::Other(other)) => return validator.unknown(&path.field("mode"), other),
    };

    let details = validator.each(
        &path.field("certDetailsToAdd"),
        &source.cert_details_to_add,
        |validator, path, detail| match detail {
            XfccDetail::Subject => Some(CertificateDetail::Subject),
            XfccDetail::Cert => Some(CertificateDetail::Cert),
            XfccDetail::Chain => Some(CertificateDetail::Chain),
            XfccDetail::Dns => Some(CertificateDetail::Dns),
            XfccDetail::Uri => Some(CertificateDetail::Uri),
            XfccDetail::Issuer => Some(CertificateDetail::Issuer),
            XfccDetail::Other(other) => validator.unknown(path, other),
        },
    );
    Some(XfccOptions { mode, details })
}

/// Converts the block `path`. Once a policy has that block, its documented defaults apply: slashes are merged, and paths
/// with escaped slashes are redirected.
pub(super) fn path(validator: &mut Validator<'_>, path: &FieldPath, source: &PathSettings) -> PathOptions {
    let escaped_slashes = match &source.escaped_slashes_action {
        None | Some(EscapedSlashesAction::UnescapeAndRedirect) => Some(EscapedSlashes::UnescapeAndRedirect),
        Some(EscapedSlashesAction::KeepUnchanged) => Some(EscapedSlashes::KeepUnchanged),
        Some(EscapedSlashesAction::RejectRequest) => Some(EscapedSlashes::RejectRequest),
        Some(EscapedSlashesAction::UnescapeAndForward) => Some(EscapedSlashes::UnescapeAndForward),
        Some(EscapedSlashesAction::Other(other)) => {
            validator.unknown(&path.field("escapedSlashesAction"), other)
        }
    };
    PathOptions {
        merge_slashes: source.disable_merge_slashes != Some(true),
        escaped_slashes: escaped_slashes.unwrap_or_default(),
    }
}

pub(super) fn http1(validator: &mut Validator<'_>, path: &FieldPath, source: &Http1Settings) -> Http1Options {
    Http1Options {
        trailers: source.enable_trailers,
        preserve_header_case: source.preserve_header_case,
        default_host: None, // it depends on the listener
        ignored_upgrades: validator.each(
            &path.field("ignoredUpgradeTypes"),
            &source.ignored_upgrade_types,
            Validator::string_match,
        ),
        close_at_max_duration: source.disable_safe_max_connection_duration == Some(true),
    }
}

/// The path at which the listener responds to health checks. A path that no request can have is reported, and gives `None`.
pub(super) fn health_check_path(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &ListenerHealthCheck,
) -> Option<Arc<str>> {
    if source.path.starts_with('/') && source.path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Some(Arc::clone(&source.path));
    }
    validator.ignored(&path.field("path"), "no request has this path");
    None
}
