//! Sets and checks who gets into part of a site (a Gateway with its routes): the allow list of a path
//! (`--allow PATH=...`), and the paths and addresses that need no login (`--no-login`, `--no-login-from`).
//!
//! A *login* is any authentication: a password, single sign-on or forward authentication. (The type `Login` covers only
//! the last two.) The settings of paths are changed through `keeping_paths_protected`, which then regenerates the route
//! rules and policies that enforce them.

use ipnet::IpNet;
use portcullis_controller_core::FatalError;

use super::access;
use super::access_rules::joined;
use super::logins::Login;
use super::manifest::SECURITY_POLICY;
use super::path_policies::keeping_paths_protected;
use super::path_settings::PathSettings;
use super::scope::Scope;
use super::settings::SitePath;
use super::trusted_proxies;

/// The paths that single sign-on responds to itself.
const OIDC_PATHS: [&str; 2] = ["/oauth2/callback", "/oauth2/logout"];

/// Replaces the allow list of a path.
pub(super) fn set_allow_list(
    site: &mut Scope<'_>,
    path: &SitePath,
    networks: &[IpNet],
) -> Result<(), FatalError> {
    keeping_paths_protected(site, |_, settings| {
        settings.allow_lists.insert(path.to_lowercase(), networks.to_vec());
        Ok(())
    })
}

/// Removes the allow list of a path.
pub(super) fn unset_allow_list(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let path = path.to_lowercase();
    let lists = PathSettings::read(site).allow_lists;
    if !lists.contains_key(&path) {
        return report_absent(site, "allow list on", "--allow", &path, lists.keys().next());
    }
    keeping_paths_protected(site, |_, settings| {
        settings.allow_lists.remove(&path);
        Ok(())
    })
}

/// Fails if the allow list of a path allows an address that the enclosing list does not. That is the list of the closest
/// parent path that has one, or else that of the site.
///
/// A path's rules replace those of its parent instead of adding to them. If they were wider, the path would let in
/// clients that the parent's list is meant to keep out.
pub(super) fn refuse_wider_allow_lists(site: &Scope<'_>) -> Result<(), FatalError> {
    let mut lists = PathSettings::read(site).allow_lists;
    if lists.is_empty() {
        return Ok(());
    }
    let site_networks = access::site_rules(site)?.networks;
    if !site_networks.is_empty() {
        lists.insert(SitePath::ROOT, site_networks);
    }

    for (path, networks) in &lists {
        // Parents sort before the paths below them, so the last list that encloses the path is the closest one.
        let enclosing =
            lists.iter().rfind(|(parent_path, _)| *parent_path != path && path.is_within(parent_path));
        let Some((parent_path, allowed)) = enclosing else { continue };

        let is_allowed = |network: &IpNet| allowed.iter().any(|wider| wider.contains(network));
        let Some(network) = networks.iter().find(|network| !is_allowed(network)) else { continue };

        let message =
            format!("the allow list of {path} has {network}, which that of {parent_path} does not allow");
        let widened_list = format!("{},{network}", joined(allowed).replace(' ', ""));
        let option = if parent_path.is_root() {
            format!("--allow {widened_list}")
        } else {
            format!("--allow {parent_path}={widened_list}")
        };
        return Err(FatalError::new(format!("{message}; nothing was written"))
            .hint(format!("a visitor must be in both lists; narrow that of {path}, or add: {option}")));
    }
    Ok(())
}

/// Exempts a path from the login of the site or of a parent path. Fails for `/`, and if no login applies to the path.
pub(super) fn set_no_login(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    if path.is_root() {
        return Err(FatalError::usage("--no-login needs a path below /")
            .hint("to open the whole site, remove its login with `site unset`"));
    }
    if !login_applies_to(site, &PathSettings::read(site), path) {
        return Err(FatalError::usage(format!("no login covers {path} on {}", site.host))
            .hint("add --password, --oidc or --forward-auth to this command"));
    }

    keeping_paths_protected(site, |_, settings| {
        settings.no_login.insert(path.clone());
        Ok(())
    })
}

/// Makes a path ask for the login again.
pub(super) fn unset_no_login(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let paths = PathSettings::read(site).no_login;
    if !paths.contains(path) {
        return report_absent(site, "--no-login", "--no-login", path, paths.first());
    }
    keeping_paths_protected(site, |_, settings| {
        settings.no_login.remove(path);
        Ok(())
    })
}

