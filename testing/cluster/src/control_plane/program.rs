//! The programs of Kubernetes.

use std::{env, fs, path::PathBuf};

use portcullis_golang::Module;
use portcullis_workspace::releases::KUBERNETES_VARIABLE;

use crate::Error;

/// A release of Kubernetes, by its programs.
#[derive(Clone, Debug)]
pub enum Kubernetes {
    /// The one that `testing/cluster/control-plane` pins, as this binary. Its first argument selects the component.
    Built(PathBuf),
    /// Another one, as a directory with a program for each component.
    Installed(PathBuf),
}

impl Kubernetes {
    /// The release that [`KUBERNETES_VARIABLE`] names, or else the pinned one.
    ///
    /// # Errors
    /// If the pinned one cannot be built.
    pub fn default_release() -> Result<Self, Error> {
        match env::var_os(KUBERNETES_VARIABLE) {
            Some(folder) => Ok(Self::Installed(folder.into())),
            None => Ok(Self::Built(program()?)),
        }
    }

    /// The program of a component, and the arguments that precede its own.
    #[must_use]
    pub fn command_line(&self, component: &str) -> Vec<PathBuf> {
        match self {
            Self::Built(program) => vec![program.clone(), component.into()],
            Self::Installed(folder) => vec![folder.join(component)],
        }
    }
}

/// The binary built from `testing/cluster/control-plane`. The first build takes minutes and is then cached.
///
/// # Errors
/// When it cannot be built.
pub fn program() -> Result<PathBuf, Error> {
    Ok(portcullis_golang::control_plane().build()?)
}

/// The sources of Kubernetes, at the version of [`program`].
pub(crate) fn sources() -> Result<PathBuf, Error> {
    let path = portcullis_golang::control_plane().sources.join("go.mod");
    let go_mod = fs::read_to_string(&path).map_err(Error::file(&path))?;
    Ok(Module::new("k8s.io/kubernetes", "", "auto").as_required_by(&go_mod).folder()?)
}
