//! The part of the limits reference that lists the settings of `--limit`, grouped by what a user is trying to do.

use std::fmt::Write;

use portcullis_proxy::Limits;

use super::value;

/// Each heading, with the names of its limits.
const GOALS: [(&str, &[&str]); 11] = [
    (
        "Allow larger requests and responses",
        &[
            "head-bytes",
            "head-fields",
            "body-bytes",
            "client-hello-bytes",
            "upstream-head-bytes",
            "interim-responses",
        ],
    ),
    (
        "Wait longer for clients",
        &[
            "head-timeout",
            "idle-timeout",
            "body-timeout",
            "half-close-timeout",
            "tcp-idle-timeout",
            "udp-idle-timeout",
            "h2-ping",
            "h2-ping-timeout",
            "h3-ping",
            "drain-idle-timeout",
            "revoked-client-time",
        ],
    ),
    (
        "Serve more clients at once",
        &["connections-per-port", "memory-bytes", "accept-pause", "h2-streams", "h3-streams", "udp-flows"],
    ),
    (
        "Withstand floods",
        &["h2-resets", "h2-control-frames", "h3-resets", "h3-control-frames", "quic-handshakes"],
    ),
    (
        "Detect failing backends",
        &[
            "connect-timeout",
            "upstream-send-timeout",
            "upstream-h2-ping",
            "upstream-h2-ping-timeout",
            "ejection-failures",
            "ejection-time",
            "max-ejection-time",
            "slow-start",
        ],
    ),
    (
        "Size connection pools",
        &[
            "upstream-requests",
            "upstream-idle-timeout",
            "upstream-idle-connections",
            "upstream-on-demand-pools",
            "pinned-connections",
            "upstream-h2-streams",
            "upstream-h2-idle-timeout",
        ],
    ),
    (
        "Speed up large transfers",
        &[
            "h2-window-bytes",
            "h2-connection-window-bytes",
            "h3-window-bytes",
            "h3-connection-window-bytes",
            "h3-send-bytes",
            "upstream-h2-window-bytes",
            "upstream-h2-connection-window-bytes",
            "window-growth-bytes",
            "max-window-bytes",
            "window-idle-timeout",
        ],
    ),
    (
        "Retry and mirror requests",
        &["replay-bytes", "copied-bytes", "mirror-requests", "mirror-bytes", "mirror-timeout"],
    ),
    (
        "Authorize, compress and run scripts",
        &["auth-timeout", "auth-answer-bytes", "compression-bytes", "lua-bytes", "lua-time"],
    ),
    (
        "Keep more logs and metrics",
        &[
            "access-log-bytes",
            "failure-log-interval",
            "metric-series",
            "telemetry-batches",
            "telemetry-timeout",
            "taps",
            "tap-bytes",
        ],
    ),
    ("Limit a pod of the mesh", &["pod-connections", "pod-upstream-connections", "pod-frontends"]),
];

/// A section for each goal, with a table of its limits.
pub(super) fn sections() -> String {
    let limits = Limits::table();
    let mut text = String::new();
    for (goal, names) in GOALS {
        let _ = writeln!(text, "\n## {goal}\n\n| limit | default | meaning |\n|---|---|---|");
        for limit in limits.iter().filter(|limit| names.contains(&limit.name)) {
            let range = limit.range.map_or_else(String::new, |(min, max)| format!(" From {min} to {max}."));
            let _ =
                writeln!(text, "| `{}` | {} | {}{range} |", limit.name, value(limit.default), limit.reason);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_limit_has_one_goal() {
        let mut listed: Vec<&str> = GOALS.iter().flat_map(|(_, names)| *names).copied().collect();
        let mut all: Vec<&str> = Limits::table().iter().map(|limit| limit.name).collect();
        listed.sort_unstable();
        all.sort_unstable();
        assert_eq!(listed, all);
    }
}
