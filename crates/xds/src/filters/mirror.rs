//! RequestMirror.

use envoy_types::pb::envoy::config::route::v3::route_action::RequestMirrorPolicy;
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;
use portcullis_model::{Mirror, PathMatch, UpstreamProtocol};

use super::{RouterSettings, Translate};
use crate::listeners::connection_auth;
use crate::routes::{RuleContext, fraction};

const MILLION: u64 = 1_000_000;

impl Translate for &Mirror {
    fn configure_router(&self, router: &mut RouterSettings, _path: &PathMatch, context: &RuleContext<'_>) {
        router.mirrors.push(policy(self, context));
    }
}

fn policy(mirror: &Mirror, context: &RuleContext<'_>) -> RequestMirrorPolicy {
    let share = mirror.share;
    let millionths = u64::from(share.numerator) * MILLION / u64::from(share.denominator.max(1));
    let numerator = u32::try_from(millionths.min(MILLION)).unwrap_or_default();
    let may_be_http1 = mirror.cluster.protocol == UpstreamProtocol::Http1;
    RequestMirrorPolicy {
        cluster: context.cluster(&mirror.cluster),
        runtime_fraction: Some(fraction(numerator, DenominatorType::Million)),
        // The copy keeps the request's Host.
        disable_shadow_host_suffix_append: true,
        request_headers_mutations: if may_be_http1 { connection_auth::redactions() } else { Vec::new() },
        ..RequestMirrorPolicy::default()
    }
}
