//! The resources that a proxy has accepted. Their versions are reported when a stream opens, and they are saved to
//! a file so that the proxy can start without a controller.
//!
//! The file is a format line, a SHA-256 checksum of the rest, the name of the fleet (the proxies that share one
//! configuration), and length-delimited `DeltaDiscoveryResponse`s, each with resources of one type.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use envoy_types::pb::envoy::service::discovery::v3::{DeltaDiscoveryResponse, Resource};
use envoy_types::pb::google::protobuf::Any;
use portcullis_model::SharedMap;
use prost::Message;
use sha2::{Digest, Sha256};

use crate::received::ReceivedResource;
use crate::resource::ResourceType;

/// The first line of a cache file, with its format version.
const MAGIC: &[u8] = b"portcullis resources 1\n";
/// The length in bytes of the checksum that follows the first line.
const DIGEST_BYTES: usize = 32;
/// The most resources in one response of the file. Building a response copies its resources. Responses are kept small
/// so that this copy stays in the CPU cache.
const RESOURCES_PER_RESPONSE: usize = 64;

/// Resource versions by type and name.
pub type Versions = HashMap<ResourceType, HashMap<String, String>>;

/// Why a cache file cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CacheFileError {
    /// The file is not a cache file of this format.
    #[error("unknown file format")]
    Form,
    /// The file is truncated or fails its checksum.
    #[error("the file is corrupt")]
    Damaged,
    /// The file was written for another fleet.
    #[error("the file belongs to another fleet")]
    OtherFleet,
}

/// Version and content of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Content {
    version: Arc<str>,
    body: Arc<[u8]>,
}

/// Resources of a type by name.
type Contents = SharedMap<Arc<str>, Content>;

/// Resources by type and name. Clones share what has not changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceCache {
    types: BTreeMap<ResourceType, Contents>,
}

impl ResourceCache {
    /// Inserts or replaces a resource.
    pub fn put(&mut self, kind: ResourceType, resource: &ReceivedResource) {
        let content =
            Content { version: resource.version.as_str().into(), body: resource.body.as_slice().into() };
        self.types.entry(kind).or_default().insert(resource.name.as_str().into(), content);
    }

    /// Inserts or replaces all resources of another cache.
    pub fn extend(&mut self, other: ResourceCache) {
        for (kind, resources) in other.types.into_iter().filter(|(_, resources)| !resources.is_empty()) {
            let resources = resources.iter().map(|(name, content)| (Arc::clone(name), content.clone()));
            self.types.entry(kind).or_default().extend(resources);
        }
    }

    /// Removes a resource.
    pub fn remove(&mut self, kind: ResourceType, name: &str) {
        if let Some(resources) = self.types.get_mut(&kind) {
            resources.update(name.into(), |_| None);
        }
    }

    /// All resources of a type.
    pub fn of(&self, kind: ResourceType) -> impl Iterator<Item = ReceivedResource> {
        let resources = self.types.get(&kind).into_iter().flat_map(SharedMap::iter);
        resources.map(|(name, content)| ReceivedResource {
            name: name.to_string(),
            version: content.version.to_string(),
            body: content.body.to_vec(),
        })
    }

    /// The versions of all resources.
    #[must_use]
    pub fn versions(&self) -> Versions {
        let versions_by_name = |resources: &Contents| {
            resources.iter().map(|(name, content)| (name.to_string(), content.version.to_string())).collect()
        };
        self.types.iter().map(|(kind, resources)| (*kind, versions_by_name(resources))).collect()
    }

    /// Serializes the cache for a fleet. The result contains private keys.
    #[must_use]
    pub fn to_file(&self, fleet: &str) -> Vec<u8> {
        // The checksum precedes the content that it covers. Zeros hold its place until the content is written, which saves
        // building the content in a separate buffer and copying it.
        let mut file = [MAGIC, &[0; DIGEST_BYTES]].concat();
        file.extend(fleet.to_owned().encode_length_delimited_to_vec());
        for (kind, resources) in &self.types {
            let resources = Vec::from_iter(resources.iter());
            for chunk in resources.chunks(RESOURCES_PER_RESPONSE) {
                file.extend(to_response(*kind, chunk).encode_length_delimited_to_vec());
            }
        }

        let (head, content) = file.split_at_mut(MAGIC.len() + DIGEST_BYTES);
        let (_, digest) = head.split_at_mut(MAGIC.len());
        digest.copy_from_slice(&Sha256::digest(content));
        file
    }

