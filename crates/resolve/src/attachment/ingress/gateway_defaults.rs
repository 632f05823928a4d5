//! The keys of ingress-nginx's ConfigMap that configure listeners. They become defaults for a Gateway's listeners.
//!
//! These keys would also affect the Gateway's routes that are not Ingresses. So they apply only if the IngressClass opts
//! in with `portcullis.dev/configure-gateway`.

use std::sync::Arc;
use std::time::Duration;

use ipnet::{IpNet, Ipv4Net};
use portcullis_api::ingress::{ConfigKey, snippet};
use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    AccessLog, ClientIpSource, ClientNetworks, ClientOptions, HeaderName, ProxyProtocolMode, TlsVersion,
    Tracing,
};

use super::access::parse_network;
use super::class::ClassOf;
use super::config::NginxConfig;
use super::reader::config_field;
use super::{log_format, tracing};
use crate::attachment::listeners::DeclaredListeners;
use crate::base::engine::Capability;
use crate::base::memo::Query;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::envoy_proxy::SettingsOf;

/// The keys that say that clients connect through a load balancer.
pub(super) const CLIENT_ADDRESS_KEYS: [ConfigKey; 3] =
    [ConfigKey::UseProxyProtocol, ConfigKey::UseForwardedHeaders, ConfigKey::EnableRealIp];

/// The argument with which nginx's `real_ip_header` selects the PROXY protocol header instead of an HTTP header.
pub(super) const PROXY_PROTOCOL: &str = "proxy_protocol";

/// The settings that the ConfigMap gives the listeners of a Gateway.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct GatewayDefaults {
    /// The client options of listeners without a ClientTrafficPolicy. A listener with such a policy takes only the options
    /// about the PROXY header from here.
    pub(crate) client: Arc<ClientOptions>,
    pub(crate) min_version: TlsVersion,
    /// The access logs of a Gateway whose EnvoyProxy has none.
    pub(crate) access_logs: Arc<[AccessLog]>,
    /// The tracing of a Gateway whose EnvoyProxy has none.
    pub(crate) tracing: Option<Tracing>,
}

/// The defaults for the listener that `owner` declares at `index`. `None` unless `owner` is a Gateway with defaults, and
/// the listener accepts Ingresses.
pub(crate) fn gateway_defaults(
    view: &View<'_>,
    owner: &ObjectKey,
    index: usize,
) -> Option<Arc<GatewayDefaults>> {
    if owner.kind != Kind::Gateway {
        return None;
    }
    let defaults = Option::clone(&view.get(&DefaultsOf(owner.clone())))?;
    let listeners = view.get(&DeclaredListeners { owner: owner.clone() });
    if listeners.get(index)?.accepts_ingresses { Some(defaults) } else { None }
}

/// The tracing that the ConfigMap gives the listener with this index. `None` if the Gateway has its own.
pub(crate) fn default_tracing(view: &View<'_>, owner: &ObjectKey, index: usize) -> Option<Tracing> {
    let tracing = gateway_defaults(view, owner, index)?.tracing.clone()?;
    let settings = view.get(&SettingsOf { gateway: owner.clone() });
    if settings.listener_options.tracing.is_some() { None } else { Some(tracing) }
}

/// Query: the defaults of a Gateway, from the first of its classes that has any.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct DefaultsOf(pub(super) ObjectKey);

impl Query for DefaultsOf {
    type Value = Option<Arc<GatewayDefaults>>;

    fn compute(&self, view: &View<'_>) -> Self::Value {
        for key in view.attached(Kind::IngressClass, &self.0) {
            if let Some(class) = &*view.get(&ClassOf { key })
                && class.defaults.is_some()
            {
                return class.defaults.clone();
            }
        }
        None
    }
}

