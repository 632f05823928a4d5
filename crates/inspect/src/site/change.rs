//! Applies the user's settings to a *site*, which is one Gateway with its routes and policies.
//!
//! A *protection* is a setting that restricts requests, such as a password, an allow list or a rate limit. After the
//! change, the command resolves the folder and refuses to write it if a new protection has no effect, or an old one was
//! lost by accident. For that check, each method here records what the result must enforce (`requirements`), and which
//! protections may be lost because the user asked for it (`intended`).

use std::collections::BTreeSet;

use ipnet::IpNet;
use portcullis_api::http_route::{ERROR_PAGES_ANNOTATION, MAX_BODY_SIZE_ANNOTATION};
use portcullis_controller_core::FatalError;
use portcullis_model::ProtectionCategory::{
    self, Authentication, Authorization, BackendTls, BodyLimit, DenialByDefault, RateLimit,
};

use super::edits::{Edit, Oidc};
use super::logins::{self, Login};
use super::oidc_users::OidcUsers;
use super::path_settings::PathSettings;
use super::requirement::Requirement;
use super::scope::Scope;
use super::settings::{Passwords, Settings, SitePath};
use super::verification::Served;
use super::{
    access, aliases, applications, certificate_change, headers, maintenance, password_header, passwords,
    path_access, policy_file, redirect, require_annotation, traffic, www,
};
use crate::init::{PasswordHash, SiteHost, htpasswd_text};

/// A change to one site that is being made. It collects what has to be updated and verified at the end.
pub(super) struct Change<'f> {
    pub(super) site: Scope<'f>,
    /// The categories of protection that the user has asked to replace or remove. Losing any other is an error.
    pub(super) intended: Vec<ProtectionCategory>,
    /// The protections that the result must enforce.
    requirements: Vec<Requirement>,
    /// The paths whose application was set, which must reach that application.
    application_paths: Vec<SitePath>,
    /// The added aliases, which must be served like the site's first name.
    new_aliases: Vec<SiteHost>,
    /// The categories of protection that may now apply to other route rules than before. For these, `update_routes`
    /// regenerates what is derived from them, such as the routes' annotation `portcullis.dev/require`.
    affected_categories: BTreeSet<ProtectionCategory>,
    /// Whether the access rules were rewritten, so that all allow lists and `--oidc-allow` must be checked.
    must_check_access_rules: bool,
    /// Whether a path has been given `--no-login`.
    has_exempted_path: bool,
    /// Whether applications get the site's passwords.
    forwards_password: bool,
}

impl<'f> Change<'f> {
    pub(super) fn new(site: Scope<'f>) -> Change<'f> {
        Change {
            forwards_password: password_header::is_forwarded(&site),
            site,
            intended: Vec::new(),
            new_aliases: Vec::new(),
            requirements: Vec::new(),
            application_paths: Vec::new(),
            affected_categories: BTreeSet::new(),
            must_check_access_rules: false,
            has_exempted_path: false,
        }
    }

    /// Adds or replaces each setting that `settings` has. `default_hash` is the algorithm for passwords, unless
    /// `settings` choose one.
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
            self.intended.push(Authorization);
            self.affected_categories.insert(Authorization);
            self.requirements.push(Requirement::allow_list(SitePath::ROOT, &settings.allow_list));
        }

        if let Some(passwords) = &settings.passwords {
            self.set_passwords(passwords, default_hash)?;
        }

        // Passwords and applications both change the route's rules, so check that each path with a password still has it.
        if settings.passwords.is_some() || !settings.applications.is_empty() {
            self.require_passwords(|path| !path.is_root());
            self.note_changed_rules();
        }

