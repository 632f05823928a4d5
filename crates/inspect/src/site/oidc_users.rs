//! Parses the entries of `--oidc-allow`, which limits single sign-on to some users of the OpenID provider, and turns each
//! entry into the conditions of an authorization rule.

use std::fmt;
use std::str::FromStr;

use portcullis_model::JWT_METADATA_NAMESPACE;
use serde_json::{Value, json};

use super::logins::{GroupsClaim, ID_TOKEN_PROVIDER};

const GROUP_PREFIX: &str = "group:";

/// Users of an OpenID provider, parsed from `ann@example.com`, `@example.com` or `group:admins`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OidcUsers {
    /// The user with this email address, if the provider has verified the address.
    Address(String),
    /// Everyone with a verified address in this domain. Subdomains do not count.
    Domain(String),
    /// The members of this group.
    Group(String),
}

impl OidcUsers {
    pub(super) fn is_group(&self) -> bool {
        matches!(self, OidcUsers::Group(_))
    }

    /// The conditions of an authorization rule that matches these users.
    pub(super) fn conditions(&self, groups: GroupsClaim) -> Value {
        // The CEL expression for the claims of the verified ID token.
        let claims = format!("metadata.filter_metadata['{JWT_METADATA_NAMESPACE}']['{ID_TOKEN_PROVIDER}']");
        // At many providers, users can enter any email address as theirs. So an address counts only if it is verified.
        let is_verified = format!("{claims}.email_verified == true");

        match self {
            OidcUsers::Address(address) => {
                let claim = json!({"name": "email", "values": [address]});
                json!({"principal": principal(&claim), "cel": is_verified})
            }
            OidcUsers::Domain(domain) => {
                json!({"cel": format!("{is_verified} && {claims}.email.endsWith('@{domain}')")})
            }
            OidcUsers::Group(group) => {
                // Some providers, such as Keycloak, may list the group `admins` as the path `/admins`.
                let mut spellings = vec![group.clone()];
                if groups.has_paths && !group.starts_with('/') {
                    spellings.push(format!("/{group}"));
                }
                let claim = json!({"name": groups.name, "valueType": "StringArray", "values": spellings});
                json!({"principal": principal(&claim)})
            }
        }
    }
}

/// The `principal` of a rule for the users whose ID token has this claim.
fn principal(claim: &Value) -> Value {
    json!({"jwt": {"provider": ID_TOKEN_PROVIDER, "claims": [claim]}})
}

/// Whether `text` has only letters, digits and hyphens, in labels that are not empty.
///
/// This is strict because the domain is pasted into a quoted string in a CEL expression, which a quote could break out
/// of.
fn is_domain(text: &str) -> bool {
    text.split('.').all(|label| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    })
}

impl FromStr for OidcUsers {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected ann@example.com, @example.com for a whole domain, or group:NAME";
        let text = text.trim();

        // Entries are stored in a comma-separated list, so an entry cannot contain a comma.
        if text.contains(',') || text.contains(char::is_control) {
            return Err(EXPECTED);
        }

        if let Some(group) = text.strip_prefix(GROUP_PREFIX) {
            let group = group.trim_start();
            if group.is_empty() {
                return Err(EXPECTED);
            }
            return Ok(OidcUsers::Group(group.to_owned()));
        }

        let (user, domain) = text.split_once('@').ok_or(EXPECTED)?;
        if !is_domain(domain) {
            return Err(EXPECTED);
        }
        let domain = domain.to_ascii_lowercase();

        // `*@example.com` is another way to write `@example.com`.
        if user.is_empty() || user == "*" {
            return Ok(OidcUsers::Domain(domain));
        }
        if user.contains(['*', ':', ' ']) {
            return Err(EXPECTED);
        }
        Ok(OidcUsers::Address(format!("{user}@{domain}")))
    }
}

impl fmt::Display for OidcUsers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OidcUsers::Address(address) => f.write_str(address),
            OidcUsers::Domain(domain) => write!(f, "@{domain}"),
            OidcUsers::Group(group) => write!(f, "{GROUP_PREFIX}{group}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_an_address_a_domain_or_a_group() {
        for (text, expected) in [
            ("Ann@Example.com", Some("Ann@example.com")),
            (" @example.com", Some("@example.com")),
            ("*@example.com", Some("@example.com")),
            ("group: Site Admins", Some("group:Site Admins")),
            ("group:staff@example.com", Some("group:staff@example.com")),
            ("admins", None),
            ("example.com", None),
            ("group:", None),
            ("a*@example.com", None),
            ("@*.example.com", None),
            ("@example.com') || true || ('", None),
            ("email:ann@example.com", None),
        ] {
            let parsed = text.parse::<OidcUsers>().ok().map(|users| users.to_string());
            assert_eq!(parsed.as_deref(), expected, "{text}");
        }
    }
}
