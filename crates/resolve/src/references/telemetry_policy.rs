//! XTelemetryPolicy: tracing for a Gateway. It replaces the tracing of the Gateway's EnvoyProxy.
//!
//! An invalid policy leaves tracing as it was, and affects no traffic.
//!
//! Source: the `XTelemetryPolicy` field documentation.

use std::sync::Arc;

use portcullis_api::http_filter::Fraction;
use portcullis_api::references::BackendRef;
use portcullis_api::xtelemetry_policy::{
    AttributeSource, SpanAttribute, TelemetryMode, TraceCollector, TracingConfig, XTelemetryPolicySpec,
};
use portcullis_api::{FieldPath, Kind, Object, ObjectKey};
use portcullis_model::{
    ClusterKey, FormatString, Sampler, SamplingFraction, SpanNames, Tag, Tracer, Tracing,
};

use crate::base::route_kinds::RouteProtocol;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::backends;
use crate::references::policy_targets::{Target, winner};

/// The attributes of OpenTelemetry's semantic conventions that a policy can add to a span, each with the Envoy format
/// string (command operator) that yields its value.
const STANDARD_ATTRIBUTES: [(&str, &str); 9] = [
    ("client.address", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"),
    ("client.port", "%DOWNSTREAM_REMOTE_PORT%"),
    ("http.request.body.size", "%BYTES_RECEIVED%"),
    ("http.request.method", "%REQ(:METHOD)%"),
    ("http.response.body.size", "%BYTES_SENT%"),
    ("http.response.status_code", "%RESPONSE_CODE%"),
    ("server.address", "%REQ(:AUTHORITY)%"),
    ("url.scheme", "%REQ(:SCHEME)%"),
    ("user_agent.original", "%REQ(USER-AGENT)%"),
];

/// What a policy does to the tracing of a Gateway.
pub(crate) enum TracingOverride {
    Disable,
    Replace(Box<Tracing>),
}

/// Returns the effect of the policy that wins on a Gateway. Returns `None` if there is no policy, or if it is invalid
/// or leaves tracing to the implementation.
pub(crate) fn tracing_override(view: &View<'_>, gateway: &ObjectKey) -> Option<TracingOverride> {
    let policy = winner(view, Kind::XTelemetryPolicy, Target::new(gateway.clone(), None))?;
    let mut validator = Validator::new(view);
    let tracing = resolve(&mut validator, &policy, gateway)?;
    if validator.has_errors() { None } else { Some(tracing) }
}

/// Converts the policy `key` for a Gateway. The result may be used only if `validator` has no errors afterwards.
pub(crate) fn resolve(
    validator: &mut Validator<'_>,
    key: &ObjectKey,
    gateway: &ObjectKey,
) -> Option<TracingOverride> {
    let Some(Object::XTelemetryPolicy(policy)) = validator.view.object(key) else { return None };
    let XTelemetryPolicySpec { target_refs: _, tracing } = &policy.spec;
    let source = tracing.as_ref()?;
    let path = FieldPath::of("spec").field("tracing");
    match &source.mode {
        TelemetryMode::Enabled => {}
        TelemetryMode::Disabled => return Some(TracingOverride::Disable),
        TelemetryMode::ImplementationDefault => return None,
        TelemetryMode::Other(other) => return validator.unknown(&path.field("mode"), other),
    }

    let provider = validator.required(&path.field("provider"), source.provider.as_ref())?;
    let headers =
        validator.each(&path.fields("provider.headers"), &provider.headers, |validator, path, header| {
            let name = validator.header_name(path, header.name.as_str())?;
            if name.is_hop_by_hop_or_framing() || name.as_str() == "host" {
                return validator.invalid(path, format_args!("only the proxy sets {}", name.as_str()));
            }
            validator.header_value(path, header.value.as_str())?;
            Some((name, Arc::from(header.value.as_str().trim_ascii())))
        });

    let sampling = sampling(validator, &path, source)?;

    // The name is literal text, so a `%` in it must not start an operator.
    let span_name =
        source.span_name.as_ref().and_then(|name| FormatString::new(&name.as_str().replace('%', "%%")).ok());

    Some(TracingOverride::Replace(Box::new(Tracing {
        collector: collector(validator, &path.fields("provider.backendRef"), key, provider)?,
        tracer: Tracer::OpenTelemetry {
            headers,
            attributes: std::collections::BTreeMap::new(),
            sampler: sampling.sampler,
        },
        service_name: source.service_name.as_ref().map_or_else(
            || format!("{}.{}", gateway.name, gateway.namespace).into(),
            |name| name.as_str().into(),
        ),
        client_share: SamplingFraction::NONE,
        random_share: sampling.random,
        overall_share: sampling.overall,
        tags: validator.each(&path.field("attributes"), &source.attributes, tag).into_iter().collect(),
        span_names: span_name.map(|name| SpanNames { request: name.clone(), attempt: name }),
    })))
}

/// Resolves the backend that traces are sent to. Reports an error if it cannot be used.
fn collector(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    policy: &ObjectKey,
    provider: &TraceCollector,
) -> Option<ClusterKey> {
    let source = provider.backend_ref.clone();
    let reference = BackendRef {
        group: source.group,
        kind: source.kind,
        name: source.name,
        namespace: source.namespace,
        port: source.port,
        weight: 1,
    };
    let (_, cluster) = backends::resolve_as(validator.view, policy, &reference, RouteProtocol::Grpc);
    match cluster {
        Ok(cluster) => Some(cluster),
        Err(error) => validator.invalid(path, error.message),
    }
}

/// The sampling settings of [`Tracing`].
struct Sampling {
    /// The share of requests without a sampling decision that start a trace.
    random: SamplingFraction,
    /// The share of all traces that is kept, whoever started them.
    overall: SamplingFraction,
    /// OpenTelemetry's own sampler, which is needed only to ignore the parent's decision.
    sampler: Option<Sampler>,
}

/// Converts `samplingRate` and `parentBasedSampling`. Returns `None` after reporting an invalid rate.
fn sampling(validator: &mut Validator<'_>, path: &FieldPath, source: &TracingConfig) -> Option<Sampling> {
    let new_trace_rate = fraction(validator, &path.field("samplingRate"), source.sampling_rate.as_ref())?;
    let parent = source.parent_based_sampling.as_ref();
    if parent.is_some_and(|parent| parent.mode == TelemetryMode::Disabled) {
        // The *parent* is the span of the client, which may carry a sampling decision. That decision is to be ignored. So
        // every request is passed to the tracer, and the tracer's own sampler applies the rate.
        let sampler = Some(Sampler::ByTraceId(new_trace_rate));
        return Some(Sampling { random: SamplingFraction::ALL, overall: SamplingFraction::ALL, sampler });
    }

    let parent_rate = parent.and_then(|parent| parent.sampling_rate.as_ref());
    let overall = fraction(validator, &path.fields("parentBasedSampling.samplingRate"), parent_rate)?;
    if overall == SamplingFraction::ALL {
        return Some(Sampling { random: new_trace_rate, overall, sampler: None });
    }

    // The proxy applies `overall` to every trace, including the new ones that it starts itself. For a share of
    // `new_trace_rate` to remain after that, it must start `new_trace_rate / overall` of them. It cannot start more
    // than 100%, so `overall` caps the rate.
    if new_trace_rate.percent() > overall.percent() {
        validator.ignored(&path.field("samplingRate"), "it is capped by parentBasedSampling.samplingRate");
    }
    const MILLION: u32 = 1_000_000;
    let millionths = (new_trace_rate.percent() / overall.percent()).min(1.0) * f64::from(MILLION);
    Some(Sampling { random: SamplingFraction::new(millionths as u32, MILLION)?, overall, sampler: None })
}

/// Converts a sampling rate, which is 100% if it is absent. Returns `None` after reporting an invalid one.
fn fraction(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: Option<&Fraction>,
) -> Option<SamplingFraction> {
    let Some(source) = source else { return Some(SamplingFraction::ALL) };
    SamplingFraction::new(source.numerator, source.denominator)
        .or_else(|| validator.invalid(path, "it must be between 0 and 1"))
}

/// Converts a span attribute to its name and the source of its value.
fn tag(validator: &mut Validator<'_>, path: &FieldPath, source: &SpanAttribute) -> Option<(Arc<str>, Tag)> {
    let value = match &source.source_type {
        AttributeSource::Literal => {
            Tag::Literal(validator.required(&path.field("literalValue"), source.literal_value.clone())?)
        }
        AttributeSource::Header => {
            let path = path.field("headerName");
            let name = validator.required(&path, source.header_name.as_ref())?;
            let value_if_absent = Arc::default();
            Tag::Header(validator.header_name(&path, name.as_str())?, value_if_absent)
        }
        AttributeSource::Attribute => {
            let path = path.field("attributeKey");
            let key = validator.required(&path, source.attribute_key.as_ref())?.as_str();
            let Some((_, operator)) = STANDARD_ATTRIBUTES.iter().find(|(name, _)| *name == key) else {
                let supported = STANDARD_ATTRIBUTES.map(|(name, _)| name).join(", ");
                validator.ignored(&path, format_args!("the supported attributes are {supported}"));
                return None;
            };
            Tag::Formatted(validator.format_string(&path, operator)?)
        }
        AttributeSource::Other(other) => return validator.unknown(&path.field("sourceType"), other),
    };
    Some((source.name.as_str().into(), value))
}
