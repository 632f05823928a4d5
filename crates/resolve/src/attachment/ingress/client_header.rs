//! `real_ip_header` in a server snippet: one host's own header for the client's address.

use std::sync::Arc;

use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::{ClientHeader, ClientIpSource};

use super::gateway_defaults::{CLIENT_ADDRESS_KEYS, DefaultsOf, PROXY_PROTOCOL, trusted_networks};
use super::headers::header_name;
use super::reader::{AnnotationReader, Setting};
use crate::attachment::policy_hierarchy::listener_policies;
use crate::attachment::route_attachment::ingress_attachment;
use crate::base::causes::INGRESS_SETTING_UNKNOWN;
use crate::base::view::View;

/// Whether the client is the same without the directive. That is reported if ingress-nginx would trust no peer.
pub(super) fn changes_nothing(reader: &mut AnnotationReader<'_>, at: &Setting<'_>, source: &str) -> bool {
    let class = reader.class;
    if !CLIENT_ADDRESS_KEYS.into_iter().any(|key| class.config.is_on(key)) {
        let problem = "as in ingress-nginx, real_ip_header has no effect without use-forwarded-headers or enable-real-ip";
        reader.validator.report(&INGRESS_SETTING_UNKNOWN, &at.path, problem);
        return true;
    }
    class.defaults.as_ref().is_some_and(|defaults| defaults.finds_clients_in(source))
}

/// The header, which counts only from the peers that the listeners trust anyway.
pub(super) fn read(
    reader: &mut AnnotationReader<'_>,
    at: &Setting<'_>,
    source: &str,
) -> Option<ClientHeader> {
    if source.eq_ignore_ascii_case(PROXY_PROTOCOL) {
        let problem = "real_ip_header proxy_protocol needs use-proxy-protocol, and portcullis.dev/configure-gateway on the IngressClass";
        return reader.invalid(at, problem);
    }
    let name = header_name(reader, at, source)?;
    reader.require_native_for(at, "a real_ip_header that differs from the Gateway's")?;

    let class = reader.class;
    let in_effect = reader.validator.view.get(&DefaultsOf(class.gateway.clone()));
    let reads_header =
        in_effect.iter().any(|defaults| defaults.client.client_ip.source != ClientIpSource::Peer);
    if !reads_header || *in_effect != class.defaults {
        let problem = "real_ip_header needs use-forwarded-headers or enable-real-ip and a valid proxy-real-ip-cidr, in the \
                       class that has portcullis.dev/configure-gateway";
        return reader.invalid(at, problem);
    }
    if let Some(problem) = policy_conflict(reader) {
        return reader.invalid(at, problem);
    }
    Some(ClientHeader { name, networks: trusted_networks(&class.config)? })
}

/// Why a policy on one of the Ingress's listeners does not allow another header.
fn policy_conflict(reader: &AnnotationReader<'_>) -> Option<String> {
    let view = reader.validator.view;
    let gateway = &reader.class.gateway;
    let is_guest = reader.key.namespace != gateway.namespace;
    for listener in ingress_attachment(view, reader.key)?.listeners.ok()? {
        if let Some(first) = listener_policies(view, Kind::ClientTrafficPolicy, gateway, &listener).first() {
            return Some(format!(
                "real_ip_header cannot be used on listener {listener}, where {} decides who the client is",
                first.policy
            ));
        }
        // A tenant could name a header that the load balancer passes on unchecked, and so choose any address.
        if is_guest && let Some(policy) = policy_by_address(view, gateway, &listener) {
            return Some(format!(
                "only namespace {} may set real_ip_header, because {policy} may decide by the client's address",
                gateway.namespace
            ));
        }
    }
    None
}

/// A policy on a listener that may read the client's address, or pass it to a service.
fn policy_by_address(view: &View<'_>, gateway: &ObjectKey, listener: &Arc<str>) -> Option<ObjectKey> {
    let may_read_address = |key: &ObjectKey| match view.object(key) {
        Some(Object::BackendTrafficPolicy(policy)) => policy.spec.rate_limit.is_some(),
        _ => true,
    };
    let kinds = [Kind::SecurityPolicy, Kind::EnvoyExtensionPolicy, Kind::BackendTrafficPolicy];
    kinds.into_iter().find_map(|kind| {
        let policies = listener_policies(view, kind, gateway, listener);
        policies.iter().map(|attached| attached.policy.clone()).find(may_read_address)
    })
}
