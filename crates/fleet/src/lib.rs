//! What is needed to run proxies outside the controller's process: a local Envoy, or a *fleet*, which is the set of proxy pods of one
//! Gateway or GatewayClass. Nothing here talks to an API server or routes requests.
//!
//! [`host`] runs a local Envoy process. [`cluster`] generates the Kubernetes objects of a fleet of proxies. Both
//! use Envoy's [`bootstrap`]. [`identity`] and [`ca`] provide the mTLS between a fleet's proxies and the
//! controller, and [`scrape`] reads a pod's metrics port.
#![forbid(unsafe_code)]

pub mod bootstrap;
pub mod ca;
pub mod cluster;
mod deprecated;
pub mod host;
pub mod identity;
mod limits;
pub mod scrape;

pub use deprecated::authority;
