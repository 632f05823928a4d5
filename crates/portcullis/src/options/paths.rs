//! The manifests that a command reads.

use std::path::PathBuf;

use clap::{Arg, Args};
use portcullis_files::LoadResult;

use super::LoadingOptions;

#[derive(Args, Debug)]
pub(crate) struct PathOptions {
    /// Files and directories to read (*.yaml, *.yml, *.json, recursively); - reads standard input
    #[arg(value_name = "PATH", required_unless_present = "from")]
    paths: Vec<PathBuf>,
    /// The same as PATH (repeatable)
    #[arg(long, value_name = "PATH")]
    from: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) loading: LoadingOptions,
}

impl PathOptions {
    /// The positional paths, followed by those of `--from`.
    pub(crate) fn all(&self) -> Vec<PathBuf> {
        [&self.paths[..], &self.from].concat()
    }

    pub(crate) fn load(&self) -> LoadResult {
        self.loading.loader().load(&self.all())
    }

    /// Makes PATH optional if `--render` is given. A command that has a `--render` option passes this function to clap's
    /// `mut_args`, which calls it for each argument.
    pub(crate) fn or_render(argument: Arg) -> Arg {
        if argument.get_id() == "paths" { argument.required_unless_present("render") } else { argument }
    }

    /// Returns a function for clap's `mut_args`, in a command that can read a cluster instead of files.
    ///
    /// The function makes PATH and `--from` conflict with `--kubeconfig` and `--context`, which name a cluster. It also
    /// makes PATH optional if a cluster is named, or if an argument whose clap ID is in `alternatives` is given.
    pub(crate) fn or_cluster(alternatives: &'static [&'static str]) -> impl Fn(Arg) -> Arg {
        const CLUSTER_OPTIONS: [&str; 2] = ["kubeconfig", "context"];
        move |argument| match argument.get_id().as_str() {
            "paths" => argument
                .required_unless_present_any(CLUSTER_OPTIONS.iter().chain(alternatives))
                .conflicts_with_all(CLUSTER_OPTIONS),
            "from" => argument.conflicts_with_all(CLUSTER_OPTIONS),
            _ => argument,
        }
    }
}
