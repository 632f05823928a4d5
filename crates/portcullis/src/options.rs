//! Option groups and value parsers that the commands share.

mod cluster;
mod data_plane;
mod extensions;
mod fleet;
mod loading;
mod locality;
mod mesh;
mod namespaces;
mod paths;
mod rate_limit;
mod resolution;
mod upstreams;
pub(crate) mod values;

pub(crate) use cluster::{AccessOptions, ControllerNames};
pub(crate) use data_plane::{DEFAULT_ADMIN, DataPlaneOptions};
pub(crate) use extensions::ExtensionOptions;
pub(crate) use fleet::{DataPlaneMode, EngineName, FleetOptions};
pub(crate) use loading::LoadingOptions;
pub(crate) use locality::LocalityOptions;
use mesh::MeshFlags;
pub(crate) use paths::PathOptions;
use rate_limit::RateLimitOptions;
pub(crate) use rate_limit::RateLimitServingOptions;
pub(crate) use resolution::ResolutionOptions;
pub(crate) use upstreams::UpstreamOptions;
