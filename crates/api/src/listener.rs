//! The listener types that Gateways and ListenerSets share.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::json;

use crate::{
    cel::{filters, listeners},
    external_auth::ExternalAuth,
    hostname::Hostname,
    label_selector::LabelSelector,
    names::{Group, KindName, SectionName},
    patterns::PROTOCOL,
    port::PortNumber,
    references::{LocalObjectRef, SecretObjectRef},
    schema::{RequiredField, object, open_enum},
    status::{Condition, MAX_CONDITIONS},
    text::TextLimits,
};

/// The maximum number of listeners per Gateway or ListenerSet.
pub const MAX_LISTENERS: usize = 64;

object! {
    /// A listener of a Gateway or of a ListenerSet. The ListenerSet API calls this type `ListenerEntry`.
    ///
    /// Source: `Gateway.spec.listeners`, `ListenerSet.spec.listeners`.
    #[derive(Eq)]
    pub struct Listener {
        /// The listener's name, unique within the object.
        pub name: SectionName,
        /// The hosts that the listener serves; all if absent.
        pub hostname: Option<Hostname>,
        /// The port on which the listener accepts connections.
        pub port: PortNumber,
        /// The listener's protocol.
        pub protocol: Protocol,
        /// The TLS settings, if the protocol uses TLS.
        pub tls: Option<ListenerTls> [.security_block()],
        /// Which routes may attach; by default those of the listener's own namespace.
        pub allowed_routes as "allowedRoutes": AllowedRoutes = json!({"namespaces": {"from": "Same"}}),
        /// Filters for all requests.
        pub filters: Option<ListenerFilters> [.security_block()],
    }
}

open_enum! {
    /// A listener's protocol.
    pub enum Protocol limits TextLimits::NONE.min_length(1).max_length(255).pattern(&PROTOCOL); {
        /// Plaintext HTTP.
        Http = "HTTP",
        /// HTTP over TLS.
        Https = "HTTPS",
        /// TLS, routed by server name.
        Tls = "TLS",
        /// TCP.
        Tcp = "TCP",
        /// UDP.
        Udp = "UDP",
    }
}

object! {
    /// A listener's TLS settings.
    #[derive(Eq)]
    pub struct ListenerTls {
        /// Whether TLS is terminated or passed through.
        pub mode: TlsMode = json!("Terminate"),
        /// Certificates and their keys.
        pub certificate_refs as "certificateRefs": Vec<SecretObjectRef> [.max_items(64)],
        /// Implementation-specific options.
        pub options: BTreeMap<Arc<str>, Arc<str>> [.max_properties(16).max_length(4096)],
    }
    rules &[&listeners::TERMINATION_HAS_CERTIFICATES]
}

open_enum! {
    /// Where TLS is terminated.
    pub enum TlsMode {
        /// At the gateway.
        Terminate = "Terminate",
        /// At the backend.
        Passthrough = "Passthrough",
    }
}

object! {
    /// Which routes may attach to a listener.
    #[derive(Eq)]
    pub struct AllowedRoutes {
        /// From which namespaces.
        pub namespaces: RouteNamespaces = json!({"from": "Same"}),
        /// The allowed kinds. If empty, those that suit the protocol.
        pub kinds: Vec<RouteGroupKind> [.max_items(8)],
    }
}

object! {
    /// Namespaces from which routes may attach.
    #[derive(Eq)]
    pub struct RouteNamespaces {
        /// How the namespaces are chosen.
        pub from: FromNamespaces [.one_of(&["All", "Selector", "Same"])] = json!("Same"),
        /// The labels of the namespaces, for `Selector`.
        pub selector: Option<LabelSelector>,
    }
}

open_enum! {
    /// A choice of namespaces.
    pub enum FromNamespaces {
        /// Every namespace.
        All = "All",
        /// Namespaces with the labels of a selector.
        Selector = "Selector",
        /// The namespace of the object that has this setting, such as the Gateway.
        Same = "Same",
        /// No namespace. Only for ListenerSets.
        None = "None",
    }
}

object! {
    /// A kind of route.
    #[derive(Eq, PartialOrd, Ord, Hash)]
    pub struct RouteGroupKind {
        /// The group of the kind; the Gateway API's own by default.
        pub group: Group = json!("gateway.networking.k8s.io"),
        /// The kind.
        pub kind: KindName,
    }
}

object! {
    /// Filters of a listener.
    #[derive(Eq)]
    pub struct ListenerFilters {
        /// Filters for requests, in order.
        pub requests: Vec<ListenerFilter> [.max_items(16)],
    }
}

object! {
    /// One filter of a listener.
    #[derive(Eq)]
    pub struct ListenerFilter {
        /// Which of the fields applies.
        pub filter_type as "type": ListenerFilterType,
        /// External authorization.
        pub external_auth as "externalAuth": Option<ExternalAuth> [.security_filter()],
        /// An implementation-specific filter.
        pub extension_ref as "extensionRef": Option<LocalObjectRef> [.security_filter()],
    }
    rules filters::LISTENER_FILTER
}

open_enum! {
    /// Types of listener filters.
    pub enum ListenerFilterType {
        /// `externalAuth` applies.
        ExternalAuth = "ExternalAuth",
        /// `extensionRef` applies.
        ExtensionRef = "ExtensionRef",
    }
}

object! {
    /// The status of one listener.
    #[derive(Eq)]
    pub struct ListenerStatus {
        /// The listener.
        pub name: SectionName,
        /// The kinds of routes that may attach, among those that the listener names.
        pub supported_kinds as "supportedKinds": Vec<RouteGroupKind> [.max_items(8)],
        /// How many routes are attached.
        pub attached_routes as "attachedRoutes": i32,
        /// The listener's conditions.
        pub conditions: Vec<Condition> [.max_items(MAX_CONDITIONS).unique_by(&["type"])] = RequiredField,
    }
}
