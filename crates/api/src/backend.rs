//! Envoy Gateway's [`Backend`]: endpoints that are not behind a Service.

use std::sync::Arc;

use serde_json::json;

use crate::{
    backend_tls_policy::WellKnownCaCertificates,
    cel::backends,
    hostname::PreciseHostname,
    names::ObjectName,
    patterns::{FQDN, IP_ADDRESS},
    port::PortNumber,
    references::{LocalObjectRef, SecretObjectRef},
    resource::resource,
    schema::{object, open_enum},
    status::{Condition, MAX_CONDITIONS},
    text::text,
};

resource! {
    /// Endpoints by address, name or Unix socket.
    pub struct Backend: Backend {
        spec: BackendSpec,
        status: BackendStatus,
    }
}

object! {
    /// The spec of a Backend.
    #[derive(Eq)]
    pub struct BackendSpec {
        /// Where the Backend's endpoints come from.
        pub backend_type as "type": BackendType = json!("Endpoints"),
        /// The endpoints.
        pub endpoints: Vec<BackendEndpoint> [.items(1, 256).rules(&[&backends::FQDN_UNMIXED])],
        /// The Service whose endpoints the Backend has.
        pub kubernetes_service as "kubernetesService": Option<KubernetesServiceRef>,
        /// The protocols that the endpoints support besides HTTP/1.1.
        pub app_protocols as "appProtocols": Vec<AppProtocol>,
        /// Whether the Backend is used only when the rule's other backends are unhealthy.
        pub fallback: Option<bool>,
        /// Upstream TLS settings.
        pub tls: Option<BackendTls> [.security_block()],
    }
    rules backends::BACKEND
}

open_enum! {
    /// Types of Backends.
    pub enum BackendType {
        /// The endpoints are listed.
        Endpoints = "Endpoints",
        /// The request's host is resolved.
        DynamicResolver = "DynamicResolver",
        /// The endpoints are those of a Service.
        KubernetesService = "KubernetesService",
    }
}

object! {
    /// A port of a Service in the Backend's namespace.
    #[derive(Eq)]
    pub struct KubernetesServiceRef {
        /// The name of the Service.
        pub name: ObjectName,
        /// The port of the Service.
        pub port: PortNumber,
    }
}

open_enum! {
    /// The application protocols of a Backend's endpoints.
    pub enum AppProtocol {
        /// Cleartext HTTP/2.
        H2c = "gateway.envoyproxy.io/h2c",
        /// WebSocket.
        Ws = "gateway.envoyproxy.io/ws",
        /// WebSocket over TLS.
        Wss = "gateway.envoyproxy.io/wss",
    }
}

object! {
    /// One endpoint, by exactly one of `fqdn`, `ip` and `unix`.
    #[derive(Eq)]
    pub struct BackendEndpoint {
        /// A hostname, which is resolved periodically.
        pub fqdn: Option<FqdnEndpoint>,
        /// An address.
        pub ip: Option<IpEndpoint>,
        /// A Unix socket.
        pub unix: Option<UnixSocket>,
        /// The endpoint's own hostname, for host rewrites and SNI.
        pub hostname: Option<PreciseHostname>,
        /// The zone that the endpoint is in.
        pub zone: Option<Arc<str>>,
    }
    rules backends::ENDPOINT
}

text! {
    /// A domain name, with an optional trailing dot.
    pub struct Fqdn { min_length: 1, max_length: 253, pattern: &FQDN }
}

object! {
    /// An endpoint by name.
    #[derive(Eq)]
    pub struct FqdnEndpoint {
        /// The name.
        pub hostname: Fqdn,
        /// The port. The CRD allows 0.
        pub port: u16 [.range(0, 65_535)],
    }
}

text! {
    /// A string that matches the CRD's IP address pattern, which also accepts some invalid addresses.
    pub struct AddressText { min_length: 3, max_length: 45, pattern: &IP_ADDRESS }
}

object! {
    /// An endpoint by address.
    #[derive(Eq)]
    pub struct IpEndpoint {
        /// The address.
        pub address: AddressText,
        /// The port. The CRD allows 0.
        pub port: u16 [.range(0, 65_535)],
    }
}

object! {
    /// An endpoint by Unix socket.
    #[derive(Eq)]
    pub struct UnixSocket {
        /// The path of the socket, at most 108 characters.
        pub path: Arc<str> [.rules(&[&backends::SOCKET_PATH])],
    }
}

object! {
    /// The upstream TLS settings of a Backend.
    #[derive(Eq)]
    pub struct BackendTls {
        /// The CA certificates to verify the endpoints with.
        pub ca_certificate_refs as "caCertificateRefs": Vec<LocalObjectRef> [.max_items(8)],
        /// A well-known set of CA certificates to use instead.
        pub well_known_ca_certificates as "wellKnownCACertificates":
            Option<WellKnownCaCertificates>,
        /// Whether certificate verification is skipped.
        pub insecure_skip_verify as "insecureSkipVerify": bool = json!(false),
        /// The server name to send.
        pub sni: Option<PreciseHostname>,
        /// Whether the server name is the endpoint's hostname.
        pub auto_sni_from_endpoint_hostname as "autoSNIFromEndpointHostname": Option<bool>,
        /// The client certificate.
        pub client_certificate_ref as "clientCertificateRef": Option<SecretObjectRef>,
        /// The minimum TLS version.
        pub min_version as "minVersion": Option<TlsVersion> [.security_setting()],
        /// The maximum TLS version.
        pub max_version as "maxVersion": Option<TlsVersion>,
        /// Cipher suites, by OpenSSL's names, for TLS 1.2 and below.
        pub ciphers: Vec<Arc<str>>,
        /// Key exchange groups.
        pub ecdh_curves as "ecdhCurves": Vec<Arc<str>>,
        /// Signature algorithms.
        pub signature_algorithms as "signatureAlgorithms": Vec<Arc<str>>,
        /// Protocols to offer by ALPN; an empty list offers none.
        pub alpn_protocols as "alpnProtocols": Option<Vec<Arc<str>>>,
        /// The TLS fingerprints to compute.
        pub fingerprints: Vec<TlsFingerprint>,
    }
    rules backends::BACKEND_TLS
}

open_enum! {
    /// Versions of TLS.
    pub enum TlsVersion {
        /// The engine's default.
        Auto = "Auto",
        /// TLS 1.0.
        V1_0 = "1.0",
        /// TLS 1.1.
        V1_1 = "1.1",
        /// TLS 1.2.
        V1_2 = "1.2",
        /// TLS 1.3.
        V1_3 = "1.3",
    }
}

open_enum! {
    /// Fingerprints of TLS handshakes.
    pub enum TlsFingerprint {
        /// JA3.
        Ja3 = "JA3",
        /// JA4.
        Ja4 = "JA4",
    }
}

object! {
    /// The status of a Backend.
    #[derive(Eq, Default)]
    pub struct BackendStatus {
        /// The Backend's conditions.
        pub conditions: Vec<Condition> [.max_items(MAX_CONDITIONS).unique_by(&["type"])],
    }
}
