//! [`Gateway`].

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use serde_json::json;

use crate::{
    Kind, ObjectKey,
    cel::{gateways, listeners, references},
    label_selector::LabelSelector,
    listener::{FromNamespaces, Listener, ListenerStatus, MAX_LISTENERS},
    names::{ObjectName, SectionName},
    patterns::{ADDRESS_TYPE, LABEL_VALUE},
    port::PortNumber,
    references::{LocalObjectRef, ObjectRef, SecretObjectRef},
    resource::resource,
    schema::{RequiredField, object, open_enum},
    status::{Condition, MAX_CONDITIONS, pending_conditions},
    text::{TextLimits, text},
};

resource! {
    /// Where traffic comes in: addresses and listeners.
    pub struct Gateway: Gateway {
        spec: GatewaySpec,
        status: GatewayStatus = json!({"conditions": pending_conditions(&["Accepted", "Programmed"])}),
    }
}

/// The annotation of a Gateway that names the ConfigMap, in its own namespace, which reserves hosts for namespaces.
pub const HOST_OWNERS_ANNOTATION: &str = "portcullis.dev/host-owners";
/// The annotation of a route, Ingress, Gateway or ListenerSet that lists required protections, such as authentication.
/// A request reaches no backend unless those protections apply to it.
pub const REQUIRE_ANNOTATION: &str = "portcullis.dev/require";
/// The annotation of a Gateway or ListenerSet that exempts hosts and routes from its own [`REQUIRE_ANNOTATION`].
pub const REQUIRE_EXCEPT_ANNOTATION: &str = "portcullis.dev/require-except";
/// The annotation of a Gateway or GatewayClass that lists the namespaces whose backends may be an IP address or a DNS
/// name of their own choice.
pub const ADDRESS_NAMESPACES_ANNOTATION: &str = "portcullis.dev/address-namespaces";

impl Gateway {
    /// The ConfigMap that [`HOST_OWNERS_ANNOTATION`] names, as `name` or `namespace/name`. `None` without the annotation,
    /// or if it names nothing in the Gateway's namespace.
    #[must_use]
    pub fn host_owners(&self) -> Option<ObjectKey> {
        let text = self.metadata.annotations.as_ref()?.get(HOST_OWNERS_ANNOTATION)?.trim();
        let gateway_namespace = self.metadata.namespace.as_deref()?;
        let (namespace, name) = text.split_once('/').unwrap_or((gateway_namespace, text));
        // The name must be checked here, because no API server validates an annotation, and the name ends up in the URL
        // with which we request the ConfigMap from the API server.
        let is_valid = namespace == gateway_namespace && SectionName::new(name).is_ok();
        is_valid.then(|| ObjectKey::new(Kind::ConfigMap, gateway_namespace, name))
    }
}

object! {
    /// The spec of a Gateway.
    #[derive(Eq)]
    pub struct GatewaySpec {
        /// The GatewayClass.
        pub gateway_class_name as "gatewayClassName": ObjectName,
        /// The Gateway's listeners.
        pub listeners: Vec<Listener> [
            .items(1, MAX_LISTENERS)
            .unique_by(&["name"])
            .rules(listeners::GATEWAY_LISTENERS)
            .item_rules(&[&listeners::FILTERS_NEED_HTTP])
        ] = RequiredField,
        /// The requested addresses.
        pub addresses: Vec<GatewayAddress> [
            .max_items(16).addresses().rules(gateways::ADDRESSES)
        ],
        /// Settings for the infrastructure that is created for the Gateway.
        pub infrastructure: Option<Infrastructure> [.security_setting()],
        /// Which namespaces' ListenerSets may attach.
        pub allowed_listeners as "allowedListeners": Option<AllowedListeners>,
        /// Frontend and backend TLS settings.
        pub tls: Option<GatewayTls> [.security_block()],
        /// Whether this is a default Gateway, which routes attach to without naming it.
        pub default_scope as "defaultScope": Option<DefaultScope>,
    }
}

open_enum! {
    /// Which routes use a default Gateway, or which default Gateways a route uses.
    pub enum DefaultScope {
        /// All.
        All = "All",
        /// None.
        None = "None",
    }
}

object! {
    /// A requested address. Without a value, any address of the type.
    #[derive(Eq)]
    pub struct GatewayAddress {
        /// The address type.
        pub address_type as "type": AddressType = json!("IPAddress"),
        /// The address.
        pub value: Option<Arc<str>> [.max_length(253)],
        /// From where the address is reachable.
        pub routability: Option<Arc<str>> [.max_length(253).rules(&[&gateways::ROUTABILITY])],
    }
    rules &[&gateways::SPEC_HOSTNAME]
}

/// The routability of addresses that only the cluster's own clients reach (GEP-5093).
pub const CLUSTER_ROUTABILITY: &str = "Cluster";

impl GatewayAddress {
    /// Whether the address requests a cluster IP.
    pub fn is_in_cluster(&self) -> bool {
        self.routability.as_deref() == Some(CLUSTER_ROUTABILITY)
    }

    /// The value as an IP address, if it is one.
    pub fn ip(&self) -> Option<IpAddr> {
        self.value.as_deref()?.parse().ok()
    }

    /// Whether the address has no value, so that any address of its type will do.
    pub fn is_unspecified(&self) -> bool {
        self.value.as_deref().unwrap_or_default().is_empty()
    }
}

