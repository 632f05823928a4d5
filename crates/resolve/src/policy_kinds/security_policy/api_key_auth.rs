//! Converts a SecurityPolicy's `apiKeyAuth`.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::references::SecretObjectRef;
use portcullis_api::security_policy::api_key_auth as api;
use portcullis_model::{ApiKey, ApiKeyAuthentication, ApiKeySource, Filter, HeaderName, Origin, SecretText};

use crate::policy_kinds::conversion::PolicyContext;

pub(super) fn filter(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    source: &api::ApiKeyAuth,
) -> Option<Filter> {
    let api::ApiKeyAuth { credential_refs, extract_from, forward_client_id_header, sanitize } = source;
    let sources = cx
        .each(&path.field("extractFrom"), extract_from, |cx, path, entry| Some(key_sources(cx, path, entry)));
    let client_id_header =
        cx.identity_header(&path.field("forwardClientIDHeader"), forward_client_id_header.as_deref());
    let (secrets, keys) = read_keys(cx, &path.field("credentialRefs"), credential_refs)?;
    Some(Filter::ApiKeyAuth(Arc::new(ApiKeyAuthentication {
        secrets,
        keys,
        sources: sources.concat(),
        client_id_header,
        sanitize: *sanitize == Some(true),
    })))
}

/// The places in a request where one entry of `extractFrom` looks for a key.
fn key_sources(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::ExtractFrom) -> Vec<ApiKeySource> {
    let api::ExtractFrom { headers, params, cookies } = source;

    let mut sources = cx.each(&path.field("headers"), headers, |cx, path, name| {
        cx.identity_header(path, Some(&**name)).map(ApiKeySource::Header)
    });
    sources.extend(params.iter().cloned().map(ApiKeySource::Query));
    sources.extend(cx.each(&path.field("cookies"), cookies, |cx, path, name| {
        // A cookie's name is a token, like a header's, but keeps its case (RFC 6265 §4.1.1).
        if HeaderName::new(name).is_none() {
            return cx.invalid(path, format_args!("{name:?} is not a valid cookie name"));
        }
        Some(ApiKeySource::Cookie(Arc::clone(name)))
    }));

    sources
}

/// Reads the Secrets in `credentialRefs`. Returns their origins and the API keys.
///
/// Each entry of a Secret maps a client's name to its API key. If several Secrets name the same client, the first wins.
///
/// Source: `APIKeyAuth.credentialRefs` field documentation.
fn read_keys(
    cx: &mut PolicyContext<'_>,
    path: &FieldPath,
    references: &[SecretObjectRef],
) -> Option<(Vec<Origin>, Vec<ApiKey>)> {
    let mut secrets = Vec::new();
    let mut by_client = BTreeMap::new();
    let mut seen_keys = HashSet::new();
    for (index, reference) in references.iter().enumerate() {
        let path = path.index(index);
        let secret = cx.secret_origin(&path, reference.namespace.as_ref(), &reference.name);

        for (client, key) in cx.secret(&path, reference)? {
            if by_client.contains_key(&client) {
                continue;
            }

            let Some(key) = std::str::from_utf8(&key).ok().filter(|key| !key.is_empty()).map(SecretText::new)
            else {
                return cx
                    .invalid(&path, format_args!("the key of {client} in {secret} is empty or not UTF-8"));
            };
            if !seen_keys.insert(key.clone()) {
                return cx.invalid(
                    &path,
                    format_args!("the key of {client} in {secret} is also another client's"),
                );
            }

            // The client's name may be sent to the backend in a header, so it must be a valid header value.
            cx.header_value(&path, &client)?;
            by_client.insert(client, key);
        }
        secrets.push(secret);
    }

    if by_client.is_empty() {
        return cx.invalid(path, "the Secrets have no API key");
    }

    let keys = by_client.into_iter().map(|(client, key)| ApiKey { client: client.into(), key }).collect();
    Some((secrets, keys))
}
