//! External processing, as Envoy's `ext_proc` filter.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::HeaderMutationRules;
use envoy_types::pb::envoy::config::core::v3::GrpcService;
use envoy_types::pb::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::ext_proc_per_route::Override;
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::external_processor::RouteCacheAction;
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::metadata_options::MetadataNamespaces;
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::processing_mode::{
    BodySendMode as EnvoyBodyMode, HeaderSendMode,
};
use envoy_types::pb::envoy::extensions::filters::http::ext_proc::v3::{
    ExtProcOverrides, ExtProcPerRoute, ExternalProcessor as ExtProcFilter, HeaderForwardingRules,
    MetadataOptions, ProcessingMode,
};
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::lua_per_route::Override as LuaOverride;
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::{Lua, LuaPerRoute};
use envoy_types::pb::envoy::r#type::matcher::v3::ListStringMatcher;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::v3::HttpStatus;
use portcullis_model::{BodySendMode, EndpointPicker, ExternalProcessor, ProcessingOptions, Rule};

use super::Translate;
use super::chain::{EnvoyFilter, Scope, SwitchedConfig, is_route_final};
use crate::names;
use crate::routes::RuleContext;
use crate::values::{any, boolean, duration, matcher, regex, text};

/// The prefix of the headers that other generated filters rely on. A processor neither sees nor changes them.
const INTERNAL_PREFIX: &str = "x-portcullis-";
/// A regular expression for the names of the hop-by-hop headers.
const HOP_BY_HOP: &str = "connection|http2-settings|keep-alive|proxy-connection|te|transfer-encoding|upgrade";
const CONTENT_LENGTH_SCRIPT: &str = include_str!("ext_proc/content_length.lua");

impl Translate for &ExternalProcessor {
    fn http_filters(&self, index: usize, _: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let mut filters = vec![processor_filter(self, index, context)];

        // A request passes the filters in the order of the step numbers, and a response in reverse. So the script before
        // the processor records a request's length and corrects a response's, and the script after it does the opposite.
        if may_set_length(self) {
            filters.push(length_filter(index, "1-before", "record, correct", context));
            filters.push(length_filter(index, "3-after", "correct, record", context));
        }
        filters
    }
}

