//! `portcullis site`: adds, changes and removes the sites of a folder.

mod settings;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use portcullis_controller::FatalError;
use portcullis_inspect::init::{BackendAddress, DEFAULT_FOLDER, Destination, SiteHost};
use portcullis_inspect::render::Paint;
use portcullis_inspect::site::{self, Application, Plan, Request, Settings, SitePath};

use super::init::NewSiteOptions;
use crate::exit::Outcome;
use crate::output;
use settings::{SetOptions, UnsetOptions};

/// Add, change or remove a site: passwords, an allow list, a www redirect, limits, further applications
#[derive(Args, Debug)]
#[command(
    after_help = "It edits the manifests in a folder, keeps your own edits and comments, and prints what changes for
requests. `portcullis run` applies the result at once.

Examples:
  portcullis site add shop.localhost --to 3000
  portcullis site set shop.localhost --password /admin --user ann
  portcullis site set shop.localhost --allow 192.168.1.0/24,127.0.0.1,::1
  portcullis site set shop.localhost --www --upload-limit 10MB --path /api=4000
  portcullis site set shop.localhost --compress --rate-limit 100/minute --timeout 30s
  portcullis site unset shop.localhost --password /admin --www
  portcullis site list
  portcullis site remove shop.localhost"
)]
pub(crate) struct Site {
    #[command(subcommand)]
    action: Action,
    /// The folder with the sites, which `portcullis run` serves
    #[arg(short, long, value_name = "DIRECTORY", default_value = DEFAULT_FOLDER, global = true, display_order = 100)]
    dir: PathBuf,
}

#[derive(Subcommand, Debug)]
enum Action {
    Add(Box<Add>),
    Set(Box<Set>),
    Unset(Unset),
    Remove(Remove),
    /// Show the sites and their settings
    #[command(alias = "ls")]
    List,
}

#[derive(Args, Debug)]
struct Target {
    /// The site's DNS name
    #[arg(value_name = "HOST")]
    host: SiteHost,
    /// Print what would change, and write nothing
    #[arg(long, display_order = 101)]
    dry_run: bool,
}

/// Add a site that serves an application over HTTPS, with any settings
#[derive(Args, Debug)]
#[command(
    after_help = "Without --cert or --acme, the certificate comes from a local CA. No server is contacted.
A new site has error pages, and a timeout of 60s.

Examples:
  portcullis site add shop.localhost --to 3000
  portcullis site add wiki.localhost --to 3001 --password --user ann --upload-limit 50MB
  portcullis site add example.com --to unix:/run/app.sock --www --acme --acme-email you@example.com"
)]
struct Add {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    site: NewSiteOptions,
    #[command(flatten)]
    settings: SetOptions,
}

/// Add or replace settings of a site
#[derive(Args, Debug)]
#[command(
    after_help = "Settings that are not named stay as they are. They combine: a password on /admin inside an allow
list needs both. Passwords are asked for on a terminal. Otherwise they are read from standard input,
one line for each user.

Examples:
  portcullis site set shop.localhost --password /admin --user ann --user bob
  portcullis site set shop.localhost --allow 192.168.1.0/24,127.0.0.1,::1
  portcullis site set shop.localhost --www --upload-limit 10MB
  portcullis site set shop.localhost --path /api=4000 --rate-limit 100/minute --dry-run"
)]
struct Set {
    #[command(flatten)]
    target: Target,
    /// Send requests to the application at this address instead
    #[arg(long, value_name = "[HOST:]PORT|unix:PATH")]
    to: Option<BackendAddress>,
    #[command(flatten)]
    settings: SetOptions,
}

/// Remove settings of a site
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  portcullis site unset shop.localhost --password /admin
  portcullis site unset shop.localhost --password /admin --user bob
  portcullis site unset shop.localhost --allow --path /api")]
struct Unset {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    settings: UnsetOptions,
}

/// Remove a site, and the objects and files that only it uses
#[derive(Args, Debug)]
#[command(alias = "rm", alias = "delete")]
#[command(after_help = "To remove only a setting, use `portcullis site unset`.

Example:
  portcullis site remove shop.localhost --dry-run")]
struct Remove {
    #[command(flatten)]
    target: Target,
}

impl Site {
    pub(crate) fn run(&self) -> Result<Outcome, FatalError> {
        output::print(&match &self.action {
            Action::Add(add) => self.add(add)?,
            Action::Set(set) => self.set(set)?,
            Action::Unset(Unset { target, settings }) => {
                self.apply(target, Request::Unset(&target.host, &settings.to_settings(&target.host)?))?
            }
            Action::Remove(Remove { target }) => self.apply(target, Request::Remove(&target.host))?,
            Action::List => site::list(&self.dir, Paint::stdout())?,
        })?;
        Ok(Outcome::Clean)
    }

    fn add(&self, Add { target, site, settings }: &Add) -> Result<String, FatalError> {
        let site = site.to_site(&target.host, &[], &Destination::read(&self.dir));
        let mut settings = settings.to_settings()?;
        if !target.dry_run && settings.passwords.is_some() {
            // Nobody should type a password for a command that then fails.
            Plan::new(&self.dir, Request::Add(&site, &settings))?;
            settings::read_passwords(&mut settings)?;
        }
        self.apply(target, Request::Add(&site, &settings))
    }

    fn set(&self, Set { target, to, settings }: &Set) -> Result<String, FatalError> {
        let mut settings = settings.to_settings()?;
        if let Some(address) = to.clone() {
            settings.applications.insert(0, Application { path: SitePath::ROOT, address });
        }
        if settings == Settings::default() {
            return Err(FatalError::usage("no setting is named").hint(format!(
                "for example: portcullis site set {} --compress; --help lists them",
                target.host
            )));
        }
        if !target.dry_run && settings.passwords.is_some() {
            Plan::new(&self.dir, Request::Set(&target.host, &settings))?;
            settings::read_passwords(&mut settings)?;
        }
        self.apply(target, Request::Set(&target.host, &settings))
    }

    fn apply(&self, target: &Target, request: Request<'_>) -> Result<String, FatalError> {
        let plan = Plan::new(&self.dir, request)?;
        if target.dry_run { Ok(plan.preview(Paint::stdout())) } else { plan.write(Paint::stdout()) }
    }
}
