//! The annotations about how a request is sent to its backend: timeouts, retries, buffering and mirrors.

use std::time::Duration;

use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{Filter, IngressProxying, Mirror, MirrorShare, ResendPolicy, Retry, RetryOptions};

use super::backends::seconds;
use super::reader::AnnotationReader;
use super::snippets::Snippet;
use crate::base::engine::Capability;
use crate::references::backends::ServiceCluster;

/// The default of `proxy-read-timeout`, `proxy-send-timeout` and `client-body-timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
const DEFAULT_TRIES: u32 = 3;
const DEFAULT_RETRY_CONDITIONS: &str = "error timeout";
/// The statuses for which nginx has a retry condition.
const RETRIABLE_STATUSES: [u16; 7] = [403, 404, 429, 500, 502, 503, 504];

pub(super) struct ProxySettings {
    pub(super) proxying: IngressProxying,
    /// The longest of nginx's read, send and client body timeouts. It applies to the client and to upgraded connections.
    ///
    /// A proxy of an older version does not know `proxying`, and applies only this timeout. Taking the longest means that
    /// such a proxy never times out earlier than nginx would.
    pub(super) idle_timeout: Duration,
    pub(super) retry: Retry,
}

impl ProxySettings {
    /// Reads the annotations about proxying. `location` holds the settings of the Ingress's paths, of which only the limit on
    /// request bodies is needed.
    pub(super) fn read(reader: &mut AnnotationReader<'_>, location: &Snippet) -> ProxySettings {
        let read_timeout = seconds(reader, Annotation::ProxyReadTimeout).unwrap_or(DEFAULT_TIMEOUT);
        let send_timeout = seconds(reader, Annotation::ProxySendTimeout).unwrap_or(DEFAULT_TIMEOUT);
        let client_timeout = reader
            .configured_number(ConfigKey::ClientBodyTimeout, 1..=u32::MAX)
            .map_or(DEFAULT_TIMEOUT, |seconds| Duration::from_secs(seconds.into()));

        let mirrors_bodies =
            reader.get(Annotation::MirrorRequestBody).is_none_or(|value| value.text != "off");
        let buffers_bodies = buffers_bodies(reader, location);
        ProxySettings {
            proxying: IngressProxying { read_timeout, send_timeout, buffers_bodies, mirrors_bodies },
            idle_timeout: read_timeout.max(send_timeout).max(client_timeout),
            retry: retry(reader),
        }
    }
}

/// Whether a request's body is received in full before it goes to the backend, which `proxy-request-buffering` turns on
/// by default. Warns if the engine cannot do that.
fn buffers_bodies(reader: &mut AnnotationReader<'_>, location: &Snippet) -> bool {
    if let Some(value) = reader.inherited(Annotation::ProxyRequestBuffering) {
        match value.text {
            "off" => return false,
            "on" => {}
            _ => reader.validator.ignored(&value.path, "it is neither on nor off"),
        }
    }

    // nginx never buffers requests to a gRPC backend, whatever the request's Content-Type.
    let protocol = reader.ingress.value_of(Annotation::BackendProtocol).unwrap_or_default();
    if ["GRPC", "GRPCS"].iter().any(|grpc| protocol.eq_ignore_ascii_case(grpc)) {
        return false;
    }

    // Envoy rejects a body that outgrows its buffer, even if the Ingress allows that size. So on Envoy we buffer only if
    // the body limit guarantees that every body fits.
    let buffered_sizes = 1..=u64::from(IngressProxying::MAX_BUFFER_BYTES);
    let always_fits = location.body_limit.is_some_and(|limit| buffered_sizes.contains(&limit));
    if always_fits || reader.validator.view.engine().has(Capability::BodySpooling) {
        return true;
    }
    if let Some(limit) = reader.inherited(Annotation::ProxyBodySize) {
        let problem = "with Envoy and a limit above 8m, a body without a Content-Length reaches the backend without one, \
                       and some servers read that as empty. If this one does not, set proxy-request-buffering: \"off\"";
        reader.validator.partly_ignored(&limit.path, problem);
    }
    false
}

/// The retries that `proxy-next-upstream` asks for. Failed connections are retried unless the conditions are `off`.
fn retry(reader: &mut AnnotationReader<'_>) -> Retry {
    // In nginx, 0 tries means one for every endpoint. The number of endpoints is not known here, so 0 is not accepted.
    let tries = reader.number(Annotation::ProxyNextUpstreamTries, 1..=Retry::MAX_ATTEMPTS);
    let conditions = reader.inherited(Annotation::ProxyNextUpstream);
    let conditions = conditions.map_or(DEFAULT_RETRY_CONDITIONS, |value| value.text);
    let has_condition = |condition: &str| conditions.split_whitespace().any(|word| word == condition);
    // nginx counts the first try, and the model only the retries.
    let attempts = if has_condition("off") { 0 } else { tries.unwrap_or(DEFAULT_TRIES) - 1 };

    let statuses = RETRIABLE_STATUSES.into_iter().filter(|status| has_condition(&format!("http_{status}")));
    let mut resend = ResendPolicy {
        after_reset: has_condition("error"),
        after_timeout: has_condition("timeout"),
        codes: statuses.collect(),
        any_method: has_condition("non_idempotent"),
    };

    // `resend.codes` is needed only to limit retries to idempotent methods. If every method is retried, the statuses move to
    // `Retry::codes`, which proxies of older versions understand too.
    let codes = if resend.any_method { std::mem::take(&mut resend.codes) } else { Vec::new() };
    let options = RetryOptions { resend: (attempts > 0).then_some(resend), ..RetryOptions::default() };
    Retry { codes, attempts, backoff: Retry::DEFAULT_BACKOFF, options }
}

/// The filter for `mirror-target`. `None` if the annotation is absent, or after reporting why it cannot be used.
pub(super) fn mirror(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    let value = reader.get(Annotation::MirrorTarget)?;
    let withholds_body = reader.ingress.value_of(Annotation::MirrorRequestBody) == Some("off");
    if withholds_body && !reader.validator.view.engine().has(Capability::MirrorWithoutBody) {
        return reader.ignored(&value, "Envoy cannot mirror a request without its body");
    }

    let Some(url) = mirror_base_url(value.text) else {
        return reader.ignored(&value, "it must be a scheme and a host, followed by $request_uri");
    };
    let ServiceCluster { cluster, origin, port, .. } =
        ServiceCluster::from_url(&mut reader.validator, &value.path, url)?;
    Some(Filter::Mirror(Mirror { host: None, origin, port, cluster, share: MirrorShare::ALL }))
}

/// The scheme and authority of a mirror's target. `None` unless `$request_uri` is all that follows them.
fn mirror_base_url(target: &str) -> Option<&str> {
    let url = target.strip_suffix("$request_uri")?.trim_end_matches('/');
    // The two slashes are those of `://`.
    let is_bare = url.matches('/').count() == 2 && !url.contains(['$', '?']);
    is_bare.then_some(url)
}
