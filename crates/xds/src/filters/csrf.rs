//! CSRF protection, as Envoy's `csrf` filter.

use envoy_types::pb::envoy::extensions::filters::http::csrf::v3::CsrfPolicy;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use envoy_types::pb::envoy::r#type::v3::fractional_percent::DenominatorType;
use portcullis_model::{CsrfProtection, Rule};

use super::Translate;
use super::chain::EnvoyFilter;
use super::cors::glob_expression;
use crate::listeners::tracing::millionths;
use crate::names;
use crate::routes::{RuleContext, fraction};
use crate::values::{any, matcher, regex};

const MILLION: u32 = 1_000_000;

impl Translate for &CsrfProtection {
    fn http_filters(&self, _index: usize, _rule: &Rule, context: &RuleContext<'_>) -> Vec<EnvoyFilter> {
        let per_million = |numerator| Some(fraction(numerator, DenominatorType::Million));

        // `shadow_share` is the share of requests that are only checked in shadow mode. The rest are enforced.
        let enforced_per_million = MILLION.saturating_sub(millionths(self.shadow_share).numerator);
        let origins = self.additional_origins.iter().map(glob_expression);
        let settings = CsrfPolicy {
            filter_enabled: per_million(enforced_per_million),
            // Envoy checks the remaining requests in shadow mode: it counts the result, but rejects nothing.
            shadow_enabled: per_million(MILLION),
            additional_origins: origins
                .map(|origin| matcher(MatchPattern::SafeRegex(regex(origin))))
                .collect(),
        };

        let idle = CsrfPolicy { filter_enabled: per_million(0), ..CsrfPolicy::default() };
        vec![EnvoyFilter::with_settings("csrf", &names::digest(self), any(&idle), any(&settings), context)]
    }
}