    /// Reads a fleet's cache file. Another release may have written it, so resources of unknown types are skipped.
    ///
    /// # Errors
    /// When the file is corrupt, of another format, or for another fleet.
    pub fn from_file(bytes: &[u8], fleet: &str) -> Result<ResourceCache, CacheFileError> {
        let after_magic = bytes.strip_prefix(MAGIC).ok_or(CacheFileError::Form)?;
        let (digest, mut content) =
            after_magic.split_at_checked(DIGEST_BYTES).ok_or(CacheFileError::Damaged)?;
        if Sha256::digest(content).as_slice() != digest {
            return Err(CacheFileError::Damaged);
        }

        let file_fleet =
            String::decode_length_delimited(&mut content).map_err(|_| CacheFileError::Damaged)?;
        if file_fleet != fleet {
            return Err(CacheFileError::OtherFleet);
        }

        let mut cache = ResourceCache::default();
        while !content.is_empty() {
            let response = DeltaDiscoveryResponse::decode_length_delimited(&mut content)
                .map_err(|_| CacheFileError::Damaged)?;
            let Some(kind) = ResourceType::of_url(&response.type_url) else { continue };
            for resource in response.resources {
                let body = resource.resource.map_or_default(|body| body.value);
                cache.put(kind, &ReceivedResource { name: resource.name, version: resource.version, body });
            }
        }
        Ok(cache)
    }
}

/// Packs resources of one type into a response, which is the form in which the file stores them.
fn to_response(kind: ResourceType, resources: &[(&Arc<str>, &Content)]) -> DeltaDiscoveryResponse {
    let resource = |(name, content): &(&Arc<str>, &Content)| Resource {
        name: name.to_string(),
        version: content.version.to_string(),
        resource: Some(Any { type_url: kind.url().to_owned(), value: content.body.to_vec() }),
        ..Resource::default()
    };
    DeltaDiscoveryResponse {
        type_url: kind.url().to_owned(),
        resources: resources.iter().map(resource).collect(),
        ..DeltaDiscoveryResponse::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cache() -> ResourceCache {
        let mut cache = ResourceCache::default();
        for (kind, name) in [(ResourceType::NativePort, "a"), (ResourceType::NativeSecret, "b")] {
            let received = ReceivedResource {
                name: name.to_owned(),
                version: "1".to_owned(),
                body: b"content".to_vec(),
            };
            cache.put(kind, &received);
        }
        cache
    }

    #[test]
    fn a_cache_file_round_trips() {
        let file = cache().to_file("site/web");
        assert_eq!(ResourceCache::from_file(&file, "site/web"), Ok(cache()));
        assert_eq!(
            ResourceCache::from_file(&ResourceCache::default().to_file(""), ""),
            Ok(ResourceCache::default())
        );
    }

    #[test]
    fn a_type_with_more_resources_than_one_response_holds_round_trips() {
        let mut cache = ResourceCache::default();
        for number in 0..=2 * RESOURCES_PER_RESPONSE {
            let name = number.to_string();
            let resource = ReceivedResource { version: name.clone(), body: name.clone().into_bytes(), name };
            cache.put(ResourceType::NativePort, &resource);
        }
        assert_eq!(ResourceCache::from_file(&cache.to_file("site/web"), "site/web"), Ok(cache));
    }

    #[test]
    fn a_truncated_or_corrupt_file_is_rejected() {
        let file = cache().to_file("site/web");
        assert_eq!(ResourceCache::from_file(&file, "site/other"), Err(CacheFileError::OtherFleet));
        assert_eq!(ResourceCache::from_file(b"", "site/web"), Err(CacheFileError::Form));
        for length in MAGIC.len()..file.len() {
            assert_eq!(
                ResourceCache::from_file(&file[..length], "site/web"),
                Err(CacheFileError::Damaged),
                "{length}"
            );
        }
        for at in MAGIC.len()..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert_eq!(ResourceCache::from_file(&changed, "site/web"), Err(CacheFileError::Damaged), "{at}");
        }
    }

    #[test]
    fn a_clone_does_not_see_later_changes() {
        let mut now = cache();
        let before = now.clone();
        now.remove(ResourceType::NativePort, "a");
        assert_eq!(before, cache());
        let names = |cache: &ResourceCache| cache.of(ResourceType::NativePort).count();
        assert_eq!((names(&before), names(&now)), (1, 0));
        assert_eq!(now.versions()[&ResourceType::NativeSecret]["b"], "1");
    }
}
