//! The RequestMirror filter.

use serde::{Deserialize, Serialize};

use crate::{ClusterKey, Hostname, Origin};

/// A backend that receives copies of requests. Its responses are discarded.
///
/// Source: HTTPRequestMirrorFilter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Mirror {
    /// The object that the filter's backend reference names.
    pub origin: Origin,
    /// The port that the backend reference names.
    pub port: Option<u16>,
    /// Where the copies go.
    pub cluster: ClusterKey,
    /// The fraction of requests that are mirrored.
    pub share: MirrorShare,
    /// The Host of the copies. `None` keeps the request's Host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<Hostname>,
}

/// A fraction of requests, from none to all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MirrorShare {
    /// The numerator.
    pub numerator: u32,
    /// The denominator; never 0.
    pub denominator: u32,
}

impl MirrorShare {
    /// All requests.
    pub const ALL: MirrorShare = MirrorShare { numerator: 1, denominator: 1 };

    /// Whether a request is sampled, given a uniformly distributed `random`.
    #[must_use]
    pub fn samples(self, random: u64) -> bool {
        random % u64::from(self.denominator.max(1)) < u64::from(self.numerator)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// HTTPRequestMirrorFilter.fraction: of `denominator` requests `numerator` are mirrored.
    #[test]
    fn the_sampled_fraction_is_exact() {
        let sampled = |numerator, denominator| {
            (0..1000).filter(|random| MirrorShare { numerator, denominator }.samples(*random)).count()
        };
        assert_eq!([sampled(0, 100), sampled(42, 100), sampled(5, 1000), sampled(7, 7)], [0, 420, 5, 1000]);
        assert!((0..10).all(|random| MirrorShare::ALL.samples(random)));
    }
}
