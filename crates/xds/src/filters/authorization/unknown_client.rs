//! Recognizes a request for which a trusted proxy has named a client whose address cannot be read.

use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use portcullis_model::{ClientIpDetection, ClientIpSource};

use super::predicate::{all, client_in, client_port_is, header_matches, negated_if};

const FORWARDED_FOR: &str = "x-forwarded-for";
/// RE2's limit. With more hops than this, a shorter header counts as unreadable.
const MAX_REPETITIONS: u32 = 1000;

/// Mirrors `ClientIpSource::has_entry`, for a request whose address was not detected. `None` if the listener detects none.
pub(super) fn predicate(detection: &ClientIpDetection) -> Option<Predicate> {
    // By now the peer has been appended, unless the listener skips that.
    let has_entries = |count: u32| {
        let commas = count.saturating_sub(detection.skip_xff_append.into()).min(MAX_REPETITIONS);
        header_matches(
            FORWARDED_FOR,
            if commas == 0 { r"\C+".to_owned() } else { format!(r"(?:\C*,){{{commas}}}\C*") },
        )
    };
    let has_entry = match &detection.source {
        ClientIpSource::Peer | ClientIpSource::TrustedHops(0) | ClientIpSource::TrustedHeader { .. } => {
            return None;
        }
        ClientIpSource::TrustedCidrs(networks) if networks.is_empty() => return None,
        ClientIpSource::TrustedHops(hops) => vec![has_entries(*hops)],
        ClientIpSource::TrustedCidrs(networks) => vec![client_in(networks), has_entries(1)],
        ClientIpSource::Header { name, .. } => vec![header_matches(name.as_str(), r"\C+".to_owned())],
    };
    // A detected address has port 0. Otherwise Envoy keeps the peer's.
    all([negated_if(true, client_port_is(0))].into_iter().chain(has_entry))
}
