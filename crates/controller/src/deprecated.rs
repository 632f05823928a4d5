//! The names of earlier releases, for code that still uses them.

use std::path::PathBuf;

use portcullis_files::Loader;
use portcullis_fleet::cluster::FleetDefaults;
use portcullis_proxy::{Drain, ProxyOptions};

use crate::{
    ClusterController, EmbeddedRun, FatalError, FleetConfig, FleetRun, Installation, Manifests, ProxyRun,
    RemoteProxy,
};

impl ClusterController {
    #[doc(hidden)]
    #[deprecated(note = "use `serve_embedded`")]
    pub async fn run_embedded(&self, options: ProxyOptions, drain: Drain) -> Result<(), FatalError> {
        self.serve_embedded(EmbeddedRun::new(options, drain)).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `serve_embedded`")]
    pub async fn run_embedded_as(
        &self,
        installation: &Installation,
        options: ProxyOptions,
        drain: Drain,
    ) -> Result<(), FatalError> {
        self.serve_embedded(EmbeddedRun::new(options, drain).installation(installation.clone())).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `serve_fleets`")]
    pub async fn run_fleets(&self, config: &FleetConfig, options: ProxyOptions) -> Result<(), FatalError> {
        self.serve_fleets(FleetRun::new(config, options)).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `serve_fleets`")]
    pub async fn run_fleets_with_defaults(
        &self,
        config: &FleetConfig,
        defaults: FleetDefaults,
        options: ProxyOptions,
    ) -> Result<(), FatalError> {
        self.serve_fleets(FleetRun::new(config, options).defaults(defaults)).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `serve_fleets`")]
    pub async fn run_fleets_as(
        &self,
        installation: &Installation,
        config: &FleetConfig,
        defaults: FleetDefaults,
        options: ProxyOptions,
    ) -> Result<(), FatalError> {
        let run = FleetRun::new(config, options).defaults(defaults).installation(installation.clone());
        self.serve_fleets(run).await
    }
}

impl RemoteProxy {
    #[doc(hidden)]
    #[deprecated(note = "use `serve`")]
    pub async fn run(&self, options: ProxyOptions) -> Result<(), FatalError> {
        self.serve(ProxyRun::new(options)).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `serve`")]
    pub async fn run_in_mesh(&self, options: ProxyOptions, agent_socket: PathBuf) -> Result<(), FatalError> {
        self.serve(ProxyRun::new(options).mesh_agent(agent_socket)).await
    }
}

impl Manifests {
    #[doc(hidden)]
    #[deprecated(note = "use `open`")]
    pub fn watch(paths: &[PathBuf]) -> Result<Self, FatalError> {
        Self::open(&Loader::default(), paths)
    }
}
