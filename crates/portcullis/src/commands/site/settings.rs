//! The options of `portcullis site` that name settings.

use std::io::{self, IsTerminal};

use clap::Args;
use ipnet::IpNet;
use portcullis_controller::FatalError;
use portcullis_files::describe_io_error;
use portcullis_inspect::init::{PasswordHash, SiteHost};
use portcullis_inspect::site::{
    Application, ByteSize, Passwords, RateLimit, Setting, Settings, SitePath, Timeout,
};

use crate::commands::secret::{Hash, lines, prompt};
use crate::options::values;

/// Stands for each password in a plan that is not written.
const PLACEHOLDER: &str = "not asked for yet";

#[derive(Args, Debug)]
#[command(next_help_heading = "Settings")]
pub(super) struct SetOptions {
    /// Require a password for this path and below it, ignoring case; without a path, for the whole site (repeatable)
    #[arg(long, value_name = "PATH", num_args = 0..=1, default_missing_value = "/", value_parser = password_path)]
    password: Vec<SitePath>,
    /// A user to add to --password, or to give a new password (repeatable)
    #[arg(long, value_name = "NAME")]
    user: Vec<String>,
    /// How passwords are hashed; `run --envoy` needs sha1 (default: bcrypt, or sha1 if the class selects Envoy)
    #[arg(long, value_name = "HASH", requires = "password")]
    hash: Option<Hash>,
    /// Let only these addresses or networks use the whole site; replaces the list (repeatable)
    #[arg(long, value_name = "ADDRESS[/BITS]", value_delimiter = ',', value_parser = values::network)]
    allow: Vec<IpNet>,
    /// Redirect from www.HOST, which gets a certificate too
    #[arg(long)]
    www: bool,
    /// Send a path and what is below it to another application, such as /api=4000 (repeatable)
    #[arg(long, value_name = "PATH=[HOST:]PORT")]
    path: Vec<Application>,
    /// Respond with 413 to a larger request body, such as 10MB
    #[arg(long, value_name = "SIZE")]
    upload_limit: Option<ByteSize>,
    /// Respond with 429 to further requests from one address, such as 100/minute
    #[arg(long, value_name = "REQUESTS/UNIT")]
    rate_limit: Option<RateLimit>,
    /// Respond with 504 if the application has not begun its response by then; streams are not cut
    #[arg(long, value_name = "DURATION")]
    timeout: Option<Timeout>,
    /// Compress responses with Zstandard, Brotli or gzip
    #[arg(long, alias = "compression")]
    compress: bool,
    /// Show browsers a short page for the gateway's own 429, 502, 503 and 504
    #[arg(long)]
    error_pages: bool,
}

fn password_path(text: &str) -> Result<SitePath, &'static str> {
    if !text.starts_with('/') {
        return Err(
            "expected a path such as /admin; the password itself is asked for, or read from standard input",
        );
    }
    text.parse()
}

impl SetOptions {
    /// The passwords are placeholders, until [`read_passwords`].
    pub(super) fn to_settings(&self) -> Result<Settings, FatalError> {
        Ok(Settings {
            passwords: self.passwords()?,
            allow_list: self.allow.clone(),
            www: self.www,
            compression: self.compress,
            rate_limit: self.rate_limit,
            timeout: self.timeout.clone(),
            upload_limit: self.upload_limit.clone(),
            error_pages: self.error_pages,
            applications: self.path.clone(),
        })
    }

    fn passwords(&self) -> Result<Option<Passwords>, FatalError> {
        let hash = |hash| if hash == Hash::Sha1 { PasswordHash::Sha1 } else { PasswordHash::Bcrypt };
        match (self.password.first(), self.user.first()) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(user_without_password()),
            (Some(path), None) => Err(FatalError::usage("--password needs a user name")
                .hint(format!("add one, as in: --password {path} --user ann"))),
            (Some(_), Some(_)) => Ok(Some(Passwords {
                paths: self.password.clone(),
                users: self.user.clone(),
                passwords: vec![PLACEHOLDER.to_owned(); self.user.len()],
                hash: self.hash.map(hash),
            })),
        }
    }
}

fn user_without_password() -> FatalError {
    FatalError::usage("--user needs --password")
        .hint("add --password /admin for a path, or --password for the whole site")
}

/// Asks for the users' passwords on a terminal, or else reads them from standard input.
pub(super) fn read_passwords(settings: &mut Settings) -> Result<(), FatalError> {
    let Some(Passwords { users, passwords, .. }) = &mut settings.passwords else { return Ok(()) };
    let read = if io::stdin().is_terminal() {
        users.iter().map(|user| prompt(&format!("Password for {user}"), true)).collect()
    } else {
        lines(io::stdin())
    };
    *passwords = read
        .map_err(|error| FatalError::new(format!("cannot read the input: {}", describe_io_error(&error))))?;
    Ok(())
}

#[derive(Args, Debug)]
#[command(next_help_heading = "Settings")]
pub(super) struct UnsetOptions {
    /// The password of this path; without a path, that of the whole site (repeatable)
    #[arg(long, value_name = "PATH", num_args = 0..=1, default_missing_value = "/")]
    password: Vec<SitePath>,
    /// Only this user of --password (repeatable)
    #[arg(long, value_name = "NAME")]
    user: Vec<String>,
    /// The whole allow list; `site set --allow` replaces it with a shorter one
    #[arg(long)]
    allow: bool,
    /// The redirect from www.HOST
    #[arg(long)]
    www: bool,
    /// The application of this path (repeatable)
    #[arg(long, value_name = "PATH")]
    path: Vec<SitePath>,
    /// The upload limit
    #[arg(long)]
    upload_limit: bool,
    /// The rate limit
    #[arg(long)]
    rate_limit: bool,
    /// The timeout
    #[arg(long)]
    timeout: bool,
    /// Compression
    #[arg(long, alias = "compression")]
    compress: bool,
    /// The error pages
    #[arg(long)]
    error_pages: bool,
}

impl UnsetOptions {
    pub(super) fn to_settings(&self, host: &SiteHost) -> Result<Vec<Setting>, FatalError> {
        if self.password.is_empty() && !self.user.is_empty() {
            return Err(user_without_password());
        }
        let mut settings = Vec::new();
        for path in &self.password {
            if self.user.is_empty() {
                settings.push(Setting::Password(path.clone()));
            }
            settings.extend(self.user.iter().map(|user| Setting::User(path.clone(), user.clone())));
        }
        settings.extend(self.path.iter().cloned().map(Setting::Application));
        let flags = [
            (self.allow, Setting::AllowList),
            (self.www, Setting::Www),
            (self.upload_limit, Setting::UploadLimit),
            (self.rate_limit, Setting::RateLimit),
            (self.timeout, Setting::Timeout),
            (self.compress, Setting::Compression),
            (self.error_pages, Setting::ErrorPages),
        ];
        settings.extend(flags.into_iter().filter(|(is_named, _)| *is_named).map(|(_, setting)| setting));
        if settings.is_empty() {
            return Err(FatalError::usage("no setting is named").hint(format!(
                "--help lists them; to remove the whole site: portcullis site remove {host}"
            )));
        }
        Ok(settings)
    }
}
