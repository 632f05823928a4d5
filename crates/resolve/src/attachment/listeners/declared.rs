//! Parses and validates each listener on its own.

use std::sync::Arc;

use portcullis_api::listener::{self, Listener, ListenerFilter, ListenerTls, TlsMode};
use portcullis_api::names::SectionName;
use portcullis_api::references::SecretObjectRef;
use portcullis_api::spelling::nearest;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{HostPattern, TlsOptions, TlsVersion, Transport};

use super::claim::{Candidate, Claim};
use super::http3::enables_http3;
use super::{filters, kinds};
use crate::attachment::gateways::parent_of;
use crate::attachment::host_owners::{Owner, host_access};
use crate::base::causes::{
    HOST_NOT_OWNED, HOSTNAME_IS_ADDRESS, HOSTS_EXCLUDED, INVALID_NAMESPACE_SELECTOR, LISTENER_NO_CLIENT_CA,
    PASSTHROUGH_IGNORES_TLS_SETTINGS, TLS_OPTION_IGNORED, TLS_OPTION_OF_OTHER_CONTROLLER,
    UNSUPPORTED_LISTENER_PROTOCOL, UNSUPPORTED_LISTENER_VALUE,
};
use crate::base::finding::{Finding, admission_message};
use crate::base::memo::Query;
use crate::base::protocol::Protocol;
use crate::base::tls_options::of_backend::RawOptions;
use crate::base::tls_options::{self, AcmeOptions};
use crate::base::view::View;
use crate::references::client_validation::{ClientValidationOf, RequiredValidation};
use crate::references::namespaces::{AllowedNamespaces, selector_error};

/// Query: the listeners of a Gateway, or the entries of a ListenerSet, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DeclaredListeners {
    pub(crate) owner: ObjectKey,
}

/// A parsed listener, before conflicts are considered.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DeclaredListener {
    pub(crate) name: SectionName,
    /// The listener's field path in the Gateway or ListenerSet.
    pub(crate) path: FieldPath,
    pub(crate) port: u16,
    /// `None` for an unknown protocol.
    pub(crate) protocol: Option<Protocol>,
    pub(crate) hostname: HostPattern,
    /// Whether the listener matches a hostname that the Gateway reserves for the listener's namespace.
    pub(crate) serves_listed_host: bool,
    /// The route kinds that the listener accepts.
    pub(crate) kinds: Vec<Kind>,
    pub(crate) accepts_ingresses: bool,
    /// The namespaces from which the listener accepts routes.
    pub(crate) namespaces: AllowedNamespaces,
    /// The TLS settings, if the listener terminates TLS.
    pub(crate) tls: Option<Termination>,
    /// The filters that run, in this order, on every request before routing.
    pub(crate) filters: Vec<ListenerFilter>,
    /// Errors that reject the listener.
    pub(crate) errors: Vec<Finding>,
    /// Errors that make the listener fail closed: it keeps its port and hostname but serves nothing.
    pub(crate) fail_closed: Vec<Finding>,
    /// Findings about listed route kinds that the listener cannot accept.
    pub(crate) invalid_kinds: Vec<Finding>,
    /// Warnings and informational findings.
    pub(crate) notes: Vec<Finding>,
}

/// The TLS termination settings of a listener.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Termination {
    pub(crate) certificates: Vec<SecretObjectRef>,
    /// The ACME options, if the listener asks for an automatic certificate.
    pub(crate) acme: Option<AcmeOptions>,
    pub(crate) options: TlsOptions,
    /// The ALPN list, if it names a protocol other than HTTP. See [`tls_options::Options::any_alpn`].
    pub(crate) any_alpn: Option<Vec<Arc<str>>>,
    /// The options as written, for merging with those of a ClientTrafficPolicy.
    pub(crate) raw_options: RawOptions,
}

impl DeclaredListener {
    /// The transports that the listener binds. An unknown protocol counts as TCP.
    pub(crate) fn transports(&self) -> &'static [Transport] {
        self.protocol.map_or(&[Transport::Tcp], Protocol::transports)
    }

    /// Whether this is a valid TLS listener that does not terminate TLS.
    pub(crate) fn is_passthrough(&self) -> bool {
        let is_valid = self.errors.is_empty() && self.fail_closed.is_empty();
        self.protocol == Some(Protocol::Tls) && self.tls.is_none() && is_valid
    }

    /// The listener as a candidate for its port. `None` if its protocol is unknown.
    pub(crate) fn candidate(&self) -> Option<Candidate> {
        let claim = Claim { port: self.port, protocol: self.protocol?, hostname: self.hostname.clone() };
        Some(Candidate { name: self.name.shared(), claim, rejected: !self.errors.is_empty() })
    }
}

