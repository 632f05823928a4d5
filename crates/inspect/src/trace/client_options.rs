//! What a listener's ClientTrafficPolicy does to a request before route matching.

use portcullis_model::{
    ClientOptions, FormatString, HeaderMutation, HeaderMutations, HeaderName, HeaderValue, HeaderWrite,
    HeaderWriteAction, NormalizedPath, Reason, UnderscoreAction,
};

use super::Detail;
use super::action::respond;
use super::client::{Client, set_forwarding_headers};
use super::explanation::{Explanation, Rejection};
use super::query::RequestQuery;

/// The request as it goes on to route matching, and its client. `None` if the listener responds itself, which is recorded.
pub(super) fn apply(
    options: &ClientOptions,
    query: &RequestQuery,
    detail: Detail,
    explanation: &mut Explanation,
) -> Result<Option<(RequestQuery, Client)>, Rejection> {
    let bad_request = |message: &str| Rejection::with(400, Reason::BadRequest, message.to_owned());
    let mut query = query.clone();
    let has_underscore = |(name, _): &(HeaderName, HeaderValue)| name.as_str().contains('_');
    match options.headers.underscores {
        UnderscoreAction::RejectRequest if query.headers.iter().any(has_underscore) => {
            return Err(bad_request("the listener rejects header names with an underscore"));
        }
        UnderscoreAction::DropHeader => query.headers.retain(|header| !has_underscore(header)),
        UnderscoreAction::Allow | UnderscoreAction::RejectRequest => {}
    }
    mutate(&options.headers.early_request, &mut query.headers);
    let mut client = Client::Unspecified;
    if detail != Detail::Outcome {
        client = Client::detect(&options.client_ip.source, &query)?;
        set_forwarding_headers(options, &mut query);
    }
    if let Client::At(address) = client {
        explanation.client_address = Some(address);
    }
    let path = match options.path.normalize(&query.path).map_err(|error| bad_request(&error.to_string()))? {
        NormalizedPath::Forward(path) => path.into_owned(),
        NormalizedPath::Redirect(path) if !query.is_grpc() => {
            let location =
                query.query.as_ref().map_or_else(|| path.clone(), |query| format!("{path}?{query}"));
            explanation.redirect(307, location);
            return Ok(None);
        }
        NormalizedPath::Redirect(_) | NormalizedPath::Reject => {
            return Err(bad_request("the listener rejects escaped slashes"));
        }
    };
    explanation.request.path.clone_from(&path);
    if query.query.is_none() && options.health_check_path.as_deref() == Some(&path) {
        respond(explanation, 200, Reason::HealthCheck.as_str(), "this is the listener's health check path");
        return Ok(None);
    }
    query.path = path;
    Ok(Some((query, client)))
}

/// Applies header mutations. Command operators stay as written, since there is no connection to take their values from.
fn mutate(mutations: &HeaderMutations, headers: &mut Vec<(HeaderName, HeaderValue)>) {
    let header = |(name, value): &(HeaderName, FormatString)| {
        Some((name.clone(), HeaderValue::new(value.as_str().as_bytes())?))
    };
    for mutation in &mutations.ordered {
        match mutation {
            HeaderMutation::Write(write) => apply_write(write, headers),
            HeaderMutation::Remove(removed) => headers.retain(|(name, _)| name != removed),
            HeaderMutation::RemoveMatching(names) => {
                headers.retain(|(name, _)| !names.matches(name.as_str().as_bytes()));
            }
        }
    }
    headers.extend(mutations.add.iter().filter_map(header));
    headers.retain(|(name, _)| mutations.set.iter().all(|(replaced, _)| replaced != name));
    headers.extend(mutations.set.iter().filter_map(header));
    for added in mutations.add_if_absent.iter().filter_map(header) {
        if headers.iter().all(|(name, _)| *name != added.0) {
            headers.push(added);
        }
    }
    headers.retain(|(name, _)| {
        !mutations.remove.contains(name)
            && !mutations.remove_matching.iter().any(|matcher| matcher.matches(name.as_str().as_bytes()))
    });
}

fn apply_write(write: &HeaderWrite, headers: &mut Vec<(HeaderName, HeaderValue)>) {
    let Some(value) = HeaderValue::new(write.value.as_str().as_bytes()) else { return };
    let exists = headers.iter().any(|(name, _)| *name == write.name);
    match (write.action, exists) {
        (HeaderWriteAction::AddIfAbsent, true) | (HeaderWriteAction::SetIfExists, false) => return,
        (HeaderWriteAction::Set | HeaderWriteAction::SetIfExists, _) => {
            headers.retain(|(name, _)| *name != write.name);
        }
        (HeaderWriteAction::Add | HeaderWriteAction::AddIfAbsent, _) => {}
    }
    headers.push((write.name.clone(), value));
}
