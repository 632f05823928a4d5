//! The headers, such as `X-Forwarded-*`, that tell a backend about the client and the URL that it requested. They depend
//! on how far the ConfigMap trusts a load balancer in front: `use-forwarded-headers`, `use-proxy-protocol` and
//! `enable-real-ip`.
//!
//! The listener determines the client's address and scheme: see [`gateway_defaults`](mod@super::gateway_defaults). This
//! module builds the remaining settings, which are part of each rule.

use std::sync::{Arc, LazyLock};

use portcullis_api::ingress::{Annotation, ConfigKey};
use portcullis_model::{
    Filter, ForwardedHost, Forwarding, HeaderModifier, HeaderName, ProxyHeaders, Template, TemplatePart,
};

use super::gateway_defaults::DefaultsOf;
use super::headers::{HeaderSettings, fixed};
use super::reader::{AnnotationReader, config_field};

/// The request headers that tell a backend that the client was not asked for a certificate.
const WITHOUT_CERTIFICATE: [(&str, &str); 4] = [
    ("ssl-client-verify", "NONE"),
    ("ssl-client-subject-dn", ""),
    ("ssl-client-issuer-dn", ""),
    ("ssl-client-cert", ""),
];

/// The settings for all those rules of an Ingress that forward requests to a backend.
pub(super) struct ForwardingSettings {
    pub(super) option: Forwarding,
    /// The filter that removes the `Server` header from the backend's responses.
    pub(super) hides_server: Option<Filter>,
}

impl ForwardingSettings {
    pub(super) fn read(reader: &mut AnnotationReader<'_>, headers: &HeaderSettings) -> ForwardingSettings {
        let trusts_headers = reader.is_on_in_config(ConfigKey::UseForwardedHeaders, false);
        let sets_host = headers.host.is_some()
            || headers.request.0.iter().any(|(name, _)| name.as_str() == "x-forwarded-host");

        // What becomes of a trusted `X-Forwarded-Host`: it replaces `Host`, unless the Ingress sets either header itself.
        let host = if !trusts_headers {
            ForwardedHost::Ignored
        } else if sets_host {
            ForwardedHost::Kept
        } else {
            ForwardedHost::ReplacesHost
        };

        let option = Forwarding {
            host,
            keeps_port: trusts_headers,
            uses_proxy_port: reader.is_on_in_config(ConfigKey::UseProxyProtocol, false),
            keeps_underscores: reader.is_on_in_config(ConfigKey::EnableUnderscoresInHeaders, false),
        };
        if option.uses_proxy_port {
            report_redirect_loop(reader);
        }
        ForwardingSettings { option, hides_server: hides_server(reader) }
    }
}

/// The filter that removes the backend's `Server` header, unless the ConfigMap allows that header.
fn hides_server(reader: &mut AnnotationReader<'_>) -> Option<Filter> {
    if reader.is_on_in_config(ConfigKey::AllowBackendServerHeader, false) {
        return None;
    }
    let remove = vec![HeaderName::new("server")?];
    Some(Filter::ResponseHeaders(HeaderModifier { remove, ..HeaderModifier::default() }))
}

/// Warns if `force-ssl-redirect` may loop with `use-proxy-protocol`.
///
/// Behind a load balancer that terminates TLS, only port 443 in the PROXY header shows that the client used HTTPS. The
/// listener has to be set up to read that port, which the key alone does not do. Otherwise every request seems to be
/// plain HTTP, and is redirected again.
fn report_redirect_loop(reader: &mut AnnotationReader<'_>) {
    let defaults = reader.validator.view.get(&DefaultsOf(reader.class.gateway.clone()));
    let detects_scheme = defaults.as_deref().is_some_and(|defaults| defaults.client.scheme.uses_proxy_port);
    if !detects_scheme && reader.is_on(Annotation::ForceSslRedirect, false) {
        let problem = "without portcullis.dev/configure-gateway or a ClientTrafficPolicy's forwardProtoConfig, port 443 in a \
                       PROXY header does not mean HTTPS, so force-ssl-redirect loops if the load balancer terminates TLS";
        reader.validator.partly_ignored(&config_field(ConfigKey::UseProxyProtocol), problem);
    }
}

/// Whether a load balancer may have terminated TLS for a request that arrives in plaintext.
pub(super) fn may_offload_tls(reader: &mut AnnotationReader<'_>) -> bool {
    reader.is_on_in_config(ConfigKey::UseForwardedHeaders, false)
        || reader.is_on_in_config(ConfigKey::UseProxyProtocol, false)
}