impl GatewayDefaults {
    pub(super) fn read(validator: &mut Validator<'_>, config: &NginxConfig) -> GatewayDefaults {
        let mut client = ClientOptions::default();
        configure_connection_limits(validator, config, &mut client);
        configure_client_detection(validator, config, &mut client);

        let mut log = None;
        if let Some(format) = config.get(ConfigKey::LogFormatUpstream)
            && !config.is_on(ConfigKey::DisableAccessLog)
        {
            let has_all_variables = validator.view.engine().has(Capability::AllNginxVariables);
            let mut warn = |problem: &str| report(validator, ConfigKey::LogFormatUpstream, problem);
            log = log_format::access_log(format, has_all_variables, &mut warn);
        }

        let min_version = if requires_tls13(config) { TlsVersion::V1_3 } else { TlsVersion::V1_0 };
        GatewayDefaults {
            client: Arc::new(client),
            min_version,
            access_logs: log.into_iter().collect(),
            tracing: tracing::for_listeners(validator, config),
        }
    }

    /// Whether the client's address is taken from `source`, which is a header's name or `proxy_protocol`.
    pub(super) fn takes_client_address_from(&self, source: &str) -> bool {
        if source.eq_ignore_ascii_case(PROXY_PROTOCOL) {
            return self.client.socket.proxy_protocol.is_some();
        }
        self.client.client_ip.source.header_name().is_some_and(|header| header.eq_ignore_ascii_case(source))
    }

    /// Whether the client's address is taken from a load balancer.
    pub(super) fn detects_client_address(&self) -> bool {
        self.client.socket.proxy_protocol.is_some() || self.client.client_ip.source != ClientIpSource::Peer
    }
}

/// Warns about a key. `problem` continues a sentence that begins with "it".
fn report(validator: &mut Validator<'_>, key: ConfigKey, problem: &str) {
    validator.partly_ignored(&config_field(key), format_args!("it {problem}"));
}

/// The number under a key. `None` if it is absent, or after reporting that it is not a number.
fn number(validator: &mut Validator<'_>, config: &NginxConfig, key: ConfigKey) -> Option<u32> {
    let number = config.get(key)?.parse().ok();
    if number.is_none() {
        report(validator, key, "has no effect: it is not a number");
    }
    number
}

/// Sets the timeouts of client connections, and how many requests each may have.
fn configure_connection_limits(
    validator: &mut Validator<'_>,
    config: &NginxConfig,
    client: &mut ClientOptions,
) {
    let timeout = |seconds: u32| (seconds > 0).then(|| Duration::from_secs(seconds.into()));
    let keep_alive = number(validator, config, ConfigKey::KeepAlive);
    client.timeouts.http_idle = keep_alive.and_then(timeout);
    client.timeouts.request_head =
        number(validator, config, ConfigKey::ClientHeaderTimeout).and_then(timeout);

    // In nginx, a keep-alive timeout of 0 turns keep-alive off.
    client.connection.max_requests = if keep_alive == Some(0) {
        Some(1)
    } else {
        number(validator, config, ConfigKey::KeepAliveRequests).map(|count| count.max(1))
    };
}

/// Sets where the listener finds the client's address and scheme.
///
/// With both `use-proxy-protocol` and `use-forwarded-headers`, there are two hops in front of us. The PROXY header gives
/// the address of an HTTP proxy, and that proxy's HTTP headers give the address of the client. The exception is
/// `real_ip_header proxy_protocol` in the ConfigMap's `server-snippet`: the HTTP headers are then not read.
fn configure_client_detection(
    validator: &mut Validator<'_>,
    config: &NginxConfig,
    client: &mut ClientOptions,
) {
    let has_proxy_header = config.is_on(ConfigKey::UseProxyProtocol);
    let trusts_headers = config.is_on(ConfigKey::UseForwardedHeaders);
    let reads_header = if has_proxy_header {
        trusts_headers && real_ip_header(config).is_none_or(|name| name.as_str() != PROXY_PROTOCOL)
    } else {
        trusts_headers || config.is_on(ConfigKey::EnableRealIp)
    };

    if has_proxy_header {
        client.socket.proxy_protocol = Some(ProxyProtocolMode::Required);
        client.proxy_protocol_peers = proxy_protocol_peers(validator, config).map(Arc::new);
        client.scheme.uses_proxy_port = true;
    }
    if reads_header {
        match client_ip_source(config, validator.view.engine().has(Capability::TrustedCustomHeader)) {
            Ok(source) => {
                client.client_ip.source = source;
                client.scheme.trusts_any_peer = trusts_headers;
            }
            Err(problem) => report(validator, ConfigKey::ProxyRealIpCidr, problem),
        }
    }
}

