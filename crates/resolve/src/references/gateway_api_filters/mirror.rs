//! The RequestMirror filter.

use portcullis_api::http_filter::RequestMirror;
use portcullis_api::port::PortNumber;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{Filter, Hostname, Mirror, MirrorShare, Origin};

use super::{Context, FilterDefinition, FilterError, Filters, ResolvedFilter, Scope};
use crate::base::causes::{ROUTE_FILTER_FIELD_IGNORED, UNSUPPORTED_RULE_VALUE};
use crate::base::finding::Finding;
use crate::base::view::View;
use crate::references::backends;
use crate::references::http_route_filter::MirrorHost;

pub(super) const FILTER: FilterDefinition<RequestMirror> =
    FilterDefinition { field: "requestMirror", scopes: &[Scope::Rule], resolve };

/// Resolves the filter as Gateway API's `HTTPRequestMirrorFilter` specifies it. If its backend cannot be used, the filter
/// is skipped and requests are still served.
fn resolve(ctx: &mut Context<'_>, source: &RequestMirror) -> Result<ResolvedFilter, FilterError> {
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
    Ok(ResolvedFilter::Filter(Filter::Mirror(Mirror { host: None, origin, port, cluster, share })))
}

/// Sets the host of each mirror in the list at `path`, if an HTTPRouteFilter in that list names one.
pub(super) fn set_hosts(view: &View<'_>, list: &mut Filters, path: &FieldPath) {
    let Some(mirror_host) = list.mirror_hosts.first() else { return };

    // A mirror whose backend cannot be used is not among the filters. It is in `dropped`, which holds only mirrors.
    let has_mirror =
        !list.dropped.is_empty() || list.filters.iter().any(|filter| matches!(filter, Filter::Mirror(_)));
    if !has_mirror {
        let message = "an HTTPRouteFilter's requestMirror has no effect without a RequestMirror filter";
        list.notes.push(Finding::new(&ROUTE_FILTER_FIELD_IGNORED, path.clone(), message));
    }

    for filter in &mut list.filters {
        let Filter::Mirror(mirror) = filter else { continue };
        mirror.host = match mirror_host {
            MirrorHost::Literal(hostname) => Some(hostname.clone()),
            MirrorHost::OfBackend => only_dns_name(view, &mirror.origin),
        };
        if mirror.host.is_none() {
            let message = format!(
                "requestMirror.hostname of type Backend needs a Backend with one fqdn, and {} is none",
                mirror.origin
            );
            list.invalid.push(Finding::new(&UNSUPPORTED_RULE_VALUE, path.clone(), message));
        }
    }
}

/// Returns the DNS name of a Backend whose only endpoint is an `fqdn`, and `None` for any other backend.
fn only_dns_name(view: &View<'_>, backend: &Origin) -> Option<Hostname> {
    if *backend.kind != *Kind::Backend.as_str() {
        return None;
    }
    let backend = view.backend(&ObjectKey::new(Kind::Backend, &backend.namespace, &*backend.name))?;
    let [endpoint] = backend.spec.endpoints.as_slice() else { return None };
    Hostname::new(endpoint.fqdn.as_ref()?.hostname.as_str())
}