impl Query for DeclaredListeners {
    type Value = Vec<DeclaredListener>;

    fn compute(&self, view: &View<'_>) -> Vec<DeclaredListener> {
        let gateway = view.gateway(&self.owner);
        let set = view.listener_set(&self.owner);
        let listeners = match (&gateway, &set) {
            (Some(gateway), _) => gateway.spec.listeners.as_slice(),
            (None, Some(set)) => set.spec.listeners.as_slice(),
            (None, None) => &[],
        };
        let reader = ListenerReader { view, owner: &self.owner, gateway: parent_of(view, &self.owner) };
        let rejection = view.rejection(&self.owner).map(|error| admission_message(&error.diagnostics));

        let list_path = FieldPath::of("spec").field("listeners");
        let mut declared_listeners = Vec::with_capacity(listeners.len());
        for (index, listener) in listeners.iter().enumerate() {
            let mut declared = reader.read(listener, list_path.index(index));
            reader.check_host_owners(&mut declared);
            // If the whole object was found invalid when it was loaded, its listeners serve nothing, but keep their hostnames.
            // Otherwise a broader listener would serve those hostnames without their protections.
            if let Some(why) = rejection.as_deref() {
                declared.fail_closed.push(Finding::new(
                    &UNSUPPORTED_LISTENER_VALUE,
                    list_path.index(index),
                    why,
                ));
            }
            declared_listeners.push(declared);
        }
        declared_listeners
    }
}

/// Reads the listeners of one Gateway or ListenerSet.
struct ListenerReader<'a> {
    view: &'a View<'a>,
    owner: &'a ObjectKey,
    /// The owner itself, or the parent of a ListenerSet. `None` if that is not a Gateway.
    gateway: Option<ObjectKey>,
}

