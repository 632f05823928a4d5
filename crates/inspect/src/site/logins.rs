//! Sets up the logins that another service provides for a site (a Gateway with its routes).
//!
//! *Single sign-on* is OpenID Connect, in the field `oidc` of the site's SecurityPolicy. With *forward authentication*,
//! in the field `extAuth`, the proxy sends a *check* request to an authorization service for each client request.

mod id_token;
mod providers;

use portcullis_api::security_policy::FORWARD_AUTH_ANNOTATION;
use portcullis_controller_core::FatalError;
use portcullis_model::X_FORWARDED_METHOD;
use portcullis_model::X_FORWARDED_URI;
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

/// The path that ends a session. The default, `/logout`, is a path that many applications use themselves.
const LOGOUT_PATH: &str = "/oauth2/logout";

/// An endpoint of the authorization service Authelia. It expects the client's path to be appended to this path.
const AUTHELIA_EXT_AUTHZ: &str = "/api/authz/ext-authz";

const EVERYONE_NOTE: &str = "everyone whom the provider logs in is let in, unless you add --oidc-allow";

/// The headers to send in a check. Authorization services that were written for Traefik and Caddy expect these. The proxy
/// itself sets the `x-forwarded-*` headers, which describe the client's request.
const CHECK_HEADERS: [&str; 9] = [
    "accept",
    "cookie",
    "user-agent",
    "x-requested-with",
    "x-forwarded-for",
    "x-forwarded-host",
    X_FORWARDED_METHOD,
    "x-forwarded-proto",
    X_FORWARDED_URI,
];

/// A way to log in that another service provides.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Login {
    Oidc,
    ForwardAuth,
}

impl Login {
    pub(super) const ALL: [Login; 2] = [Login::Oidc, Login::ForwardAuth];

    /// The field for this login in a policy's `spec`.
    pub(super) fn field(self) -> &'static str {
        match self {
            Login::Oidc => "oidc",
            Login::ForwardAuth => "extAuth",
        }
    }

    /// What messages call this login.
    pub(super) fn description(self) -> &'static str {
        match self {
            Login::Oidc => "single sign-on",
            Login::ForwardAuth => "forward authentication",
        }
    }

    fn pointer(self) -> String {
        format!("/spec/{}", self.field())
    }

    /// The settings of this login in a policy, if `portcullis site` has written them. The user may have added to them.
    ///
    /// Generated settings carry no label, so they are recognized by values that a user would be unlikely to choose.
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

    /// The site's policy that has this login. `None` if there is none. Fails if the login was written by hand, since such
    /// settings are never changed.
    fn policy(self, site: &Scope<'_>) -> Result<Option<Manifest>, FatalError> {
        let mut policies = site.gateway_policies(SECURITY_POLICY).into_iter();
        let Some(policy) = policies.find(|policy| policy.value.has(&self.pointer())) else { return Ok(None) };
        if self.own_settings(&policy).is_none() {
            return Err(access::handwritten(&policy, self.description()));
        }
        Ok(Some(policy))
    }

    /// The site's settings for this login. `None` if it has none. Fails if they were written by hand.
    pub(super) fn current(self, site: &Scope<'_>) -> Result<Option<Value>, FatalError> {
        Ok(self.policy(site)?.and_then(|policy| self.own_settings(&policy).cloned()))
    }

    /// Writes `settings` to the site's policy, and makes them apply to all of its routes.
    fn store(self, site: &mut Scope<'_>, settings: Value) -> Result<(), FatalError> {
        let policy = access::site_policy(site)?;
        site.update(&policy, |policy| policy.set(&self.pointer(), settings))?;
        access::extend_to_routes(site, &policy, self.field())
    }

    /// Removes this login from the site. Fails if only a route has it, in a policy that the user wrote.
    pub(super) fn unset(self, site: &mut Scope<'_>) -> Result<(), FatalError> {
        if let Some(policy) = self.policy(site)? {
            // First remove the settings elsewhere in the policy that exist only for this login.
            match self {
                Login::Oidc => set_id_token_check(site, IdTokenCheck::Off)?,
                Login::ForwardAuth => {
                    let is_on = false;
                    set_traefik_convention(site, is_on)?;
                }
            }
            return access::unset_fields(site, &policy.id, &[&self.pointer()]);
        }

        let route_policies = site.route_policies(SECURITY_POLICY);
        if let Some(policy) = route_policies.iter().find(|policy| policy.value.has(&self.pointer())) {
            return Err(access::handwritten(policy, self.description()));
        }
        site.note_absent(self.description());
        Ok(())
    }
}