/// Whether `ssl-protocols` is set and leaves out TLS 1.2.
pub(super) fn requires_tls13(config: &NginxConfig) -> bool {
    config.get(ConfigKey::SslProtocols).is_some_and(|versions| !versions.contains("TLSv1.2"))
}

/// The load balancer's networks, by default `0.0.0.0/0` as in ingress-nginx. `None` if an entry is invalid.
pub(super) fn trusted_networks(config: &NginxConfig) -> Option<Vec<IpNet>> {
    let entries = config.get(ConfigKey::ProxyRealIpCidr).unwrap_or("0.0.0.0/0").split(',');
    entries.map(str::trim).filter(|entry| !entry.is_empty()).map(parse_network).collect()
}

/// The peers whose PROXY header is trusted. `None` means all peers, which is what the default `0.0.0.0/0` stands for.
///
/// If `proxy-real-ip-cidr` is unusable, the result is an empty list, so no peer is trusted. That is an error and not a
/// warning, because all requests would seem to come from the load balancer, and allow and deny lists would check the
/// wrong address.
fn proxy_protocol_peers(validator: &mut Validator<'_>, config: &NginxConfig) -> Option<ClientNetworks> {
    let networks = trusted_networks(config).unwrap_or_default();
    if networks.is_empty() {
        let problem = "it is not a list of CIDRs, so no PROXY header is trusted";
        validator.invalid::<()>(&config_field(ConfigKey::ProxyRealIpCidr), problem);
    }
    let all_of_ipv4 = IpNet::V4(Ipv4Net::default());
    if networks.contains(&all_of_ipv4) { None } else { Some(networks.into()) }
}

/// Which header a listener takes the client's address from, and which peers it trusts to set that header. The error
/// continues the sentence "`proxy-real-ip-cidr` ...", and says why no header is trusted.
///
/// `supports_trusted_header` is whether the engine can trust a custom header from some peers only.
fn client_ip_source(
    config: &NginxConfig,
    supports_trusted_header: bool,
) -> Result<ClientIpSource, &'static str> {
    let networks = trusted_networks(config).ok_or("is not a list of CIDRs, so no header is trusted")?;
    let header =
        real_ip_header(config).or_else(|| HeaderName::new(config.get(ConfigKey::ForwardedForHeader)?));
    match header.filter(|name| name.as_str() != "x-forwarded-for") {
        None => Ok(ClientIpSource::TrustedCidrs(networks)),
        // A `/0` network trusts every peer. The header then need not be limited to some peers, so any engine can read it.
        Some(name) if networks.iter().any(|network| network.prefix_len() == 0) => {
            Ok(ClientIpSource::Header { name, fail_closed: false })
        }
        Some(name) if supports_trusted_header => Ok(ClientIpSource::TrustedHeader { name, networks }),
        Some(_) => Err(
            "cannot be combined with forwarded-for-header on Envoy, so no header is trusted: remove that key if the load balancer appends to X-Forwarded-For too, as Cloudflare does",
        ),
    }
}

/// The header that the ConfigMap's `server-snippet` names for all hosts.
fn real_ip_header(config: &NginxConfig) -> Option<HeaderName> {
    let directives = snippet::parse(config.get(ConfigKey::ServerSnippet)?).ok()?;
    directives.iter().find_map(|directive| match &*directive.words {
        [name, header] if name == "real_ip_header" => HeaderName::new(header),
        _ => None,
    })
}
