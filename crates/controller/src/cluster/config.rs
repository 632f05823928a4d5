//! The configuration of the cluster controller.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use ipnet::IpNet;
use portcullis_cluster::NamespaceScope;
use portcullis_model::UpstreamScope;
use portcullis_resolve::MeshOptions;

use super::FleetEngine;
use crate::FatalError;

/// Where the addresses of Gateways come from.
#[derive(Debug)]
pub struct AddressConfig {
    /// The networks from which each Gateway is allocated its own address.
    pub pool: Vec<IpNet>,
    /// The Service whose addresses are published as those of the Gateways.
    pub publish_service: Option<NamespacedName>,
    /// The addresses of this node. If empty, they are taken from its default routes.
    pub node: Vec<IpAddr>,
}

/// The settings of fleet mode, in which the controller deploys a set of proxy pods (a *fleet*) for each Gateway and configures them over xDS.
#[derive(Debug)]
pub struct FleetConfig {
    /// Which proxy the pods run: Envoy, or our own (*native*) proxy.
    pub engine: FleetEngine,
    /// The addresses that backends may have.
    pub upstreams: UpstreamScope,
    /// Where the xDS server listens.
    pub listen: SocketAddr,
    /// Host and port at which proxies reach the xDS server.
    pub advertised: (String, u16),
    /// The Secret that holds the CA for mTLS between controllers and proxies.
    pub ca_secret: NamespacedName,
    /// When the CA is rotated, how long the old CA goes on signing certificates after the new CA has been added to the trust
    /// bundle. The wait lets the bundle reach every proxy, which would otherwise reject the new CA's certificates.
    pub ca_overlap: Duration,
    /// A directory with `ca.crt`, `tls.crt` and `tls.key`. If it is set, the certificates come from there, and no CA is kept in
    /// `ca_secret`.
    pub certificates: Option<PathBuf>,
    /// The default Envoy image.
    pub envoy_image: String,
    /// The Portcullis image.
    pub image: String,
    /// Whether the platform assigns the user and group IDs of the proxies' pods, as OpenShift does. The pods then specify none.
    pub platform_uids: bool,
    /// Extra arguments for native proxies.
    pub proxy_args: Vec<String>,
    /// The settings of the mesh, if it is on.
    pub mesh: Option<MeshOptions>,
}

impl FleetConfig {
    /// Fails if the mesh is on while only some namespaces are watched.
    ///
    /// A pod in the mesh can call a Service in any namespace. If we did not watch that namespace, we would not know its routes and policies,
    /// and the call would bypass them.
    pub(super) fn check_namespaces(&self, namespaces: &NamespaceScope) -> Result<(), FatalError> {
        if self.mesh.is_some() && namespaces.is_limited() {
            let failure = FatalError::usage(
                "--mesh cannot be used with --watch-namespaces or --watch-namespace-selector",
            );
            return Err(failure.hint("serve the mesh from an installation that watches all namespaces"));
        }
        Ok(())
    }
}

/// A namespaced name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespacedName {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
}

impl NamespacedName {
    /// A name in the pod's own namespace: `$POD_NAMESPACE`, or else `portcullis`.
    pub fn here(name: &str) -> Self {
        let namespace = std::env::var("POD_NAMESPACE").unwrap_or_else(|_| "portcullis".to_owned());
        Self { namespace, name: name.to_owned() }
    }
}

impl FromStr for NamespacedName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('/') {
            Some((namespace, name)) if !namespace.is_empty() && !name.is_empty() && !name.contains('/') => {
                Ok(Self { namespace: namespace.to_owned(), name: name.to_owned() })
            }
            _ => Err("expected NAMESPACE/NAME".to_owned()),
        }
    }
}