impl ListenerReader<'_> {
    /// Parses and validates the listener at `path`.
    fn read(&self, listener: &Listener, path: FieldPath) -> DeclaredListener {
        let protocol = Protocol::known(listener.protocol.as_str());
        let capabilities = &self.view.engine().capabilities;
        let supported_protocol = protocol.filter(|protocol| capabilities.protocols.contains(protocol));
        let namespaces = &listener.allowed_routes.namespaces;
        let mut declared = DeclaredListener {
            name: listener.name.clone(),
            port: listener.port.get(),
            protocol,
            hostname: hostname(listener, protocol),
            serves_listed_host: false,
            kinds: Vec::new(),
            accepts_ingresses: false,
            namespaces: AllowedNamespaces::read(
                &namespaces.from,
                namespaces.selector.as_ref(),
                &self.owner.namespace,
            ),
            tls: None,
            filters: Vec::new(),
            errors: Vec::new(),
            fail_closed: Vec::new(),
            invalid_kinds: Vec::new(),
            notes: Vec::new(),
            path,
        };

        let path = declared.path.clone();
        if let Some(error) = selector_error(&namespaces.from, namespaces.selector.as_ref()) {
            let path = path.fields("allowedRoutes.namespaces.selector");
            declared.notes.push(Finding::new(&INVALID_NAMESPACE_SELECTOR, path, error));
        }
        if let Some(host) = &listener.hostname
            && host.is_ip_address()
        {
            let message = format!("the hostname {host} is an IP address and matches nothing");
            declared.notes.push(Finding::new(&HOSTNAME_IS_ADDRESS, path.field("hostname"), message));
        }
        if let Some(tls) = &listener.tls
            && tls.mode == TlsMode::Passthrough
            && (!tls.certificate_refs.is_empty() || !tls.options.is_empty())
        {
            declared.notes.push(Finding::from_cause(&PASSTHROUGH_IGNORES_TLS_SETTINGS, path.field("tls")));
        }

        match supported_protocol {
            Some(protocol) => self.read_supported(listener, protocol, &mut declared),
            None => {
                let message = format!("protocol {} is not supported", listener.protocol);
                let hint = suggested_protocol(&listener.protocol)
                    .map(|suggestion| format!("did you mean {suggestion}?").into());
                let finding = Finding::new(&UNSUPPORTED_LISTENER_PROTOCOL, path.field("protocol"), message);
                declared.errors.push(Finding { hint, ..finding });
            }
        }
        declared
    }

    /// Reads what depends on a protocol that the engine supports: the route kinds, TLS and filters.
    fn read_supported(&self, listener: &Listener, protocol: Protocol, declared: &mut DeclaredListener) {
        let path = declared.path.clone();
        let terminates_tls = listener.tls.as_ref().is_some_and(|tls| tls.mode == TlsMode::Terminate);
        (declared.kinds, declared.invalid_kinds) = kinds::supported(
            &listener.allowed_routes.kinds,
            protocol,
            terminates_tls,
            &self.view.engine().capabilities,
            &path.fields("allowedRoutes.kinds"),
        );
        // Without `allowedRoutes.kinds`, a listener accepts Ingresses if it accepts HTTPRoutes. With that list, it accepts
        // them only if the list names Ingress.
        let required_kind =
            if listener.allowed_routes.kinds.is_empty() { Kind::HttpRoute } else { Kind::Ingress };
        declared.accepts_ingresses = declared.kinds.contains(&required_kind);

        if matches!(protocol, Protocol::Https | Protocol::Tls | Protocol::Http3) {
            self.read_tls(listener.tls.as_ref(), protocol, declared);
        }

        // `Protocol::Http3` is HTTPS on TCP together with HTTP/3 on UDP, so the listener keeps serving HTTPS.
        if protocol == Protocol::Https && self.gains_http3(declared) {
            declared.protocol = Some(Protocol::Http3);
        }
        if matches!(protocol, Protocol::Https | Protocol::Http3) && self.lacks_client_ca(declared.port) {
            declared.fail_closed.push(Finding::from_cause(&LISTENER_NO_CLIENT_CA, path.clone()));
        }

        if let Some(listener_filters) = &listener.filters {
            let path = path.field("filters");
            if filters::is_supported_on(protocol) {
                // An error makes the listener fail closed. If it were rejected, a broader listener would serve its
                // requests without the filters.
                declared.fail_closed.extend(filters::errors(
                    &listener_filters.requests,
                    &self.view.engine().capabilities,
                    &path.field("requests"),
                ));
                declared.filters.clone_from(&listener_filters.requests);
            } else {
                declared.errors.push(filters::misplaced(&listener.protocol, path));
            }
        }
    }

    /// Rejects a listener whose hostname the Gateway reserves for other namespaces. If the listener's wildcard merely covers
    /// some such names, the listener is kept, with a note that it does not get their requests.
    fn check_host_owners(&self, declared: &mut DeclaredListener) {
        let Some(gateway) = &self.gateway else { return };
        let access = host_access(self.view, gateway, &self.owner.namespace, &declared.hostname);
        let has_hosts = declared.protocol.is_some_and(Protocol::has_hostname);
        let is_rejected = access.owner == Owner::Others;
        declared.serves_listed_host = has_hosts && !is_rejected && access.has_listed_host();

        let Some(message) = access.exclusion else { return };
        if is_rejected {
            declared.errors.push(Finding::new(&HOST_NOT_OWNED, declared.path.clone(), message));
        } else if has_hosts {
            declared.notes.push(Finding::new(&HOSTS_EXCLUDED, declared.path.clone(), message));
        }
    }

    /// Whether a ClientTrafficPolicy adds HTTP/3 to an HTTPS listener. The engine must support HTTP/3, and the listener must
    /// allow TLS 1.3, which QUIC requires.
    fn gains_http3(&self, declared: &DeclaredListener) -> bool {
        self.view.engine().capabilities.protocols.contains(&Protocol::Http3)
            && declared.tls.as_ref().is_some_and(|tls| tls.options.max_version == TlsVersion::V1_3)
            && enables_http3(self.view, self.owner, &declared.name.shared())
    }

    /// Whether client certificates are required but there is no usable CA to verify them.
    fn lacks_client_ca(&self, port: u16) -> bool {
        let Some(gateway) = self.gateway.clone() else { return false };
        let required = self.view.get(&ClientValidationOf { gateway, port });

        // The outer `Option` says whether validation is required. `validation` is `None` if none of the CAs is usable.
        Option::as_ref(&required).is_some_and(|required| required.validation.is_none())
    }

    /// Reads the `tls` of a listener. `declared.tls` is set only if the listener terminates TLS and its options are valid.
    fn read_tls(&self, tls: Option<&ListenerTls>, protocol: Protocol, declared: &mut DeclaredListener) {
        let path = declared.path.field("tls");
        if tls.is_some_and(|tls| tls.mode == TlsMode::Passthrough) {
            if protocol == Protocol::Http3 {
                let message = "HTTP/3 cannot be passed through";
                declared.errors.push(Finding::new(&UNSUPPORTED_LISTENER_VALUE, path.field("mode"), message));
            }
            return;
        }

        let options_path = path.field("options");
        let raw_options = tls.map_or_default(|tls| tls.options.clone());
        let parsed = match tls_options::parse(&raw_options, protocol, &self.view.engine().capabilities) {
            Ok(parsed) => parsed,
            Err(errors) => {
                // A listener with a minimum version fails closed. If it were rejected, a broader listener would accept its
                // connections without that minimum.
                let has_min_version = raw_options.keys().any(|key| tls_options::is_min_version(key));
                let findings = if has_min_version { &mut declared.fail_closed } else { &mut declared.errors };
                for error in &errors {
                    let message = format!("tls.options {error}");
                    findings.push(Finding::new(
                        &UNSUPPORTED_LISTENER_VALUE,
                        options_path.key(&error.key),
                        message,
                    ));
                }
                return;
            }
        };

        for key in &parsed.other_vendor_keys {
            let message = format!("tls.options {key} belongs to another implementation and is ignored");
            declared.notes.push(Finding::new(
                &TLS_OPTION_OF_OTHER_CONTROLLER,
                options_path.key(key),
                message,
            ));
        }
        for dropped in &parsed.dropped {
            let message = format!("ignored, because the engine does not support it: {dropped}");
            declared.notes.push(Finding::new(&TLS_OPTION_IGNORED, options_path.clone(), message));
        }

        let certificates = tls.map_or_default(|tls| tls.certificate_refs.clone());
        let tls_options::Options { acme, options, any_alpn, .. } = parsed;
        declared.tls = Some(Termination { certificates, acme, options, any_alpn, raw_options });
    }
}

