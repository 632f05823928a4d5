//! Single sign-on and forward authentication, which are fields of the site's SecurityPolicy.

mod id_token;
mod providers;

use portcullis_api::security_policy::FORWARD_AUTH_ANNOTATION;
use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

pub(super) use self::id_token::{GroupsClaim, ID_TOKEN_PROVIDER, IdTokenCheck, set_id_token_check};
use self::providers::Provider;
use super::aliases;
use super::edits::{ForwardAuth, Oidc};
use super::fields::{Fields, annotation};
use super::manifest::{Manifest, RULES, SECRET, SECURITY_POLICY};
use super::rules::{BACKENDS, only_prefix};
use super::scope::Scope;
use super::settings::SitePath;
use super::{access, backends};

/// The default, `/logout`, is a path of many applications.
const LOGOUT_PATH: &str = "/oauth2/logout";

/// The endpoint of Authelia that takes the request's path from the rest of its own.
const AUTHELIA_EXT_AUTHZ: &str = "/api/authz/ext-authz";

const EVERYONE_NOTE: &str = "everyone whom the provider logs in is let in, unless you add --oidc-allow";

/// What services for Traefik and Caddy read. The proxy sets those that describe the request.
const CHECK_HEADERS: [&str; 9] = [
    "accept",
    "cookie",
    "user-agent",
    "x-requested-with",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-forwarded-method",
    "x-forwarded-proto",
    "x-forwarded-uri",
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Login {
    Oidc,
    ForwardAuth,
}

impl Login {
    pub(super) const ALL: [Login; 2] = [Login::Oidc, Login::ForwardAuth];

    /// Its field in a policy's `spec`.
    pub(super) fn field(self) -> &'static str {
        match self {
            Login::Oidc => "oidc",
            Login::ForwardAuth => "extAuth",
        }
    }

    pub(super) fn words(self) -> &'static str {
        match self {
            Login::Oidc => "single sign-on",
            Login::ForwardAuth => "forward authentication",
        }
    }

    fn pointer(self) -> String {
        format!("/spec/{}", self.field())
    }

    /// Its settings in a policy, if `site` has written them. The user may have added to them.
    pub(super) fn own_settings(self, policy: &Manifest) -> Option<&Value> {
        let settings = policy.value.at(&self.pointer());
        let is_own = match self {
            Login::Oidc => settings.text("/logoutPath") == Some(LOGOUT_PATH),
            Login::ForwardAuth => {
                CHECK_HEADERS.iter().all(|name| settings.items("/headersToExtAuth").contains(&json!(name)))
            }
        };
        is_own.then_some(settings)
    }

    /// The site's policy, if that has it. Fails if the user has written it.
    fn policy(self, site: &Scope<'_>) -> Result<Option<Manifest>, FatalError> {
        match site
            .gateway_policies(SECURITY_POLICY)
            .into_iter()
            .find(|policy| policy.value.has(&self.pointer()))
        {
            Some(policy) if self.own_settings(&policy).is_none() => {
                Err(access::handwritten(&policy, self.words()))
            }
            found => Ok(found),
        }
    }

    pub(super) fn current(self, site: &Scope<'_>) -> Result<Option<Value>, FatalError> {
        Ok(self.policy(site)?.and_then(|policy| self.own_settings(&policy).cloned()))
    }

    fn store(self, site: &mut Scope<'_>, settings: Value) -> Result<(), FatalError> {
        let policy = access::site_policy(site)?;
        site.update(&policy, |policy| policy.set(&self.pointer(), settings))?;
        access::extend_to_routes(site, &policy, self.field())
    }

    pub(super) fn unset(self, site: &mut Scope<'_>) -> Result<(), FatalError> {
        if let Some(policy) = self.policy(site)? {
            match self {
                Login::Oidc => set_id_token_check(site, IdTokenCheck::Off)?,
                Login::ForwardAuth => set_forward_auth_convention(site, false)?,
            }
            return access::unset_fields(site, &policy.id, &[&self.pointer()]);
        }
        if let Some(policy) =
            site.route_policies(SECURITY_POLICY).iter().find(|it| it.value.has(&self.pointer()))
        {
            return Err(access::handwritten(policy, self.words()));
        }
        site.note_absent(self.words());
        Ok(())
    }
}

pub(super) fn set_oidc(site: &mut Scope<'_>, oidc: &Oidc) -> Result<(), FatalError> {
    let check = Login::Oidc.policy(site)?.as_ref().map_or(IdTokenCheck::Off, IdTokenCheck::read);
    let mut settings = Login::Oidc.current(site)?.unwrap_or_else(|| {
        json!({
            "clientSecret": {"name": site.folder.free_name(&[SECRET], &format!("{}-oidc", site.id.name))},
            "scopes": ["email", "profile"],
            "logoutPath": LOGOUT_PATH,
            "forwardIDToken": {"header": "x-id-token"},
        })
    });
    let previous = Provider::detect(&settings);
    settings.set("/provider/issuer", oidc.issuer.as_str().into());
    settings.set("/clientID", oidc.client_id.as_str().into());

    let provider = Provider::detect(&settings);
    provider.ask_for_refresh_token(&mut settings, previous);
    if check == IdTokenCheck::ClaimsWithGroups && provider != previous {
        previous.stop_asking_for_groups(&mut settings);
    }
    if !settings.has("/denyRedirect") {
        settings.set("/denyRedirect", deny_redirect());
    }

    let secret = site.id.resolve(settings.at("/clientSecret"), SECRET);
    let directory = site.gateway().directory().to_owned();
    site.folder.put_secret(
        &secret,
        &directory,
        "The client secret for single sign-on.",
        &[("client-secret", &oidc.client_secret)],
    )?;

    for name in [site.host.clone()].into_iter().chain(aliases::names(site)) {
        site.notes.push(registration_note(&name));
    }
    if provider.needs_offline_scope() {
        site.notes.push(
            "allow the client the scope offline_access and refresh tokens, which keep users logged in"
                .to_owned(),
        );
    }
    site.notes.push(EVERYONE_NOTE.to_owned());

    Login::Oidc.store(site, settings)?;
    set_id_token_check(site, check)
}

