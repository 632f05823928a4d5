//! The settings of one ClientTrafficPolicy, wherever it applies.

use portcullis_api::client_traffic_policy::{ClientTrafficPolicySpec, SchemeMode};
use portcullis_api::{FieldPath, Object, ObjectKey};
use portcullis_model::{ClientOptions, SchemeDetection};

use super::tls::{self, TlsSettings};
use super::{connections, http};
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::validator::Validator;
use crate::base::view::View;
use crate::references::cluster_settings;

/// Query: the validated settings of a policy. `None` if admission has rejected it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientSettingsOf {
    pub(crate) policy: ObjectKey,
}

/// What one policy converts to.
#[derive(Debug, PartialEq)]
pub(crate) struct ClientSettings {
    /// The options that do not depend on the listener.
    pub(super) options: ClientOptions,
    pub(super) tls: Option<TlsSettings>,
    /// Whether HTTP/1.0 requests without a host get the listener's.
    pub(super) uses_default_host: bool,
    /// Whether the policy has a `path` block.
    pub(super) sets_path: bool,
    pub(crate) findings: Vec<Finding>,
}

impl ClientSettings {
    pub(super) fn is_valid(&self) -> bool {
        !self.findings.iter().any(Finding::is_error)
    }
}

impl Query for ClientSettingsOf {
    type Value = Option<ClientSettings>;

    fn compute(&self, view: &View<'_>) -> Option<ClientSettings> {
        let Some(Object::ClientTrafficPolicy(policy)) = view.object(&self.policy) else { return None };
        let spec = &policy.spec;
        // Every field is named, so that a new one cannot be forgotten. The module `connections` reads those that are
        // skipped here.
        let ClientTrafficPolicySpec {
            client_ip_detection,
            connection: _,
            enable_proxy_protocol: _,
            grpc,
            headers,
            health_check,
            http1,
            http2,
            http3,
            path,
            proxy_protocol: _,
            scheme,
            tcp_keepalive: _,
            timeout: _,
            tls,
            targets: _,
        } = spec;

        let mut validator = Validator::for_objects(view, std::slice::from_ref(&self.policy));
        let v = &mut validator;
        let root = FieldPath::of("spec");
        let advertised_port = http3.as_ref().and_then(|http3| http3.advertised_port);
        let options = ClientOptions {
            socket: connections::socket(v, &root, spec),
            // A ClientTrafficPolicy cannot set these two. Only an IngressClass does.
            proxy_protocol_peers: None,
            scheme: SchemeDetection::default(),
            scheme_ports: connections::scheme_ports(spec),
            connection: connections::limits(v, &root, spec),
            timeouts: connections::timeouts(spec),
            client_ip: convert(v, "clientIPDetection", client_ip_detection.as_ref(), connections::client_ip),
            tls: convert(v, "tls", tls.as_ref(), tls::options),
            headers: convert(v, "headers", headers.as_ref(), http::headers),
            path: convert(v, "path", path.as_ref(), http::path),
            http1: convert(v, "http1", http1.as_ref(), http::http1),
            http2: convert(v, "http2", http2.as_ref(), cluster_settings::http2),
            http3_advertised_port: advertised_port.and_then(|port| u16::try_from(port).ok()),
            health_check_path: convert(v, "healthCheck", health_check.as_ref(), http::health_check_path),
            grpc_web: grpc.as_ref().is_some_and(|grpc| grpc.enable_web == Some(true)),
            scheme_matches_backend: *scheme == Some(SchemeMode::MatchBackend),
            effective_policy: None,
        };

        let http10 = http1.as_ref().and_then(|http1| http1.http10.as_ref());
        Some(ClientSettings {
            options,
            tls: tls.as_ref().map(|source| tls::settings(v, &root.field("tls"), &self.policy, source)),
            uses_default_host: http10.is_some_and(|http10| http10.use_default_host == Some(true)),
            sets_path: path.is_some(),
            findings: validator.finish(),
        })
    }
}

/// Converts the block `spec.FIELD` of the policy. An absent block gives the defaults.
fn convert<'a, S, T: Default>(
    validator: &mut Validator<'a>,
    field: &'static str,
    source: Option<&S>,
    convert_block: impl FnOnce(&mut Validator<'a>, &FieldPath, &S) -> T,
) -> T {
    let Some(source) = source else { return T::default() };
    convert_block(validator, &FieldPath::of("spec").field(field), source)
}
