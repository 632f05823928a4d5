//! `real_ip_header` in a server snippet: one host's own header for the client's address.
//!
//! In this file, `snippet` is the setting that holds the directive, and `source` is the directive's argument.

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

/// Whether the client's address is the same without the directive. If that is because ingress-nginx would trust no peer,
/// a warning says so.
pub(super) fn changes_nothing(
    reader: &mut AnnotationReader<'_>,
    snippet: &Setting<'_>,
    source: &str,
) -> bool {
    let class = reader.class;
    if !CLIENT_ADDRESS_KEYS.into_iter().any(|key| class.config.is_on(key)) {
        let problem = "as in ingress-nginx, real_ip_header has no effect without use-forwarded-headers or enable-real-ip";
        reader.validator.report(&INGRESS_SETTING_UNKNOWN, &snippet.path, problem);
        return true;
    }
    class.defaults.as_ref().is_some_and(|defaults| defaults.finds_clients_in(source))
}

/// The header with the client's address, which counts only from the peers that the listeners trust anyway. `None` after
/// reporting an error.
pub(super) fn read(
    reader: &mut AnnotationReader<'_>,
    snippet: &Setting<'_>,
    source: &str,
) -> Option<ClientHeader> {
    if source.eq_ignore_ascii_case(PROXY_PROTOCOL) {
        let problem = "real_ip_header proxy_protocol needs use-proxy-protocol, and portcullis.dev/configure-gateway on the IngressClass";
        return reader.invalid(snippet, problem);
    }
    let name = header_name(reader, snippet, source)?;
    reader.require_native_for(snippet, "a real_ip_header that differs from the Gateway's")?;

    let class = reader.class;
    let gateway_defaults = reader.validator.view.get(&DefaultsOf(class.gateway.clone()));
    let reads_header = gateway_defaults
        .as_deref()
        .is_some_and(|defaults| defaults.client.client_ip.source != ClientIpSource::Peer);
    let are_from_this_class = *gateway_defaults == class.defaults;
    if !reads_header || !are_from_this_class {
        let problem = "real_ip_header needs use-forwarded-headers or enable-real-ip and a valid proxy-real-ip-cidr, in the \
                       class that has portcullis.dev/configure-gateway";
        return reader.invalid(snippet, problem);
    }
    if let Some(problem) = policy_conflict(reader) {
        return reader.invalid(snippet, problem);
    }
    Some(ClientHeader { name, networks: trusted_networks(&class.config)? })
}

/// Why a policy on one of the Ingress's listeners does not allow another header.
fn policy_conflict(reader: &AnnotationReader<'_>) -> Option<String> {
    let view = reader.validator.view;
    let gateway = &reader.class.gateway;
    let is_tenant = reader.key.namespace != gateway.namespace;
    for listener in ingress_attachment(view, reader.key)?.listeners.ok()? {
        if let Some(first) = listener_policies(view, Kind::ClientTrafficPolicy, gateway, &listener).first() {
            return Some(format!(
                "real_ip_header cannot be used on listener {listener}, where {} decides who the client is",
                first.policy
            ));
        }
        // A tenant could name a header that the load balancer passes on unchecked, and so choose any address.
        if is_tenant && let Some(policy) = policy_by_address(view, gateway, &listener) {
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
    for kind in [Kind::SecurityPolicy, Kind::EnvoyExtensionPolicy, Kind::BackendTrafficPolicy] {
        for attached in listener_policies(view, kind, gateway, listener).iter() {
            let may_read_address = match view.object(&attached.policy) {
                Some(Object::BackendTrafficPolicy(policy)) => policy.spec.rate_limit.is_some(),
                _ => true,
            };
            if may_read_address {
                return Some(attached.policy.clone());
            }
        }
    }
    None
}