        self.set_traffic(settings)
    }

    fn set_passwords(&mut self, requested: &Passwords, default_hash: PasswordHash) -> Result<(), FatalError> {
        let htpasswd =
            htpasswd_text(&requested.users, &requested.passwords, requested.hash.unwrap_or(default_hash))?;
        let had_site_password = passwords::policies(&self.site).iter().any(|(path, _)| path.is_root());
        for path in &requested.paths {
            passwords::set(&mut self.site, &path.to_lowercase(), &htpasswd)?;
        }
        // A new site-wide password must cover every route. A changed one need not, because the user may have exempted a
        // route on purpose since the password was first set.
        if !had_site_password {
            self.require_passwords(SitePath::is_root);
        }
        Ok(())
    }

    /// Requires the result to enforce the password of each path that `is_required` accepts.
    fn require_passwords(&mut self, is_required: impl Fn(&SitePath) -> bool) {
        for (path, policy) in passwords::policies(&self.site) {
            if is_required(&path) {
                self.requirements.push(Requirement::password(path, &policy));
            }
        }
    }

    /// Sets the compression, limits, timeout and error pages that `settings` has.
    fn set_traffic(&mut self, settings: &Settings) -> Result<(), FatalError> {
        let site = &mut self.site;
        if settings.compression {
            traffic::set_compression(site)?;
        }
        if let Some(limit) = settings.rate_limit {
            traffic::set_rate_limit(site, limit)?;
            self.intended.push(RateLimit);
            self.requirements.push(Requirement::rate_limit(limit));
        }
        if let Some(timeout) = &settings.timeout {
            traffic::set_timeout(site, timeout)?;
        }
        if let Some(size) = &settings.upload_limit {
            traffic::annotate(site, MAX_BODY_SIZE_ANNOTATION, &size.0)?;
            self.intended.push(BodyLimit);
        }
        if settings.error_pages {
            traffic::annotate(site, ERROR_PAGES_ANNOTATION, "true")?;
        }
        Ok(())
    }

    /// Applies one edit.
    pub(super) fn edit(&mut self, edit: &Edit) -> Result<(), FatalError> {
        let site = &mut self.site;
        match edit {
            Edit::Oidc(Some(oidc)) => self.set_oidc(oidc),
            Edit::Oidc(None) => self.unset_oidc(),
            Edit::ForwardAuth(Some(auth)) => {
                self.set_login(Login::ForwardAuth, |site| logins::set_forward_auth(site, auth))
            }
            Edit::ForwardAuth(None) => self.unset_login(Login::ForwardAuth),
            Edit::ForwardPassword(is_forwarded) => self.set_password_forwarding(*is_forwarded),
            Edit::Header(name, value) => headers::set(site, name, value),
            Edit::NoHeader(name) => headers::unset(site, name),
            Edit::SecurityHeaders(true) => headers::set_security(site),
            Edit::SecurityHeaders(false) => headers::unset_security(site),
            Edit::StripPrefix(path) => {
                applications::strip_prefix(site, path).map(|()| self.note_changed_rules())
            }
            Edit::KeepPrefix(path) => {
                applications::keep_prefix(site, path).map(|()| self.note_changed_rules())
            }
            Edit::HealthCheck(path) => traffic::set_health_check(site, path.as_deref()),
            Edit::NoHealthCheck => traffic::unset_health_check(site),
            Edit::Maintenance(html) => maintenance::set(site, html.as_deref()),
            Edit::NoMaintenance => maintenance::unset(site),
            Edit::Policy(file, text) => {
                self.affected_categories.extend([Authentication, Authorization]);
                policy_file::set(site, file, text)
            }
            Edit::NoPolicy(file, text) => {
                self.affected_categories.extend([Authentication, Authorization]);
                self.intended.extend(policy_file::unset(site, file, text)?);
                Ok(())
            }
            Edit::Certificate(certificate) => certificate_change::set(site, certificate),
            Edit::NoWildcard => certificate_change::leave_wildcard(site),
            Edit::OidcUsers(users) => self.set_users(users),
            Edit::PathAllowList(path, networks) => self.set_path_allow_list(path, networks),
            Edit::NoLogin(path) => self.set_no_login(path),
            Edit::Login(path) => path_access::unset_no_login(site, path).map(|()| self.note_changed_rules()),
            Edit::NoLoginFrom(networks) => self.set_no_login_from(networks),
            Edit::Alias(alias) => {
                self.new_aliases.push(alias.clone());
                aliases::add(site, alias)
            }
            Edit::NoAlias(alias) => aliases::remove(site, alias),
            Edit::Redirect(Some(target)) => redirect::set(site, target).map(|()| self.note_changed_rules()),
            Edit::Redirect(None) => redirect::unset(site),
            Edit::NoPassword(path) => self.unset_password(path),
            Edit::NoUser(path, user) => passwords::remove_user(site, &path.to_lowercase(), user),
            Edit::NoAllowList => self.unset_allow_list(),
            Edit::NoWww => www::unset(site),
            Edit::NoCompression => traffic::unset_compression(site),
            Edit::NoRateLimit => self.unset_rate_limit(),
            Edit::NoTimeout => traffic::unset_timeout(site),
            Edit::NoUploadLimit => self.unset_upload_limit(),
            Edit::NoErrorPages => traffic::remove_annotation(site, ERROR_PAGES_ANNOTATION, "error pages"),
            Edit::NoApplication(path) => self.unset_application(path),
        }
    }

    /// Sets whether applications get the site's passwords. Fails if the site has none.
    fn set_password_forwarding(&mut self, is_forwarded: bool) -> Result<(), FatalError> {
        if passwords::policies(&self.site).is_empty() {
            return Err(FatalError::usage(format!("{} has no password", self.site.host))
                .hint("add --password and --user"));
        }
        self.forwards_password = is_forwarded;
        password_header::update(&mut self.site, is_forwarded)
    }

    fn unset_password(&mut self, path: &SitePath) -> Result<(), FatalError> {
        self.intended.push(Authentication);
        // `note_changed_rules` looks at whether the site has any password. So it must run before the removal, which may
        // take away the last one.
        self.note_changed_rules();
        passwords::unset(&mut self.site, &path.to_lowercase())
    }

    fn unset_allow_list(&mut self) -> Result<(), FatalError> {
        self.intended.extend([Authorization, DenialByDefault]);
        self.affected_categories.insert(Authorization);
        access::unset_allow_list(&mut self.site)
    }

    fn unset_rate_limit(&mut self) -> Result<(), FatalError> {
        self.intended.push(RateLimit);
        traffic::unset_rate_limit(&mut self.site)
    }

    fn unset_upload_limit(&mut self) -> Result<(), FatalError> {
        self.intended.push(BodyLimit);
        traffic::remove_annotation(&mut self.site, MAX_BODY_SIZE_ANNOTATION, "upload limit")
    }

    fn unset_application(&mut self, path: &SitePath) -> Result<(), FatalError> {
        self.note_changed_rules();
        applications::unset(&mut self.site, path)
    }

    fn set_oidc(&mut self, oidc: &Oidc) -> Result<(), FatalError> {
        self.set_login(Login::Oidc, |site| access::keeping_users(site, |site| logins::set_oidc(site, oidc)))
    }

    fn unset_oidc(&mut self) -> Result<(), FatalError> {
        // The rules of `--oidc-allow` match on the claims of a logged-in user. Without the login, they would deny
        // everyone.
        if !access::own_rules(&self.site).users.is_empty() {
            self.set_users(&[])?;
        }
        self.unset_login(Login::Oidc)
    }

    /// Replaces the users whom single sign-on lets in.
    fn set_users(&mut self, users: &[OidcUsers]) -> Result<(), FatalError> {
        access::set_users(&mut self.site, users)?;
        // The rules for users come with a check of the ID token. That check counts as authentication, so removing it
        // is an intended loss of authentication.
        self.intended.extend([Authentication, Authorization, DenialByDefault]);
        self.affected_categories.insert(Authorization);
        self.must_check_access_rules = true;
        Ok(())
    }

    /// Replaces the allow list of a path other than `/`. An empty list removes it.
    fn set_path_allow_list(&mut self, path: &SitePath, networks: &[IpNet]) -> Result<(), FatalError> {
        if path.is_root() {
            return Err(
                FatalError::usage("the allow list of / is that of the whole site").hint("leave out the path")
            );
        }
        if networks.is_empty() {
            path_access::unset_allow_list(&mut self.site, path)?;
        } else {
            path_access::set_allow_list(&mut self.site, path, networks)?;
        }

        self.intended.extend([Authorization, DenialByDefault]);
        self.affected_categories.insert(Authorization);
        self.must_check_access_rules = true;
        self.note_changed_rules();
        Ok(())
    }

    /// Exempts a path from the login that it would otherwise inherit from the site or from a parent path.
    fn set_no_login(&mut self, path: &SitePath) -> Result<(), FatalError> {
        path_access::set_no_login(&mut self.site, path)?;
        self.has_exempted_path = true;
        self.must_check_access_rules = true;
        self.note_changed_rules();
        Ok(())
    }

    /// Replaces the networks that skip the site's login.
    fn set_no_login_from(&mut self, networks: &[IpNet]) -> Result<(), FatalError> {
        path_access::set_no_login_from(&mut self.site, networks)?;
        self.intended.extend([Authentication, Authorization]);
        self.must_check_access_rules = true;
        self.require_passwords(|path| !path.is_root());
        Ok(())
    }

    /// Runs `set`, which writes the settings of `login`, and requires the result to enforce that login if it is new.
    fn set_login(
        &mut self,
        login: Login,
        set: impl FnOnce(&mut Scope<'_>) -> Result<(), FatalError>,
    ) -> Result<(), FatalError> {
        let is_new = login.current(&self.site)?.is_none();
        set(&mut self.site)?;
        self.affected_categories.insert(Authentication);

        // A new login must cover every route. A changed one need not, because the user may have exempted a route on
        // purpose since the login was first set.
        if is_new && let Some(settings) = login.current(&self.site)? {
            self.requirements.push(Requirement::login(login, &settings));
        }
        Ok(())
    }

    fn unset_login(&mut self, login: Login) -> Result<(), FatalError> {
        if login.current(&self.site)?.is_some() {
            self.intended.push(Authentication);
            self.affected_categories.insert(Authentication);
        }
        login.unset(&mut self.site)
    }

    /// Records that route rules were added, removed or renamed, which happens when passwords or applications change.
    ///
    /// The annotation `portcullis.dev/require` may list rules by name, and could now be out of date. So authentication
    /// and authorization are each added to `affected_categories` if the site has them.
    fn note_changed_rules(&mut self) {
        // New rules can send a request to another application. For example, the rule for a password on `/api` ignores
        // case, so `/API` now goes to the application of `/api`. If only the old application used TLS, that must not
        // count as a lost protection.
        self.intended.push(BackendTls);

        let has_login = Login::ALL.iter().any(|login| matches!(login.current(&self.site), Ok(Some(_))));
        if has_login || !passwords::policies(&self.site).is_empty() {
            self.affected_categories.insert(Authentication);
        }

        let rules = access::own_rules(&self.site);
        let has_path_lists = !PathSettings::read(&self.site).allow_lists.is_empty();
        if !rules.networks.is_empty() || !rules.users.is_empty() || has_path_lists {
            self.affected_categories.insert(Authorization);
        }
    }

    /// Regenerates what is derived from the protections, and fails if the settings contradict each other.
    ///
    /// The derived parts are the paths' exceptions from logins, the filters that hide passwords from applications, and
    /// the routes' annotation `portcullis.dev/require`, which makes a route fail if one of its protections goes
    /// missing.
    pub(super) fn update_routes(&mut self) -> Result<(), FatalError> {
        if self.affected_categories.contains(&Authentication) {
            path_access::remove_needless_exceptions(&mut self.site)?;
            path_access::refuse_open_callback(&self.site)?;
            password_header::update(&mut self.site, self.forwards_password)?;
        }
        if self.affected_categories.contains(&Authorization) {
            path_access::refuse_wider_allow_lists(&self.site)?;
        }
        redirect::refuse_loop(&self.site)?;

        // The annotation `portcullis.dev/require` counts as a protection itself. If the user has removed a protection or
        // opened a path, the annotation is meant to require less than before.
        let weakens_requirement =
            self.intended.iter().any(|category| self.affected_categories.contains(category));
        if weakens_requirement || self.has_exempted_path {
            self.intended.push(ProtectionCategory::Requirement);
        }
        require_annotation::update(&mut self.site, &self.affected_categories)
    }

    /// Checks that what was set takes effect.
    pub(super) fn verify(&self, served: &Served) -> Result<(), FatalError> {
        for requirement in &self.requirements {
            served.check(&self.site, requirement)?;
        }
        if self.must_check_access_rules {
            let mut requirements = Requirement::allow_lists(&self.site);
            requirements.extend(Requirement::users(&self.site));
            for requirement in &requirements {
                served.check(&self.site, requirement)?;
            }
        }
        for alias in &self.new_aliases {
            served.check_alias(&self.site, alias)?;
        }
        self.application_paths.iter().try_for_each(|path| served.check_application(&self.site, path))
    }
}
