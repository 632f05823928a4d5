//! The experimental [`XBackend`]: an external hostname or a set of pods, with its port, protocol and TLS settings.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;

use crate::{
    backend_tls_policy::BackendTlsValidation,
    cel::experimental as rules,
    gateway::LabelValue,
    hostname::PreciseHostname,
    port::PortNumber,
    references::{ParentRef, SecretObjectRef},
    resource::resource,
    schema::{RequiredField, object, open_enum},
    session_persistence::SessionPersistence,
    status::{Condition, ControllerName},
};

resource! {
    /// An external hostname or a set of pods.
    pub struct XBackend: XBackend {
        spec: XBackendSpec,
        status: XBackendStatus,
    }
}

object! {
    /// The spec of an XBackend.
    #[derive(Eq)]
    pub struct XBackendSpec {
        /// Which of `externalHostname` and `endpointSelector` applies.
        pub backend_type as "type": XBackendType,
        /// A host outside the cluster.
        pub external_hostname as "externalHostname": Option<ExternalHostname>,
        /// Pods in the XBackend's namespace.
        pub endpoint_selector as "endpointSelector": Option<EndpointSelector>,
        /// The port of the endpoints.
        pub port: XBackendPort [.min_properties(1)],
        /// The protocol of the endpoints. If absent, it follows from the route.
        pub protocol: Option<XBackendProtocol>,
        /// Upstream TLS settings.
        pub tls: XBackendTls [.security_block()] = json!({"mode": "None"}),
        /// Session persistence, for `EndpointSelector` only.
        pub session_persistence as "sessionPersistence": Option<SessionPersistence>,
    }
    rules rules::XBACKEND
}

open_enum! {
    /// Types of XBackends.
    pub enum XBackendType {
        /// A host outside the cluster.
        ExternalHostname = "ExternalHostname",
        /// Pods, by their labels.
        EndpointSelector = "EndpointSelector",
    }
}

object! {
    /// A host outside the cluster.
    #[derive(Eq)]
    pub struct ExternalHostname {
        /// The name of the host.
        pub hostname: PreciseHostname [.rules(&[&rules::NOT_CLUSTER_LOCAL])],
    }
}

object! {
    /// Selects pods.
    #[derive(Eq)]
    pub struct EndpointSelector {
        /// The labels that a pod must have.
        pub match_labels as "matchLabels": BTreeMap<Arc<str>, LabelValue>
            [.min_properties(1).max_properties(64).rules(&[&rules::QUALIFIED_LABEL_KEYS])] = RequiredField,
    }
}

object! {
    /// The port of an XBackend's endpoints.
    #[derive(Eq)]
    pub struct XBackendPort {
        /// The port number. It is in effect required, because the object must not be empty and has no other field.
        pub number: Option<PortNumber>,
    }
}

open_enum! {
    /// The protocols of an XBackend.
    pub enum XBackendProtocol {
        /// Plain TCP.
        Tcp = "TCP",
        /// Any HTTP version.
        Http = "HTTP",
        /// HTTP/2 over TLS.
        Http2 = "HTTP2",
        /// HTTP/1.1.
        Http11 = "HTTP11",
        /// Cleartext HTTP/2.
        H2c = "H2C",
        /// The Model Context Protocol, over HTTP.
        Mcp = "MCP",
        /// gRPC.
        Grpc = "GRPC",
        /// WebSocket over TLS.
        Wss = "WSS",
    }
}

object! {
    /// The upstream TLS settings of an XBackend.
    #[derive(Eq)]
    pub struct XBackendTls {
        /// Who is authenticated.
        pub mode: XBackendTlsMode,
        /// The client certificate, for `ClientAndServer`.
        pub client_certificate_ref as "clientCertificateRef": Option<SecretObjectRef>,
        /// How the server's certificate is verified.
        pub validation: Option<BackendTlsValidation>,
    }
    rules rules::XBACKEND_TLS
}

open_enum! {
    /// Who is authenticated on a connection to an XBackend.
    pub enum XBackendTlsMode {
        /// Nobody: the connection is plaintext.
        None = "None",
        /// The server.
        ServerOnly = "ServerOnly",
        /// Both sides (mTLS).
        ClientAndServer = "ClientAndServer",
    }
}

/// The maximum number of entries in an XBackend's `status.ancestors`.
pub const MAX_BACKEND_ANCESTORS: usize = 32;

object! {
    /// The status of an XBackend: one entry per Gateway that uses it.
    #[derive(Eq, Default)]
    pub struct XBackendStatus {
        /// The entries of all controllers.
        pub ancestors: Vec<BackendAncestorStatus> [.max_items(MAX_BACKEND_ANCESTORS)],
    }
}

object! {
    /// One controller's status of an XBackend for one ancestor.
    #[derive(Eq)]
    pub struct BackendAncestorStatus {
        /// The ancestor, usually a Gateway.
        pub ancestor_ref as "ancestorRef": ParentRef,
        /// The controller that wrote this entry.
        pub controller_name as "controllerName": ControllerName,
        /// The XBackend's conditions for this ancestor.
        pub conditions: Vec<Condition> [.unique_by(&["type"])],
    }
}
