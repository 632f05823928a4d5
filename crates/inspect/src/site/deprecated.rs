//! The settings to remove, as release 0.4.0 named them. Each is converted to an [`Edit`].
#![allow(deprecated, reason = "this module defines the deprecated type, and converts it")]

use std::path::Path;

use portcullis_controller_core::FatalError;

use super::{Edit, Plan, SitePath};
use crate::init::SiteHost;

/// A setting to remove.
#[deprecated(note = "use `Edit`, with `Plan::unset`")]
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
    Plan::unset(root, host, &all_edits)
}
