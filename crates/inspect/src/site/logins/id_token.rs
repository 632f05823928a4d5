//! Makes the claims of a single sign-on session available to authorization rules, as `--oidc-allow` needs.
//!
//! Authorization rules can only read the claims of a token that a SecurityPolicy's `jwt` has verified. So this module
//! adds a `jwt` provider that verifies the session's ID token. (That is an entry of `jwt.providers`. The OpenID
//! provider is the server at which users log in.)
//!
//! The `jwt` provider reads the token only from the ID token cookie. A client cannot supply another token there, because
//! the OIDC filter runs first, and overwrites that cookie with the token of the session.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::providers::Provider;
use super::{EVERYONE_NOTE, Login};
use crate::site::access;
use crate::site::fields::{Fields, annotation};
use crate::site::manifest::Manifest;
use crate::site::scope::Scope;

/// The name of the `jwt` provider, for `principal.jwt.provider` and the dynamic metadata.
pub(in crate::site) const ID_TOKEN_PROVIDER: &str = "site-id-token";

/// Records on the policy that its rules read the user's groups. That cannot be seen from the `scopes`, since the scope
/// `groups` is asked for only from `Provider::Other`.
const GROUPS_ANNOTATION: &str = "portcullis.dev/id-token-groups";

const JWT: &str = "/spec/jwt";
const OIDC: &str = "/spec/oidc";
const COOKIE_NAME: &str = "/cookieNames/idToken";

/// Which claims of the ID token a site's authorization rules read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::site) enum IdTokenCheck {
    /// No claims, so the token is not verified.
    Off,
    /// The claims of the scopes `email` and `profile`.
    Claims,
    /// The claims of the scopes `email` and `profile`, and the groups of the user.
    ClaimsWithGroups,
}

impl IdTokenCheck {
    /// The check that `portcullis site` has written into a policy. `Off` if the policy has no `jwt`, or a handwritten
    /// one.
    pub(in crate::site) fn read(policy: &Manifest) -> IdTokenCheck {
        let jwt = policy.value.at(JWT);
        let is_own = matches!(jwt.items("/providers"), [only] if only.text("/name") == Some(ID_TOKEN_PROVIDER))
            && jwt.keys("").eq(["providers"]);
        if !is_own {
            IdTokenCheck::Off
        } else if policy.value.has(&annotation(GROUPS_ANNOTATION)) {
            IdTokenCheck::ClaimsWithGroups
        } else {
            IdTokenCheck::Claims
        }
    }
}

/// How an OpenID provider lists a user's groups in the ID token.
#[derive(Clone, Copy)]
pub(in crate::site) struct GroupsClaim {
    /// The name of the claim.
    pub(in crate::site) name: &'static str,
    /// Whether the top-level group `admins` may be listed as `/admins`, as Keycloak does by default.
    pub(in crate::site) has_paths: bool,
}

impl GroupsClaim {
    /// The groups claim of the OpenID provider that a site's policy uses.
    pub(in crate::site) fn for_policy(policy: &Manifest) -> GroupsClaim {
        let provider = Provider::detect(policy.value.at(OIDC));
        GroupsClaim { name: provider.groups_claim(), has_paths: provider == Provider::Keycloak }
    }
}

/// Adds the `jwt` provider to the site's policy, brings it up to date, or for `Off` removes it.
pub(in crate::site) fn set_id_token_check(
    site: &mut Scope<'_>,
    check: IdTokenCheck,
) -> Result<(), FatalError> {
    let Some(policy) = Login::Oidc.policy(site)? else {
        if check == IdTokenCheck::Off {
            return Ok(());
        }
        let message = format!("{} has no single sign-on", site.host);
        return Err(FatalError::usage(message).hint("add --oidc and --oidc-client-id"));
    };

    let previous = IdTokenCheck::read(&policy);
    if check == IdTokenCheck::Off && previous == IdTokenCheck::Off {
        return Ok(());
    }
    // The policy has a handwritten `jwt`. A request passes `jwt` if any one of its providers accepts it. So if the
    // provider for the ID token were added, a session would be enough where the user requires another token.
    if previous == IdTokenCheck::Off && policy.value.has(JWT) {
        return Err(access::handwritten(&policy, "JWT authentication"));
    }

    let mut oidc = policy.value.at(OIDC).clone();
    if check == IdTokenCheck::ClaimsWithGroups {
        Provider::detect(&oidc).ask_for_groups(&mut oidc);
    } else if previous == IdTokenCheck::ClaimsWithGroups {
        Provider::detect(&oidc).stop_asking_for_groups(&mut oidc);
    }

    // The `jwt` provider must name the token's cookie. The cookie's default name contains a hash of the policy's UID,
    // which would change if the folder were applied to a cluster. So the cookie gets a fixed name.
    let generated_cookie_name = format!("IdToken-{}", site.id.name);

    // `jwt` stays null for `Off`, which removes the field from the policy.
    let mut jwt = Value::Null;
    if check == IdTokenCheck::Off {
        if oidc.text(COOKIE_NAME) == Some(&generated_cookie_name) {
            oidc.unset(COOKIE_NAME);
        }
    } else {
        if !oidc.has(COOKIE_NAME) {
            oidc.set(COOKIE_NAME, generated_cookie_name.into());
        }
        jwt = json!({"providers": [provider(policy.value.at(JWT).at("/providers/0"), &oidc)]});

        // The note that everyone is let in no longer applies.
        site.notes.retain(|note| note != EVERYONE_NOTE);
    }

    if check == IdTokenCheck::ClaimsWithGroups && Provider::detect(&oidc) == Provider::Google {
        return Err(FatalError::usage("Google's ID tokens have no groups, so no member would get in")
            .hint("give --oidc-allow addresses, or a domain such as @example.com"));
    }

    site.update(&policy.id, |policy| {
        policy.set(OIDC, oidc);
        policy.set_or_remove(JWT, jwt);
        if check == IdTokenCheck::ClaimsWithGroups {
            policy.set(&annotation(GROUPS_ANNOTATION), "true".into());
        } else {
            policy.unset(&annotation(GROUPS_ANNOTATION));
        }
    })
}

/// The `jwt` provider for these `oidc` settings. What the user has added to the `current` provider stays.
fn provider(current: &Value, oidc: &Value) -> Value {
    let issuer = oidc.text("/provider/issuer").unwrap_or_default();
    let discovery_url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));

    let mut provider = if current.is_null() { json!({"name": ID_TOKEN_PROVIDER}) } else { current.clone() };
    provider.set("/issuer", issuer.into());
    provider.set("/audiences", json!([oidc.at("/clientID")]));
    provider.set("/remoteJWKS/uri", discovery_url.into());
    // If the OpenID provider is reached through `backendRefs`, its keys must be fetched the same way.
    provider.set_or_remove("/remoteJWKS/backendRefs", oidc.at("/provider/backendRefs").clone());
    provider.set("/extractFrom", json!({"cookies": [oidc.at(COOKIE_NAME)]}));
    provider
}
