//! An external processor's access to the request's dynamic metadata. That is Envoy's key-value data through which filters pass
//! information to each other. It is grouped in *namespaces*, which have nothing to do with those of Kubernetes.

use std::collections::HashMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::Metadata;
use envoy_types::pb::google::protobuf::Struct;
use envoy_types::pb::google::protobuf::value::Kind;
use prost::Message;

use crate::DynamicMetadata;
use crate::limits::MAX_PROCESSOR_METADATA_BYTES;
use crate::metadata::proto::{to_json, to_struct};

pub(super) struct MetadataAccess {
    metadata: DynamicMetadata,
    /// The encoded size of each entry that the processor has written, by namespace and key.
    sizes: HashMap<(Arc<str>, String), usize>,
    total_size: usize,
}

impl MetadataAccess {
    pub(super) fn new(metadata: DynamicMetadata) -> MetadataAccess {
        MetadataAccess { metadata, sizes: HashMap::new(), total_size: 0 }
    }

    /// The metadata of the namespaces that the processor may read.
    pub(super) fn read(&self, accessible: &[Arc<str>]) -> Metadata {
        let filter_metadata = self.metadata.read(|namespaces| {
            let present =
                accessible.iter().filter_map(|name| Some((name, namespaces.get(&**name)?.as_object()?)));
            present.map(|(name, entries)| (name.to_string(), to_struct(entries))).collect()
        });
        Metadata { filter_metadata, ..Metadata::default() }
    }

    /// Stores what the processor has written to the `writable` namespaces, and ignores the rest. False if all that it has written
    /// exceeds the size limit.
    pub(super) fn write(&mut self, writable: &[Arc<str>], mut namespaces: Struct) -> bool {
        for namespace in writable {
            let written = namespaces.fields.remove(&**namespace).and_then(|value| value.kind);
            let Some(Kind::StructValue(entries)) = written else { continue };
            for (key, value) in entries.fields {
                let size = key.len() + value.encoded_len();
                let replaced = self.sizes.insert((Arc::clone(namespace), key.clone()), size);
                self.total_size = self.total_size + size - replaced.unwrap_or(0);
                if self.total_size > MAX_PROCESSOR_METADATA_BYTES {
                    return false;
                }
                self.metadata.set(namespace, &key, to_json(value));
            }
        }
        true
    }
}
