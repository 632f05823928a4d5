//! The query parameters that control the echo response.

use std::time::Duration;

/// The longest delay that a request can ask for.
const MAX_DELAY: Duration = Duration::from_secs(60);

/// The requested delay and status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EchoQuery {
    /// How long to wait before responding.
    pub(super) delay: Duration,
    /// The response status.
    pub(super) status: u16,
}

impl EchoQuery {
    /// Parses a query string, ignoring unknown parameters and invalid values.
    pub(super) fn parse(text: &str) -> Self {
        let mut query = Self { delay: Duration::ZERO, status: 200 };
        for (name, value) in text.split('&').filter_map(|pair| pair.split_once('=')) {
            match name {
                "delay" => query.delay = parse_delay(value).unwrap_or(query.delay),
                "status" => query.status = parse_status(value).unwrap_or(query.status),
                _ => {}
            }
        }
        query
    }
}

fn parse_delay(value: &str) -> Option<Duration> {
    crate::parse_duration(value).ok().map(|delay| delay.min(MAX_DELAY))
}

/// Parses a status. Only final ones are accepted: a 1xx would leave the client waiting.
fn parse_status(value: &str) -> Option<u16> {
    value.parse().ok().filter(|status| (200..=599).contains(status))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_query_sets_delay_and_status() {
        let plain = EchoQuery { delay: Duration::ZERO, status: 200 };
        assert_eq!(EchoQuery::parse(""), plain);
        assert_eq!(EchoQuery::parse("x=1&delay=oops&status=42"), plain);
        assert_eq!(
            EchoQuery::parse("delay=1500ms&status=503"),
            EchoQuery { delay: Duration::from_millis(1500), status: 503 }
        );
        assert_eq!(EchoQuery::parse("delay=10h").delay, MAX_DELAY);
        assert_eq!(EchoQuery::parse("status=100").status, 200);
    }
}
