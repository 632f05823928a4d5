//! The Gateway, with the certificates of the Ingresses and the ConfigMap's settings for clients.

use std::collections::BTreeSet;

use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_model::{ClientIpSource, ClientOptions, Listener, TlsVersion};
use serde_json::{Value, json};

use super::output::{duration, reference};
use super::source::Source;
use super::{Conversion, ConvertOptions, l4};

/// The most that the API allows on a listener.
const MAX_CERTIFICATES: usize = 64;

/// Returns the `parentRefs` for HTTP and for HTTPS.
pub(super) fn convert(
    source: &Source<'_>,
    options: &ConvertOptions,
    l4_listeners: Vec<Value>,
    conversion: &mut Conversion,
) -> [Vec<Value>; 2] {
    let (key, store, certificates) = (&source.gateway, &source.input.store, certificates(source, conversion));
    let listeners = match store.get(key) {
        Some(Object::Gateway(gateway)) => {
            if !l4_listeners.is_empty() {
                let spec =
                    json!({"gatewayClassName": gateway.spec.gateway_class_name, "listeners": l4_listeners});
                let added = conversion.add(store, &l4::gateway(source), &spec);
                conversion.differs(
                    added,
                    "TCP and UDP services have a Gateway of their own, which may get another address",
                );
            }
            report_unlisted(&certificates, conversion);
            gateway.spec.listeners.iter().map(|listener| json!(listener)).collect()
        }
        _ => {
            let listeners = new_listeners(&certificates, conversion);
            let all = [listeners.clone(), l4_listeners].concat();
            conversion.add(store, key, &json!({"gatewayClassName": options.gateway_class, "listeners": all}));
            listeners
        }
    };
    let field = |protocols: &[&str], name| {
        let matching = listeners
            .iter()
            .filter(|one| protocols.iter().any(|protocol| one.get("protocol") == Some(&json!(protocol))));
        matching.filter_map(|listener| listener.get(name)).collect::<Vec<_>>()
    };
    if let Some(listener) = source.listener(true) {
        client_policy(source, listener, &field(&["HTTP", "HTTPS"], "name"), conversion);
    }
    ["HTTP", "HTTPS"].map(|protocol| {
        let ports: BTreeSet<u64> = field(&[protocol], "port").into_iter().filter_map(Value::as_u64).collect();
        ports
            .iter()
            .map(|port| json!({"name": &*key.name, "namespace": &*key.namespace, "port": port}))
            .collect()
    })
}

/// The Secrets of `spec.tls`. Those of other namespaces get a ReferenceGrant.
fn certificates(source: &Source<'_>, conversion: &mut Conversion) -> Vec<ObjectKey> {
    let named = source.ingresses().flat_map(|(_, ingress)| {
        ingress.tls.iter().filter_map(|entry| ingress.local_object(Kind::Secret, entry.secret_name.as_ref()?))
    });
    let secrets: BTreeSet<ObjectKey> = named.collect();
    for secret in secrets.iter().filter(|secret| secret.namespace != source.gateway.namespace) {
        let from = json!({"group": Kind::Gateway.group(), "kind": "Gateway", "namespace": &*source.gateway.namespace});
        let grant = ObjectKey::new(Kind::ReferenceGrant, &secret.namespace, &*secret.name);
        conversion.add(&source.input.store, &grant, &json!({"from": [from], "to": [reference(secret)]}));
    }
    for secret in &secrets {
        conversion.differs(secret, "a listener's certificate serves all of its names, and deleting an Ingress ends cert-manager's renewal of it");
    }
    secrets.into_iter().collect()
}

fn report_unlisted(secrets: &[ObjectKey], conversion: &mut Conversion) {
    for secret in secrets {
        conversion.differs(secret, "add this certificate to an HTTPS listener before you delete its Ingress");
    }
}

