//! The nginx directive `real_ip_header` in a server snippet. It names the header from which one host takes the client's
//! address, in place of the header that the Gateway's listeners use.
//!
//! In this file, `snippet` is the annotation or ConfigMap key that holds the directive, and `source` is the directive's
//! argument: a header name, or `proxy_protocol`.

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

/// Whether the directive can be skipped, because the client's address would be the same without it. There are two cases:
///
/// - The ConfigMap trusts no load balancer, so ingress-nginx would ignore the directive too. This gets a warning.
/// - The listeners already take the address from `source`.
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
    class.defaults.as_ref().is_some_and(|defaults| defaults.takes_client_address_from(source))
}

/// Reads the directive. The header is believed only if it comes from a peer that the listeners already trust to report
/// client addresses. `None` after reporting an error.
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

    // The trusted peers come from this class's ConfigMap. So the listeners must already read some header, and they must
    // have their settings from this class and not from another class of the Gateway.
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

/// An error message if a policy on one of the Ingress's listeners rules out taking the address from a different header.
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
        // A tenant (an Ingress outside the Gateway's namespace) could name a header that the load balancer passes on
        // unchecked. Clients could then claim any address, and so evade the Gateway owner's policy.
        if is_tenant && let Some(policy) = policy_using_address(view, gateway, &listener) {
            return Some(format!(
                "only namespace {} may set real_ip_header, because {policy} may decide by the client's address",
                gateway.namespace
            ));
        }
    }
    None
}

/// A policy on a listener that may read the client's address, or pass it to a service.
fn policy_using_address(view: &View<'_>, gateway: &ObjectKey, listener: &Arc<str>) -> Option<ObjectKey> {
    for kind in [Kind::SecurityPolicy, Kind::EnvoyExtensionPolicy, Kind::BackendTrafficPolicy] {
        for attached in listener_policies(view, kind, gateway, listener).iter() {
            // A BackendTrafficPolicy uses the address only for rate limits. For the other kinds, assume that they use it.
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
