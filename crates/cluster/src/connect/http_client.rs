//! The connections to the API server, direct or through a proxy.
//!
//! kube's own client is not used, because it would resolve names with the C library's `getaddrinfo`. This client uses our own
//! resolver, `portcullis_dns`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt;
use http::{HeaderValue, Uri};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, ConfigExt};
use kube::{Client, Config};
use percent_encoding::percent_decode_str;
use tower::{BoxError, Service, ServiceBuilder};

use crate::limits::{TCP_KEEPALIVE_IDLE, TCP_KEEPALIVE_INTERVAL, TCP_KEEPALIVE_RETRIES};

/// Creates a bare client with its own connection pool. The module `transport` wraps it to add changing credentials, retries and
/// response timeouts.
pub(super) fn new(config: &Config) -> Result<Client, kube::Error> {
    // kube uses the process's default crypto provider. Installing one fails only if there is one already.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();

    let resolver = tower::service_fn(|name: Name| {
        // The port 0 is a placeholder. The connector replaces it with the port of the URL.
        async move { portcullis_dns::lookup_host(name.as_str(), 0).await.map(Vec::into_iter) }.boxed()
    });
    let mut tcp = HttpConnector::new_with_resolver(resolver);

    // Without this, the TCP connector would reject `https` URLs. TLS is added on top of it later.
    tcp.enforce_http(false);
    tcp.set_connect_timeout(config.connect_timeout);
    tcp.set_keepalive(Some(TCP_KEEPALIVE_IDLE));
    tcp.set_keepalive_interval(Some(TCP_KEEPALIVE_INTERVAL));
    tcp.set_keepalive_retries(Some(TCP_KEEPALIVE_RETRIES));

    let Some(proxy) = &config.proxy_url else { return client_over(tcp, config) };
    if proxy.scheme_str() == Some("socks5") {
        return client_over(SocksV5::new(proxy.clone(), tcp), config);
    }

    // The connection to the proxy uses TLS only if the proxy's URL is an https one.
    let to_proxy = config.rustls_https_connector_with_connector(tcp)?;
    let mut tunnel = Tunnel::new(proxy.clone(), to_proxy);
    if let Some(credentials) = proxy_authorization(proxy) {
        tunnel = tunnel.with_auth(credentials);
    }
    client_over(tunnel, config)
}

/// A client whose connections are made by `connector`, with TLS and the configuration's static credentials on top.
fn client_over<C>(connector: C, config: &Config) -> Result<Client, kube::Error>
where
    C: Service<Uri, Future: Send, Error: Into<BoxError>> + Clone + Send + Sync + 'static,
    C::Response: Connection + hyper::rt::Read + hyper::rt::Write + Send + Unpin,
{
    let connector = config.rustls_https_connector_with_connector(connector)?;
    let pool = legacy::Client::builder(TokioExecutor::new()).build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(pool);
    Ok(Client::new(service, &config.default_namespace))
}

/// The `Proxy-Authorization` for the user and password in a proxy's URL (RFC 7617 §2).
fn proxy_authorization(proxy: &Uri) -> Option<HeaderValue> {
    let (userinfo, _) = proxy.authority()?.as_str().rsplit_once('@')?;
    let credentials: Vec<u8> = percent_decode_str(userinfo).collect();
    format!("Basic {}", STANDARD.encode(credentials)).parse().ok()
}
