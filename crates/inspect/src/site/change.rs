//! Applies settings to a site, and records what the result must and may do.

use std::collections::BTreeSet;

use portcullis_api::http_route::{ERROR_PAGES_ANNOTATION, MAX_BODY_SIZE_ANNOTATION};
use portcullis_controller_core::FatalError;
use portcullis_model::ProtectionCategory::{
    self, Authentication, Authorization, BackendTls, BodyLimit, DenialByDefault, RateLimit,
};

use super::edits::Edit;
use super::logins::{self, Login};
use super::manifest::SECURITY_POLICY;
use super::requirement::Requirement;
use super::scope::Scope;
use super::settings::{Passwords, Setting, Settings, SitePath};
use super::verification::Served;
use super::{
    access, applications, certificate_change, headers, maintenance, password_header, passwords, policy_file,
    require_annotation, traffic, www,
};
use crate::init::{PasswordHash, htpasswd_of};

pub(super) struct Change<'f> {
    pub(super) site: Scope<'f>,
    /// The protections that the user has asked to replace or remove.
    pub(super) may_weaken: Vec<ProtectionCategory>,
    requirements: Vec<Requirement>,
    application_paths: Vec<SitePath>,
    /// The categories that other rules may have now.
    moved: BTreeSet<ProtectionCategory>,
    /// Whether applications get the site's passwords.
    forwards_password: bool,
}