fn new_listeners(certificates: &[ObjectKey], conversion: &mut Conversion) -> Vec<Value> {
    let all = json!({"namespaces": {"from": "All"}});
    let mut listeners = vec![json!({"name": "http", "protocol": "HTTP", "port": 80, "allowedRoutes": all})];
    let (listed, rest) = certificates.split_at_checked(MAX_CERTIFICATES).unwrap_or((certificates, &[]));
    let references: Vec<_> =
        listed.iter().map(|key| json!({"name": &*key.name, "namespace": &*key.namespace})).collect();
    report_unlisted(rest, conversion);
    if references.is_empty() {
        conversion.differs("every host", "no Ingress has a certificate, so nothing is written for HTTPS: add a Gateway that has one to the input, and name it with --gateway");
    } else {
        listeners.push(json!({"name": "https", "protocol": "HTTPS", "port": 443, "allowedRoutes": all, "tls": {"certificateRefs": references}}));
    }
    listeners
}

fn client_policy(source: &Source<'_>, listener: &Listener, sections: &[&Value], conversion: &mut Conversion) {
    let (gateway, store) = (&source.gateway, &source.input.store);
    if !listener.access_logs.is_empty() {
        conversion.differs(gateway, "log-format-upstream is left out: an EnvoyProxy configures logs");
    }
    let requires_tls13 =
        listener.protocol.tls().is_some_and(|tls| tls.options.min_version == TlsVersion::V1_3);
    if *listener.client == ClientOptions::default() && !requires_tls13 {
        return;
    }
    if listener.client.proxy_protocol_peers.is_some() {
        conversion.differs(gateway, "proxy-real-ip-cidr ends with the IngressClass, and any peer can then claim an address by the PROXY protocol: admit only the load balancer, or give the native proxy --trusted-proxies");
    }
    if store.list(Kind::ClientTrafficPolicy).any(|policy| policy.key().namespace == gateway.namespace) {
        return conversion.differs(gateway, "the ConfigMap's settings for clients and their addresses are left out, because a ClientTrafficPolicy exists");
    }
    let ClientOptions { socket, connection, timeouts, client_ip, .. } = &*listener.client;
    if let ClientIpSource::TrustedHeader { name, .. } = &client_ip.source {
        let difference = format_args!(
            "the client's address is read from X-Forwarded-For, not from {}: the load balancer must append to that",
            name.as_str()
        );
        conversion.differs(gateway, difference);
    }
    let target = |section| json!({"group": Kind::Gateway.group(), "kind": "Gateway", "name": &*gateway.name, "sectionName": section});
    let http = json!({"idleTimeout": timeouts.http_idle.map(duration), "requestHeadersReceivedTimeout": timeouts.request_head.map(duration)});
    let spec = json!({
        "targetRefs": sections.iter().map(target).collect::<Vec<_>>(),
        "proxyProtocol": socket.proxy_protocol.map(|_| json!({})),
        "clientIPDetection": match &client_ip.source {
            ClientIpSource::TrustedCidrs(networks) | ClientIpSource::TrustedHeader { networks, .. } => json!({"xForwardedFor": {"trustedCIDRs": networks}}),
            ClientIpSource::Header { name, .. } => json!({"customHeader": {"name": name.as_str()}}),
            ClientIpSource::Peer | ClientIpSource::TrustedHops(_) => Value::Null,
        },
        "connection": connection.max_requests.map(|count| json!({"connectionLimit": {"maxRequestsPerConnection": count}})),
        "timeout": timeouts.http_idle.or(timeouts.request_head).map(|_| json!({"http": http})),
        "tls": requires_tls13.then(|| json!({"minVersion": "1.3"})),
    });
    let policy = conversion.add(
        store,
        &ObjectKey::new(Kind::ClientTrafficPolicy, &gateway.namespace, &*gateway.name),
        &spec,
    );
    conversion.differs(
        policy,
        "the ConfigMap's settings for clients and their addresses apply to all routes of the Gateway",
    );
}
