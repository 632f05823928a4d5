//! Whether an edit of one filter's settings makes it weaker, so that it lets requests pass that it used to stop.
//!
//! The struct patterns here name every field on purpose. When someone adds a field to a filter, this file stops
//! compiling until they have decided whether that field can weaken the filter. A field is bound to `_` if changing it
//! is not clearly weaker, or if a sibling module compares it.

use super::client_address::covers;
use crate::{
    ApiKeyAuthentication, BasicAuthentication, BodySendMode, ClientConcurrencyLimit, ClientRateLimit,
    CsrfProtection, ExtAuthOptions, ExternalAuth, ExternalProcessor, Filter, ForwardAuth, GlobalRateLimit,
    JwtAuthentication, JwtProvider, JwtRequirement, OidcAuthentication, WasmModule,
};

/// Whether `new`, a filter of the same kind, lets a request pass that `old` stops.
pub(super) fn is_weaker(old: &Filter, new: &Filter) -> bool {
    match (old, new) {
        (Filter::Auth(old), Filter::Auth(new)) => fails_open(new) && !fails_open(old),
        (Filter::Jwt(old), Filter::Jwt(new)) => is_weaker_jwt(old, new),
        (Filter::Oidc(old), Filter::Oidc(new)) => is_weaker_oidc(old, new),
        (Filter::Csrf(old), Filter::Csrf(new)) => is_weaker_csrf(old, new),
        (Filter::ExtProc(old), Filter::ExtProc(new)) => is_weaker_processor(old, new),
        (Filter::Wasm(old), Filter::Wasm(new)) => is_weaker_wasm(old, new),
        (Filter::GlobalRateLimit(old), Filter::GlobalRateLimit(new)) => {
            let GlobalRateLimit { fail_closed, cluster: _, timeout: _, rules: _ } = &**new;
            old.fail_closed && !fail_closed
        }
        (Filter::ClientRateLimit(old), Filter::ClientRateLimit(new)) => {
            let ClientRateLimit { exempt, owner: _, requests: _, unit: _, burst: _, status: _ } = &**new;

            // The limit is weaker if a client is exempt that was not before.
            !covers(old.exempt.as_slice(), exempt.as_slice())
        }
        (Filter::ClientConcurrencyLimit(old), Filter::ClientConcurrencyLimit(new)) => {
            let ClientConcurrencyLimit { exempt, owner: _, requests: _, status: _ } = &**new;
            !covers(old.exempt.as_slice(), exempt.as_slice())
        }

        // No setting makes these three kinds clearly weaker. Their arms exist only to name the fields.
        (_, Filter::BasicAuth(new)) => {
            let BasicAuthentication { secret: _, users: _, username_header: _ } = &**new;
            false
        }
        (_, Filter::ApiKeyAuth(new)) => {
            let ApiKeyAuthentication { secrets: _, keys: _, sources: _, client_id_header: _, sanitize: _ } =
                &**new;
            false
        }
        (_, Filter::ForwardAuth(new)) => {
            let ForwardAuth {
                cluster: _,
                authority: _,
                method: _,
                target: _,
                headers: _,
                response_headers: _,
                variables: _,
                sign_in: _,
            } = &**new;
            false
        }
        // Authorization rules, the rules of rate limits, client certificates and snippets are compared by sibling modules.
        // Scripts and dynamic modules cannot be compared, because we cannot tell what their code does.
        _ => false,
    }
}

/// Whether requests pass when the authorization service fails.
pub(super) fn fails_open(auth: &ExternalAuth) -> bool {
    let ExternalAuth {
        options,
        origin: _,
        port: _,
        cluster: _,
        protocol: _,
        request_headers: _,
        body_limit: _,
    } = auth;

    let Some(options) = options else { return false };
    let ExtAuthOptions {
        fail_open,
        timeout: _,
        status_on_error: _,
        recompute_route: _,
        path_override: _,
        authority: _,
        context_extensions: _,
        route_metadata: _,
        pack_as_bytes: _,
        retry: _,
    } = &**options;
    *fail_open
}

/// Whether more requests pass without a valid token, or a provider checks less of its tokens.
fn is_weaker_jwt(old: &JwtAuthentication, new: &JwtAuthentication) -> bool {
    let JwtAuthentication { providers, requirement, policy: _ } = new;
    if leniency(*requirement) > leniency(old.requirement) {
        return true;
    }
    providers.iter().any(|provider| {
        earlier_version(provider, old).is_some_and(|earlier| is_weaker_provider(earlier, provider))
    })
}