impl<'f> Change<'f> {
    pub(super) fn of(site: Scope<'f>) -> Change<'f> {
        Change {
            forwards_password: password_header::is_forwarded(&site),
            site,
            may_weaken: Vec::new(),
            requirements: Vec::new(),
            application_paths: Vec::new(),
            moved: BTreeSet::new(),
        }
    }

    pub(super) fn set(&mut self, settings: &Settings, default_hash: PasswordHash) -> Result<(), FatalError> {
        for application in &settings.applications {
            applications::set(&mut self.site, application)?;
            self.application_paths.push(application.path.clone());
        }
        if settings.www {
            www::set(&mut self.site)?;
        }
        if !settings.allow_list.is_empty() {
            access::set_allow_list(&mut self.site, &settings.allow_list)?;
            self.may_weaken.push(Authorization);
            self.moved.insert(Authorization);
            self.requirements.push(Requirement::allow_list(&settings.allow_list));
        }
        if let Some(passwords) = &settings.passwords {
            self.set_passwords(passwords, default_hash)?;
        }
        if settings.passwords.is_some() || !settings.applications.is_empty() {
            self.require_passwords(|path| !path.is_root());
            self.note_moved_rules();
        }
        self.set_traffic(settings)
    }

    fn set_passwords(&mut self, wanted: &Passwords, default_hash: PasswordHash) -> Result<(), FatalError> {
        let htpasswd = htpasswd_of(&wanted.users, &wanted.passwords, wanted.hash.unwrap_or(default_hash))?;
        let had_site_password = passwords::policies(&self.site).iter().any(|(path, _)| path.is_root());
        for path in &wanted.paths {
            passwords::set(&mut self.site, &path.to_lowercase(), &htpasswd)?;
        }
        // Since it was set, the user may have exempted a route on purpose.
        if !had_site_password {
            self.require_passwords(SitePath::is_root);
        }
        Ok(())
    }

    fn require_passwords(&mut self, is_required: impl Fn(&SitePath) -> bool) {
        for (path, policy) in
            passwords::policies(&self.site).into_iter().filter(|(path, _)| is_required(path))
        {
            self.requirements.push(Requirement::password(path, &policy));
        }
    }

    fn set_traffic(&mut self, settings: &Settings) -> Result<(), FatalError> {
        let site = &mut self.site;
        if settings.compression {
            traffic::set_compression(site)?;
        }
        if let Some(limit) = settings.rate_limit {
            traffic::set_rate_limit(site, limit)?;
            self.may_weaken.push(RateLimit);
            self.requirements.push(Requirement::rate_limit(limit));
        }
        if let Some(timeout) = &settings.timeout {
            traffic::set_timeout(site, timeout)?;
        }
        if let Some(size) = &settings.upload_limit {
            traffic::annotate(site, MAX_BODY_SIZE_ANNOTATION, &size.0)?;
            self.may_weaken.push(BodyLimit);
        }
        if settings.error_pages {
            traffic::annotate(site, ERROR_PAGES_ANNOTATION, "true")?;
        }
        Ok(())
    }

    pub(super) fn unset(&mut self, setting: &Setting) -> Result<(), FatalError> {
        self.may_weaken.extend_from_slice(match setting {
            Setting::Password(_) => &[Authentication],
            Setting::AllowList => &[Authorization, DenialByDefault],
            Setting::RateLimit => &[RateLimit],
            Setting::UploadLimit => &[BodyLimit],
            _ => &[],
        });
        match setting {
            Setting::Password(_) | Setting::Application(_) => self.note_moved_rules(),
            Setting::AllowList => self.moved.extend([Authorization]),
            _ => {}
        }
        let site = &mut self.site;
        match setting {
            Setting::Password(path) => passwords::unset(site, &path.to_lowercase()),
            Setting::User(path, user) => passwords::remove_user(site, &path.to_lowercase(), user),
            Setting::AllowList => access::unset_allow_list(site),
            Setting::Www => www::unset(site),
            Setting::Compression => traffic::unset_compression(site),
            Setting::RateLimit => traffic::unset_rate_limit(site),
            Setting::Timeout => traffic::unset_timeout(site),
            Setting::UploadLimit => {
                traffic::remove_annotation(site, MAX_BODY_SIZE_ANNOTATION, "upload limit")
            }
            Setting::ErrorPages => traffic::remove_annotation(site, ERROR_PAGES_ANNOTATION, "error pages"),
            Setting::Application(path) => applications::unset(site, path),
        }
    }

    pub(super) fn edit(&mut self, edit: &Edit) -> Result<(), FatalError> {
        let site = &mut self.site;
        match edit {
            Edit::Oidc(Some(oidc)) => self.set_login(Login::Oidc, |site| logins::set_oidc(site, oidc)),
            Edit::Oidc(None) => self.unset_login(Login::Oidc),
            Edit::ForwardAuth(Some(auth)) => {
                self.set_login(Login::ForwardAuth, |site| logins::set_forward_auth(site, auth))
            }
            Edit::ForwardAuth(None) => self.unset_login(Login::ForwardAuth),
            Edit::ForwardPassword(_) if passwords::policies(site).is_empty() => {
                Err(FatalError::usage(format!("{} has no password", site.host))
                    .hint("add --password and --user"))
            }
            Edit::ForwardPassword(is_forwarded) => {
                self.forwards_password = *is_forwarded;
                password_header::update(site, *is_forwarded)
            }
            Edit::Header(name, value) => headers::set(site, name, value),
            Edit::NoHeader(name) => headers::unset(site, name),
            Edit::SecurityHeaders(true) => headers::set_security(site),
            Edit::SecurityHeaders(false) => headers::unset_security(site),
            Edit::StripPrefix(path) => {
                applications::strip_prefix(site, path).map(|()| self.note_moved_rules())
            }
            Edit::KeepPrefix(path) => applications::keep_prefix(site, path).map(|()| self.note_moved_rules()),
            Edit::HealthCheck(path) => traffic::set_health_check(site, path.as_deref()),
            Edit::NoHealthCheck => traffic::unset_health_check(site),
            Edit::Maintenance(html) => maintenance::set(site, html.as_deref()),
            Edit::NoMaintenance => maintenance::unset(site),
            Edit::Policy(file, text) => {
                self.moved.extend([Authentication, Authorization]);
                policy_file::set(site, file, text)
            }
            Edit::NoPolicy(file, text) => {
                self.moved.extend([Authentication, Authorization]);
                self.may_weaken.extend(policy_file::unset(site, file, text)?);
                Ok(())
            }
            Edit::Certificate(certificate) => certificate_change::set(site, certificate),
            Edit::NoWildcard => certificate_change::leave_wildcard(site),
        }
    }

    fn set_login(
        &mut self,
        login: Login,
        set: impl FnOnce(&mut Scope<'_>) -> Result<(), FatalError>,
    ) -> Result<(), FatalError> {
        let is_new = login.current(&self.site)?.is_none();
        set(&mut self.site)?;
        self.moved.insert(Authentication);
        // Since it was set, the user may have exempted a route on purpose.
        if is_new && let Some(settings) = login.current(&self.site)? {
            self.requirements.push(Requirement::login(login, &settings));
        }
        Ok(())
    }

    fn unset_login(&mut self, login: Login) -> Result<(), FatalError> {
        if login.current(&self.site)?.is_some() {
            self.may_weaken.push(Authentication);
            self.moved.insert(Authentication);
        }
        login.unset(&mut self.site)
    }

    /// Passwords and applications add and remove named rules, which an annotation may list for either of the site's protections.
    fn note_moved_rules(&mut self) {
        // Paths move between applications, as `/API` does with a password for `/api`. Their schemes are the user's choice.
        self.may_weaken.push(BackendTls);

        let has_login = Login::ALL.iter().any(|login| matches!(login.current(&self.site), Ok(Some(_))));
        if has_login || !passwords::policies(&self.site).is_empty() {
            self.moved.insert(Authentication);
        }
        if self.site.gateway_policies(SECURITY_POLICY).iter().any(access::has_own_allow_list) {
            self.moved.insert(Authorization);
        }
    }

    /// Brings up to date what follows from the protections: the removal of passwords, and `portcullis.dev/require`.
    pub(super) fn update_routes(&mut self) -> Result<(), FatalError> {
        if self.moved.contains(&Authentication) {
            password_header::update(&mut self.site, self.forwards_password)?;
        }
        if self.may_weaken.iter().any(|category| self.moved.contains(category)) {
            self.may_weaken.push(ProtectionCategory::Requirement);
        }
        require_annotation::update(&mut self.site, &self.moved)
    }

    /// Checks that what was set takes effect.
    pub(super) fn verify(&self, served: &Served) -> Result<(), FatalError> {
        for requirement in &self.requirements {
            served.check(&self.site, requirement)?;
        }
        self.application_paths.iter().try_for_each(|path| served.check_application(&self.site, path))
    }
}