open_enum! {
    /// An address type.
    pub enum AddressType limits TextLimits::NONE.min_length(1).max_length(253).pattern(&ADDRESS_TYPE); {
        /// An IPv4 or IPv6 address.
        IpAddress = "IPAddress",
        /// A host name.
        Hostname = "Hostname",
        /// An implementation-specific name.
        NamedAddress = "NamedAddress",
    }
}

text! {
    /// The value of a label.
    pub struct LabelValue { max_length: 63, pattern: &LABEL_VALUE }
}

object! {
    /// Settings for the infrastructure that is created for a Gateway.
    #[derive(Eq)]
    pub struct Infrastructure {
        /// Labels for the generated objects.
        pub labels: BTreeMap<Arc<str>, LabelValue> [
            .max_properties(8).rules(gateways::LABEL_KEYS)
        ],
        /// Annotations for the generated objects.
        pub annotations: BTreeMap<Arc<str>, Arc<str>> [
            .max_properties(16).max_length(4096).rules(gateways::LABEL_KEYS)
        ],
        /// Implementation-specific parameters.
        pub parameters_ref as "parametersRef": Option<LocalObjectRef> [.security_setting()],
    }
}

object! {
    /// Which ListenerSets may attach.
    #[derive(Eq)]
    pub struct AllowedListeners {
        /// From which namespaces; none by default.
        pub namespaces: ListenerNamespaces = json!({"from": "None"}),
    }
}

object! {
    /// Namespaces from which ListenerSets may attach.
    #[derive(Eq)]
    pub struct ListenerNamespaces {
        /// How the namespaces are chosen.
        pub from: FromNamespaces = json!("None"),
        /// The labels of the namespaces, for `Selector`.
        pub selector: Option<LabelSelector>,
    }
}

object! {
    /// The Gateway-wide TLS settings.
    #[derive(Eq)]
    pub struct GatewayTls {
        /// TLS to backends.
        pub backend: Option<GatewayBackendTls>,
        /// TLS from clients.
        pub frontend: Option<FrontendTls> [.security_setting()],
    }
}

object! {
    /// TLS to backends.
    #[derive(Eq)]
    pub struct GatewayBackendTls {
        /// The client certificate that the Gateway presents to backends.
        pub client_certificate_ref as "clientCertificateRef": Option<SecretObjectRef>,
    }
}

object! {
    /// The frontend TLS settings of all listeners that terminate TLS.
    #[derive(Eq)]
    pub struct FrontendTls {
        /// The settings for ports that are not in `per_port`.
        pub default: PortTls,
        /// Per-port overrides.
        pub per_port as "perPort": Vec<FrontendPortTls> [
            .max_items(64).unique_by(&["port"]).rules(&[&gateways::ONE_ENTRY_PER_PORT])
        ],
    }
}

object! {
    /// The frontend TLS settings of one port.
    #[derive(Eq)]
    pub struct FrontendPortTls {
        /// The port.
        pub port: PortNumber,
        /// The settings of the port.
        pub tls: PortTls [.security_block()],
    }
}

object! {
    /// Frontend TLS settings.
    #[derive(Eq)]
    pub struct PortTls {
        /// Client certificate validation (mTLS). Disabled if absent.
        pub validation: Option<ClientValidation>,
    }
}

object! {
    /// Client certificate validation (mTLS).
    #[derive(Eq)]
    pub struct ClientValidation {
        /// The CA certificates to verify clients with.
        pub ca_certificate_refs as "caCertificateRefs": Vec<ObjectRef> [
            .items(1, 16).rules(&[&references::TRUST_BUNDLES])
        ] = RequiredField,
        /// What happens to a client without a valid certificate.
        pub mode: ClientValidationMode = json!("AllowValidOnly"),
    }
}

open_enum! {
    /// What happens to a client without a valid certificate.
    pub enum ClientValidationMode {
        /// The client is rejected.
        AllowValidOnly = "AllowValidOnly",
        /// The client is served, and the backend decides.
        AllowInsecureFallback = "AllowInsecureFallback",
    }
}

object! {
    /// The status of a Gateway.
    #[derive(Eq, Default)]
    pub struct GatewayStatus {
        /// The Gateway's addresses.
        pub addresses: Vec<GatewayStatusAddress> [.max_items(16).addresses()],
        /// The Gateway's conditions.
        pub conditions: Vec<Condition> [
            .max_items(MAX_CONDITIONS)
            .unique_by(&["type"])

        ] = pending_conditions(&["Accepted", "Programmed"]),
        /// The status of each listener.
        pub listeners: Vec<ListenerStatus> [.max_items(MAX_LISTENERS).unique_by(&["name"])],
        /// How many ListenerSets are attached.
        pub attached_listener_sets as "attachedListenerSets": Option<i32>,
    }
}

object! {
    /// An address at which a Gateway can be reached.
    #[derive(Eq)]
    pub struct GatewayStatusAddress {
        /// The address type.
        pub address_type as "type": AddressType = json!("IPAddress"),
        /// The address.
        pub value: Arc<str> [.lengths(1, 253)],
        /// From where the address is reachable.
        pub routability: Option<Arc<str>> [.max_length(253).rules(&[&gateways::ROUTABILITY])],
    }
    rules &[&gateways::STATUS_HOSTNAME]
}
