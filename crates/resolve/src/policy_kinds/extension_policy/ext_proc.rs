//! Converts `spec.extProc` of an EnvoyExtensionPolicy: gRPC services that inspect and change requests and responses.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::FieldPath;
use portcullis_api::extension_policy::ext_proc::{
    BodyProcessingMode, ExtProc, ExtProcMetadata, ExtProcProcessingMode, ProcessingModeOptions,
};
use portcullis_cel::Attribute;
use portcullis_model::{BodySendMode, ExternalProcessor, Filter, ProcessingOptions};

use crate::base::route_kinds::RouteProtocol;
use crate::policy_kinds::conversion::PolicyContext;

const DEFAULT_MESSAGE_TIMEOUT: Duration = Duration::from_millis(200);
const DEFAULT_STATUS_ON_ERROR: u16 = 500;

/// Converts one entry of `extProc`. Returns `None` after reporting an error.
pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &ExtProc) -> Option<Filter> {
    let processor = cx.fail_open(source.fail_open == Some(true), |cx| processor(cx, path, source))?;
    Some(Filter::ExtProc(Arc::new(processor)))
}

fn processor(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &ExtProc) -> Option<ExternalProcessor> {
    let ExtProc {
        message_timeout,
        fail_open,
        processing_mode,
        shadow_mode,
        metadata,
        status_on_error,
        backend,
    } = source;
    let service = cx.service(path, backend, RouteProtocol::Grpc)?;
    report_ignored_fields(cx, path, source);

    let mut request = None;
    let mut response = None;
    let mut allows_mode_override = false;
    if let Some(mode) = processing_mode {
        let ExtProcProcessingMode { request: request_mode, response: response_mode, allow_mode_override } =
            mode;
        if let Some(request_mode) = request_mode {
            request =
                Some(processing_options(cx, &path.field("processingMode").field("request"), request_mode)?);
        }
        if let Some(response_mode) = response_mode {
            response =
                Some(processing_options(cx, &path.field("processingMode").field("response"), response_mode)?);
        }
        allows_mode_override = *allow_mode_override == Some(true);
    }

    let (accessible_namespaces, writable_namespaces) = match metadata.clone() {
        Some(ExtProcMetadata { accessible_namespaces, writable_namespaces }) => {
            (accessible_namespaces, writable_namespaces)
        }
        None => (Vec::new(), Vec::new()),
    };
    let message_timeout = cx.period(&path.field("messageTimeout"), *message_timeout);
    Some(ExternalProcessor {
        origin: service.origin,
        cluster: service.cluster,
        authority: service.authority,
        request,
        response,
        allow_mode_override: allows_mode_override,
        message_timeout: message_timeout.unwrap_or(DEFAULT_MESSAGE_TIMEOUT),
        fail_open: *fail_open == Some(true),
        status_on_error: status_on_error.unwrap_or(DEFAULT_STATUS_ON_ERROR),
        shadow_mode: *shadow_mode == Some(true),
        accessible_namespaces,
        writable_namespaces,
    })
}

/// Which parts of a request or of a response are sent to the processor, besides the headers.
fn processing_options(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &ProcessingModeOptions,
) -> Option<ProcessingOptions> {
    let ProcessingModeOptions { body, attributes } = source;
    let body = match body {
        None => None,
        Some(BodyProcessingMode::Streamed) => Some(BodySendMode::Streamed),
        Some(BodyProcessingMode::Buffered) => Some(BodySendMode::Buffered),
        Some(BodyProcessingMode::BufferedPartial) => Some(BodySendMode::BufferedPartial),
        Some(BodyProcessingMode::FullDuplexStreamed) => Some(BodySendMode::FullDuplexStreamed),
        Some(BodyProcessingMode::Other(mode)) => return cx.unknown(&path.field("body"), mode),
    };

    let attributes =
        cx.each(&path.field("attributes"), attributes, |cx, path, name| attribute(cx, path, name.as_str()));
    Some(ProcessingOptions { body, attributes })
}

/// Checks the name of an attribute that is sent to the processor, such as `request.path`.
fn attribute(cx: &mut PolicyContext<'_>, path: &FieldPath, name: &str) -> Option<Arc<str>> {
    // Envoy parses each name as a CEL expression, and rejects the whole route table if one does not parse. The CRD's
    // pattern lets such names through, as in `request.1` or `request.in`, so we check for them here.
    let (_, field) = name.split_once('.').unwrap_or_default();
    let starts_like_identifier = field.starts_with(|first: char| !first.is_ascii_digit());
    let is_cel_keyword = matches!(field, "in" | "true" | "false" | "null");
    if !starts_like_identifier || is_cel_keyword {
        return cx.invalid(path, format_args!("{name:?} is not the name of an attribute"));
    }

    // The native proxy cannot send an attribute that it does not know (`None`), nor these five.
    let is_envoy_only = matches!(
        Attribute::named(name),
        None | Some(
            Attribute::Duration
                | Attribute::ResponseSize
                | Attribute::DestinationAddress
                | Attribute::TerminationDetails
                | Attribute::UpstreamFailureReason
        )
    );

    // The capability is named after log operators, but here it stands for an engine that has all of Envoy's values.
    if is_envoy_only && !cx.view.engine().capabilities.envoy_log_operators {
        cx.ignored(path, format_args!("the native proxy has no value for {name}"));
    }
    Some(name.into())
}

/// Reports the `backendSettings` that other services have, but that do not apply to a processor.
fn report_ignored_fields(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &ExtProc) {
    let Some(settings) = &source.backend.backend_settings else { return };
    if settings.retry.is_some() {
        cx.ignored(&path.fields("backendSettings.retry"), "calls to a processor are not retried");
    }

    let timeouts = settings.timeout.as_ref().and_then(|timeout| timeout.http.as_ref());
    if timeouts.is_some_and(|timeouts| timeouts.request_timeout.is_some()) {
        cx.ignored(&path.fields("backendSettings.timeout.http.requestTimeout"), "use messageTimeout");
    }
}
