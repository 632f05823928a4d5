//! The tracing settings of one route rule, such as tags, span names and sampling fractions. For the requests that match
//! the rule, they override the settings of the listener.

use std::sync::Arc;

use portcullis_model::{FormatString, RuleTracing};

use super::tracer::Attribute;
use crate::capture::{CapturePlan, RequestCapture};

/// A compiled [`RuleTracing`].
#[derive(Debug)]
pub struct RuleTracer {
    pub(super) config: RuleTracing,
    pub(super) attributes: Vec<Attribute>,
    /// The list of headers to save from each request, because the rule's tags and span names refer to them. The port
    /// has such a plan too. The rule has its own, so that editing a rule does not rebuild the port's plan.
    pub(crate) plan: Arc<CapturePlan<()>>,
}

/// A rule's overrides, and what was captured for them from one request.
pub(crate) struct RuleTrace {
    pub(crate) tracer: Arc<RuleTracer>,
    pub(crate) capture: RequestCapture<()>,
}

impl RuleTracer {
    /// Compiles a rule's overrides.
    #[must_use]
    pub fn new(config: &RuleTracing) -> RuleTracer {
        let attributes: Vec<_> = config.tags.clone().into_iter().map(Attribute::from_tag).collect();

        let mut formats: Vec<_> =
            attributes.iter().filter_map(|attribute| attribute.format.as_ref()).collect();
        if let Some(names) = &config.span_names {
            formats.extend([&names.request, &names.attempt]);
        }
        let parts: Vec<_> = formats.into_iter().flat_map(FormatString::parts).collect();
        let plan = Arc::new(CapturePlan::for_parts(&parts));
        RuleTracer { config: config.clone(), attributes, plan }
    }
}
