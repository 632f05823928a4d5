//! The options about fleets.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use portcullis_controller::{FleetConfig, NamespacedName, Translation};
use portcullis_model::UpstreamScope;

use crate::options::values;

/// What serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Placing {
    /// This process serves the GatewayClasses of portcullis.dev/gateway-controller
    Embedded,
    /// Proxies of their own serve each Gateway
    Fleet,
}

/// Which proxies a fleet is made of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum FleetEngine {
    /// Envoys, for the GatewayClasses of portcullis.dev/envoy-gateway-controller
    #[default]
    Envoy,
    /// Portcullis's own, for the GatewayClasses of portcullis.dev/gateway-controller
    Native,
}

/// How proxies come by what they serve; with --data-plane fleet.
#[derive(Args, Debug)]
pub(crate) struct FleetOptions {
    /// Which proxies fleets are made of (default: envoy)
    #[arg(long, value_name = "ENGINE", value_enum)]
    engine: Option<FleetEngine>,
    /// Where proxies take their configuration from (default: port 18000 of all addresses)
    #[arg(long, value_name = "ADDR")]
    xds_listen: Option<SocketAddr>,
    /// The Secret with the authority that proxies and controllers trust; made and renewed by the controller that leads (default: portcullis-xds in the pod's namespace)
    #[arg(long, value_name = "NAMESPACE/NAME", conflicts_with = "xds_certificates")]
    xds_secret: Option<NamespacedName>,
    /// A folder with ca.crt, tls.crt and tls.key instead, read again when they change
    #[arg(long, value_name = "FOLDER")]
    xds_certificates: Option<PathBuf>,
    /// Where proxies reach the controllers (default: portcullis-xds in the pod's namespace, at the port of --xds-listen)
    #[arg(long, value_name = "HOST:PORT", value_parser = values::host_and_port)]
    xds_address: Option<(String, u16)>,
    /// The image of Envoy, unless an EnvoyProxy names another (default: docker.io/envoyproxy/envoy:distroless-v1.40.0)
    #[arg(long, value_name = "IMAGE")]
    envoy_image: Option<String>,
    /// The image of this program, which serves in the pods of native fleets and drains the Envoys of others (default: portcullis with the tag of its version)
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// How long a new authority is trusted before anything is signed with it (default: 1h)
    #[arg(long, value_name = "TIME", value_parser = values::duration, conflicts_with = "xds_certificates")]
    xds_ca_overlap: Option<Duration>,
}

/// Where proxies are listened for unless told otherwise.
const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 18_000);
/// Kubelets bring a changed Secret to its pods within minutes.
const OVERLAP: Duration = Duration::from_secs(3600);
/// The Envoy that the resources are tested with.
const ENVOY_IMAGE: &str = "docker.io/envoyproxy/envoy:distroless-v1.40.0";
/// As `deploy/` calls it.
const IMAGE: &str = concat!("portcullis:", env!("CARGO_PKG_VERSION"));

impl FleetOptions {
    /// The first option that is given, if any.
    pub(crate) fn given(&self) -> Option<&'static str> {
        let options = [
            ("--engine", self.engine.is_some()),
            ("--xds-listen", self.xds_listen.is_some()),
            ("--xds-secret", self.xds_secret.is_some()),
            ("--xds-certificates", self.xds_certificates.is_some()),
            ("--xds-address", self.xds_address.is_some()),
            ("--envoy-image", self.envoy_image.is_some()),
            ("--image", self.image.is_some()),
            ("--xds-ca-overlap", self.xds_ca_overlap.is_some()),
        ];
        options.into_iter().find(|(_, given)| *given).map(|(option, _)| option)
    }

    /// Which proxies fleets are made of.
    pub(crate) fn engine(&self) -> FleetEngine {
        self.engine.unwrap_or_default()
    }

    /// Whether an image of Envoy is named.
    pub(crate) fn has_envoy_image(&self) -> bool {
        self.envoy_image.is_some()
    }

    /// These options with their defaults filled in.
    pub(crate) fn config(
        &self,
        engine: Translation,
        upstreams: UpstreamScope,
        proxy_args: Vec<String>,
    ) -> FleetConfig {
        let listen = self.xds_listen.unwrap_or(LISTEN);
        let ca_secret = self.xds_secret.clone().unwrap_or_else(|| NamespacedName::here("portcullis-xds"));
        let service = || (format!("portcullis-xds.{}.svc", ca_secret.namespace), listen.port());
        FleetConfig {
            engine,
            upstreams,
            listen,
            advertised: self.xds_address.clone().unwrap_or_else(service),
            ca_secret,
            ca_overlap: self.xds_ca_overlap.unwrap_or(OVERLAP),
            certificates: self.xds_certificates.clone(),
            envoy_image: self.envoy_image.as_deref().unwrap_or(ENVOY_IMAGE).to_owned(),
            image: self.image.as_deref().unwrap_or(IMAGE).to_owned(),
            proxy_args,
        }
    }
}
