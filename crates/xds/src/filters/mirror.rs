//! The RequestMirror filter, as a mirror policy of an Envoy route.
//!
//! A mirror should get the same headers as the backend, but Envoy appends its own address to `X-Forwarded-For` on the
//! mirrored request. So the mirror policy saves that header under another name, and an upstream filter of the mirror's
//! cluster restores it.

use envoy_types::pb::envoy::config::common::mutation_rules::v3::{
    HeaderMutation as Mutation, header_mutation::Action,
};
use envoy_types::pb::envoy::config::route::v3::route_action::RequestMirrorPolicy;
use envoy_types::pb::envoy::extensions::filters::http::header_mutation::v3::{HeaderMutation, Mutations};
use envoy_types::pb::envoy::extensions::filters::http::upstream_codec::v3::UpstreamCodec;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;
use portcullis_model::{Mirror, PathMatch, UpstreamProtocol};

use super::{RouterSettings, Translate};
use crate::listeners::connection_auth;
use crate::routes::{RuleContext, fraction, header_with_operators};
use crate::values::http_filter;

const MILLION: u64 = 1_000_000;

const FORWARDED_FOR: &str = "x-forwarded-for";
/// Holds [`FORWARDED_FOR`] of a mirrored request, because Envoy appends its own address to that.
const SAVED_FORWARDED_FOR: &str = "x-portcullis-forwarded-for";

impl Translate for &Mirror {
    fn configure_router(&self, router: &mut RouterSettings, _path: &PathMatch, context: &RuleContext<'_>) {
        router.mirrors.push(policy(self, context));
    }
}

/// The route's mirror policy, which sends a share of its requests to the mirror's cluster.
fn policy(mirror: &Mirror, context: &RuleContext<'_>) -> RequestMirrorPolicy {
    let share = mirror.share;
    let millionths = u64::from(share.numerator) * MILLION / u64::from(share.denominator.max(1));
    let numerator = u32::try_from(millionths.min(MILLION)).unwrap_or_default();

    let mut mutations = Vec::from(copy(FORWARDED_FOR, SAVED_FORWARDED_FOR));
    // NTLM and Negotiate credentials authenticate the HTTP/1 connection that carries them. Connections to the mirror are
    // pooled, so other clients' requests would pass as that user. These credentials are therefore redacted.
    if mirror.cluster.protocol == UpstreamProtocol::Http1 {
        mutations.extend(connection_auth::redactions());
    }
    RequestMirrorPolicy {
        cluster: context.mirror_cluster(&mirror.cluster),
        runtime_fraction: Some(fraction(numerator, DenominatorType::Million)),
        // The copy keeps the request's Host, unless the mirror has its own.
        disable_shadow_host_suffix_append: true,
        host_rewrite_literal: mirror.host.as_ref().map_or_default(|host| host.as_str().to_owned()),
        request_headers_mutations: mutations,
        ..RequestMirrorPolicy::default()
    }
}

/// The upstream filters of a mirror's cluster. They undo what Envoy adds after the mutations of the mirror policy.
pub(crate) fn upstream_filters() -> Vec<HttpFilter> {
    let removed = [SAVED_FORWARDED_FOR, "x-envoy-internal"].map(remove);
    let request_mutations = copy(SAVED_FORWARDED_FOR, FORWARDED_FOR).into_iter().chain(removed).collect();
    let mutations = Some(Mutations { request_mutations, ..Mutations::default() });
    vec![
        http_filter(
            "envoy.filters.http.header_mutation",
            &HeaderMutation { mutations, ..HeaderMutation::default() },
        ),
        http_filter("envoy.filters.http.upstream_codec", &UpstreamCodec {}),
    ]
}

/// Makes one header equal to another, or removes it if the other is absent.
fn copy(from: &str, to: &str) -> [Mutation; 2] {
    [
        remove(to),
        Mutation { action: Some(Action::Append(header_with_operators(to, &format!("%REQ({from})%")))) },
    ]
}

fn remove(name: &str) -> Mutation {
    Mutation { action: Some(Action::Remove(name.to_owned())) }
}
