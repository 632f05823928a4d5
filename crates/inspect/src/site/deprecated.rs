//! The names of release 0.4.0: the settings to remove, each of which is converted to an [`Edit`], and the constructors of a [`Plan`].
#![allow(deprecated, reason = "this module defines the deprecated type, and converts it")]

use std::path::Path;

use portcullis_controller_core::FatalError;

use super::{Edit, Plan, Request, SiteChange, SitePath};
use crate::init::SiteHost;

/// A setting to remove.
#[deprecated(note = "use `Edit`, with `SiteChange::unset`")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setting {
    /// The password of a path, with all its users.
    Password(SitePath),
    /// One user of a path's password.
    User(SitePath, String),
    /// The allow list.
    AllowList,
    /// The redirect from `www.HOST`.
    Www,
    /// Compression.
    Compression,
    /// The rate limit.
    RateLimit,
    /// The timeout.
    Timeout,
    /// The upload limit.
    UploadLimit,
    /// The error pages.
    ErrorPages,
    /// The application of a path.
    Application(SitePath),
}

impl From<Setting> for Edit {
    /// The edit that removes `setting`.
    fn from(setting: Setting) -> Edit {
        match setting {
            Setting::Password(path) => Edit::NoPassword(path),
            Setting::User(path, user) => Edit::NoUser(path, user),
            Setting::AllowList => Edit::NoAllowList,
            Setting::Www => Edit::NoWww,
            Setting::Compression => Edit::NoCompression,
            Setting::RateLimit => Edit::NoRateLimit,
            Setting::Timeout => Edit::NoTimeout,
            Setting::UploadLimit => Edit::NoUploadLimit,
            Setting::ErrorPages => Edit::NoErrorPages,
            Setting::Application(path) => Edit::NoApplication(path),
        }
    }
}

/// Plans a `Request::Unset`, which removes `settings` first and then applies `edits`.
pub(super) fn plan_unset<'a>(
    root: &Path,
    host: &'a SiteHost,
    settings: &[Setting],
    edits: &[Edit],
) -> Result<Plan<'a>, FatalError> {
    let mut all_edits: Vec<Edit> = settings.iter().cloned().map(Edit::from).collect();
    all_edits.extend_from_slice(edits);
    Plan::for_site(root, SiteChange::unset(host).edits(&all_edits))
}

impl<'a> Plan<'a> {
    #[doc(hidden)]
    #[deprecated(note = "use `for_site`")]
    pub fn new(root: &Path, request: Request<'a>) -> Result<Plan<'a>, FatalError> {
        Plan::for_site(root, SiteChange::new(request))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `for_site`")]
    pub fn with_edits(root: &Path, request: Request<'a>, edits: &[Edit]) -> Result<Plan<'a>, FatalError> {
        Plan::for_site(root, SiteChange::new(request).edits(edits))
    }
}