/// What the user must register at the provider for one of the site's names.
pub(super) fn registration_note(name: &str) -> String {
    format!(
        "register the redirect URI https://{name}/oauth2/callback and the post-logout URI https://{name}/, \
         with the port if browsers use one"
    )
}

/// Fails for a check from which Authelia could not tell the request's host and path.
fn refuse_incomplete_authelia_path(target: &str) -> Result<(), FatalError> {
    let Some((base, rest)) = target.split_once(AUTHELIA_EXT_AUTHZ) else { return Ok(()) };
    if !matches!(rest, "" | "/" | "*") {
        return Ok(());
    }
    Err(FatalError::usage(format!("with {target}, Authelia would judge a request by the wrong access rules"))
        .hint(format!(
            "end the URL with {base}/api/authz/forward-auth, or with {base}{AUTHELIA_EXT_AUTHZ}/*"
        )))
}

/// Matches a browser's requests other than navigations. They cannot show a login page, and each login that they started
/// would leave its cookies behind.
fn deny_redirect() -> Value {
    json!({"headers": [
        {"name": "sec-fetch-mode", "type": "RegularExpression", "value": "cors|no-cors|same-origin|websocket"},
        // Chromium opens a WebSocket without Sec-Fetch-Mode.
        {"name": "sec-websocket-version", "type": "Exact", "value": "13"},
    ]})
}

pub(super) fn set_forward_auth(site: &mut Scope<'_>, auth: &ForwardAuth) -> Result<(), FatalError> {
    refuse_incomplete_authelia_path(&auth.target)?;

    let current = Login::ForwardAuth.current(site)?;
    let kept = current
        .as_ref()
        .and_then(|old| backends::reusable_name(site, &site.id, old.at("/http/backendRefs/0")));
    let name =
        kept.unwrap_or_else(|| backends::free_name(site.folder, &format!("{}-forward-auth", site.id.name)));
    let gateway = site.gateway().clone();
    let backend = backends::write(site.folder, &gateway, &name, &auth.address)?;

    let has_same_target =
        current.as_ref().and_then(|old| old.text("/http/pathOverride")) == Some(&auth.target);
    let mut settings =
        current.unwrap_or_else(|| json!({"headersToExtAuth": CHECK_HEADERS, "statusOnError": 503}));
    settings.set("/http/backendRefs", json!([backend]));
    settings.unset("/http/path");
    settings.unset("/http/pathOverride");
    match auth.target.strip_suffix('*') {
        // A service may read `//page` as a host.
        Some("/") => {}
        Some(prefix) => settings.set("/http/path", prefix.into()),
        None => settings.set("/http/pathOverride", auth.target.as_str().into()),
    }
    // A header that left the list would be the client's to send.
    for name in auth.identity_headers.iter().map(|name| Value::from(name.to_ascii_lowercase())) {
        if !settings.items("/http/headersToBackend").contains(&name) {
            settings.push("/http/headersToBackend", name);
        }
    }
    // A service that gets the request's path is written for Envoy, and judges the method of the check.
    let has_fixed_target = settings.has("/http/pathOverride");
    Login::ForwardAuth.store(site, settings)?;

    // A check that 0.4.0 wrote keeps its meaning when the command is repeated.
    if has_same_target {
        return Ok(());
    }
    set_forward_auth_convention(site, has_fixed_target)
}

/// Sets whether checks use GET, and any 2xx allows the request.
fn set_forward_auth_convention(site: &mut Scope<'_>, is_on: bool) -> Result<(), FatalError> {
    let Some(policy) = Login::ForwardAuth.policy(site)? else { return Ok(()) };
    let field = annotation(FORWARD_AUTH_ANNOTATION);
    site.update(
        &policy.id,
        |policy| if is_on { policy.set(&field, "true".into()) } else { policy.unset(&field) },
    )
}

/// The paths that are forwarded to the service of forward authentication, for its login pages.
pub(super) fn service_paths(site: &Scope<'_>) -> Vec<SitePath> {
    let Ok(Some(settings)) = Login::ForwardAuth.current(site) else { return Vec::new() };
    let service = backends::addresses(site.folder, &site.id, settings.at("/http/backendRefs/0"));
    let mut paths = Vec::new();
    for route in site.serving_routes() {
        let is_service = |backend: &Value| backends::addresses(site.folder, &route.id, backend) == service;
        let rules = route.value.items(RULES).iter();
        paths
            .extend(rules.filter(|rule| rule.items(BACKENDS).iter().any(is_service)).filter_map(only_prefix));
    }
    paths
}

/// Such a service allows its own pages without a login, so those paths are open once they reach the application.
pub(super) fn note_lost_service_paths(site: &mut Scope<'_>, before: &[SitePath]) {
    if !matches!(Login::ForwardAuth.current(site), Ok(Some(_))) {
        return;
    }
    let after = service_paths(site);
    for path in before.iter().filter(|path| !after.contains(path)) {
        site.notes.push(format!("{path} no longer goes to the authentication service; if that allows it without a login, it is now open"));
    }
}
