//! Pod volumes: their contents and their directories.

mod content;
mod projection;
mod sync;
mod writing;

use std::path::PathBuf;

use k8s_openapi::api::core::v1::Volume;

pub(crate) use content::files;
pub(crate) use projection::{Projection, projections};
pub(crate) use sync::{host_path_of, keep_updated};

/// Where a volume's files come from.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Kind {
    /// Files projected from API objects, updated when those change.
    Files(Vec<Projection>),
    /// An `emptyDir`.
    Empty,
    /// A `hostPath` of the type `DirectoryOrCreate`. It is created in the node's directory, not on the real host.
    HostOrCreate(PathBuf),
    /// A `hostPath`.
    Host(PathBuf),
}

/// The kind of a volume; `None` if it is not supported.
pub(crate) fn kind(volume: &Volume) -> Option<Kind> {
    if volume.empty_dir.is_some() {
        return Some(Kind::Empty);
    }
    if let Some(host) = &volume.host_path {
        if host.type_.as_deref() == Some("DirectoryOrCreate") {
            return Some(Kind::HostOrCreate(PathBuf::from(&host.path)));
        }
        return Some(Kind::Host(PathBuf::from(&host.path)));
    }
    projections(volume).map(Kind::Files)
}
