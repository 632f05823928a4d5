//! The xDS server that an Envoy connects to: a Unix socket, or a remote controller over mTLS.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::identity::CONTROLLER;

/// The name of the xDS server's static cluster.
const CLUSTER: &str = "portcullis_discovery";
/// The name of the SDS (secret discovery) file that points to the client certificate and its key. See `RemoteDiscovery::files`.
pub const CERTIFICATE: &str = "certificate.json";
/// The SDS file that points to the CA bundle.
pub const AUTHORITY: &str = "authority.json";

/// The xDS server that an Envoy connects to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Discovery {
    /// A local Unix socket.
    Socket(PathBuf),
    /// A remote server, over mTLS.
    Certified(RemoteDiscovery),
}

/// A remote xDS server that is reached over mTLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteDiscovery {
    /// The server's hostname or IP address.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// The directory with `ca.crt`, `tls.crt` and `tls.key`. They are reloaded when a file is moved into it, as the
    /// kubelet does when a Secret changes.
    pub certificates: PathBuf,
    /// The directory that holds [`files`](Self::files).
    pub files: PathBuf,
}

impl Discovery {
    /// The gRPC service for ADS.
    pub(super) fn service(&self) -> Value {
        // Retry quickly, so that Envoy soon reconnects when its controller is replaced.
        let retries = json!({ "retry_back_off": { "base_interval": "0.2s", "max_interval": "3s" } });
        json!({ "envoy_grpc": { "cluster_name": CLUSTER, "retry_policy": retries } })
    }

    /// The static cluster of the xDS server.
    pub(super) fn cluster(&self) -> Value {
        let (cluster_type, address) = match self {
            Discovery::Socket(path) => ("STATIC", super::pipe(path)),
            Discovery::Certified(server) => {
                let cluster_type =
                    if server.host.parse::<IpAddr>().is_ok() { "STATIC" } else { "STRICT_DNS" };
                let address = json!({ "address": server.host, "port_value": server.port });
                (cluster_type, json!({ "socket_address": address }))
            }
        };

        let mut cluster = json!({
            "name": CLUSTER,
            "type": cluster_type,
            "connect_timeout": "5s",
            "load_assignment": {
                "cluster_name": CLUSTER,
                "endpoints": [{ "lb_endpoints": [{ "endpoint": { "address": address } }] }],
            },
            "typed_extension_protocol_options": {
                "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
                    "@type": "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
                    "explicit_http_config": { "http2_protocol_options": {
                        // Detects a controller that vanished without closing the connection.
                        "connection_keepalive": { "interval": "10s", "timeout": "5s" },
                    } },
                },
            },
        });

        if let Discovery::Certified(server) = self
            && let Some(fields) = cluster.as_object_mut()
        {
            fields.insert("transport_socket".to_owned(), server.transport_socket());
        }
        cluster
    }
}

impl RemoteDiscovery {
    /// The mTLS settings of the xDS cluster. The server's certificate must have the controller's URI SAN. Its hostname is not checked.
    fn transport_socket(&self) -> Value {
        let sds_from_file = |name: &str, file: &str| {
            let source = json!({ "path_config_source": { "path": self.files.join(file) } });
            json!({ "name": name, "sds_config": source })
        };
        let controller = json!({ "san_type": "URI", "matcher": { "exact": CONTROLLER } });

        json!({
            "name": "envoy.transport_sockets.tls",
            "typed_config": {
                "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
                "common_tls_context": {
                    "tls_params": {
                        "tls_minimum_protocol_version": "TLSv1_3",
                        "tls_maximum_protocol_version": "TLSv1_3",
                    },
                    "alpn_protocols": ["h2"],
                    "tls_certificate_sds_secret_configs": [sds_from_file("certificate", CERTIFICATE)],
                    "combined_validation_context": {
                        "default_validation_context": { "match_typed_subject_alt_names": [controller] },
                        "validation_context_sds_secret_config": sds_from_file("authority", AUTHORITY),
                    },
                },
            },
        })
    }

    /// The SDS files that point to the certificate and the CA bundle, by file name.
    ///
    /// The bootstrap could name the certificate files directly, but Envoy would then never reload them. It reloads only certificates that it gets
    /// through SDS, which it can also read from files.
    #[must_use]
    pub fn files(&self) -> BTreeMap<&'static str, Value> {
        let file = |name: &str| json!({ "filename": self.certificates.join(name) });
        let watched = json!({ "path": self.certificates });
        let certificate = json!({
            "certificate_chain": file("tls.crt"),
            "private_key": file("tls.key"),
            "watched_directory": watched,
        });
        let authority = json!({ "trusted_ca": file("ca.crt"), "watched_directory": watched });

        BTreeMap::from([
            (CERTIFICATE, sds_response("certificate", "tls_certificate", &certificate)),
            (AUTHORITY, sds_response("authority", "validation_context", &authority)),
        ])
    }
}

/// An SDS response with one secret. `field` is the type of that secret, such as `tls_certificate`.
fn sds_response(name: &str, field: &str, value: &Value) -> Value {
    json!({ "resources": [{
        "@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret",
        "name": name,
        (field): value,
    }] })
}
