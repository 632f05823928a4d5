//! What a proxy has taken, as it came: told when a stream begins, and kept in a file for a start without a controller.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryResponse, Resource};
use envoy_types::pb::google::protobuf::Any;
use prost::Message;
use sha2::{Digest, Sha256};

use crate::received::Received;
use crate::resource::ResourceType;

/// What a file begins with: what it is, and the number of its form.
const MAGIC: &[u8] = b"portcullis resources 1\n";
/// Bytes of the digest of what comes after it.
const DIGEST: usize = 32;

/// The versions of resources by name, of each type.
pub type Versions = HashMap<ResourceType, HashMap<String, String>>;

/// Why a file says nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// It begins with something else.
    #[error("it is of another form")]
    Form,
    /// It ends too early, or something in it was changed.
    #[error("it is damaged")]
    Damaged,
    /// It is about what another fleet serves.
    #[error("it is of another fleet")]
    OtherFleet,
}

/// Version and content of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Content {
    version: Arc<str>,
    body: Arc<[u8]>,
}

/// Resources of a type by name.
type Contents = BTreeMap<Arc<str>, Content>;

/// Resources by type and name. Its clones share what has not changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    types: BTreeMap<ResourceType, Arc<Contents>>,
}

impl Held {
    /// Holds a resource in the place of the one of its name.
    pub fn put(&mut self, kind: ResourceType, resource: &Received) {
        let content =
            Content { version: resource.version.as_str().into(), body: resource.body.as_slice().into() };
        Arc::make_mut(self.types.entry(kind).or_default()).insert(resource.name.as_str().into(), content);
    }

    /// Holds what another one holds, in the place of what has the same name.
    pub fn extend(&mut self, other: Held) {
        for (kind, resources) in other.types.into_iter().filter(|(_, resources)| !resources.is_empty()) {
            Arc::make_mut(self.types.entry(kind).or_default()).extend(Arc::unwrap_or_clone(resources));
        }
    }

    /// Holds it no more.
    pub fn remove(&mut self, kind: ResourceType, name: &str) {
        if let Some(resources) = self.types.get_mut(&kind).filter(|resources| resources.contains_key(name)) {
            Arc::make_mut(resources).remove(name);
        }
    }

    /// All of a type.
    pub fn of(&self, kind: ResourceType) -> impl Iterator<Item = Received> {
        let resources = self.types.get(&kind).into_iter().flat_map(|resources| resources.iter());
        resources.map(|(name, content)| Received {
            name: name.to_string(),
            version: content.version.to_string(),
            body: content.body.to_vec(),
        })
    }

    /// The versions of all.
    #[must_use]
    pub fn versions(&self) -> Versions {
        let versions = |resources: &Contents| {
            let versions = resources.iter();
            versions.map(|(name, content)| (name.to_string(), content.version.to_string())).collect()
        };
        self.types.iter().map(|(kind, resources)| (*kind, versions(resources))).collect()
    }

    /// The bytes of a file that holds all, for a fleet. It has keys in it.
    #[must_use]
    pub fn to_file(&self, fleet: &str) -> Vec<u8> {
        let mut content = fleet.to_owned().encode_length_delimited_to_vec();
        for (kind, resources) in &self.types {
            let resource = |(name, content): (&Arc<str>, &Content)| Resource {
                name: name.to_string(),
                version: content.version.to_string(),
                resource: Some(Any { type_url: kind.url().to_owned(), value: content.body.to_vec() }),
                ..Resource::default()
            };
            let of_type = DeltaDiscoveryResponse {
                type_url: kind.url().to_owned(),
                resources: resources.iter().map(resource).collect(),
                ..DeltaDiscoveryResponse::default()
            };
            content.extend(of_type.encode_length_delimited_to_vec());
        }
        [MAGIC, Sha256::digest(&content).as_slice(), content.as_slice()].concat()
    }

    /// What a file holds for a fleet. Types of another release are left out.
    ///
    /// # Errors
    /// When it is not whole, or not for this fleet.
    pub fn from_file(bytes: &[u8], fleet: &str) -> Result<Held, Unreadable> {
        let (digest, mut content) = bytes
            .strip_prefix(MAGIC)
            .ok_or(Unreadable::Form)?
            .split_at_checked(DIGEST)
            .ok_or(Unreadable::Damaged)?;
        if Sha256::digest(content).as_slice() != digest {
            return Err(Unreadable::Damaged);
        }
        let of = String::decode_length_delimited(&mut content).map_err(|_| Unreadable::Damaged)?;
        if of != fleet {
            return Err(Unreadable::OtherFleet);
        }
        let mut held = Held::default();
        while !content.is_empty() {
            let of_type = DeltaDiscoveryResponse::decode_length_delimited(&mut content);
            let of_type = of_type.map_err(|_| Unreadable::Damaged)?;
            let Some(kind) = ResourceType::of_url(&of_type.type_url) else { continue };
            for resource in of_type.resources {
                let body = resource.resource.map(|body| body.value).unwrap_or_default();
                held.put(kind, &Received { name: resource.name, version: resource.version, body });
            }
        }
        Ok(held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held() -> Held {
        let mut held = Held::default();
        for (kind, name) in [(ResourceType::NativePort, "a"), (ResourceType::NativeSecret, "b")] {
            let received =
                Received { name: name.to_owned(), version: "1".to_owned(), body: b"content".to_vec() };
            held.put(kind, &received);
        }
        held
    }

    /// What is written is what is read.
    #[test]
    fn a_file_holds_all() {
        let file = held().to_file("site/web");
        assert_eq!(Held::from_file(&file, "site/web"), Ok(held()));
        assert_eq!(Held::from_file(&Held::default().to_file(""), ""), Ok(Held::default()));
    }

    /// Whatever became of a file: it says nothing rather than something else.
    #[test]
    fn a_file_that_is_not_whole_is_refused() {
        let file = held().to_file("site/web");
        assert_eq!(Held::from_file(&file, "site/other"), Err(Unreadable::OtherFleet));
        assert_eq!(Held::from_file(b"", "site/web"), Err(Unreadable::Form));
        for length in MAGIC.len()..file.len() {
            assert_eq!(Held::from_file(&file[..length], "site/web"), Err(Unreadable::Damaged), "{length}");
        }
        for at in MAGIC.len()..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert_eq!(Held::from_file(&changed, "site/web"), Err(Unreadable::Damaged), "{at}");
        }
    }

    /// Who shares an older state does not see what comes after.
    #[test]
    fn a_clone_stays_as_it_was() {
        let mut now = held();
        let before = now.clone();
        now.remove(ResourceType::NativePort, "a");
        assert_eq!(before, held());
        let names = |held: &Held| held.of(ResourceType::NativePort).count();
        assert_eq!((names(&before), names(&now)), (1, 0));
        assert_eq!(now.versions()[&ResourceType::NativeSecret]["b"], "1");
    }
}
