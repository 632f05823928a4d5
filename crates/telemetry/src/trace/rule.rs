//! A rule's overrides of its listener's tracing.

use std::sync::Arc;

use portcullis_model::{FormatString, RuleTracing};

use super::tracer::Attribute;
use crate::capture::{CapturePlan, RequestCapture};

/// A compiled [`RuleTracing`].
#[derive(Debug)]
pub struct RuleTracer {
    pub(super) config: RuleTracing,
    pub(super) attributes: Vec<Attribute>,
    /// The headers that its tags and span names refer to. The port's plan does not depend on rules, so that editing one
    /// costs nothing there.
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
        let names = config.span_names.iter().flat_map(|names| [&names.request, &names.attempt]);
        let formats = attributes.iter().flat_map(|attribute| &attribute.format).chain(names);
        let plan =
            Arc::new(CapturePlan::for_parts(&formats.flat_map(FormatString::parts).collect::<Vec<_>>()));
        RuleTracer { config: config.clone(), attributes, plan }
    }
}