/// Fails if a path would both have a password and need no login.
pub(super) fn refuse_contradiction(site: &Scope<'_>, settings: &PathSettings) -> Result<(), FatalError> {
    let mut open_paths = settings.no_login.iter();
    let Some(path) = open_paths.find(|path| settings.passwords.contains_key(&path.to_lowercase())) else {
        return Ok(());
    };

    let command = site.command("unset", &format!("--password {path}"));
    Err(FatalError::new(format!("{path} cannot have both a password and --no-login; nothing was written"))
        .hint(format!("remove the one that it has, as in: {command}, or --no-login {path}")))
}

/// Fails if a `--no-login` path covers the callback or logout path of single sign-on. The OIDC filter does not run on
/// such a path, so those requests would go to the application, and nobody could log in or out.
pub(super) fn refuse_open_callback(site: &Scope<'_>) -> Result<(), FatalError> {
    if !matches!(Login::Oidc.current(site), Ok(Some(_))) {
        return Ok(());
    }

    for path in PathSettings::read(site).no_login {
        if let Some(oidc_path) =
            OIDC_PATHS.iter().find(|oidc_path| SitePath::from_match(oidc_path).is_within(&path))
        {
            return Err(FatalError::new(format!(
                "--no-login {path} covers {oidc_path}, which single sign-on needs; nothing was written"
            ))
            .hint("open only the paths that the application serves"));
        }
    }
    Ok(())
}

/// Replaces the networks that skip the site's login.
pub(super) fn set_no_login_from(site: &mut Scope<'_>, networks: &[IpNet]) -> Result<(), FatalError> {
    if networks.is_empty() && access::no_login_networks(site).is_empty() {
        site.note_absent("--no-login-from");
        return Ok(());
    }
    if !has_site_login(site) && !networks.is_empty() {
        return Err(FatalError::usage(format!("{} has no login for the whole site", site.host))
            .hint("add --password without a path, --oidc or --forward-auth; no address skips the password of a path"));
    }
    if let Some(network) = networks.iter().find(|network| network.prefix_len() == 0) {
        return Err(FatalError::usage(format!("{network} would let everyone skip the login"))
            .hint("name your own networks, or remove the login with `site unset`"));
    }

    if let Some(proxy) = trusted_proxies::overlapping(site.folder, networks) {
        site.notes.push(format!(
            "--no-login-from overlaps the trusted proxies {proxy}: a request that such a proxy sends without \
             X-Forwarded-For skips the login"
        ));
    }

    access::update_rules(site, |rules| rules.no_login_from = networks.iter().map(IpNet::trunc).collect())
}

/// Removes the `--no-login` paths and `--no-login-from` networks whose login no longer exists. If they stayed, a login
/// that the user sets up later would unexpectedly have these exceptions.
pub(super) fn remove_needless_exceptions(site: &mut Scope<'_>) -> Result<(), FatalError> {
    if !has_site_login(site) && !access::no_login_networks(site).is_empty() {
        access::update_rules(site, |rules| rules.no_login_from.clear())?;
    }

    let current = PathSettings::read(site);
    let mut needed = current.no_login.clone();
    needed.retain(|path| login_applies_to(site, &current, path));
    if needed == current.no_login {
        return Ok(());
    }
    keeping_paths_protected(site, |_, settings| {
        settings.no_login = needed;
        Ok(())
    })
}

/// Whether the site's policy has any authentication, also one that the user wrote.
fn has_site_login(site: &Scope<'_>) -> bool {
    const FIELDS: [&str; 5] = ["apiKeyAuth", "basicAuth", "extAuth", "jwt", "oidc"];
    let policies = site.gateway_policies(SECURITY_POLICY);
    policies.iter().any(|policy| policy.settings().any(|field| FIELDS.contains(&field)))
}

/// Whether the login of the site, or the password of `path` or of a path above it, applies to `path`.
fn login_applies_to(site: &Scope<'_>, settings: &PathSettings, path: &SitePath) -> bool {
    has_site_login(site)
        || settings.passwords.keys().any(|protected| path.to_lowercase().is_within(protected))
}

/// Handles a request to remove a setting that `path` does not have.
///
/// `other` is another path that has such a setting, if there is one. The user probably meant that path, so this then
/// fails rather than appear to succeed. Without `other`, it only adds a note.
///
/// `setting` is what comes between "has no" and the path in the message, as in "has no allow list on /admin".
/// `option` is the setting's name on the command line.
fn report_absent(
    site: &mut Scope<'_>,
    setting: &str,
    option: &str,
    path: &SitePath,
    other: Option<&SitePath>,
) -> Result<(), FatalError> {
    let Some(other) = other else {
        site.note_absent(&format!("{setting} {path}"));
        return Ok(());
    };
    let command = site.command("unset", &format!("{option} {other}"));
    Err(FatalError::new(format!("{} has no {setting} {path}; nothing was written", site.host))
        .hint(format!("it has one on {other}: {command}")))
}
