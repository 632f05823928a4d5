//! Serialization of the model: names and addresses become strings, and private keys are redacted. Deserialization is
//! in [`read`].
//!
//! A few types have two forms. The *form for people* is written if the serializer `is_human_readable`, as for the JSON
//! of the `translate` command. The *form for programs* is written otherwise, as when a proxy is sent its configuration.

mod read;
pub(crate) mod time;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

use crate::{
    Age, Alpn, BindAddress, CaBundle, CaSet, CelCondition, Certificate, CipherSuite, ClusterKey, Curve,
    EndpointAddress, EndpointsKey, FormatString, HeaderValue, HostPattern, Listener, ListenerId, LogSubject,
    Model, NamedTlsValue, Origin, OriginPattern, Pattern, Port, Ports, SignatureScheme, Transport,
};

/// The placeholder for a private key or a credential.
#[doc(hidden)]
pub const REDACTED: &str = "[redacted]";

/// For `skip_serializing_if`. A new field is not written as long as it has its default value. So older proxies receive
/// exactly what they did before, until someone uses the new feature.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// For `serialize_with`: writes a request target, and redacts its query in the form for people.
pub(crate) fn with_secret_query<S: Serializer>(target: &str, serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable()
        && let Some((path, _query)) = target.split_once('?')
    {
        return serializer.collect_str(&format_args!("{path}?{REDACTED}"));
    }
    serializer.serialize_str(target)
}

/// Serializes each of these types as the text of its `Display`.
macro_rules! as_displayed {
    ($($kind:ty),*) => {$(
        impl Serialize for $kind {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }
    )*};
}

as_displayed!(HostPattern, OriginPattern, ListenerId, EndpointsKey, Transport, LogSubject);

/// Serializes each of these types as the text of its `Display`, wrapped in a newtype that has the type's name. The
/// wrapper does not appear in JSON or on the wire. It is there for the serializer of the `diff` command, which uses it
/// to tell the names of objects from other strings.
macro_rules! as_named_text {
    ($($kind:ident),*) => {$(
        impl Serialize for $kind {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_newtype_struct(stringify!($kind), &format_args!("{self}"))
            }
        }
    )*};
}

as_named_text!(Origin, ClusterKey);

/// Serializes each of these types as the text of its `as_str`.
macro_rules! as_text {
    ($($kind:ty),*) => {$(
        impl Serialize for $kind {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }
    )*};
}

as_text!(CelCondition, Pattern, FormatString, Alpn, CipherSuite, Curve, SignatureScheme);

impl Serialize for HeaderValue {
    /// The human-readable form is lossy UTF-8.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.serialize_str(&String::from_utf8_lossy(self.as_bytes()))
        } else {
            serializer.serialize_bytes(self.as_bytes())
        }
    }
}

impl Serialize for EndpointAddress {
    /// The form for people is a plain string. Programs get a tagged form, because a plain string would not tell a DNS
    /// name that looks like an IP address from a real address.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(self)
        } else {
            read::Address::new(self).serialize(serializer)
        }
    }
}

impl Serialize for Age {
    /// Writes the seconds since the epoch, or null.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.seconds().serialize(serializer)
    }
}

impl Serialize for Certificate {
    /// The form for programs has the chain and the OCSP response, and the form for people only a summary. Neither form
    /// has the private key.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !serializer.is_human_readable() {
            let key = self.certified_key();
            let chain: Vec<&[u8]> = key.cert.iter().map(AsRef::as_ref).collect();
            return (self.origin(), chain, &key.ocsp).serialize(serializer);
        }

        let mut fields = serializer.serialize_struct("Certificate", 4)?;
        fields.serialize_field("origin", self.origin())?;
        fields.serialize_field("names", self.names())?;
        fields.serialize_field("notAfter", &self.not_after())?;
        fields.serialize_field("key", REDACTED)?;
        fields.end()
    }
}

impl Serialize for CaBundle {
    /// Writes the object that the certificates come from. The form for programs has the certificates too.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return self.origin().serialize(serializer);
        }
        let certificates: Vec<&[u8]> = self.certificates().map(AsRef::as_ref).collect();
        (self.origin(), certificates).serialize(serializer)
    }
}

impl Serialize for CaSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.bundles())
    }
}

impl Serialize for Model {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let fleets: BTreeMap<_, _> =
            self.fleets.iter().map(|(fleet, ports)| (fleet.to_string(), keyed_by_address(ports))).collect();
        let clusters: Vec<_> = self.clusters.values().collect();
        let endpoints: Vec<_> = self.endpoints.values().collect();

        let mut fields = serializer.serialize_struct("Model", 4)?;
        fields.serialize_field("ports", &keyed_by_address(&self.ports))?;
        fields.serialize_field("fleets", &fleets)?;
        fields.serialize_field("clusters", &clusters)?;
        fields.serialize_field("endpoints", &endpoints)?;
        fields.end()
    }
}

/// The ports as they are serialized: keyed by a text such as `0.0.0.0:80/tcp`.
fn keyed_by_address(ports: &Ports) -> BTreeMap<String, Arc<Port>> {
    ports.iter().map(|(address, port)| (address_text(address), with_consumers_as_hostnames(port))).collect()
}

fn address_text(address: &BindAddress) -> String {
    format!("{}/{}", std::net::SocketAddr::new(address.ip, address.port), address.transport)
}

/// The port as it is serialized. A mesh listener may serve only the pods of one consumer namespace. Readers of an older
/// release expect that namespace in the listener's `hostname`, so it is copied there: see
/// [`Listener::hostname_or_consumer`].
fn with_consumers_as_hostnames(port: &Arc<Port>) -> Arc<Port> {
    if port.listeners.iter().all(|listener| listener.consumer_namespace.is_none()) {
        return Arc::clone(port);
    }
    let listeners = port.listeners.iter().map(|listener| {
        Arc::new(Listener { hostname: listener.hostname_or_consumer(), ..Listener::clone(listener) })
    });
    Arc::new(Port { listeners: listeners.collect() })
}
