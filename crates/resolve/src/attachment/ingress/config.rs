//! Access to the entries of the ConfigMap that holds ingress-nginx's global settings.

use std::collections::BTreeMap;

use portcullis_api::ingress::ConfigKey;
use portcullis_api::k8s_openapi::api::core::v1::ConfigMap;

use super::reader::parse_flag;

/// The keys of ingress-nginx 1.15 for which we have no [`ConfigKey`], separated by spaces. They are listed so that a
/// warning can tell an unsupported key from one that does not exist.
const UNSUPPORTED_KEYS: &str = "\
    access-log-params access-log-path allow-cross-namespace-resources app-root bind-address-ipv4 bind-address-ipv6 \
    debug-connections default-type disable-http-access-log disable-ipv6 disable-proxy-intercept-errors \
    disable-stream-access-log enable-access-log-for-default-backend enable-aio-write enable-auth-access-log \
    enable-serial-reloads enable-syslog error-log-path forwarded-for-proxy-protocol-header forwarded-host-header \
    geoip2-autoreload-in-minutes global-auth-always-set-cookie global-auth-cache-duration global-auth-cache-key \
    global-external-auth grpc-buffer-size-kb gzip-disable http-access-log-path http2-max-concurrent-streams \
    http2-max-field-size http2-max-header-size http2-max-requests ignore-invalid-headers limit-conn-zone-variable \
    limit-rate limit-rate-after log-format-escape-none log-format-stream lua-shared-dicts \
    nginx-status-ipv4-whitelist nginx-status-ipv6-whitelist proxy-http-version proxy-next-upstream-timeout \
    proxy-protocol-header-timeout proxy-ssl-location-only proxy-stream-next-upstream \
    proxy-stream-next-upstream-timeout proxy-stream-next-upstream-tries proxy-stream-responses \
    proxy-stream-timeout relative-redirects retry-non-idempotent skip-access-log-urls ssl-dh-param ssl-ecdh-curve \
    ssl-reject-handshake ssl-session-cache ssl-session-ticket-key ssl-session-tickets ssl-session-timeout \
    stream-access-log-path syslog-host syslog-port upstream-hash-by upstream-hash-by-subset \
    upstream-hash-by-subset-size use-port-in-redirects";

/// Whether ingress-nginx would read `name`, a key that is unknown to us. That includes a key that we support, if it is
/// written in a different case, such as `Use-Gzip`: ingress-nginx ignores the case of most keys.
pub(super) fn is_known_to_ingress_nginx(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    UNSUPPORTED_KEYS.split(' ').any(|known| known == name) || ConfigKey::from_name(&name).is_some()
}

/// The entries of the ConfigMap that are not empty, without the spaces around their values.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct NginxConfig(BTreeMap<String, String>);

impl NginxConfig {
    pub(super) fn new(map: &ConfigMap) -> NginxConfig {
        let entries = map.data.iter().flatten().map(|(name, value)| (name.clone(), value.trim().to_owned()));
        NginxConfig(entries.filter(|(_, value)| !value.is_empty()).collect())
    }

    pub(super) fn get(&self, key: ConfigKey) -> Option<&str> {
        self.0.get(key.name()).map(String::as_str)
    }

    pub(super) fn has(&self, key: ConfigKey) -> bool {
        self.get(key).is_some()
    }

    /// Whether a flag is set to true.
    pub(super) fn is_on(&self, key: ConfigKey) -> bool {
        self.get(key).and_then(parse_flag) == Some(true)
    }

    /// All keys with their values, including unknown keys.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}
