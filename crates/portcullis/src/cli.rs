//! The list of subcommands. Their options are in `commands`.

use std::process::ExitCode;

use clap::{Parser, Subcommand};

use crate::commands::{
    Check, Completions, Controller, Convert, Diff, Docs, Drain, Echo, Explain, Init, Install, Launch, Man,
    MeshAgent, Proxy, Run, Secret, Site, Status, Tap, Test, Translate, Version,
};
use crate::exit;

/// A reverse proxy and Kubernetes Gateway API controller
#[derive(Parser, Debug)]
#[command(name = "portcullis", version, propagate_version = false, arg_required_else_help = true)]
#[command(max_term_width = 110)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    Init(Box<Init>),
    Site(Box<Site>),
    Run(Box<Run>),
    Controller(Box<Controller>),
    Proxy(Box<Proxy>),
    MeshAgent(MeshAgent),
    Check(Check),
    Test(Test),
    Diff(Diff),
    Status(Status),
    Explain(Explain),
    Tap(Tap),
    Translate(Translate),
    Convert(Convert),
    Secret(Secret),
    Echo(Echo),
    Version(Version),
    Completions(Completions),
    Man(Man),
    #[command(hide = true)]
    Launch(Launch),
    #[command(hide = true)]
    Install(Install),
    #[command(hide = true)]
    Drain(Drain),
    #[command(hide = true)]
    Docs(Docs),
}

/// Parses the command line and runs the command.
pub fn main() -> ExitCode {
    #[cfg(target_os = "linux")]
    crate::capabilities::raise_net_bind_service();
    let cli = Cli::parse();

    let is_long_running = matches!(cli.command, Command::Run(_) | Command::Controller(_) | Command::Proxy(_));
    if is_long_running {
        crate::memory::release_periodically();
    }
    exit::code(match cli.command {
        Command::Init(command) => command.run(),
        Command::Site(command) => command.run(),
        Command::Run(command) => command.run(),
        Command::Controller(command) => command.run(),
        Command::Proxy(command) => command.run(),
        Command::MeshAgent(command) => command.run(),
        Command::Check(command) => command.run(),
        Command::Test(command) => command.run(),
        Command::Diff(command) => command.run(),
        Command::Convert(command) => command.run(),
        Command::Status(command) => command.run(),
        Command::Explain(command) => command.run(),
        Command::Tap(command) => command.run(),
        Command::Translate(command) => command.run(),
        Command::Secret(command) => command.run(),
        Command::Echo(command) => command.run(),
        Command::Version(command) => command.run(),
        Command::Completions(command) => command.run(),
        Command::Man(command) => command.run(),
        Command::Launch(command) => command.run(),
        Command::Install(command) => command.run(),
        Command::Drain(command) => command.run(),
        Command::Docs(command) => command.run(),
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }
}
