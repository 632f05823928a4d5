//! The input of a command such as `check`: which manifests it reads, and where they are meant to be used.
//!
//! Where they are used matters, because manifests for a cluster may refer to objects that they do not contain, while
//! manifests for `portcullis run` must be complete.

use std::path::PathBuf;

use portcullis_controller_core::FatalError;
use portcullis_files::{LoadResult, Loader};

use super::{ForCluster, Offline, Rendered, ServingOptions};

/// The manifests that `check` and `test` read, with the settings for that.
#[derive(Clone)]
pub struct ManifestInput<'a> {
    source: Source<'a>,
    target: ManifestTarget,
    envoy: bool,
    serving: ServingOptions,
    loader: Loader,
}

#[derive(Clone, Copy)]
enum Source<'a> {
    Paths(&'a [PathBuf]),
    Rendered(&'a Rendered),
}

/// Where manifests will be used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ManifestTarget {
    /// With `portcullis run`: the manifests are the whole configuration.
    #[default]
    Files,
    /// In a cluster, where something else may create the objects that they refer to. Placeholders stand for those.
    Cluster,
    /// Like `Cluster`, for a repository that a tool such as Kustomize or Flux has yet to render. Whatever cannot be
    /// checked before rendering is not reported as an error.
    Checkout,
}

/// The result of [`ManifestInput::resolve`].
pub(crate) enum ResolvedInput {
    Files(Box<Offline>),
    Cluster(Box<ForCluster>),
}

impl<'a> ManifestInput<'a> {
    /// The manifests in files and directories, for `portcullis run`.
    #[must_use]
    pub fn paths(paths: &'a [PathBuf]) -> ManifestInput<'a> {
        ManifestInput::new(Source::Paths(paths))
    }

    /// The manifests that a command has printed, for `portcullis run`.
    #[must_use]
    pub fn rendered(rendered: &'a Rendered) -> ManifestInput<'a> {
        ManifestInput::new(Source::Rendered(rendered))
    }

    fn new(source: Source<'a>) -> ManifestInput<'a> {
        ManifestInput {
            source,
            target: ManifestTarget::Files,
            envoy: false,
            serving: ServingOptions::default(),
            loader: Loader::default(),
        }
    }

    /// Sets where the manifests will be used.
    #[must_use]
    pub fn target(self, target: ManifestTarget) -> ManifestInput<'a> {
        ManifestInput { target, ..self }
    }

    /// Sets whether they are resolved for Envoy even if no GatewayClass selects it.
    #[must_use]
    pub fn envoy(self, envoy: bool) -> ManifestInput<'a> {
        ManifestInput { envoy, ..self }
    }

    /// Sets the options of the process that will serve them.
    #[must_use]
    pub fn serving(self, serving: ServingOptions) -> ManifestInput<'a> {
        ManifestInput { serving, ..self }
    }

    /// Sets how files are loaded, such as the default namespace.
    #[must_use]
    pub fn loader(self, loader: Loader) -> ManifestInput<'a> {
        ManifestInput { loader, ..self }
    }

    /// Loads and resolves the manifests. It fails only for a cluster, if no placeholder certificate can be generated.
    pub(crate) fn resolve(self) -> Result<ResolvedInput, FatalError> {
        let ManifestInput { source, target, envoy, serving, loader } = self;
        if target == ManifestTarget::Files {
            let loaded = source.load_for_files(&loader);
            return Ok(ResolvedInput::Files(Box::new(Offline::new(loaded, envoy, serving))));
        }

        let cluster = match source {
            Source::Rendered(rendered) => {
                let is_for_cluster = true;
                ForCluster::from_rendered(rendered.load(&loader, is_for_cluster), envoy, serving)?
            }
            Source::Paths(paths) if target == ManifestTarget::Checkout => {
                ForCluster::new(loader.load_checkout(paths), envoy, serving)?
            }
            Source::Paths(paths) => {
                let loaded = loader.with_kustomize_namespaces().load(paths);
                ForCluster::from_rendered(loaded, envoy, serving)?
            }
        };
        Ok(ResolvedInput::Cluster(Box::new(cluster)))
    }
}

impl Source<'_> {
    fn load_for_files(self, loader: &Loader) -> LoadResult {
        match self {
            Source::Paths(paths) => loader.load(paths),
            Source::Rendered(rendered) => {
                let is_for_cluster = false;
                rendered.load(loader, is_for_cluster)
            }
        }
    }
}
