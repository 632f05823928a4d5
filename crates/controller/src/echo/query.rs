//! The query parameters that control the echo response.

use std::time::Duration;

/// The longest delay that a request can ask for.
const LONGEST: Duration = Duration::from_secs(60);

/// The requested delay and status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wish {
    /// How long to wait before responding.
    pub(super) delay: Duration,
    /// The response status.
    pub(super) status: u16,
}

impl Wish {
    /// Parses a query string, ignoring unknown parameters and invalid values.
    pub(super) fn of(query: &str) -> Self {
        let mut wish = Self { delay: Duration::ZERO, status: 200 };
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            match name {
                "delay" => wish.delay = delay(value).unwrap_or(wish.delay),
                "status" => wish.status = status(value).unwrap_or(wish.status),
                _ => {}
            }
        }
        wish
    }
}

fn delay(value: &str) -> Option<Duration> {
    crate::parse_duration(value).ok().map(|delay| delay.min(LONGEST))
}

/// Only final statuses: a 1xx would leave the client waiting.
fn status(value: &str) -> Option<u16> {
    value.parse().ok().filter(|status| (200..=599).contains(status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_query_sets_delay_and_status() {
        let plain = Wish { delay: Duration::ZERO, status: 200 };
        assert_eq!(Wish::of(""), plain);
        assert_eq!(Wish::of("x=1&delay=oops&status=42"), plain);
        assert_eq!(
            Wish::of("delay=1500ms&status=503"),
            Wish { delay: Duration::from_millis(1500), status: 503 }
        );
        assert_eq!(Wish::of("delay=10h").delay, LONGEST);
        assert_eq!(Wish::of("status=100").status, 200);
    }
}
