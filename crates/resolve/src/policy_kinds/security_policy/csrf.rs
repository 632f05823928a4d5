//! Converts a SecurityPolicy's `csrf`.

use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::security_policy::csrf as api;
use portcullis_model::{CsrfProtection, Filter, OriginGlob, SamplingFraction};

use crate::policy_kinds::conversion::PolicyContext;

pub(super) fn filter(cx: &mut PolicyContext<'_>, path: &FieldPath, source: &api::Csrf) -> Option<Filter> {
    let api::Csrf { additional_origins, shadow_fraction } = source;
    let shadow_share = match shadow_fraction {
        None => SamplingFraction::NONE,
        Some(fraction) => SamplingFraction::new(fraction.numerator, fraction.denominator)
            .or_else(|| cx.invalid(&path.field("shadowFraction"), "it must be between 0 and 1"))?,
    };

    // Source: `CSRF.additionalOrigins` field documentation: the scheme is not compared.
    let additional_origins =
        additional_origins.iter().map(|origin| OriginGlob::new(without_scheme(origin.as_str()))).collect();
    Some(Filter::Csrf(Arc::new(CsrfProtection { additional_origins, shadow_share })))
}

fn without_scheme(origin: &str) -> &str {
    origin.split_once("://").map_or(origin, |(_, host)| host)
}
