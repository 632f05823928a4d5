//! The header settings of a listener that an older proxy would ignore, or could not decode.

use std::sync::Arc;

use portcullis_ads::ProxyFeature::{CertificateIssuer, OrderedHeaderMutations};
use portcullis_ads::ProxySupport;
use portcullis_model::CertificateDetail;

use crate::body::ListenerBody;

/// Whether the listener has an ordered list of changes to request headers, and the proxy would ignore that list. That is
/// unsafe, because the changes may remove headers that a client has forged and that backends trust.
pub(super) fn skips_mutations(listener: &ListenerBody, proxy: ProxySupport) -> bool {
    !proxy.has(OrderedHeaderMutations)
        && listener.client.as_ref().is_some_and(|client| !client.headers.early_request.ordered.is_empty())
}

/// Whether the listener puts the issuer into `X-Forwarded-Client-Cert`, and the proxy could not decode that setting.
pub(super) fn lacks_issuer(listener: &ListenerBody, proxy: ProxySupport) -> bool {
    let xfcc = listener.client.as_ref().and_then(|client| client.headers.xfcc.as_ref());
    !proxy.has(CertificateIssuer)
        && xfcc.is_some_and(|xfcc| xfcc.details.contains(&CertificateDetail::Issuer))
}

pub(super) fn remove_issuer(listener: &mut ListenerBody) {
    let Some(client) = &mut listener.client else { return };
    if let Some(xfcc) = &mut Arc::make_mut(client).headers.xfcc {
        xfcc.details.retain(|detail| *detail != CertificateDetail::Issuer);
    }
}