/// Ranks the requirements by how many requests pass without a valid token.
fn leniency(requirement: JwtRequirement) -> u8 {
    match requirement {
        JwtRequirement::Required => 0,
        JwtRequirement::Optional => 1,
        JwtRequirement::FailOpen => 2,
    }
}

/// Finds the version of `provider` in `old`: the provider with the same name. If there is none, the provider may have
/// been renamed, so one with the same keys is taken.
fn earlier_version<'o>(provider: &JwtProvider, old: &'o JwtAuthentication) -> Option<&'o JwtProvider> {
    let with_same_name = old.providers.iter().find(|earlier| earlier.name == provider.name);
    with_same_name.or_else(|| old.providers.iter().find(|earlier| earlier.jwks == provider.jwks))
}

/// Whether a provider no longer checks the issuer or the audience.
fn is_weaker_provider(old: &JwtProvider, new: &JwtProvider) -> bool {
    let JwtProvider {
        issuer,
        audiences,
        name: _,
        jwks: _,
        locations: _,
        claim_headers: _,
        recompute_route: _,
    } = new;
    let ignores_issuer = old.issuer.is_some() && issuer.is_none();
    let ignores_audience = !old.audiences.is_empty() && audiences.is_empty();
    ignores_issuer || ignores_audience
}

/// Whether some requests now pass without a session, where none did.
fn is_weaker_oidc(old: &OidcAuthentication, new: &OidcAuthentication) -> bool {
    let OidcAuthentication {
        pass_through,
        policy: _,
        provider: _,
        client_id: _,
        client_secret: _,
        scopes: _,
        resources: _,
        redirect_url: _,
        callback_path: _,
        logout_path: _,
        post_logout_redirect: _,
        cookies: _,
        default_token_ttl: _,
        refresh_token_ttl: _,
        login_ttl: _,
        code_verifier_ttl: _,
        forward_access_token: _,
        id_token_header: _,
        deny_redirect: _,
    } = new;
    old.pass_through.is_empty() && !pass_through.is_empty()
}

/// Whether more requests pass in shadow mode, or every origin is now allowed.
fn is_weaker_csrf(old: &CsrfProtection, new: &CsrfProtection) -> bool {
    let CsrfProtection { shadow_share, additional_origins: _ } = new;
    shadow_share.percent() > old.shadow_share.percent() || (allows_any_origin(new) && !allows_any_origin(old))
}

pub(super) fn allows_any_origin(csrf: &CsrfProtection) -> bool {
    csrf.additional_origins.iter().any(|glob| glob.as_str() == "*")
}

/// Whether a processor now fails open, or sees less of the request. If it was in shadow mode before, it protected
/// nothing, and so cannot have become weaker.
fn is_weaker_processor(old: &ExternalProcessor, new: &ExternalProcessor) -> bool {
    let ExternalProcessor {
        fail_open,
        request: _,
        shadow_mode: _,
        origin: _,
        cluster: _,
        authority: _,
        response: _,
        allow_mode_override: _,
        message_timeout: _,
        status_on_error: _,
        accessible_namespaces: _,
        writable_namespaces: _,
    } = new;

    let now_fails_open = *fail_open && !old.fail_open;
    let sees_less = RequestPart::seen_by(new) < RequestPart::seen_by(old);
    !old.shadow_mode && (now_fails_open || sees_less)
}

/// How much of a request an external processor can check, from the least to the most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum RequestPart {
    Nothing,
    Headers,
    StartOfBody,
    All,
}

impl RequestPart {
    fn seen_by(processor: &ExternalProcessor) -> RequestPart {
        let Some(request) = &processor.request else { return RequestPart::Nothing };
        match request.body {
            None => RequestPart::Headers,
            Some(BodySendMode::BufferedPartial) => RequestPart::StartOfBody,
            Some(BodySendMode::Streamed | BodySendMode::Buffered | BodySendMode::FullDuplexStreamed) => {
                RequestPart::All
            }
        }
    }
}

/// Whether a module now fails open.
fn is_weaker_wasm(old: &WasmModule, new: &WasmModule) -> bool {
    let WasmModule {
        fail_open,
        policy: _,
        name: _,
        root_id: _,
        code: _,
        file: _,
        shares_vm: _,
        config: _,
        host_env_keys: _,
        is_isolated: _,
    } = new;
    *fail_open && !old.fail_open
}
