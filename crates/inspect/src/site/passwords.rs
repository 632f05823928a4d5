//! Adds and removes the passwords (basic authentication) of a site and of its paths. A *site* is a Gateway with its
//! routes.
//!
//! A generated SecurityPolicy with a password names its path in `PATH_ANNOTATION`, which also distinguishes it from a
//! handwritten policy. The password of `/` is in the policy of the whole site. Any other path has a policy of its own,
//! which `keeping_paths_protected` generates from the settings of all paths.
//!
//! A password's path is case-insensitive: that of `/admin` also covers `/ADMIN`. So paths are kept in lower case.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::access::{self, BASIC_AUTH};
use super::fields::{Fields, annotation};
use super::manifest::{Manifest, ObjectId, SECRET, SECURITY_POLICY};
use super::path_policies::keeping_paths_protected;
use super::scope::Scope;
use super::settings::SitePath;
use super::users;

pub(super) const PATH_ANNOTATION: &str = "portcullis.dev/password-path";

/// The path, in lower case, whose password is in this policy. `None` unless the policy has a generated password.
pub(super) fn path_of(policy: &Manifest) -> Option<SitePath> {
    let path: SitePath = policy.value.text(&annotation(PATH_ANNOTATION))?.parse().ok()?;
    policy.value.has(BASIC_AUTH).then(|| path.to_lowercase())
}

/// The policies of the site's passwords, with their paths.
pub(super) fn policies(site: &Scope<'_>) -> Vec<(SitePath, Manifest)> {
    let mut policies = site.gateway_policies(SECURITY_POLICY);
    policies.extend(site.route_policies(SECURITY_POLICY));
    policies.into_iter().filter_map(|policy| Some((path_of(&policy)?, policy))).collect()
}

/// The Secret with the users of a policy's password.
pub(super) fn users_secret(policy: &Manifest) -> ObjectId {
    policy.id.resolve(policy.value.at(BASIC_AUTH).at("/users"), SECRET)
}

/// The policy with the password of exactly this path.
fn policy_for(site: &Scope<'_>, path: &SitePath) -> Option<Manifest> {
    policies(site).into_iter().find(|(protected, _)| protected == path).map(|(_, policy)| policy)
}

/// Adds the users of an htpasswd file to the password of `path`, which must be in lower case. If the path has no
/// password yet, it gets one.
pub(super) fn set(site: &mut Scope<'_>, path: &SitePath, htpasswd: &str) -> Result<(), FatalError> {
    let site_policies = site.gateway_policies(SECURITY_POLICY);
    if let Some(policy) =
        site_policies.iter().find(|policy| policy.value.has(BASIC_AUTH) && path_of(policy).is_none())
    {
        return Err(access::handwritten(policy, "a password"));
    }

    if let Some(policy) = policy_for(site, path) {
        users::add(site, &users_secret(&policy), htpasswd)?;
        if path.is_root() {
            return Ok(());
        }
        // The settings stay the same, so the closure does nothing. The call still regenerates the path's policy, which
        // extends the password to any route rules that the user has added by hand since.
        return keeping_paths_protected(site, |_, _| Ok(()));
    }

    let name = site.folder.free_name(&[SECRET], &format!("{}-users{path}", site.id.name));
    users::add(site, &site.id.sibling(SECRET, &name), htpasswd)?;
    let basic_auth = json!({"users": {"name": name}});
    if path.is_root() {
        return set_on_site(site, basic_auth);
    }
    keeping_paths_protected(site, |_, settings| {
        settings
            .passwords
            .insert(path.clone(), json!({"mergeType": "StrategicMerge", "basicAuth": basic_auth}));
        Ok(())
    })
}

/// Gives the whole site a password, in the site's policy.
fn set_on_site(site: &mut Scope<'_>, basic_auth: Value) -> Result<(), FatalError> {
    let id = access::site_policy(site)?;
    if let Some(policy) = site.folder.get(&id) {
        refuse_plaintext_prompt(site, policy)?;
    }
    site.update(&id, |policy| {
        policy.set(&annotation(PATH_ANNOTATION), "/".into());
        policy.set(BASIC_AUTH, basic_auth);
    })?;
    access::extend_to_routes(site, &id, "basicAuth")
}

/// Fails if `policy` applies to an HTTP listener that only redirects to HTTPS.
///
/// Authentication runs before the redirect. So browsers would be asked for the password, and send it, over plain HTTP.
fn refuse_plaintext_prompt(site: &Scope<'_>, policy: &Manifest) -> Result<(), FatalError> {
    for listener in site.listeners() {
        let only_redirects = listener.text("/protocol") == Some("HTTP")
            && !site.serving_listeners().any(|serving| serving == listener);
        let is_target =
            policy.targets().any(|(_, section)| section.is_none() || section == listener.text("/name"));
        if only_redirects && is_target {
            return Err(policy
                .obstacle("covers the redirect to HTTPS, where a password would be sent in plaintext")
                .hint("target only the HTTPS listeners, with `sectionName`"));
        }
    }
    Ok(())
}

/// Removes the password of `path`, which must be in lower case, with all its users.
pub(super) fn unset(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    let Some(policy) = policy_for(site, path) else { return report_absent(site, path) };
    if path.is_root() {
        return access::unset_fields(site, &policy.id, &[BASIC_AUTH, &annotation(PATH_ANNOTATION)]);
    }
    keeping_paths_protected(site, |_, settings| {
        settings.passwords.remove(path);
        Ok(())
    })
}

/// Removes one user from the password of `path`. Fails for an unknown user, and for the last one.
pub(super) fn remove_user(site: &mut Scope<'_>, path: &SitePath, user: &str) -> Result<(), FatalError> {
    let Some(policy) = policy_for(site, path) else { return report_absent(site, path) };
    let secret = users_secret(&policy);
    let names = users::names(site.folder, &secret);

    if !names.iter().any(|name| name == user) {
        return Err(FatalError::new(format!(
            "the password on {path} has no user {user}; nothing was written"
        ))
        .hint(format!("its users are {}", names.join(", "))));
    }
    if names.iter().all(|name| name == user) {
        let command = site.command("unset", &format!("--password {path}"));
        return Err(FatalError::new(format!("{user} is the last user of {path}; nothing was written"))
            .hint(format!("to open it to everybody: {command}")));
    }

    users::remove(site.folder, &secret, user)
}

/// Handles a request to remove a password that `path` does not have.
///
/// If the site has no password at all, this only adds a note. If it has one on another path, or a handwritten one, the
/// user probably meant that one, so this fails rather than appear to succeed.
fn report_absent(site: &mut Scope<'_>, path: &SitePath) -> Result<(), FatalError> {
    if let Some((other, _)) = policies(site).first() {
        let command = site.command("unset", &format!("--password {other}"));
        return Err(FatalError::new(format!("{} has no password on {path}; nothing was written", site.host))
            .hint(format!("it has one on {other}: {command}")));
    }

    let mut policies = site.gateway_policies(SECURITY_POLICY);
    policies.extend(site.route_policies(SECURITY_POLICY));
    if let Some(policy) = policies.iter().find(|policy| policy.value.has(BASIC_AUTH)) {
        return Err(access::handwritten(policy, "a password"));
    }
    site.note_absent("password");
    Ok(())
}
