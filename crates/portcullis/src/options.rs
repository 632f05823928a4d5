//! Option groups and value parsers that the commands share.

mod cluster;
mod data_plane;
mod fleet;
mod locality;
mod rate_limit;
mod upstreams;
pub(crate) mod values;

pub(crate) use cluster::AccessOptions;
pub(crate) use data_plane::DataPlaneOptions;
pub(crate) use fleet::{DataPlaneMode, EngineName, FleetOptions};
pub(crate) use locality::LocalityOptions;
pub(crate) use rate_limit::{RateLimitOptions, RateLimitServingOptions};
pub(crate) use upstreams::UpstreamOptions;
