//! The settings that single paths of a site (a Gateway with its routes) can have: a password, an allow list, or an
//! exemption from the site's login (`--no-login`). A path with that exemption is called *open*.
//!
//! `portcullis site` keeps no state besides the manifests. So each SecurityPolicy that enforces such settings has
//! annotations that name the paths on which they were set, and this module reads the settings back from those policies.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::IpNet;
use serde_json::Value;

use super::access_rules::{AUTHORIZATION, networks_of_last_rule};
use super::fields::{Fields, annotation};
use super::manifest::{Manifest, SECURITY_POLICY};
use super::passwords::{self, PATH_ANNOTATION};
use super::scope::Scope;
use super::settings::SitePath;

const ALLOW_ANNOTATION: &str = "portcullis.dev/allow-path";
const NO_LOGIN_ANNOTATION: &str = "portcullis.dev/no-login-path";

/// Whether a generated route rule ignores case when it compares paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Case {
    /// For a password or an allow list, since the application may serve `/admin` as `/ADMIN` too.
    Ignored,
    /// For an open path, since `/API` may be another page than `/api`, and must not be opened with it.
    Exact,
}

/// The settings of all paths of a site.
#[derive(Clone, Default)]
pub(super) struct PathSettings {
    /// The `spec` of each password's policy, without its targets, by the path in lower case.
    pub(super) passwords: BTreeMap<SitePath, Value>,
    /// The networks of each allow list, by the path in lower case.
    pub(super) allow_lists: BTreeMap<SitePath, Vec<IpNet>>,
    /// The paths that need no login, spelt as the user gave them.
    pub(super) no_login: BTreeSet<SitePath>,
}

/// The settings that apply to one route rule. Each field has the path on which that setting was made, which may be a
/// parent of the rule's path. The setting's value is in `PathSettings`, under that path.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PathAccess {
    pub(super) password: Option<SitePath>,
    pub(super) allow_list: Option<SitePath>,
    pub(super) no_login: Option<SitePath>,
}

impl PathSettings {
    /// Reads the settings back from the policies of the site's paths.
    pub(super) fn read(site: &Scope<'_>) -> PathSettings {
        let mut settings = PathSettings::default();
        for (access, policy) in policies(site) {
            if let Some(path) = &access.password {
                let mut policy_copy = policy.value.clone();
                policy_copy.unset("/spec/targetRefs");

                // If the same policy enforces an allow list, its `authorization` is that list, and no part of the
                // password.
                if access.allow_list.is_some() {
                    policy_copy.unset(AUTHORIZATION);
                }
                settings.passwords.entry(path.clone()).or_insert(policy_copy.at("/spec").clone());
            }
            if let Some(path) = access.allow_list {
                let networks = networks_of_last_rule(&policy).unwrap_or_default();
                settings.allow_lists.entry(path).or_insert(networks);
            }
            settings.no_login.extend(access.no_login);
        }
        settings
    }

    /// The paths with a password or an allow list of their own, in lower case.
    pub(super) fn protected_paths(&self) -> BTreeSet<&SitePath> {
        self.passwords.keys().chain(self.allow_lists.keys()).collect()
    }

    /// The settings that apply to a rule for `path`. For each kind of setting, the longest enclosing path decides.
    ///
    /// A rule that ignores case is never exempt from the login, since it also matches spellings that the user did not
    /// open.
    pub(super) fn access(&self, path: &SitePath, case: Case) -> PathAccess {
        // The paths are sorted, so the last one that encloses `path` is the longest.
        let lowercase = path.to_lowercase();
        let mut access = PathAccess {
            password: self.passwords.keys().rfind(|protected| lowercase.is_within(protected)).cloned(),
            allow_list: self.allow_lists.keys().rfind(|protected| lowercase.is_within(protected)).cloned(),
            no_login: None,
        };
        if case == Case::Ignored {
            return access;
        }

        let Some(open) = self.no_login.iter().rfind(|open| path.is_within(open)) else { return access };
        // `--no-login /api` lifts the passwords of `/api`'s parents, but not a password on `/api/admin`.
        let has_inner_password =
            access.password.as_ref().is_some_and(|protected| protected.is_within(&open.to_lowercase()));
        if !has_inner_password {
            access.password = None;
            access.no_login = Some(open.clone());
        }
        access
    }

    /// Whether `--no-login` covers the path of this URL.
    pub(super) fn is_open(&self, url: &str) -> bool {
        self.access(&SitePath::from_url(url), Case::Exact).no_login.is_some()
    }

    /// Describes the first setting that applies to no route rule, and so would have no effect. `used` holds the
    /// settings of each rule.
    pub(super) fn first_unused(&self, used: &[&PathAccess]) -> Option<String> {
        for path in self.passwords.keys() {
            if !used.iter().any(|access| access.password.as_ref() == Some(path)) {
                return Some(format!("{path}, which has a password"));
            }
        }
        for path in self.allow_lists.keys() {
            if !used.iter().any(|access| access.allow_list.as_ref() == Some(path)) {
                return Some(format!("{path}, which has an allow list"));
            }
        }
        for path in &self.no_login {
            if !used.iter().any(|access| access.no_login.as_ref() == Some(path)) {
                return Some(format!("{path}, which needs no login"));
            }
        }
        None
    }
}

impl PathAccess {
    /// The settings that a policy enforces, read from its annotations. `None` unless the policy was generated for a
    /// path other than `/`.
    pub(super) fn read(policy: &Manifest) -> Option<PathAccess> {
        let path_in = |name: &str| policy.value.text(&annotation(name))?.parse::<SitePath>().ok();
        let mut access = PathAccess { no_login: path_in(NO_LOGIN_ANNOTATION), ..PathAccess::default() };
        access.password = passwords::path_of(policy).filter(|path| !path.is_root());
        if policy.value.has(AUTHORIZATION) {
            access.allow_list = path_in(ALLOW_ANNOTATION).map(|path| path.to_lowercase());
        }

        if access.is_empty() { None } else { Some(access) }
    }

    /// Records the settings in the annotations of their policy.
    pub(super) fn annotate(&self, policy: &mut Value) {
        for (name, path) in [
            (PATH_ANNOTATION, &self.password),
            (ALLOW_ANNOTATION, &self.allow_list),
            (NO_LOGIN_ANNOTATION, &self.no_login),
        ] {
            if let Some(path) = path {
                policy.set(&annotation(name), path.to_string().into());
            }
        }
    }

    /// Whether a policy with these settings has a generated `authorization`. Otherwise any `authorization` in it is the
    /// user's.
    pub(super) fn has_own_authorization(&self) -> bool {
        self.allow_list.is_some() || self.no_login.is_some()
    }

    /// Whether the rule has only the settings of the whole site.
    pub(super) fn is_empty(&self) -> bool {
        *self == PathAccess::default()
    }

    /// The longest path that any of the settings was set on.
    pub(super) fn path(&self) -> SitePath {
        // All these paths enclose the rule's path, so the one that sorts last is the longest.
        let paths = [&self.password, &self.allow_list, &self.no_login].into_iter().flatten();
        paths.max_by_key(|path| path.to_lowercase()).cloned().unwrap_or(SitePath::ROOT)
    }
}

/// The generated policies of the site's paths, each with the settings that it enforces.
pub(super) fn policies(site: &Scope<'_>) -> Vec<(PathAccess, Manifest)> {
    let policies = site.route_policies(SECURITY_POLICY).into_iter();
    policies.filter_map(|policy| Some((PathAccess::read(&policy)?, policy))).collect()
}
