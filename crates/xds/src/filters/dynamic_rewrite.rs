//! HTTPRouteFilter's rewrites of host and path.

pub(crate) mod check;

use envoy_types::pb::envoy::config::route::v3::route_action::HostRewriteSpecifier;
use envoy_types::pb::envoy::r#type::matcher::v3::RegexMatchAndSubstitute;
use portcullis_model::{DynamicRewrite, HostSource, PathMatch, Substitution};

use super::{RouterSettings, Translate};
use crate::routes::RuleContext;
use crate::values::{boolean, regex};

impl Translate for &DynamicRewrite {
    fn configure_router(&self, router: &mut RouterSettings, _path: &PathMatch, _context: &RuleContext<'_>) {
        if let Some(path) = &self.path {
            router.path_rewrite = Some(substitution(path));
        }

        let Some(host) = &self.host else { return };
        router.host_rewrite = Some(match host {
            HostSource::Header(name) => HostRewriteSpecifier::HostRewriteHeader(name.as_str().to_owned()),
            HostSource::Endpoint => HostRewriteSpecifier::AutoHostRewrite(boolean(true)),
            HostSource::Path(path) => HostRewriteSpecifier::HostRewritePathRegex(substitution(path)),
        });
        router.append_forwarded_host = self.append_forwarded_host;
    }
}

fn substitution(substitution: &Substitution) -> RegexMatchAndSubstitute {
    RegexMatchAndSubstitute {
        pattern: Some(regex(substitution.pattern())),
        substitution: substitution.replacement().to_owned(),
    }
}
