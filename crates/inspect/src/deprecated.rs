//! The names of earlier releases, for code that still uses them.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portcullis_api::Diagnostic;
use portcullis_cluster::ConnectOptions;
use portcullis_controller_core::FatalError;
use portcullis_files::Loader;

use crate::check::{CheckOptions, Report};
use crate::diff::{Configuration, Input, ReadOptions};
use crate::offline::{ClusterSource, ManifestInput, ManifestTarget, Offline, Rendered, ServingOptions};
use crate::route_tests::{Manifests, TestSuite};

impl Report {
    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn for_files(paths: &[PathBuf], envoy: bool, options: ServingOptions) -> Self {
        Self::check_offline(&Offline::read(paths, envoy, options))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn for_running(
        paths: &[PathBuf],
        envoy: bool,
        admin: SocketAddr,
        options: ServingOptions,
    ) -> Result<Self, FatalError> {
        Self::check(CheckOptions::new(path_input(paths, envoy, options)).admin(admin))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn for_cluster(paths: &[PathBuf], envoy: bool, options: ServingOptions) -> Result<Self, FatalError> {
        Self::check(CheckOptions::new(path_input(paths, envoy, options).target(ManifestTarget::Cluster)))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn for_checkout(paths: &[PathBuf], envoy: bool, options: ServingOptions) -> Result<Self, FatalError> {
        Self::check(CheckOptions::new(path_input(paths, envoy, options).target(ManifestTarget::Checkout)))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `check`")]
    pub fn for_rendered(
        rendered: &Rendered,
        for_cluster: bool,
        envoy: bool,
        options: ServingOptions,
    ) -> Result<Self, FatalError> {
        Self::check(CheckOptions::new(rendered_input(rendered, for_cluster, envoy, options)))
    }
}

impl Manifests {
    #[doc(hidden)]
    #[deprecated(note = "use `read`")]
    pub fn for_files(paths: &[PathBuf], envoy: bool, options: ServingOptions) -> Result<Self, FatalError> {
        Self::read(path_input(paths, envoy, options))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `read`")]
    pub fn for_cluster(paths: &[PathBuf], envoy: bool, options: ServingOptions) -> Result<Self, FatalError> {
        Self::read(path_input(paths, envoy, options).target(ManifestTarget::Checkout))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `read`")]
    pub fn for_rendered(
        rendered: &Rendered,
        for_cluster: bool,
        envoy: bool,
        options: ServingOptions,
    ) -> Result<Self, FatalError> {
        Self::read(rendered_input(rendered, for_cluster, envoy, options))
    }
}

fn path_input(paths: &[PathBuf], envoy: bool, options: ServingOptions) -> ManifestInput<'_> {
    ManifestInput::paths(paths).envoy(envoy).serving(options)
}

fn rendered_input(
    rendered: &Rendered,
    for_cluster: bool,
    envoy: bool,
    options: ServingOptions,
) -> ManifestInput<'_> {
    let target = if for_cluster { ManifestTarget::Cluster } else { ManifestTarget::Files };
    ManifestInput::rendered(rendered).target(target).envoy(envoy).serving(options)
}

impl TestSuite {
    #[doc(hidden)]
    #[deprecated(note = "use `load`")]
    pub fn read(file: &Path) -> Result<TestSuite, Vec<Diagnostic>> {
        Self::load(file, &Loader::default())
    }
}

impl Configuration {
    #[doc(hidden)]
    #[deprecated(note = "use `load`")]
    pub fn read(
        input: &Input,
        (for_cluster, envoy): (bool, bool),
        (access, controller_names): (&ConnectOptions, &[Arc<str>]),
        options: ServingOptions,
    ) -> Result<Configuration, FatalError> {
        let source = ClusterSource { envoy, ..ClusterSource::new(access, controller_names) };
        Self::load(input, &ReadOptions { for_cluster, serving: options, ..ReadOptions::new(&source) })
    }

    #[doc(hidden)]
    #[deprecated(note = "use `load`")]
    pub fn read_with(
        input: &Input,
        for_cluster: bool,
        source: &ClusterSource,
        options: ServingOptions,
    ) -> Result<Configuration, FatalError> {
        Self::load(input, &ReadOptions { for_cluster, serving: options, ..ReadOptions::new(source) })
    }

    #[doc(hidden)]
    #[deprecated(note = "use `load`")]
    pub fn read_rendered(
        input: &Input,
        render: Option<&str>,
        for_cluster: bool,
        source: &ClusterSource,
        options: ServingOptions,
    ) -> Result<Configuration, FatalError> {
        Self::load(input, &ReadOptions { render, for_cluster, serving: options, ..ReadOptions::new(source) })
    }
}
