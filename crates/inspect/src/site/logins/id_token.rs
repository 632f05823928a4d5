//! The `jwt` provider that verifies a session's ID token, so that authorization rules can read its claims.
//!
//! The provider reads only the token's cookie. The OIDC filter runs first, and replaces that cookie with the session's.

use portcullis_controller_core::FatalError;
use serde_json::{Value, json};

use super::providers::Provider;
use super::{EVERYONE_NOTE, Login};
use crate::site::access;
use crate::site::fields::{Fields, annotation};
use crate::site::manifest::Manifest;
use crate::site::scope::Scope;

/// The name of the provider, for `principal.jwt.provider` and the dynamic metadata.
pub(in crate::site) const ID_TOKEN_PROVIDER: &str = "site-id-token";

/// Marks the policy while groups are wanted. The scopes do not tell, since only some providers have one for groups.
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
    /// The check that `site` has written into a policy. `Off` if the policy's `jwt` is the user's.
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

/// How a provider lists a user's groups in the ID token.
#[derive(Clone, Copy)]
pub(in crate::site) struct GroupsClaim {
    /// The name of the claim.
    pub(in crate::site) name: &'static str,
    /// Whether the top-level group `admins` may be listed as `/admins`, as Keycloak does by default.
    pub(in crate::site) has_paths: bool,
}

impl GroupsClaim {
    /// The claim of the provider in a site's policy.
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
    // Any one provider satisfies `jwt`, so the session would stand in for the user's own tokens.
    if previous == IdTokenCheck::Off && policy.value.has(JWT) {
        return Err(access::handwritten(&policy, "JWT authentication"));
    }

    let mut oidc = policy.value.at(OIDC).clone();
    if check == IdTokenCheck::ClaimsWithGroups {
        Provider::detect(&oidc).ask_for_groups(&mut oidc);
    } else if previous == IdTokenCheck::ClaimsWithGroups {
        Provider::detect(&oidc).stop_asking_for_groups(&mut oidc);
    }

    // The provider must name the token's cookie. Its default name has a hash of the policy's UID, which would change if
    // the folder were applied to a cluster. So the cookie gets a fixed name.
    let own_cookie = format!("IdToken-{}", site.id.name);
    let mut jwt = Value::Null;
    if check == IdTokenCheck::Off {
        if oidc.text(COOKIE_NAME) == Some(&own_cookie) {
            oidc.unset(COOKIE_NAME);
        }
    } else {
        if !oidc.has(COOKIE_NAME) {
            oidc.set(COOKIE_NAME, own_cookie.into());
        }
        jwt = json!({"providers": [provider(policy.value.at(JWT).at("/providers/0"), &oidc)]});
        site.notes.retain(|note| note != EVERYONE_NOTE);
    }

    if check == IdTokenCheck::ClaimsWithGroups && Provider::detect(&oidc) == Provider::Google {
        return Err(FatalError::usage("Google's ID tokens have no groups, so no member would get in")
            .hint("give --oidc-allow addresses, or a domain such as @example.com"));
    }

    site.update(&policy.id, |policy| {
        policy.set(OIDC, oidc);
        policy.assign(JWT, jwt);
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
    // A provider that is reached through a backend has its keys there too.
    provider.assign("/remoteJWKS/backendRefs", oidc.at("/provider/backendRefs").clone());
    provider.set("/extractFrom", json!({"cookies": [oidc.at(COOKIE_NAME)]}));
    provider
}