/// The Gateway API protocol that an unknown protocol is probably a typo of.
fn suggested_protocol(protocol: &listener::Protocol) -> Option<&'static str> {
    let names = listener::Protocol::NAMES.iter().copied();
    nearest(protocol.as_str(), names).filter(|name| *name != protocol.as_str())
}

/// The hosts of a listener. A protocol without hostnames (TCP or UDP) ignores the field, and an unknown protocol keeps it.
fn hostname(listener: &Listener, protocol: Option<Protocol>) -> HostPattern {
    match (&listener.hostname, protocol) {
        (Some(host), Some(protocol)) if protocol.has_hostname() => HostPattern::parse(host.as_str()),
        (Some(host), None) => HostPattern::parse(host.as_str()),
        _ => HostPattern::Any,
    }
}

/// The client certificate validation that the Gateway requires for a listener.
pub(crate) fn required_validation(
    view: &View<'_>,
    owner: &ObjectKey,
    listener: &DeclaredListener,
) -> Option<RequiredValidation> {
    let gateway = parent_of(view, owner)?;
    if !matches!(listener.protocol, Some(Protocol::Https | Protocol::Http3)) {
        return None;
    }
    (*view.get(&ClientValidationOf { gateway, port: listener.port })).clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A hint never suggests the protocol that is already there.
    #[test]
    fn suggests_the_nearest_protocol_for_a_typo() {
        let suggestion = |text: &str| suggested_protocol(&serde_json::from_value(text.into()).unwrap());
        assert_eq!(suggestion("Http"), Some("HTTP"));
        assert_eq!(suggestion("HTTTPS"), Some("HTTPS"));
        assert_eq!(suggestion("HTTP"), None);
        assert_eq!(suggestion("example.com/gopher"), None);
    }
}
