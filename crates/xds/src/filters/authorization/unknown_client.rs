//! Recognizes a request for which a trusted proxy has named a client whose address cannot be read.
//!
//! For such a request, Envoy falls back to the address of the peer, which is the trusted proxy itself. Authorization
//! rules would then judge the wrong address, so they need to detect this case and fail closed.

use envoy_types::pb::xds::r#type::matcher::v3::matcher::matcher_list::Predicate;
use portcullis_model::{ClientIpDetection, ClientIpSource};

use super::predicate::{all, client_in, client_port_is, header_matches, negated};

const FORWARDED_FOR: &str = "x-forwarded-for";
/// RE2's limit on a repetition count. If a listener trusts more hops than this, only this many entries are counted. A
/// header with too few entries for the hops may then count as having an unreadable address.
const MAX_REPETITIONS: u32 = 1000;
/// A regular expression for any value that is not empty. In RE2, only `\C` matches any byte.
const NOT_EMPTY: &str = r"\C+";

/// True for a request whose header has an entry for the client's address, but from which Envoy could not read an address.
/// The test for the entry mirrors `ClientIpSource::has_entry`. `None` if the listener never reads the address from a
/// header.
pub(super) fn predicate(detection: &ClientIpDetection) -> Option<Predicate> {
    let has_entry = match &detection.source {
        // Only the native proxy supports `TrustedHeader`.
        ClientIpSource::Peer | ClientIpSource::TrustedHops(0) | ClientIpSource::TrustedHeader { .. } => {
            return None;
        }
        ClientIpSource::TrustedCidrs(networks) if networks.is_empty() => return None,
        ClientIpSource::TrustedHops(hops) => vec![has_forwarded_for_entries(*hops, detection)],
        ClientIpSource::TrustedCidrs(networks) => {
            vec![client_in(networks), has_forwarded_for_entries(1, detection)]
        }
        ClientIpSource::Header { name, .. } => vec![header_matches(name.as_str(), NOT_EMPTY.to_owned())],
    };

    // An address that Envoy read from a header has port 0. If it read none, it keeps the peer's address and real port.
    let is_undetected = negated(client_port_is(0));
    all([is_undetected].into_iter().chain(has_entry))
}

/// True if the request arrived with at least `count` entries in `X-Forwarded-For`.
fn has_forwarded_for_entries(count: u32, detection: &ClientIpDetection) -> Predicate {
    // By now Envoy has appended the peer's address to the header, so there is one comma for each original entry. With
    // `skip_xff_append` it has not, and there is one comma fewer.
    let commas = count.saturating_sub(detection.skip_xff_append.into()).min(MAX_REPETITIONS);
    let regex = if commas == 0 { NOT_EMPTY.to_owned() } else { format!(r"(?:\C*,){{{commas}}}\C*") };
    header_matches(FORWARDED_FOR, regex)
}