/// Sets up single sign-on, or changes its provider and client. Settings that the user has added stay.
pub(super) fn set_oidc(site: &mut Scope<'_>, oidc: &Oidc) -> Result<(), FatalError> {
    // `--oidc-allow` makes the policy verify the ID token. Remember which claims it reads, to set that up again for the
    // new provider.
    let id_token_check = Login::Oidc.policy(site)?.as_ref().map_or(IdTokenCheck::Off, IdTokenCheck::read);
    let mut settings = Login::Oidc.current(site)?.unwrap_or_else(|| {
        json!({
            "clientSecret": {"name": site.folder.free_name(&[SECRET], &format!("{}-oidc", site.id.name))},
            "scopes": ["email", "profile"],
            "logoutPath": LOGOUT_PATH,
            "forwardIDToken": {"header": "x-id-token"},
        })
    });

    let previous_provider = Provider::detect(&settings);
    settings.set("/provider/issuer", oidc.issuer.as_str().into());
    settings.set("/clientID", oidc.client_id.as_str().into());

    let provider = Provider::detect(&settings);
    provider.ask_for_refresh_token(&mut settings, previous_provider);

    // Undo the old provider's way of asking for groups. `set_id_token_check` below adds the new provider's.
    if id_token_check == IdTokenCheck::ClaimsWithGroups && provider != previous_provider {
        previous_provider.stop_asking_for_groups(&mut settings);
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

    site.notes.push(registration_note(&site.host));
    for alias in aliases::names(site) {
        site.notes.push(registration_note(&alias));
    }
    if provider.needs_offline_scope() {
        site.notes.push(
            "allow the client the scope offline_access and refresh tokens, which keep users logged in"
                .to_owned(),
        );
    }
    site.notes.push(EVERYONE_NOTE.to_owned());

    Login::Oidc.store(site, settings)?;

    // The check of the ID token depends on the issuer and the client, so it is written again.
    set_id_token_check(site, id_token_check)
}

/// What the user must register at the provider for one of the site's names.
pub(super) fn registration_note(name: &str) -> String {
    format!(
        "register the redirect URI https://{name}/oauth2/callback and the post-logout URI https://{name}/, \
         with the port if browsers use one"
    )
}

/// Fails if `target`, the path of the check, is Authelia's ext-authz endpoint without a final `/*`. Authelia could then
/// not tell the request's host and path.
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

/// The `denyRedirect` that keeps a browser's background requests, such as `fetch` and WebSockets, from starting a login.
///
/// Such requests cannot show a login page, and each login that they started would leave its cookies behind.
fn deny_redirect() -> Value {
    json!({"headers": [
        {"name": "sec-fetch-mode", "type": "RegularExpression", "value": "cors|no-cors|same-origin|websocket"},
        // Chromium opens a WebSocket without Sec-Fetch-Mode.
        {"name": "sec-websocket-version", "type": "Exact", "value": "13"},
    ]})
}

/// Sets up forward authentication, or changes its service. Settings that the user has added stay.
pub(super) fn set_forward_auth(site: &mut Scope<'_>, auth: &ForwardAuth) -> Result<(), FatalError> {
    refuse_incomplete_authelia_path(&auth.target)?;

    let current = Login::ForwardAuth.current(site)?;
    let reusable_name = current
        .as_ref()
        .and_then(|old| backends::reusable_name(site, &site.id, old.at("/http/backendRefs/0")));
    let name = reusable_name
        .unwrap_or_else(|| backends::free_name(site.folder, &format!("{}-forward-auth", site.id.name)));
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
        // `path` is a prefix for the client's path. With the prefix `/`, a request for `/page` would be checked as
        // `//page`, which a service may read as a host. So no prefix is set.
        Some("/") => {}
        Some(prefix) => settings.set("/http/path", prefix.into()),
        None => settings.set("/http/pathOverride", auth.target.as_str().into()),
    }

    // Identity headers are only ever added. The proxy removes a listed header from the client's request, so if a header
    // were dropped from the list, a client could forge it for an application that still trusts it.
    for name in auth.identity_headers.iter().map(|name| Value::from(name.to_ascii_lowercase())) {
        if !settings.items("/http/headersToBackend").contains(&name) {
            settings.push("/http/headersToBackend", name);
        }
    }

    // There are two conventions for checks. A service that has the request's path appended is written for Envoy, and
    // expects the check to have the client's method. A service with a fixed path is written for Traefik and Caddy, and
    // expects GET.
    let has_fixed_target = settings.has("/http/pathOverride");
    Login::ForwardAuth.store(site, settings)?;

    // If the service has a fixed path that has not changed, keep the convention as it is. Release 0.4.0 wrote fixed
    // paths without Traefik's convention, and repeating the command must not change how such a check works.
    if has_same_target {
        return Ok(());
    }
    set_traefik_convention(site, has_fixed_target)
}

/// Turns on or off the convention of Traefik and Caddy: checks use GET, and any 2xx allows the request.
fn set_traefik_convention(site: &mut Scope<'_>, is_on: bool) -> Result<(), FatalError> {
    let Some(policy) = Login::ForwardAuth.policy(site)? else { return Ok(()) };
    let field = annotation(FORWARD_AUTH_ANNOTATION);
    site.update(
        &policy.id,
        |policy| if is_on { policy.set(&field, "true".into()) } else { policy.unset(&field) },
    )
}

/// The paths of the site that are routed to the authorization service itself, which serves its login pages there.
pub(super) fn service_paths(site: &Scope<'_>) -> Vec<SitePath> {
    let Ok(Some(settings)) = Login::ForwardAuth.current(site) else { return Vec::new() };
    let service_addresses = backends::addresses(site.folder, &site.id, settings.at("/http/backendRefs/0"));

    let mut paths = Vec::new();
    for route in site.serving_routes() {
        for rule in route.value.items(RULES) {
            let mut references = rule.items(BACKENDS).iter();
            let goes_to_service = references
                .any(|backend| backends::addresses(site.folder, &route.id, backend) == service_addresses);
            if goes_to_service && let Some(path) = only_prefix(rule) {
                paths.push(path);
            }
        }
    }
    paths
}

/// Adds a note for each path in `before` that is no longer routed to the authorization service.
///
/// Such a service allows requests for its own pages without a login. If one of these paths now leads to the application,
/// anyone can reach the application there.
pub(super) fn note_lost_service_paths(site: &mut Scope<'_>, before: &[SitePath]) {
    if !matches!(Login::ForwardAuth.current(site), Ok(Some(_))) {
        return;
    }
    let after = service_paths(site);
    for path in before.iter().filter(|path| !after.contains(path)) {
        site.notes.push(format!("{path} no longer goes to the authentication service; if that allows it without a login, it is now open"));
    }
}