/// The `ext_proc` filter of the processor at `index` among a rule's processors.
fn processor_filter(processor: &ExternalProcessor, index: usize, context: &RuleContext<'_>) -> EnvoyFilter {
    let cluster = context.cluster(&processor.cluster);
    let name = format!("rule/ext_proc/{index:02}/2-process/{}", names::digest(&(processor, &cluster)));
    let config = any(&filter(processor, cluster));

    if is_route_final(context) {
        let config = SwitchedConfig { config, per_route: None, per_host: None };
        return EnvoyFilter { name, scope: Scope::Route, config };
    }

    // The route may change, so every request of the virtual host has the filter, and only the rule's routes enable it.
    let enabled = ExtProcPerRoute { r#override: Some(Override::Overrides(ExtProcOverrides::default())) };
    let disabled = ExtProcPerRoute { r#override: Some(Override::Disabled(true)) };
    let config = SwitchedConfig { config, per_route: Some(any(&enabled)), per_host: Some(any(&disabled)) };
    EnvoyFilter { name, scope: Scope::VirtualHost, config }
}

/// One of the two scripts around a processor that keep Content-Length true.
///
/// A processor may set a Content-Length that does not match the body. Envoy checks that only if the processor's reply
/// changes a buffered body, but always frames the message by the header. So the script that a message passes first
/// records the length, and the other script corrects it.
///
/// `hooks` names the script's function for the request and then its function for the response.
fn length_filter(index: usize, step: &str, hooks: &str, context: &RuleContext<'_>) -> EnvoyFilter {
    const SCRIPT: &str = "script";
    let source = text(format!("{CONTENT_LENGTH_SCRIPT}envoy_on_request, envoy_on_response = {hooks}\n"));
    let idle = Lua {
        source_codes: [(SCRIPT.to_owned(), source)].into(),
        clear_route_cache: Some(boolean(false)),
        ..Lua::default()
    };
    let enabled =
        LuaPerRoute { r#override: Some(LuaOverride::Name(SCRIPT.to_owned())), ..LuaPerRoute::default() };

    let kind = format!("ext_proc/{index:02}/{step}");
    EnvoyFilter::with_settings(&kind, "length", any(&idle), any(&enabled), context)
}

/// The filter of an InferencePool's endpoint picker. It runs after authorization, so it may not change the path: the new
/// path would not have been authorized.
pub(super) fn picker_filter(picker: &EndpointPicker, cluster_name: String) -> ExtProcFilter {
    let immutable_headers = regex(format!("{INTERNAL_PREFIX}.*|{HOP_BY_HOP}|content-length|:path"));
    let rules = HeaderMutationRules {
        disallow_expression: Some(immutable_headers),
        ..HeaderMutationRules::default()
    };
    let processor = filter(&picker.processor(), cluster_name);
    ExtProcFilter { mutation_rules: Some(rules), message_timeout: None, ..processor }
}

/// The configuration of the `ext_proc` filter for a processor in this cluster.
fn filter(processor: &ExternalProcessor, cluster_name: String) -> ExtProcFilter {
    let target =
        EnvoyGrpc { cluster_name, authority: processor.authority.to_string(), ..EnvoyGrpc::default() };
    let attributes = |options: &Option<ProcessingOptions>| match options {
        Some(options) => options.attributes.iter().map(ToString::to_string).collect(),
        None => Vec::new(),
    };
    let internal = matcher(MatchPattern::Prefix(INTERNAL_PREFIX.to_owned()));
    ExtProcFilter {
        grpc_service: Some(GrpcService {
            target_specifier: Some(TargetSpecifier::EnvoyGrpc(target)),
            ..GrpcService::default()
        }),
        processing_mode: Some(processing_mode(processor)),
        allow_mode_override: processor.allow_mode_override,
        request_attributes: attributes(&processor.request),
        response_attributes: attributes(&processor.response),
        message_timeout: Some(duration(processor.message_timeout)),
        // A processor in shadow mode only observes, and requests do not wait for it. If it fails while a request is still
        // in progress, that must not fail the request.
        failure_mode_allow: processor.fail_open || processor.shadow_mode,
        status_on_error: Some(HttpStatus { code: processor.status_on_error.into() }),
        observability_mode: processor.shadow_mode,
        metadata_options: Some(metadata_options(processor)),
        mutation_rules: Some(mutation_rules(processor)),
        forward_rules: Some(HeaderForwardingRules {
            allowed_headers: None,
            disallowed_headers: Some(ListStringMatcher { patterns: vec![internal] }),
        }),
        // If Envoy matched routes again after the processor's changes, the request could reach a rule whose
        // authentication and authorization have not run.
        route_cache_action: RouteCacheAction::Retain.into(),
        ..ExtProcFilter::default()
    }
}

/// Which parts of requests and responses are sent to a processor.
fn processing_mode(processor: &ExternalProcessor) -> ProcessingMode {
    let request = SendModes::new(processor.request.as_ref());
    let response = SendModes::new(processor.response.as_ref());
    ProcessingMode {
        request_header_mode: request.headers.into(),
        request_body_mode: request.body.into(),
        request_trailer_mode: request.trailers.into(),
        response_header_mode: response.headers.into(),
        response_body_mode: response.body.into(),
        response_trailer_mode: response.trailers.into(),
    }
}

/// How the parts of a request, or of a response, are sent to a processor.
struct SendModes {
    headers: HeaderSendMode,
    body: EnvoyBodyMode,
    trailers: HeaderSendMode,
}

impl SendModes {
    /// Without `options`, nothing is sent.
    fn new(options: Option<&ProcessingOptions>) -> SendModes {
        let send_if = |is_sent| if is_sent { HeaderSendMode::Send } else { HeaderSendMode::Skip };
        let body = match options.and_then(|options| options.body) {
            None => EnvoyBodyMode::None,
            Some(BodySendMode::Streamed) => EnvoyBodyMode::Streamed,
            Some(BodySendMode::Buffered) => EnvoyBodyMode::Buffered,
            Some(BodySendMode::BufferedPartial) => EnvoyBodyMode::BufferedPartial,
            Some(BodySendMode::FullDuplexStreamed) => EnvoyBodyMode::FullDuplexStreamed,
        };

        // Envoy requires trailers to be sent with a full-duplex body.
        SendModes {
            headers: send_if(options.is_some()),
            body,
            trailers: send_if(body == EnvoyBodyMode::FullDuplexStreamed),
        }
    }
}

/// The namespaces of the dynamic metadata that a processor may read and write.
fn metadata_options(processor: &ExternalProcessor) -> MetadataOptions {
    MetadataOptions {
        forwarding_namespaces: Some(untyped_namespaces(&processor.accessible_namespaces)),
        receiving_namespaces: Some(untyped_namespaces(&processor.writable_namespaces)),
        ..MetadataOptions::default()
    }
}

fn untyped_namespaces(names: &[impl ToString]) -> MetadataNamespaces {
    MetadataNamespaces { untyped: names.iter().map(ToString::to_string).collect(), typed: Vec::new() }
}

/// Whether a processor may set Content-Length. That is allowed only if the processor can change a buffered body, because
/// Envoy then requires it to correct the length. With `allow_mode_override`, it can ask for a buffered body at any time.
///
/// Envoy has one set of mutation rules for requests and responses, so the result applies to both.
fn may_set_length(processor: &ExternalProcessor) -> bool {
    let mut directions = [&processor.request, &processor.response].into_iter().flatten();
    processor.allow_mode_override || directions.any(|options| options.body == Some(BodySendMode::Buffered))
}

/// The headers that a processor may not change. Envoy's defaults also protect the host, the method and `x-envoy-*`.
fn mutation_rules(processor: &ExternalProcessor) -> HeaderMutationRules {
    let length_alternative = if may_set_length(processor) { "" } else { "|content-length" };
    HeaderMutationRules {
        disallow_expression: Some(regex(format!("{INTERNAL_PREFIX}.*|{HOP_BY_HOP}{length_alternative}"))),
        ..HeaderMutationRules::default()
    }
}
