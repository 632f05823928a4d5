//! CBOR encoding and decoding of bodies.
//!
//! Keep to the one reader type and the one writer type that are used here. Serde's derived code for the whole model is
//! compiled once for each such type, and is already over half of this crate's machine code. A second reader or writer
//! type, or a call of ciborium's `Value::deserialized`, would compile it all again.

use std::fmt;
use std::sync::Arc;

use portcullis_ads::{ProxySupport, Resource, ResourceType};
use portcullis_model::Origin;
use serde::de::{DeserializeOwned, Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[cfg(test)]
thread_local! {
    /// How many resources this thread has encoded.
    pub(crate) static ENCODED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// Encodes a resource. Equal bodies give equal bytes, because no body has an unordered collection.
pub(crate) fn resource<B: Serialize>(
    kind: ResourceType,
    name: Arc<str>,
    body: &B,
    origins: Vec<Origin>,
) -> Arc<Resource> {
    let mut value = Vec::new();
    if let Err(error) = ciborium::into_writer(body, &mut value) {
        // This cannot happen with any of our body types. If it did, proxies would reject the empty body, and their
        // rejection would be reported on the objects in `origins`.
        tracing::error!(%name, %error, "cannot encode a resource");
        value.clear();
    }
    #[cfg(test)]
    ENCODED.with(|count| count.set(count.get() + 1));
    Arc::new(Resource::encoded(kind, name, value, origins))
}

/// Like [`resource`], for a body that some proxies cannot use, because they lack one of its filters or settings.
/// `downgrade` adapts the body to what a proxy supports, or returns `None` if that proxy needs no change.
pub(crate) fn downgradable_resource<B, D>(
    kind: ResourceType,
    name: Arc<str>,
    body: Arc<B>,
    origins: Vec<Origin>,
    downgrade: D,
) -> Arc<Resource>
where
    B: Serialize + Send + Sync + 'static,
    D: Fn(&B, ProxySupport) -> Option<B> + Send + Sync + 'static,
{
    let complete = Arc::unwrap_or_clone(resource(kind, Arc::clone(&name), &body, origins.clone()));
    Arc::new(complete.downgraded_by(move |supported| {
        let downgraded = downgrade(&body, supported)?;
        Some(resource(kind, Arc::clone(&name), &downgraded, origins.clone()))
    }))
}

/// Decodes a body. The error messages written here do not quote the body, which may hold a key.
pub(crate) fn read<B: DeserializeOwned>(body: &[u8]) -> Result<B, String> {
    let mut rest = body;
    let decoded = ciborium::from_reader(&mut rest).map_err(|error| match error {
        ciborium::de::Error::Io(_) => "the content is truncated".to_owned(),
        ciborium::de::Error::Syntax(at) => format!("invalid CBOR at byte {at}"),
        ciborium::de::Error::Semantic(_, why) => why,
        ciborium::de::Error::RecursionLimitExceeded => "the content is nested too deeply".to_owned(),
    })?;
    if rest.is_empty() { Ok(decoded) } else { Err("trailing bytes after the content".to_owned()) }
}

/// A CBOR byte string, which is shorter than an array of numbers. It may hold a private key, so it has no `Debug`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Bytes(pub(crate) Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        struct BytesVisitor;
        impl Visitor<'_> for BytesVisitor {
            type Value = Bytes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Bytes, E> {
                Ok(Bytes(bytes.to_vec()))
            }

            fn visit_byte_buf<E: Error>(self, bytes: Vec<u8>) -> Result<Bytes, E> {
                Ok(Bytes(bytes))
            }
        }

        deserializer.deserialize_byte_buf(BytesVisitor)
    }
}
