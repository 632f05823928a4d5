//! The RequestMirror filter.

use portcullis_api::http_filter::RequestMirror;
use portcullis_api::port::PortNumber;
use portcullis_model::{Filter, Mirror, MirrorShare};

use super::{Context, FilterDefinition, FilterError, Scope, Step};
use crate::references::backends;

pub(super) const FILTER: FilterDefinition<RequestMirror> =
    FilterDefinition { field: "requestMirror", scopes: &[Scope::Rule], resolve };

/// Source: HTTPRequestMirrorFilter.
fn resolve(ctx: &mut Context<'_>, source: &RequestMirror) -> Result<Step, FilterError> {
    let (origin, cluster) = backends::resolve(ctx.view, ctx.owner, &(&source.backend_ref).into());
    let cluster = cluster.map_err(FilterError::OptionalBackend)?;
    let share = match (source.percent, &source.fraction) {
        (Some(percent), _) => MirrorShare { numerator: percent, denominator: 100 },
        (None, Some(fraction)) => {
            MirrorShare { numerator: fraction.numerator, denominator: fraction.denominator.max(1) }
        }
        (None, None) => MirrorShare::ALL,
    };
    let port = source.backend_ref.port.map(PortNumber::get);
    Ok(Step::Filter(Filter::Mirror(Mirror { origin, port, cluster, share })))
}
