//! One module for each subcommand: its options, and the call that runs it.

mod check;
mod completions;
mod controller;
mod docs;
mod drain;
mod echo;
mod explain;
mod install;
mod launch;
mod man;
mod proxy;
mod run;
mod status;
mod translate;
mod version;

pub(crate) use check::Check;
pub(crate) use completions::Completions;
pub(crate) use controller::Controller;
pub(crate) use docs::Docs;
pub(crate) use drain::Drain;
pub(crate) use echo::Echo;
pub(crate) use explain::Explain;
pub(crate) use install::Install;
pub(crate) use launch::Launch;
pub(crate) use man::Man;
pub(crate) use proxy::Proxy;
pub(crate) use run::Run;
pub(crate) use status::Status;
pub(crate) use translate::Translate;
pub(crate) use version::Version;
