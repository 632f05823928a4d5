//! The settings of the controller's two modes: with an embedded proxy, and with fleets of proxies.

use portcullis_controller_core::Installation;
use portcullis_fleet::cluster::FleetDefaults;
use portcullis_proxy::{Drain, ProxyOptions};

use super::config::FleetConfig;

/// The settings for [`ClusterController::serve_embedded`](crate::ClusterController::serve_embedded).
#[derive(Debug)]
pub struct EmbeddedRun {
    pub(super) options: ProxyOptions,
    pub(super) drain: Drain,
    pub(super) installation: Installation,
}

impl EmbeddedRun {
    /// The settings for a proxy with these options. `drain` says how it drains on shutdown.
    #[must_use]
    pub fn new(options: ProxyOptions, drain: Drain) -> EmbeddedRun {
        EmbeddedRun { options, drain, installation: Installation::default() }
    }

    /// Makes the controller one of several installations in the cluster.
    #[must_use]
    pub fn installation(self, installation: Installation) -> EmbeddedRun {
        EmbeddedRun { installation, ..self }
    }
}

/// The settings for [`ClusterController::serve_fleets`](crate::ClusterController::serve_fleets).
#[derive(Debug)]
pub struct FleetRun<'a> {
    pub(super) config: &'a FleetConfig,
    pub(super) options: ProxyOptions,
    pub(super) defaults: FleetDefaults,
    pub(super) installation: Installation,
}

impl<'a> FleetRun<'a> {
    /// The settings for fleets with this configuration. `options` configure the controller's own admin endpoint.
    #[must_use]
    pub fn new(config: &'a FleetConfig, options: ProxyOptions) -> FleetRun<'a> {
        FleetRun {
            config,
            options,
            defaults: FleetDefaults::default(),
            installation: Installation::default(),
        }
    }

    /// Sets the defaults for the settings that the fleets' EnvoyProxies leave unset.
    #[must_use]
    pub fn defaults(self, defaults: FleetDefaults) -> FleetRun<'a> {
        FleetRun { defaults, ..self }
    }

    /// Makes the controller one of several installations in the cluster.
    #[must_use]
    pub fn installation(self, installation: Installation) -> FleetRun<'a> {
        FleetRun { installation, ..self }
    }
}
