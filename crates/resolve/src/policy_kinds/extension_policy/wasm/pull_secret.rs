//! Finds a registry's credentials in a Secret of type `kubernetes.io/dockerconfigjson`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portcullis_api::FieldPath;
use portcullis_api::references::SecretObjectRef;
use portcullis_store::{ImageReference, RegistryLogin};
use serde_json::Value;

use super::image::canonical_registry;
use crate::policy_kinds::conversion::PolicyContext;

const CONFIG_KEY: &str = ".dockerconfigjson";

/// The credentials for an image. Returns `Some(None)` if the Secret is valid but has none for that image, and `None`
/// after reporting an error.
pub(super) fn login(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    reference: &SecretObjectRef,
    image: &ImageReference,
) -> Option<Option<RegistryLogin>> {
    let json = cx.secret_value(path, reference, CONFIG_KEY)?;

    // The parser's error is not reported, because it could quote a password.
    let Ok(config) = serde_json::from_slice(&json) else {
        return cx.invalid(path, format_args!("the Secret's {CONFIG_KEY} is not JSON"));
    };

    let login = find(&config, image);
    if login.is_none() {
        cx.ignored(path, format_args!("the Secret has no password or registry token for {}", image.registry));
    }
    Some(login)
}

/// The credentials that a Docker config has for an image. Like the kubelet, this takes the entry whose key is the
/// longest prefix of the image's name.
fn find(config: &Value, image: &ImageReference) -> Option<RegistryLogin> {
    let entries = config.get("auths")?.as_object()?.iter();
    let matching = entries.filter_map(|(key, entry)| Some((matched_length(key, image)?, entry)));
    let (_, entry) = matching.max_by_key(|(length, _)| *length)?;

    let field = |name: &str| entry.get(name)?.as_str().filter(|value| !value.is_empty());
    if let Some(token) = field("registrytoken") {
        return Some(RegistryLogin::Bearer(token.into()));
    }

    // `auth` is the user name and the password, already encoded.
    let basic = match field("auth") {
        Some(encoded) => encoded.to_owned(),
        None => STANDARD.encode(format!("{}:{}", field("username")?, field("password")?)),
    };
    Some(RegistryLogin::Basic(basic.into()))
}

/// How specific a key of `auths` is for this image. A key such as `registry.example.com/team` names a registry and a
/// prefix of repositories. The result is the length of that prefix. `None` if the key does not match the image.
fn matched_length(key: &str, image: &ImageReference) -> Option<usize> {
    // A key may be the URL of the registry's API, such as `https://index.docker.io/v1/`.
    let key = key.split_once("://").map_or(key, |(_, rest)| rest).trim_end_matches('/');
    let (host, prefix) = key.split_once('/').unwrap_or((key, ""));
    let prefix = if matches!(prefix, "v1" | "v2") { "" } else { prefix };

    let rest = image.repository.strip_prefix(prefix)?;
    let is_whole_segment = prefix.is_empty() || rest.is_empty() || rest.starts_with('/');
    let is_same_registry = canonical_registry(host).eq_ignore_ascii_case(&image.registry);
    (is_whole_segment && is_same_registry).then_some(prefix.len())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::image::parse;
    use super::*;

    #[test]
    fn the_most_specific_entry_of_the_images_registry_is_used() {
        let config = json!({"auths": {
            "a.test": {"auth": "host"},
            "a.test/team": {"registrytoken": "team"},
            "https://index.docker.io/v1/": {"username": "user", "password": "pass"},
        }});
        for (image, expected) in [
            ("a.test/b", Some(RegistryLogin::Basic("host".into()))),
            ("a.test/team/b", Some(RegistryLogin::Bearer("team".into()))),
            ("a.test/teams/b", Some(RegistryLogin::Basic("host".into()))),
            ("b/c", Some(RegistryLogin::Basic("dXNlcjpwYXNz".into()))),
            ("a.test:5000/b", None),
            ("a.test.example/b", None),
        ] {
            assert_eq!(find(&config, &parse(image).unwrap()), expected, "{image}");
        }
    }
}