/// Whether `X-Forwarded-For` keeps the whole list of addresses, as the listener builds it. Otherwise it is overwritten
/// with the client's address alone.
pub(super) fn keeps_address_list(reader: &mut AnnotationReader<'_>) -> bool {
    reader.is_on_in_config(ConfigKey::UseForwardedHeaders, false)
        && reader.is_on_in_config(ConfigKey::ComputeFullForwardedFor, false)
}

/// The request headers that ingress-nginx sends to a backend. Those that the listener or the rule's [`Forwarding`] already
/// sets in the same way are left out.
pub(super) fn default_headers(reader: &mut AnnotationReader<'_>, is_tls: bool) -> Arc<ProxyHeaders> {
    static DEFAULTS: LazyLock<[Arc<ProxyHeaders>; 2]> = LazyLock::new(|| {
        ["80", "443"].map(|port| {
            Arc::new(fixed(&[
                ("x-real-ip", "$remote_addr"),
                ("x-forwarded-for", "$remote_addr"),
                ("x-forwarded-host", "$http_host"),
                ("x-forwarded-port", port),
                ("x-forwarded-scheme", "$scheme"),
                ("x-scheme", "$scheme"),
                // An empty value removes the header. CGI backends would take it for the `HTTP_PROXY` variable ("httpoxy").
                ("proxy", ""),
            ]))
        })
    });
    let [plaintext, tls] = &*DEFAULTS;
    let mut headers = Arc::clone(if is_tls { tls } else { plaintext });

    if reader.is_on_in_config(ConfigKey::UseForwardedHeaders, false) {
        remove_header(&mut headers, "x-forwarded-host");
    }
    if keeps_address_list(reader) {
        remove_header(&mut headers, "x-forwarded-for");
    }
    if may_offload_tls(reader) {
        remove_header(&mut headers, "x-forwarded-port");
    } else if reader.is_on_in_config(ConfigKey::EnableRealIp, false) {
        // `enable-real-ip` trusts the load balancer for the client's address, and not for the scheme. But the listener
        // believes both, so overwrite the scheme with that of the actual connection.
        let scheme = if is_tls { "https" } else { "http" };
        let names = ["x-forwarded-proto", "x-forwarded-scheme", "x-scheme"];
        for (name, value) in fixed(&names.map(|name| (name, scheme))).0 {
            Arc::make_mut(&mut headers).set(name, value);
        }
    }

    if reader.is_on_in_config(ConfigKey::ProxyAddOriginalUriHeader, false) {
        Arc::make_mut(&mut headers).0.extend(fixed(&[("x-original-uri", "$request_uri")]).0);
    }
    if let Some(source) = custom_address_header(reader)
        && let Some(name) = HeaderName::new("x-original-forwarded-for")
    {
        Arc::make_mut(&mut headers).set(name, Template(vec![TemplatePart::Header(source)]));
    }
    headers
}

fn remove_header(headers: &mut Arc<ProxyHeaders>, name: &str) {
    Arc::make_mut(headers).0.retain(|(other, _)| other.as_str() != name);
}

/// The header that `forwarded-for-header` names, unless that is the default `X-Forwarded-For`.
fn custom_address_header(reader: &AnnotationReader<'_>) -> Option<HeaderName> {
    let name = HeaderName::new(reader.class.config.get(ConfigKey::ForwardedForHeader)?)?;
    (name.as_str() != "x-forwarded-for").then_some(name)
}

/// Overwrites the client's `ssl-client-*` headers with values that say "no certificate", in the requests to the backend
/// and to the authentication service. If a filter already sets one of these headers, that value stays.
///
/// This is for a host that has `auth-tls-secret`, but does not ask clients for a certificate. Its services may trust
/// those headers, so a client must not be able to supply them.
pub(super) fn overwrite_certificate_headers(filters: &mut [Filter]) {
    for filter in filters {
        let headers = match filter {
            Filter::ProxyHeaders(headers) => Arc::make_mut(headers),
            Filter::ForwardAuth(auth) => &mut Arc::make_mut(auth).headers,
            _ => continue,
        };
        for (name, value) in fixed(&WITHOUT_CERTIFICATE).0 {
            if headers.0.iter().all(|(other, _)| *other != name) {
                headers.0.push((name, value));
            }
        }
    }
}
